//! What a user sees in a real terminal emulator, tmux.

use std::process::Command;
use std::time::Duration;
use std::time::Instant;

use crate::power::list_done;
use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run_checked;

/// A terminal of 24 rows in which nix8s runs.
struct Terminal<'a>(&'a Project);

impl<'a> Terminal<'a> {
    fn start(project: &'a Project, columns: usize, arguments: &str) -> Option<Self> {
        if Command::new("tmux").arg("-V").output().is_err() {
            nix8s_lab::report_skipped("tmux is not installed");
            return None;
        }
        let line =
            format!("trap : INT; {} {arguments}; echo \"ended with $?\"; cat", env!("CARGO_BIN_EXE_nix8s"));
        let terminal = Self(project);
        terminal.run_tmux(&["new-session", "-d", "-x", &columns.to_string(), "-y", "24", "sh", "-c", &line]);
        Some(terminal)
    }

    fn run_tmux(&self, arguments: &[&str]) -> String {
        let mut tmux = Command::new("tmux");
        tmux.args(["-u", "-f", "/dev/null", "-S"])
            .arg(self.0.path().join("tmux"))
            .args(arguments)
            .current_dir(self.0.path());
        String::from_utf8(tmux.env("NIX8S_STATE_DIR", self.0.path().join("state")).output().unwrap().stdout)
            .unwrap()
    }

    /// Waits until the screen is as expected, and returns the screen.
    #[track_caller]
    fn wait_for(&self, is_expected: impl Fn(&str) -> bool) -> String {
        let begun = Instant::now();
        loop {
            let screen = self.run_tmux(&["capture-pane", "-p"]);
            if is_expected(&screen) {
                return screen;
            }
            assert!(begun.elapsed() < Duration::from_secs(120), "{screen}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// All lines so far. A line that the terminal had to break is joined again.
    fn read_history(&self) -> String {
        self.run_tmux(&["capture-pane", "-p", "-J", "-S", "-"])
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        self.run_tmux(&["kill-server"]);
    }
}

#[test]
fn a_plan_fits_the_terminal_and_its_disks_are_next_to_the_question() {
    for columns in [80, 120] {
        let project = Project::new(SMALL);
        let Some(terminal) = Terminal::start(&project, columns, "apply --simulate") else { return };
        let screen = terminal.wait_for(|screen| screen.contains("[y/N]"));
        insta::assert_snapshot!(format!("question_at_{columns}_columns"), screen);
        let history = terminal.read_history();
        assert!(history.lines().all(|line| line.trim_end().chars().count() <= columns), "{history}");
        terminal.run_tmux(&["send-keys", "C-c"]);
        terminal.wait_for(|screen| screen.contains("ended with 130"));
        assert!(!project.run(&["events", "--simulate"]).stdout.contains("begins"));
    }
}

#[test]
fn the_live_view_has_every_running_step_and_moves_without_news() {
    for columns in [80, 120] {
        let project = Project::new(SMALL);
        let Some(terminal) = Terminal::start(&project, columns, "apply --simulate --yes --pace 0.02") else {
            return;
        };
        let list_steps = |screen: &str| -> Vec<String> {
            screen.lines().filter(|line| line.contains(" runs    ")).map(str::to_owned).collect()
        };
        let has_phases =
            |screen: &str| list_steps(screen).iter().filter(|step| step.contains(": install: ")).count() == 3;
        let before = terminal.wait_for(|screen| has_phases(screen) && screen.contains(" done, 3 running"));
        terminal.wait_for(|screen| {
            has_phases(screen) && list_steps(screen)[0][..8] != list_steps(&before)[0][..8]
        });

        terminal.run_tmux(&["send-keys", "C-c"]);
        terminal.wait_for(|screen| screen.contains("press Ctrl-C again"));
        terminal.run_tmux(&["send-keys", "C-c"]);
        terminal.wait_for(|screen| screen.contains("ended with 130"));
        assert_eq!(list_steps(&terminal.read_history()), Vec::<String>::new(), "stale lines are left");
    }
}

#[test]
fn a_request_that_is_withdrawn_while_the_question_is_open_is_not_carried_out() {
    let project = Project::new(SMALL);
    run_checked(&project, "apply --simulate --yes");
    run_checked(&project, "node delete w1 --simulate");
    let Some(terminal) = Terminal::start(&project, 120, "apply --simulate") else { return };
    terminal.wait_for(|screen| screen.contains("[y/N]"));
    run_checked(&project, "node undelete w1 --simulate");
    terminal.run_tmux(&["send-keys", "y", "Enter"]);
    terminal.wait_for(|screen| screen.contains("ended with 0"));
    assert_eq!(list_done(&project, "drain"), [""; 0]);
}

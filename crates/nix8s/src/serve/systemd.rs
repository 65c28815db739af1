//! systemd units for nix8s (systemd.service(5)), and notifications to systemd while it runs (sd_notify(3)).

use std::fmt::Write;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use sd_notify::NotifyState;

use super::board::SharedBoard;

/// The variable parts of a unit.
pub struct Unit<'a> {
    /// The name of the managed cluster.
    pub cluster: &'a str,
    /// The program and its arguments.
    pub argv: &'a [String],
    /// The name or the UID of the user that the service runs as.
    pub user: &'a str,
    /// The working directory: relative paths in the arguments start there.
    pub directory: &'a str,
    /// The environment variables and their values.
    pub environment: &'a [(String, String)],
    /// The only directories that a confined unit may write to.
    pub writes: &'a [String],
}

/// The text of the unit for `nix8s run`.
pub fn render_run_unit(unit: &Unit<'_>) -> String {
    let environment = unit.render_environment();
    format!(
        "[Unit]
Description=nix8s keeps the cluster {cluster} as it is configured
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
WorkingDirectory={directory}
ExecStart={argv}
# nix8s uses this user's ssh configuration, keys and age identity. There is no ssh-agent: use key files, or the deploy key.
User={user}
{environment}# It resumes after a restart. Wrong usage (exit code 64) would fail again.
Restart=always
RestartSec=10s
RestartPreventExitStatus=64
# The loop notifies the watchdog.
WatchdogSec=2min
# It finishes running steps before it stops; only nix8s itself gets the signal.
KillMode=mixed
TimeoutStopSec=15min
NoNewPrivileges=yes
PrivateTmp=yes
ProtectSystem=full

[Install]
WantedBy=multi-user.target
",
        cluster = unit.cluster,
        argv = unit.render_command(),
        user = unit.user,
        directory = escape_specifiers(unit.directory),
    )
}

/// The text of the unit for `nix8s pxe serve`. The service is confined to opening its ports and little else, because every machine
/// on the boot network can send it requests.
pub fn render_boot_unit(unit: &Unit<'_>) -> String {
    let writes: Vec<String> = unit.writes.iter().map(|path| quote_word(path)).collect();
    format!(
        "[Unit]
Description=nix8s boots machines over the network
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
WorkingDirectory={directory}
ExecStart={argv}
User={user}
{environment}Restart=always
RestartSec=10s
RestartPreventExitStatus=64
# Ports below 1024, and sockets of one interface.
AmbientCapabilities=CAP_NET_BIND_SERVICE CAP_NET_RAW
CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_NET_RAW
# The state directory, and the configuration files that are written for approved machines.
ReadWritePaths={writes}
ProtectSystem=strict
ProtectHome=read-only
{SANDBOX_SETTINGS}
[Install]
WantedBy=multi-user.target
",
        directory = escape_specifiers(unit.directory),
        argv = unit.render_command(),
        user = unit.user,
        environment = unit.render_environment(),
        writes = writes.join(" "),
    )
}

/// Restrictions that the boot server can run with (systemd.exec(5)). `nix/nixos/run.nix` has the same list.
const SANDBOX_SETTINGS: &str = "\
LockPersonality=yes
MemoryDenyWriteExecute=yes
NoNewPrivileges=yes
PrivateDevices=yes
PrivateTmp=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
UMask=0077
";

impl Unit<'_> {
    fn render_command(&self) -> String {
        self.argv.iter().map(|word| quote_argument(word)).collect::<Vec<_>>().join(" ")
    }

    fn render_environment(&self) -> String {
        let mut lines = String::new();
        for (name, value) in self.environment {
            let _ = writeln!(lines, "Environment={}", quote_word(&format!("{name}={value}")));
        }
        lines
    }
}

/// A path for `WorkingDirectory=`: without quotes, but with escaped specifiers.
fn escape_specifiers(path: &str) -> String {
    path.replace('%', "%%")
}

/// Quotes a word of a command line for systemd, which replaces variables there.
fn quote_argument(word: &str) -> String {
    quote_word(&word.replace('$', "$$"))
}

/// Quotes a word for systemd, with C escapes and escaped specifiers.
fn quote_word(word: &str) -> String {
    let mut out = String::from("\"");
    for c in word.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '%' => out.push_str("%%"),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// Notifies systemd that the service is ready.
pub fn notify_ready() {
    notify_systemd(&[NotifyState::Ready]);
}

/// Notifies systemd that the loop is ready, and then pings the watchdog while the loop is alive. Does nothing if nix8s was not
/// started as a service.
pub fn notify_ready_and_start_watchdog(board: &SharedBoard) {
    notify_ready();
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    let board = board.clone();
    // Half of the timeout, as sd_watchdog_enabled(3) advises.
    let pause = limit / 2;
    std::thread::spawn(move || {
        while board.snapshot().find_liveness_problem(Timestamp::now()).is_none() {
            notify_systemd(&[NotifyState::Watchdog]);
            std::thread::sleep(pause.max(Duration::from_millis(100)));
        }
    });
}

/// Reports the endings of a loop in `systemctl status`.
pub struct SystemdObserver<'a>(pub &'a mut dyn Observer);

impl Observer for SystemdObserver<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        if let Progress::Rested { ending, .. } = progress {
            notify_systemd(&[NotifyState::Status(ending.as_str())]);
        }
        self.0.on_progress(progress);
    }
}

/// Sends a notification to systemd. Failures are ignored: systemd restarts a service that sends no notifications.
fn notify_systemd(state: &[NotifyState<'_>]) {
    let _ = sd_notify::notify(state);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_for_systemd() {
        for (word, command, setting) in [
            ("run", r#""run""#, r#""run""#),
            ("a b\"c\\d", r#""a b\"c\\d""#, r#""a b\"c\\d""#),
            ("100%n $HOME", r#""100%%n $$HOME""#, r#""100%%n $HOME""#),
            ("two\nlines", r#""two\nlines""#, r#""two\nlines""#),
        ] {
            assert_eq!((quote_argument(word).as_str(), quote_word(word).as_str()), (command, setting));
        }
    }
}

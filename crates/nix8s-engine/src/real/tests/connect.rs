//! Connections that fail or break: what is retried, and what never is.

use std::io::Read;
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use futures_util::future::join_all;
use nix8s_core::model::Ssh;
use nix8s_core::tool::Command;

use super::super::input::Input;
use super::server::Server;
use super::server::key;
use super::server::on;
use crate::port::Exec;
use crate::port::ExecError;

/// A server that accepts only one connection that has not logged in.
const FULL: &str = "LogLevel VERBOSE\nMaxStartups 1:100:1\n";

/// Takes the only slot of such a server.
fn take_place(server: &Server) -> TcpStream {
    let mut held = TcpStream::connect(("127.0.0.1", server.port)).unwrap();
    // The server has sent its first bytes, so the slot is taken.
    held.read_exact(&mut [0; 4]).unwrap();
    held
}

/// Waits until a server has refused a connection.
async fn has_turned_away(server: &Server) {
    let is_full = |line: &String| line.contains("past MaxStartups") || line.contains("past Maxstartups");
    while !server.log.lock().unwrap().iter().any(is_full) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// How often a command ran that adds a line to this file.
fn runs(server: &Server) -> usize {
    std::fs::read_to_string(server.at("runs")).unwrap_or_default().lines().count()
}

/// A shell command that is counted when it runs.
fn counted(server: &Server, ssh: &Ssh, line: &str) -> Command {
    on(ssh, &["sh", "-c", &format!("echo once >>{}; {line}", server.at("runs"))])
}

#[tokio::test]
async fn a_machine_without_room_for_one_more_is_tried_again() {
    let Some(server) = Server::with(FULL) else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let held = take_place(&server);
    let hello = counted(&server, &ssh, "echo hello");
    let (outcome, ()) = tokio::join!(machines.run(&hello), async {
        has_turned_away(&server).await;
        drop(held);
    });
    assert_eq!(outcome.unwrap().stdout, "hello\n");
    assert_eq!(runs(&server), 1);
}

/// Its output looks like that of a failed connection.
#[tokio::test]
async fn a_command_that_may_have_run_is_not_repeated() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let cut = "echo 'kex_exchange_identification: Connection closed by remote host' >&2
        p=$PPID; while ! grep -q ^sshd /proc/$p/comm; do read -r _ _ _ p _ </proc/$p/stat; done; kill -9 $p; sleep 1000";
    assert_eq!(machines.run(&counted(&server, &ssh, cut)).await, Err(ExecError::Lost));
    assert_eq!(runs(&server), 1);
}

/// The machine may have been cut off meanwhile, and the shared connection would wait for a long time.
#[tokio::test]
async fn a_connection_that_may_be_broken_is_not_left_to_the_next_process() {
    let Some(server) = Server::start() else { return };
    let (first, ssh) = (server.machines(), server.ssh(true));
    let hello = counted(&server, &ssh, "echo hello");
    first.run(&hello).await.unwrap();
    drop(first);
    let second = server.machines();
    second.run(&hello).await.unwrap();
    assert_eq!(server.logins(), 1, "a good one is used again");
    let held = counted(&server, &ssh, "sleep 1000");
    tokio::select! {
        ended = second.run(&held) => panic!("{ended:?}"),
        () = async { while runs(&server) < 3 { tokio::time::sleep(Duration::from_millis(5)).await } } => {}
    }
    drop(second);
    server.machines().run(&hello).await.unwrap();
    assert_eq!(server.logins(), 2);
}

/// There are more commands than connections that may be opened at once: a long command has its connection, and does not
/// delay the others.
#[tokio::test(start_paused = true)]
async fn commands_that_take_long_let_others_connect() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let all = "while [ $(wc -l <\"$0\") -lt 9 ]; do sleep 0.05; done";
    let command = on(&ssh, &["sh", "-c", &format!("echo >>\"$0\"; {all}"), &server.at("runs")]);
    let outcome = join_all((0..9).map(|_| machines.run(&command))).await;
    assert!(
        outcome.iter().all(|outcome| outcome.as_ref().is_ok_and(|output| output.status == 0)),
        "{outcome:?}"
    );
}

/// Runs a test of this file in a process of its own, whose user has another home, because jump hosts are reached with
/// the files that OpenSSH finds there. Returns whether this is that process.
fn has_own_home(test: &str) -> bool {
    const HOME: &str = "NIX8S_TEST_HOME";
    if std::env::var_os(HOME).is_some() {
        return true;
    }
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join(".ssh")).unwrap();
    let at = home.path().display().to_string();
    let users = std::fs::read_to_string("/etc/passwd").unwrap();
    let users = users.lines().map(|line| line.replace(":/root:", &format!(":{at}:")) + "\n");
    std::fs::write(home.path().join("passwd"), users.collect::<String>()).unwrap();
    let status = std::process::Command::new("unshare")
        .args([
            "--mount",
            "sh",
            "-c",
            "mount --bind \"$0\" /etc/passwd && exec \"$@\"",
            &format!("{at}/passwd"),
        ])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("real::tests::connect::{test}"), "--nocapture"])
        .envs([(HOME, at.as_str()), ("HOME", &at), ("XDG_RUNTIME_DIR", &at)])
        .stdin(Stdio::null())
        .status();
    assert!(status.unwrap().success());
    false
}

/// A machine behind a jump host that accepts the user's key.
fn behind(jump: &Server, machine: &Server) -> Ssh {
    let home = std::env::var("HOME").unwrap();
    let host_key = std::fs::read_to_string(jump.at("host.pub")).unwrap();
    std::fs::write(format!("{home}/.ssh/known_hosts"), format!("[127.0.0.1]:{} {host_key}", jump.port))
        .unwrap();
    // With the public key, which ssh reads first.
    for half in ["", ".pub"] {
        std::fs::copy(jump.at("id") + half, format!("{home}/.ssh/id_ed25519{half}")).unwrap();
    }
    Ssh { jump: Some(format!("root@127.0.0.1:{}", jump.port)), ..machine.ssh(true) }
}

#[tokio::test]
async fn a_jump_host_without_room_for_one_more_is_tried_again() {
    let Some(machine) = Server::start() else { return };
    if !has_own_home("a_jump_host_without_room_for_one_more_is_tried_again") {
        return;
    }
    let jump = Server::with(FULL).unwrap();
    let (machines, ssh) = (machine.machines(), behind(&jump, &machine));
    let held = take_place(&jump);
    let hello = counted(&machine, &ssh, "echo hello");
    let (outcome, ()) = tokio::join!(machines.run(&hello), async {
        has_turned_away(&jump).await;
        drop(held);
    });
    assert_eq!(outcome.unwrap().stdout, "hello\n");
    assert_eq!(runs(&machine), 1);
}

/// On a busy computer, the proxy command to a machine may end before ssh writes its first line to it. In this test ssh
/// waits for its key until then.
#[tokio::test]
async fn a_proxy_that_ended_before_ssh_sent_anything_is_retried() {
    let Some(machine) = Server::start() else { return };
    if !has_own_home("a_proxy_that_ended_before_ssh_sent_anything_is_retried") {
        return;
    }
    let home = std::env::var("HOME").unwrap();
    let at = |name: &str| format!("{home}/.ssh/{name}");
    let jump = Server::start().unwrap();
    behind(&jump, &machine);
    let way = format!(
        "[ -e {0} ] || {{ echo $$ >{0}.new; mv {0}.new {0}; exit 1; }}\n\
         exec ssh -F /dev/null -p {1} -W \"$1:$2\" root@127.0.0.1\n",
        at("tried"),
        jump.port
    );
    std::fs::write(at("way"), way).unwrap();
    std::fs::write(at("config"), format!("Host 127.0.0.1\n  ProxyCommand sh {} %h %p\n", at("way"))).unwrap();
    let made = std::process::Command::new("mkfifo").args(["-m", "600", &at("slow")]).status();
    assert!(made.unwrap().success());
    let (tried, slow, key) = (at("tried"), at("slow"), machine.at("id"));
    std::thread::spawn(move || {
        let mut waits = std::fs::OpenOptions::new().write(true).open(&slow).unwrap();
        while std::fs::read_to_string(&tried).map_or(true, |pid| super::lives(pid.trim())) {
            std::thread::yield_now();
        }
        let text = std::fs::read(&key).unwrap();
        // The following connections do not wait.
        std::fs::rename(&key, &slow).unwrap();
        waits.write_all(&text).unwrap();
    });
    let ssh = Ssh { key_file: Some(at("slow")), ..machine.ssh(true) };
    assert_eq!(machine.machines().run(&on(&ssh, &["echo", "hello"])).await.unwrap().stdout, "hello\n");
}

/// Over shared connections, OpenSSH does not show the messages of a jump host.
#[tokio::test]
async fn obstacles_at_a_jump_host_have_their_own_errors() {
    let Some(mut machine) = Server::start() else { return };
    if !has_own_home("obstacles_at_a_jump_host_have_their_own_errors") {
        return;
    }
    let (jump, closed) = (Server::start().unwrap(), Server::with("AllowTcpForwarding no\n").unwrap());
    let machines = machine.machines();
    let hello = |ssh: &Ssh| on(ssh, &["echo", "hello"]);
    let denied = |outcome| match outcome {
        Err(ExecError::Denied { message, .. }) => message,
        outcome => panic!("{outcome:?}"),
    };
    let ssh = behind(&closed, &machine);
    assert!(denied(machines.run(&hello(&ssh)).await).contains("administratively prohibited"));
    let ssh = behind(&jump, &machine);
    key(Path::new(&format!("{}/.ssh/id_ed25519", std::env::var("HOME").unwrap())));
    assert!(
        denied(machines.run(&hello(&ssh)).await)
            .starts_with("its jump host: root@127.0.0.1: Permission denied")
    );
    let ssh = behind(&jump, &machine);
    assert_eq!(machines.run(&hello(&ssh)).await.unwrap().stdout, "hello\n");
    let _ = machine.sshd.0.kill();
    let _ = machine.sshd.0.wait();
    assert_eq!(machines.run(&hello(&ssh).over_new_connection()).await, Err(ExecError::Refused));
}

#[tokio::test]
async fn unread_input_of_a_program_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    let here = super::here(directory.path());
    // More than a pipe holds, and less.
    for text in [vec![b'x'; 1_000_000], b"short".to_vec()] {
        for (line, has_read_nothing) in
            [("exit 255", true), ("head -c 1; exit 255", false), ("cat; exit 255", false)]
        {
            let command = Command::local(["sh", "-c", line], Duration::from_secs(60));
            let ended =
                here.run_with_input(&command, Input::Whole(&text), Box::pin(std::future::pending())).await;
            assert_eq!(ended.unwrap().unwrap().has_read_nothing, has_read_nothing, "{line}");
        }
    }
}

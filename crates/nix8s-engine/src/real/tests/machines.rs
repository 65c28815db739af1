//! Commands on a machine: a real SSH server on loopback.

use std::time::Duration;

use nix8s_core::model::Ssh;
use nix8s_core::model::Sudo;
use nix8s_core::secret::delivery::File;
use nix8s_core::state::observed::SudoDenial;
use nix8s_core::tool::Command;
use nix8s_core::tool::secrets;
use nix8s_core::tool::ssh::SUDO_ASKS;
use nix8s_core::tool::ssh::SUDO_REFUSES;
use nix8s_core::tool::ssh::choose_denied_hint;
use nix8s_core::tool::ssh::passphrase;
use nix8s_core::tool::ssh::wrapper;
use nix8s_core::value::redacted::Redacted;

use super::super::HostKeyError;
use super::super::LoginCredentials;
use super::super::agent::Agent;
use super::server::Running;
use super::server::Server;
use super::server::free_port;
use super::server::key;
use super::server::name;
use super::server::on;
use super::server::serve;
use crate::port::Exec;
use crate::port::ExecError;

#[tokio::test]
async fn what_is_sent_arrives_as_it_is() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let payloads = [
        "it's",
        "$(touch /tmp/evil)",
        "`id`",
        "a\nb\n",
        "\\",
        "${x}",
        "*",
        "",
        "-n",
        "ü \u{1F600}",
        "\t; exit 9",
    ];
    let argv: Vec<&str> = ["printf", "<%s>"].into_iter().chain(payloads).collect();
    let output = machines.run(&on(&ssh, &argv)).await.unwrap();
    let expected: String = payloads.iter().map(|payload| format!("<{payload}>")).collect();
    // The login shell of this computer may print errors of its own.
    assert_eq!((output.status, output.stdout.as_str()), (0, expected.as_str()), "{}", output.stderr);

    // Standard input, which may be long, and files.
    let long = "secret \u{2713}\n".repeat(50_000);
    let output = machines.run(&on(&ssh, &["cat"]).with_stdin(long.clone())).await.unwrap();
    assert!(output.stdout == long, "{} bytes of {}", output.stdout.len(), long.len());
    let mut script = on(&ssh, &["bash", "{files}/a directory/script", "it's"]).with_stdin("in".to_owned());
    let text = "stat -c %a \"$0\"; cat; echo \" $1\"; echo no >&2; exit 255\n".to_owned();
    script.files.insert("a directory/script".to_owned(), File::private(text));
    let output = machines.run(&script).await.unwrap();
    assert_eq!((output.status, output.stdout.as_str()), (255, "600\nin it's\n"));
    assert_eq!(output.stderr.trim(), "no");
    let output = machines.run(&on(&ssh, &["no-such-program"])).await.unwrap();
    assert_eq!(output.status, 127, "{}", output.stderr);
    // All of these commands share one connection; another one is opened only where a test needs it.
    assert_eq!(server.logins(), 1);
    machines.run(&on(&ssh, &["true"]).over_new_connection()).await.unwrap();
    assert_eq!(server.logins(), 2);
}

#[tokio::test]
async fn a_host_key_counts_only_when_it_is_known_or_a_person_accepts_it() {
    let Some(mut server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(false));
    let hello = on(&ssh, &["echo", "hello"]);
    let fingerprint = server.fingerprint();
    let unknown = ExecError::UnknownKey { fingerprint: fingerprint.clone() };
    assert_eq!(machines.run(&hello).await, Err(unknown));

    let other = machines.accept_host_key(&name(), &ssh, "SHA256:another").await.unwrap_err();
    assert!(
        matches!(&other, HostKeyError::Other { fingerprint: shown } if *shown == fingerprint),
        "{other:?}"
    );
    machines.accept_host_key(&name(), &ssh, &fingerprint).await.unwrap();
    assert_eq!(machines.run(&hello).await.unwrap().stdout, "hello\n");

    // Another host key means another machine, until the user accepts it.
    server.lie();
    let changed = server.fingerprint();
    let wrong = ExecError::WrongKey { fingerprint: changed.clone() };
    let fresh = hello.clone().over_new_connection();
    assert_eq!(machines.run(&fresh).await, Err(wrong));
    machines.accept_host_key(&name(), &ssh, &changed).await.unwrap();
    assert_eq!(machines.run(&fresh).await.unwrap().stdout, "hello\n");

    let configured = machines.accept_host_key(&name(), &server.ssh(true), &changed).await.unwrap_err();
    assert!(matches!(configured, HostKeyError::Configured), "{configured:?}");
}

#[tokio::test]
async fn every_obstacle_has_its_own_error() {
    let Some(mut server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    std::fs::write(server.at("id.pub"), "").unwrap();
    let denied = machines.run(&on(&ssh, &["true"])).await.unwrap_err();
    assert!(
        matches!(&denied, ExecError::Denied { message, .. } if message.contains("Permission denied")),
        "{denied:?}"
    );
    let _ = server.sshd.0.kill();
    let _ = server.sshd.0.wait();
    assert_eq!(machines.run(&on(&ssh, &["true"])).await, Err(ExecError::Refused));
    let nowhere = Ssh { host: Some("nowhere.invalid".to_owned()), ..ssh.clone() };
    assert_eq!(machines.run(&on(&nowhere, &["true"])).await, Err(ExecError::NoAddress));
    assert_eq!(machines.run(&on(&Ssh { host: None, ..ssh }, &["true"])).await, Err(ExecError::NoAddress));
}

#[tokio::test]
async fn a_command_that_is_dropped_leaves_nothing_running_on_the_machine() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let pid = server.directory.path().join("pid");
    let text = format!("sleep 1000 & echo $! >{0}.new; mv {0}.new {0}; wait", pid.display());
    let command = on(&ssh, &["sh", "-c", &text]);
    let written = async {
        while !pid.exists() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        outcome = machines.run(&command) => panic!("it waits for its child: {outcome:?}"),
        () = written => {}
    }
    let child = std::fs::read_to_string(&pid).unwrap();
    while super::lives(child.trim()) {
        tokio::task::yield_now().await;
    }
    // The connection is doubtful, so a new one is opened.
    assert_eq!(machines.run(&on(&ssh, &["echo", "on"])).await.unwrap().stdout, "on\n");
    assert_eq!(server.logins(), 2);
}

#[tokio::test]
async fn processes_that_a_command_leaves_on_a_machine_end_with_it() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let left = machines.run(&on(&ssh, &["sh", "-c", "sleep 1000 >/dev/null 2>&1 & echo $!"])).await.unwrap();
    while super::lives(left.stdout.trim()) {
        tokio::task::yield_now().await;
    }
}

/// This test's own binary replaces nix8s: it prints its arguments.
#[tokio::test]
async fn our_own_program_is_put_on_a_machine_that_does_not_have_it() {
    let Some(server) = Server::start() else { return };
    let (machines, ssh) = (server.machines(), server.ssh(true));
    let size = std::fs::metadata(std::env::current_exe().unwrap()).unwrap().len() / 1024;
    let list = on(&ssh, &["nix8s", "--list"]);
    let instead = Command { instead: Some("echo instead of nix8s: \"$*\""), ..list.clone() };
    assert_eq!(machines.run(&instead).await.unwrap().stdout, "instead of nix8s: \n");
    let output = machines.run(&list).await.unwrap();
    assert!(output.stdout.contains("our_own_program_is_put"), "{output:?}");
    let output = machines.run(&instead).await.unwrap();
    assert!(output.stdout.contains("our_own_program_is_put"), "{output:?}");
    let there = machines.run(&on(&ssh, &["sh", "-c", "ls -A /var/lib/nix8s/bin"])).await.unwrap().stdout;
    assert_eq!(there.lines().count(), 1, "{there}");
    // A program that is sent to many machines at once is never in memory as a whole. It is read once, for its
    // digest.
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    let peak: u64 = peak.unwrap().parse().unwrap();
    assert!(peak < size * 2, "{peak} KiB for a program of {size} KiB");
}

/// A sudo that needs a password, and reads one line for it.
const SUDO: &str = "#!/bin/sh\necho \"$*\" >> \"${0%/*}/called\"\n[ \"$1\" = -S ] || { echo 'sudo: a password is required' >&2; exit 1; }\n\
    IFS= read -r password\n[ \"$password\" = hunter2 ] || { echo 'sudo: 1 incorrect password attempt' >&2; exit 1; }\n\
    shift 4\nexec \"$@\"\n";

fn with_sudo(server: &Server) {
    let directory = server.directory.path().join("programs");
    std::fs::create_dir(&directory).unwrap();
    let path = directory.join("sudo");
    std::fs::write(&path, SUDO).unwrap();
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
}

#[tokio::test]
async fn a_password_for_sudo_goes_by_standard_input_and_is_not_tried_twice_when_it_is_wrong() {
    let Some(server) = Server::start() else { return };
    with_sudo(&server);
    let ssh = Ssh { sudo: Sudo::Password, ..server.ssh(true) };
    let machines = |password: Option<&str>| {
        server.machines().with_credentials(LoginCredentials {
            accept_host_key: None,
            keys: None,
            password: password.map(Into::into),
        })
    };
    let calls = || std::fs::read_to_string(server.at("programs/called")).unwrap_or_default();
    let hello = on(&ssh, &["cat"]).with_stdin("hello");

    let denied = machines(None).run(&hello).await.unwrap_err();
    assert_eq!(
        denied,
        ExecError::Denied { message: SUDO_ASKS.to_owned(), sudo: Some(SudoDenial::NoPassword) }
    );
    assert_eq!(calls(), "", "there is no password, so sudo does not run");
    let without = on(&Ssh { sudo: Sudo::Passwordless, ..ssh.clone() }, &["true"]);
    let denied = machines(None).run(&without).await.unwrap_err();
    assert!(
        matches!(&denied, ExecError::Denied { message, .. } if message.starts_with(SUDO_ASKS)),
        "{denied:?}"
    );

    let right = machines(Some("hunter2"));
    for _ in 0..2 {
        assert_eq!(right.run(&hello).await.unwrap().stdout, "hello");
    }
    assert!(!calls().contains("hunter2"), "{}", calls());

    let (wrong, before) = (machines(Some("hunter3")), calls().lines().count());
    for _ in 0..3 {
        let denied = wrong.run(&hello).await.unwrap_err();
        assert!(
            matches!(&denied, ExecError::Denied { message, .. } if message.starts_with(SUDO_REFUSES)),
            "{denied:?}"
        );
    }
    assert_eq!(calls().lines().count(), before + 1);
}

/// The command that prints the keys to log in with: those in a file.
fn keys(server: &Server, names: &[&str]) -> LoginCredentials {
    let keys: Vec<Redacted> =
        names.iter().map(|name| std::fs::read_to_string(server.at(name)).unwrap().into()).collect();
    std::fs::write(server.at("keys.json"), secrets::render_login_keys(&keys).expose()).unwrap();
    LoginCredentials {
        accept_host_key: None,
        keys: Some(Command::local(["cat".to_owned(), server.at("keys.json")], Duration::from_secs(60))),
        password: None,
    }
}

#[tokio::test]
async fn the_deploy_key_is_accepted_and_so_are_the_users_own_keys() {
    let Some(server) = Server::start() else { return };
    let without = Ssh { key_file: None, ..server.ssh(true) };
    let denied = server.machines().run(&on(&without, &["true"])).await;
    assert!(matches!(denied, Err(ExecError::Denied { .. })), "{denied:?}");
    let machines = server.machines().with_credentials(keys(&server, &["id"]));
    assert_eq!(machines.run(&on(&without, &["echo", "in"])).await.unwrap().stdout, "in\n");
    // A local program that runs ssh itself gets the key too.
    let argv =
        ["ssh", "-o", "IdentitiesOnly=yes", "-p", &server.port.to_string(), "root@127.0.0.1", "echo", "in"];
    let command =
        Command { reaches: Some((name(), without.clone())), ..Command::local(argv, Duration::from_secs(60)) };
    assert_eq!(machines.run(&command).await.unwrap().stdout, "in\n");

    // A machine that does not accept the deploy key yet is still reached with the user's own keys.
    key(&server.directory.path().join("other"));
    let machines = server.machines().with_credentials(keys(&server, &["other"]));
    assert_eq!(machines.run(&on(&server.ssh(true), &["echo", "in"])).await.unwrap().stdout, "in\n");
    let broken = LoginCredentials {
        accept_host_key: None,
        keys: Some(Command::local(["false"], Duration::from_secs(60))),
        password: None,
    };
    std::fs::write(server.at("keys.json"), "no keys, and maybe a secret").unwrap();
    for given in [broken, LoginCredentials { accept_host_key: None, password: None, keys: keys_of(&server) }]
    {
        let machines = server.machines().with_credentials(given);
        let denied = machines.run(&on(&without, &["true"]).over_new_connection()).await.unwrap_err();
        assert!(denied.to_string().contains("the deploy key could not be used"), "{denied}");
        assert!(!denied.to_string().contains("maybe a secret"), "{denied}");
    }
}

fn keys_of(server: &Server) -> Option<Command> {
    Some(Command::local(["cat".to_owned(), server.at("keys.json")], Duration::from_secs(60)))
}

/// A program that checks no host key, with the options of nixos-anywhere, and is made to check it.
fn careless(server: &Server, ssh: &Ssh, port: u16) -> Command {
    let (port, id) = (port.to_string(), server.at("id"));
    let options = ["-o", "UserKnownHostsFile=/dev/null", "-o", "StrictHostKeyChecking=no"];
    let target = ["-p", &port, "-i", &id, "root@127.0.0.1", "echo", "in"];
    let argv = ["ssh"].into_iter().chain(options).chain(target);
    let mut command = Command::local(argv, Duration::from_secs(60));
    command.files.insert("bin/ssh".to_owned(), wrapper::render_wrapper(ssh, &[]));
    Command { reaches: Some((name(), ssh.clone())), ..command }
}

#[tokio::test]
async fn a_program_that_checks_no_host_key_is_made_to() {
    let Some(mut server) = Server::start() else { return };
    let (before, machines) = (careless(&server, &server.ssh(true), server.port), server.machines());
    let output = machines.run(&before).await.unwrap();
    assert_eq!((output.status, output.stdout.as_str()), (0, "in\n"), "{output:?}");
    server.lie();
    let output = machines.run(&before).await.unwrap();
    assert_eq!((output.status, output.stdout.as_str()), (255, ""), "{output:?}");
    assert!(output.stderr.contains("REMOTE HOST IDENTIFICATION HAS CHANGED"), "{output:?}");
}

/// An installer that is booted from a machine's system uses the machine's host key, at its own port.
#[tokio::test]
async fn a_host_key_counts_at_whatever_port_the_machine_answers() {
    let Some(server) = Server::start() else { return };
    let (ssh, machines) = (server.ssh(true), server.machines());
    let port = free_port();
    let (sshd, _) = serve(server.directory.path(), port);
    let _installer = Running(sshd);
    let output = machines.run(&careless(&server, &ssh, port)).await.unwrap();
    assert_eq!((output.status, output.stdout.as_str()), (0, "in\n"), "{output:?}");
    let installer = Ssh { port, ..ssh.clone() };
    for ssh in [&ssh, &installer, &ssh] {
        assert_eq!(machines.run(&on(ssh, &["true"]).over_new_connection()).await.unwrap().status, 0);
    }
}

#[tokio::test]
async fn a_key_with_a_passphrase_works_from_the_agent_and_is_named_otherwise() {
    let Some(server) = Server::start() else { return };
    let (ssh, machines, id) = (server.ssh(true), server.machines(), server.at("id"));
    let agent = Agent::start(vec![std::fs::read_to_string(&id).unwrap().into()]).await.unwrap();
    let lock = Command::local(["ssh-keygen", "-q", "-p", "-N", "secret", "-f", &id], Duration::from_secs(60));
    assert_eq!(machines.run(&lock).await.unwrap().status, 0);

    let Err(ExecError::Denied { message, .. }) = machines.run(&on(&ssh, &["true"])).await else {
        panic!("the key is not in the user's agent");
    };
    assert!(
        message.contains("has a passphrase") && choose_denied_hint(&message, None).contains("ssh-add"),
        "{message}"
    );

    // Without `-i`, nixos-anywhere offers only a key that it has generated.
    let (port, own) = (server.port.to_string(), server.at("generated"));
    key(own.as_ref());
    let argv = ["ssh", "-o", "IdentitiesOnly=yes", "-i", &own, "-p", &port, "root@127.0.0.1", "true"];
    let mut login =
        Command { reaches: Some((name(), ssh.clone())), ..Command::local(argv, Duration::from_secs(60)) };
    login.files.insert("bin/ssh".to_owned(), wrapper::render_wrapper(&ssh, &[]));
    for (mut command, status) in [(login, 0), (passphrase::test_locked(&id), 1)] {
        command.environment.insert("SSH_AUTH_SOCK".to_owned(), agent.socket().display().to_string());
        assert_eq!(machines.run(&command).await.unwrap().status, status, "{:?}", command.argv);
    }
}

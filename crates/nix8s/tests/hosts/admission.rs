//! The real `nix8s-node` decides whether a plain command runs, in the script that nix8s sends over SSH.

use nix8s_core::model::Machine;
use nix8s_core::model::Role;
use nix8s_core::model::Sudo;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::admission::Admission;
use nix8s_core::tool::on_node::admission::Fence;
use nix8s_core::tool::on_node::admission::Rejection;
use nix8s_core::tool::ssh::remote;

use super::peers::install;

#[test]
fn a_machine_refuses_commands_for_another_installation_and_from_overtaken_runs() {
    let Some(lab) = install(&["x1"]) else { return };
    let host = lab.host("x1");
    let program = host.sh("ls /var/lib/nix8s/bin | grep '^nix8s-'");
    let probe = || on_node::parse_probe(&host.sh("/var/lib/nix8s/bin/nix8s-* on-node probe")).unwrap();
    let (mark, machine) = (
        probe().mark.unwrap(),
        Machine::with_defaults("x1".parse().unwrap(), "x1".parse().unwrap(), Role::None),
    );
    let send = |admission| {
        let command = Command {
            admission: Some(Box::new(admission)),
            ..Command::on_machine(&machine, ["echo", "ran"], SHORT_TIMEOUT)
        };
        let script = remote::wrap_command(&command, program.trim(), Sudo::None, None).input;
        // The script ends its command when standard input closes.
        let ran =
            host.run(&["bash", "-c", r#"sh -c "$0" < <(exec sleep 600 2>&-); kill $!"#, script.expose()]);
        let output =
            remote::parse_remote_output(Output { status: 0, stdout: ran.stdout, stderr: ran.stderr })
                .unwrap();
        let rejection = Rejection::from_output(&output);
        assert_eq!(output.stdout.contains("ran\n"), rejection.is_none(), "{output:?}");
        rejection
    };
    let from = |run: &str, number| Admission {
        cluster: "prod".to_owned(),
        machine: "x1".to_owned(),
        installation: Some(mark.installation.clone()),
        fence: Some(Fence { number, run: run.to_owned(), host: run.to_owned() }),
    };
    assert_eq!([send(from("a", 7)), send(from("a", 7)), send(from("it's b", 8))], [None, None, None]);
    for overtaken in [from("a", 7), from("c", 8)] {
        assert_eq!(send(overtaken), Some(Rejection::Overtaken("it's b".to_owned())));
    }
    for wrong in [
        Admission { cluster: "staging".to_owned(), ..from("d", 9) },
        Admission { machine: "x2".to_owned(), ..from("d", 9) },
        Admission { installation: Some("earlier".to_owned()), ..from("d", 9) },
    ] {
        assert_eq!(send(wrong), Some(Rejection::OtherMachine(mark.clone())));
    }
    assert_eq!(probe().fence, Some(8));

    // Neither the highest number nor a file that cannot be written locks a run out.
    assert_eq!([send(from("e", u64::MAX)), send(from("f", 1))], [None, None]);
    host.sh("cd /var/lib/nix8s; rm fence.json; mkdir fence.json");
    assert_eq!(send(from("g", 1)), None);
}

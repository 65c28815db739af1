//! The operator's environment: the root, home directory and address from which tests work with the hosts.

use std::ffi::OsStr;
use std::ffi::OsString;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use crate::error::LabError;
use crate::space::Namespaces;

/// The operator's PATH.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Creates the operator's root file system, and mounts the build directory of the running program in it.
pub fn create_root(space: &Namespaces, home: &Path, hosts: &Path) -> Result<(), LabError> {
    space.run_script("make the operator's disk", include_str!("script/disk.sh"), &["operator", "2g"])?;
    let built = find_build_directory();
    let (home, hosts) = (home.to_string_lossy(), hosts.to_string_lossy());
    let built = built.as_deref().map(Path::to_string_lossy);
    let arguments = [home.as_ref(), hosts.as_ref(), include_str!("toy/nixos-anywhere.sh")];
    let arguments: Vec<&str> = arguments.into_iter().chain(built.as_deref()).collect();
    space.run_script("make the operator", include_str!("script/operator.sh"), &arguments)?;
    Ok(())
}

/// The directory `target/debug` of the running test, which is in `target/debug/deps`.
fn find_build_directory() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?;
    let directory = program.parent()?;
    let is_test = directory.file_name().is_some_and(|name| name == "deps");
    if is_test { directory.parent().map(Path::to_owned) } else { Some(directory.to_owned()) }
}

/// Wraps a command so that it runs in the operator's root and in one of the lab's networks. Killing the wrapper kills the command.
pub fn wrap_command(space: &Namespaces, network: &str, home: &Path, command: &Command) -> Command {
    let mut inside = space.command("setpriv");
    inside.args(["--pdeathsig", "KILL", "nsenter", &format!("--net=/run/netns/{network}")]);
    inside.args(["--root=/run/lab/operator/root", "--", "env", "--ignore-environment"]);
    let mut chdir = OsString::from("--chdir=");
    chdir.push(command.get_current_dir().unwrap_or(home));
    inside.arg(chdir);
    let mut setting = |name: &OsStr, value: &OsStr| {
        let mut text = name.to_owned();
        text.push("=");
        text.push(value);
        inside.arg(text);
    };
    // The build directory comes last in the PATH, so installed programs take precedence.
    let built =
        find_build_directory().map(|directory| format!(":{}", directory.display())).unwrap_or_default();
    setting("PATH".as_ref(), format!("{PATH}{built}").as_ref());
    setting("HOME".as_ref(), home.as_ref());
    setting("USER".as_ref(), "root".as_ref());
    setting("LANG".as_ref(), "C.UTF-8".as_ref());
    for (name, value) in command.get_envs() {
        if let Some(value) = value {
            setting(name, value);
        }
    }
    inside.arg(command.get_program()).args(command.get_args());
    inside
}

//! The remote end of a connection: runs one command as root, and leaves nothing behind when the connection
//! ends.
//!
//! ssh(1) joins its arguments with spaces, and an unknown login shell parses the result. So the only variable part of that line is
//! a number: the length of a script for sh(1) at the start of standard input. The script contains everything else, and the bytes
//! after the script are the command's input. Standard input stays open while nix8s is running. When it closes, because nix8s has
//! stopped or the connection is lost, the command is terminated, and killed ten seconds later.

use std::time::Duration;

use super::format_shell_line;
use crate::model::Sudo;
use crate::model::switch::PENDING_SWITCH_FILE;
use crate::tool::Command;
use crate::tool::FILES;
use crate::tool::Output;
use crate::value::redacted::Redacted;

/// The line for the login shell, and the data for standard input, which then stays open.
#[derive(Clone, PartialEq, Eq)]
pub struct Remote {
    /// The line for the login shell.
    pub line: String,
    /// The data to write.
    pub input: Redacted,
}

/// The directory for copies of nix8s on machines. Not in /tmp, which may be `noexec`.
pub const PROGRAMS: &str = "/var/lib/nix8s/bin";

/// The exit status if the program was not found (POSIX shell, 2.8.2).
pub const NOT_FOUND: i32 = 127;

/// The prefix of the message with the architecture of a machine that does not have nix8s yet.
const MISSING_PROGRAM_PREFIX: &str = "nix8s: not on this";

/// The prefix of the exit status in the last line of standard error. If that line is missing, it is unknown how the command ended.
const EXIT_STATUS_PREFIX: &str = "nix8s: ended with";

/// How much longer a command may run on the machine than nix8s waits for it, before the machine stops it by
/// itself.
const SLACK: Duration = Duration::from_secs(60);

/// Separates sudo's password from the rest of the input: sudo reads the password only if it needs it.
const BEGIN: &str = "nix8s: begin";

/// Wraps a command to run on a machine. `nix8s` is the file in [`PROGRAMS`] with the same version as this program, and `password`
/// is used if sudo asks for a password.
pub fn wrap_command(command: &Command, nix8s: &str, sudo: Sudo, password: Option<&str>) -> Remote {
    let text = render_script(command, nix8s);
    let read = render_script_reader(text.len());
    let Remote { line, input } = wrap_as_root(&read, sudo, password);
    let stdin = command.stdin.as_ref().map_or("", Redacted::expose);
    Remote { line, input: [input.expose(), &text, stdin].concat().into() }
}

/// Renders shell code that reads exactly `length` bytes from standard input and runs them. The following bytes belong to the
/// command. A dd without `iflag=fullblock` fails before it reads anything. The fallback reads byte by byte, which takes about as
/// long as running a small program.
fn render_script_reader(length: usize) -> String {
    let whole = format!("dd bs={length} count=1 iflag=fullblock 2>/dev/null");
    format!(r#"eval "$({whole} || dd bs=1 count={length} 2>/dev/null)""#)
}

/// The architecture of a machine that does not have nix8s yet, as `uname -m` prints it.
pub fn parse_missing_architecture(output: &Output) -> Option<&str> {
    let line = output.stderr.lines().rev().find_map(|line| line.strip_prefix(MISSING_PROGRAM_PREFIX));
    line.filter(|_| output.status == NOT_FOUND).map(str::trim)
}

/// A part of the message that the uploaded program does not run on the machine.
pub const NEEDS_STATIC_PROGRAM: &str = "machines need the static program nix8s-node";

/// Copies nix8s to a machine. The file is moved into place only if it has the SHA-256 `digest` and runs on the machine. Copies
/// that were not used for a month are deleted, unless a switch is pending: the rollback timer runs the copy that began the switch,
/// whose access time may be old (`noatime`).
pub fn upload_nix8s(nix8s: &str, digest: &str, sudo: Sudo, password: Option<&str>) -> Remote {
    let does_not_run = format!(
        "the uploaded program does not run on the machine: {NEEDS_STATIC_PROGRAM}, which make install puts next to nix8s"
    );
    let text = format!(
        r#"set -e; umask 022; mkdir -p {PROGRAMS}; cd {PROGRAMS}; n={nix8s}; t=".$n.$$"; cat >"$t"; {}; {}; {}"#,
        format_args!(
            r#"echo "{digest}  $t" | sha256sum -c --status || {{ rm -f "$t"; echo "the uploaded file has the wrong checksum" >&2; exit 1; }}"#
        ),
        format_args!(
            r#"chmod 755 "$t"; v=$("./$t" version) && [ -n "$v" ] || {{ rm -f "$t"; echo "{does_not_run}" >&2; exit 1; }}; sync "$t" || true; mv -f "$t" "$n""#
        ),
        format_args!(r#"[ -e {PENDING_SWITCH_FILE} ] || find . -name "nix8s-*" -atime +30 -delete"#),
    );
    wrap_as_root(&text, sudo, password)
}

/// Copies a file to a machine atomically, readable only by root. nix8s chooses `path`, which needs no quotes.
pub fn upload_file(path: &str, digest: &str, sudo: Sudo, password: Option<&str>) -> Remote {
    let text = format!(
        r#"set -e; umask 077; mkdir -p "$(dirname {path})"; cat >{path}.part; {}; mv -f {path}.part {path}"#,
        format_args!(
            r#"echo "{digest}  {path}.part" | sha256sum -c --status || {{ rm -f {path}.part; echo "the uploaded file has the wrong checksum" >&2; exit 1; }}"#
        )
    );
    wrap_as_root(&text, sudo, password)
}

/// Runs a script for sh(1), which contains no single quotes, as root.
fn wrap_as_root(text: &str, sudo: Sudo, password: Option<&str>) -> Remote {
    match sudo {
        Sudo::None => Remote { line: format!("exec sh -c '{text}'"), input: Redacted::default() },
        Sudo::Passwordless => {
            Remote { line: format!("exec sudo -n -- sh -c '{text}'"), input: Redacted::default() }
        }
        Sudo::Password => {
            let skip = format!(r#"while IFS= read -r l && [ "$l" != "{BEGIN}" ]; do :; done"#);
            let line = format!("exec sudo -S -p '' -- sh -c '{skip}; {text}'");
            Remote { line, input: format!("{}\n{BEGIN}\n", password.unwrap_or_default()).into() }
        }
    }
}

/// Renders the script for sh(1) that creates the command's files, runs the command, and reports its exit status.
fn render_script(command: &Command, nix8s: &str) -> String {
    let mut text = format!("PATH={PROGRAMS}:/run/current-system/sw/bin:$PATH:/usr/sbin:/sbin\nexport PATH\n");
    let input = command.stdin.as_ref().map(|text| text.expose().len()).filter(|length| *length > 0);
    let holds = input.is_some() || !command.files.is_empty();
    if holds {
        text.push_str("u=$(umask)\numask 077\n");
        // /run is in memory, and belongs to root.
        text.push_str("d=$(mktemp -d /run/nix8s.XXXXXXXX 2>/dev/null || mktemp -d) || exit 125\n");
        text.push_str("trap 'rm -rf -- \"$d\"' EXIT\n");
    }
    for (name, file) in &command.files {
        if let Some((directory, _)) = name.rsplit_once('/') {
            text.push_str(&format!("mkdir -p -- \"$d\"/{} || exit 125\n", format_shell_line([directory])));
        }
        text.push_str(&format!(
            "printf %s {} >\"$d\"/{} || exit 125\n",
            format_shell_line([file.text.expose()]),
            format_shell_line([name])
        ));
    }
    text.push_str("exec 3<&0\n");
    match input {
        Some(length) => text.push_str(&format!(
            "head -c {length} <&3 >\"$d/stdin\" && exec 4<\"$d/stdin\" || exit 125\nrm -f -- \"$d/stdin\"\n"
        )),
        None => text.push_str("exec 4</dev/null\n"),
    }
    if holds {
        text.push_str("umask \"$u\"\n");
    }
    text.extend(render_admission(command, nix8s));
    text.push_str(&format!("set -- {}\n", render_arguments(command)));
    if command.runs_nix8s() {
        text.push_str(&render_program_lookup(command, nix8s));
    }
    // If the connection ends at once, setsid has not created the process group yet.
    let seconds = command.timeout.saturating_add(SLACK).as_secs();
    text.push_str(&format!(
        "setsid timeout -k 10 {seconds} \"$@\" <&4 3<&- 4<&- &\nc=$!\nexec 4<&-\n\
         {{ cat; kill -TERM \"-$c\" || kill -TERM \"$c\"; sleep 10; kill -KILL \"-$c\"; }} <&3 >/dev/null 2>&1 &\nw=$!\nexec 3<&-\n\
         trap '' PIPE\nwait \"$c\"\ns=$?\nkill \"$w\"\nkill -KILL \"-$c\" 2>/dev/null\n\
         printf '\\n{EXIT_STATUS_PREFIX} %s\\n' \"$s\" >&2\n"
    ));
    text
}

/// The command's arguments, with the directory of its files filled in.
fn render_arguments(command: &Command) -> String {
    let word = |word: &String| {
        let parts: Vec<String> = word.split(FILES).map(|part| format_shell_line([part])).collect();
        if command.files.is_empty() { format_shell_line([word]) } else { parts.join("\"$d\"") }
    };
    command.argv.iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Renders shell code that selects the copy of nix8s with the same version, or else the command's fallback script.
fn render_program_lookup(command: &Command, nix8s: &str) -> String {
    let program = format_shell_line([format!("{PROGRAMS}/{nix8s}")]);
    let otherwise = match command.instead {
        Some(instead) => format!("set -- sh -c {} nix8s", format_shell_line([instead])),
        None => render_missing_program(),
    };
    // A power cut can leave an empty file, which the shell would run as a script that succeeds.
    format!(
        "shift\nif [ -x {program} ] && [ -s {program} ]; then set -- {program} \"$@\"; else {otherwise}; fi\n"
    )
}

/// Renders shell code that ends the script unless `nix8s-node` admits the command. A command with a fallback script only reads, and
/// must also work where nix8s cannot be copied to.
fn render_admission(command: &Command, nix8s: &str) -> Option<String> {
    let admission = serde_json::to_string(command.admission.as_ref()?).expect("plain data");
    let words = format_shell_line(["on-node", "admit", &admission]);
    let program = format_shell_line([format!("{PROGRAMS}/{nix8s}")]);
    let otherwise = if command.instead.is_some() { ":".to_owned() } else { render_missing_program() };
    Some(format!(
        "if [ -x {program} ] && [ -s {program} ]; then {program} {words} </dev/null || \
         {{ printf '\\n{EXIT_STATUS_PREFIX} %s\\n' \"$?\" >&2; exit; }}; else {otherwise}; fi\n"
    ))
}

fn render_missing_program() -> String {
    format!(
        r#"printf '{MISSING_PROGRAM_PREFIX} %s\n\n{EXIT_STATUS_PREFIX} {NOT_FOUND}\n' "$(uname -m)" >&2; exit"#
    )
}

/// Extracts the exit status and the output of the remote command.
///
/// # Errors
/// Returns the raw output of ssh or the login shell, if it is unknown whether the command ran or how it ended.
pub fn parse_remote_output(output: Output) -> Result<Output, Output> {
    let line = format!("\n{EXIT_STATUS_PREFIX} ");
    let found = output.stderr.rfind(&line).and_then(|at| {
        let rest = &output.stderr[at + line.len()..];
        let (status, after) = rest.split_once('\n')?;
        Some((at, status.trim().parse().ok()?, after))
    });
    let Some((at, status, after)) = found else { return Err(output) };
    let stderr = format!("{}{after}", &output.stderr[..at]);
    Ok(Output { status, stdout: output.stdout, stderr })
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;
    use crate::tool::Host;

    fn on_machine(argv: &[&str]) -> Command {
        let name = "w1".parse().unwrap();
        let on = Host::Machine { name, ssh: crate::model::Ssh::for_root(None) };
        Command { on, ..Command::local(argv.iter().copied(), Duration::from_secs(20)) }
    }

    #[test]
    fn the_line_for_the_login_shell_holds_nothing_but_a_number() {
        let command = on_machine(&["echo", "$(reboot)", "it's\n"]).with_stdin("secret".to_owned());
        let remote = wrap_command(&command, "nix8s-1", Sudo::Passwordless, None);
        let length = remote.input.expose().len() - "secret".len();
        let expected = format!("exec sudo -n -- sh -c '{}'", render_script_reader(length));
        assert_eq!(remote.line, expected);
        assert!(remote.input.expose().ends_with("secret"));
    }

    #[test]
    fn a_command_with_files_and_input_as_sh_reads_it() {
        let mut command = on_machine(&["bash", "{files}/script"]).with_stdin("token".to_owned());
        command.files.insert("script".to_owned(), crate::secret::delivery::File::private("echo 'x'\n"));
        assert_snapshot!(wrap_command(&command, "nix8s-1", Sudo::None, None).input.expose(), @r#"
        PATH=/var/lib/nix8s/bin:/run/current-system/sw/bin:$PATH:/usr/sbin:/sbin
        export PATH
        u=$(umask)
        umask 077
        d=$(mktemp -d /run/nix8s.XXXXXXXX 2>/dev/null || mktemp -d) || exit 125
        trap 'rm -rf -- "$d"' EXIT
        printf %s 'echo '\''x'\''
        ' >"$d"/'script' || exit 125
        exec 3<&0
        head -c 5 <&3 >"$d/stdin" && exec 4<"$d/stdin" || exit 125
        rm -f -- "$d/stdin"
        umask "$u"
        set -- 'bash' ''"$d"'/script'
        setsid timeout -k 10 80 "$@" <&4 3<&- 4<&- &
        c=$!
        exec 4<&-
        { cat; kill -TERM "-$c" || kill -TERM "$c"; sleep 10; kill -KILL "-$c"; } <&3 >/dev/null 2>&1 &
        w=$!
        exec 3<&-
        trap '' PIPE
        wait "$c"
        s=$?
        kill "$w"
        kill -KILL "-$c" 2>/dev/null
        printf '\nnix8s: ended with %s\n' "$s" >&2
        token
        "#);
    }

    #[test]
    fn nix8s_on_the_machine_is_the_copy_with_the_same_version_or_a_script() {
        let mut command = on_machine(&["nix8s", "on-node", "probe"]);
        let own = |command: &Command| {
            let input = wrap_command(command, "nix8s-1", Sudo::None, None).input;
            input.expose().lines().find(|line| line.starts_with("if ")).unwrap().to_owned()
        };
        assert_snapshot!(own(&command), @r#"if [ -x '/var/lib/nix8s/bin/nix8s-1' ] && [ -s '/var/lib/nix8s/bin/nix8s-1' ]; then set -- '/var/lib/nix8s/bin/nix8s-1' "$@"; else printf 'nix8s: not on this %s\n\nnix8s: ended with 127\n' "$(uname -m)" >&2; exit; fi"#);
        command.instead = Some("echo '{}'");
        assert_snapshot!(own(&command), @r#"if [ -x '/var/lib/nix8s/bin/nix8s-1' ] && [ -s '/var/lib/nix8s/bin/nix8s-1' ]; then set -- '/var/lib/nix8s/bin/nix8s-1' "$@"; else set -- sh -c 'echo '\''{}'\''' nix8s; fi"#);
    }

    #[test]
    fn a_machine_without_nix8s_reports_its_architecture() {
        let output =
            |status, stderr: &str| Output { status, stdout: String::new(), stderr: stderr.to_owned() };
        assert_eq!(
            parse_missing_architecture(&output(127, "a warning\nnix8s: not on this aarch64\n")),
            Some("aarch64")
        );
        assert_eq!(parse_missing_architecture(&output(127, "sh: kubectl: not found\n")), None);
        assert_eq!(parse_missing_architecture(&output(1, "nix8s: not on this aarch64\n")), None);
    }

    #[test]
    fn sudo_gets_its_password_and_what_it_does_not_read_is_skipped() {
        let command = on_machine(&["id"]);
        let remote = wrap_command(&command, "nix8s-1", Sudo::Password, Some("pass"));
        assert!(
            remote.line.starts_with("exec sudo -S -p '' -- sh -c 'while IFS= read -r l"),
            "{}",
            remote.line
        );
        assert!(remote.input.expose().starts_with("pass\nnix8s: begin\nPATH="), "{}", remote.input.expose());
        assert!(!remote.line.contains("pass\n"));
    }

    #[test]
    fn the_last_line_has_the_exit_status_and_without_it_the_result_is_unknown() {
        let output =
            |stderr: &str| Output { status: 255, stdout: "out".to_owned(), stderr: stderr.to_owned() };
        let whole =
            parse_remote_output(output("a warning\n\nnix8s: ended with 3\nConnection closed.\n")).unwrap();
        assert_eq!((whole.status, whole.stderr.as_str()), (3, "a warning\nConnection closed.\n"));
        let cut = output("client_loop: send disconnect: Broken pipe\n");
        assert_eq!(parse_remote_output(cut.clone()), Err(cut));
        let half = output("\nnix8s: ended with 1");
        assert_eq!(parse_remote_output(half.clone()), Err(half));
    }
}

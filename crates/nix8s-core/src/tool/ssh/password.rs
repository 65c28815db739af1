//! Password logins to machines that accept no key yet. OpenSSH gets the password from a program (`SSH_ASKPASS` in ssh(1)).

use std::net::IpAddr;

use super::format_shell_line;
use crate::model::Ssh;

/// The variables with which OpenSSH asks a program, and never a terminal.
pub fn build_askpass_environment(program: &str) -> [(String, String); 2] {
    [("SSH_ASKPASS", program), ("SSH_ASKPASS_REQUIRE", "force")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// The option with which a wrong password is tried once, so that no account is locked.
pub(super) fn find_prompt_limit_option(ssh: &Ssh) -> Option<String> {
    ssh.password_file.as_ref().map(|_| "NumberOfPasswordPrompts=1".to_owned())
}

/// Renders the askpass program. It prints the password only for the machine's own prompt, and answers neither a jump host nor a
/// question about a key. `content` is the content of the password file, whose byte-order mark is not part of the password.
pub fn render_askpass_script(ssh: &Ssh, host: &str, file: &str, content: &[u8]) -> String {
    let reader = match content {
        [0xef, 0xbb, 0xbf, ..] => "tail -c +4",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "iconv -f UTF-16 -t UTF-8",
        _ => "cat",
    };
    // OpenSSH writes names in lower case and addresses in their shortest form, and cuts both (sshconnect2.c).
    let host = host.parse::<IpAddr>().map_or_else(|_| host.to_lowercase(), |ip| ip.to_string());
    let machine = format!("{:.30}@{host:.128}", ssh.user);
    let prompts = [format!("{machine}'s password: "), format!("({machine}) ")]
        .map(|prompt| format_shell_line([prompt]) + "*");
    format!(
        "#!/bin/sh\ncase $1 in\n{}) exec {reader} -- {} ;;\nesac\nexit 1\n",
        prompts.join(" | "),
        format_shell_line([file])
    )
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    #[test]
    fn only_questions_of_the_machine_itself_are_answered() {
        assert_snapshot!(render_askpass_script(&Ssh::for_root(None), "Server.Example", "it's", b""), @r"
        #!/bin/sh
        case $1 in
        'root@server.example'\''s password: '* | '(root@server.example) '*) exec cat -- 'it'\''s' ;;
        esac
        exit 1
        ");
        assert!(
            render_askpass_script(&Ssh::for_root(None), "FD00:0::1", "x", b"").contains("'(root@fd00::1) '*")
        );
    }
}

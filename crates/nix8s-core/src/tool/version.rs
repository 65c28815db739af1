//! Asks programs for their versions and parses the answers.

use super::Command;
use super::Output;
use super::SHORT_TIMEOUT;

/// The components of a version, the most significant first. `1.2.0` is newer than `1.2`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProgramVersion(pub Vec<u32>);

impl std::fmt::Display for ProgramVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&parts.join("."))
    }
}

/// Asks a program for its version.
pub fn print_version(argv: &[&str]) -> Command {
    Command::local(argv.iter().copied(), SHORT_TIMEOUT)
}

/// The first version number in the output of a program, on stdout or, for ssh, on stderr: `nix (Nix) 2.24.9`,
/// `OpenSSH_9.2p1 Debian-2, OpenSSL 3.0.9`, `git version 2.39.5`.
pub fn parse_version(output: &Output) -> Option<ProgramVersion> {
    [&output.stdout, &output.stderr].into_iter().find_map(|text| find_first_version(text))
}

/// Finds the first version number outside parentheses: text in parentheses is not about the program's own version.
fn find_first_version(text: &str) -> Option<ProgramVersion> {
    let mut depth = 0_u32;
    let text: String = text
        .chars()
        .filter(|c| {
            match c {
                '(' => depth += 1,
                ')' => depth = depth.saturating_sub(1),
                _ => {}
            }
            depth == 0
        })
        .collect();
    let starts = |word: &&str| word.starts_with(|c: char| c.is_ascii_digit()) && word.contains('.');
    let words = text.split(|c: char| c.is_whitespace() || "_-,)".contains(c));
    let word = words.map(|word| word.strip_prefix('v').unwrap_or(word)).find(starts)?;
    let plain = word.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
    plain
        .split('.')
        .filter(|part| !part.is_empty())
        .map(|part| part.parse().ok())
        .collect::<Option<_>>()
        .map(ProgramVersion)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_found_in_the_output_of_each_program() {
        let version_in = |stdout: &str, stderr: &str| {
            let output = Output { status: 0, stdout: stdout.to_owned(), stderr: stderr.to_owned() };
            parse_version(&output).map(|number| number.to_string())
        };
        for (text, version) in [
            ("nix (Nix) 2.24.9\n", "2.24.9"),
            ("nix (Lix, like Nix) 2.91.1\n", "2.91.1"),
            ("nix (Determinate Nix 3.11.1) 2.31.0\n", "2.31.0"),
            ("sops 3.9.4 (latest)\n", "3.9.4"),
            ("git version 2.39.5 (Apple Git-154)\n", "2.39.5"),
            ("Terraform v1.15.5\non linux_amd64\n", "1.15.5"),
            ("OpenTofu v1.11.5\non linux_amd64\n", "1.11.5"),
            ("limactl version 2.0.3\n", "2.0.3"),
            ("v3.19.0+g3d8990f\n", "3.19.0"),
            ("GNU bash, version 5.2.15(1)-release (x86_64-pc-linux-gnu)\n", "5.2.15"),
        ] {
            assert_eq!(version_in(text, "").as_deref(), Some(version), "{text}");
        }
        assert_eq!(
            version_in("", "OpenSSH_9.2p1 Debian-2+deb12u3, OpenSSL 3.0.15\n").as_deref(),
            Some("9.2")
        );
        assert_eq!(version_in("Usage: nixos-anywhere [options]\n", ""), None);
        assert_eq!(version_in("99999999999999999999.1\n", ""), None);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let number = |parts: &[u32]| ProgramVersion(parts.to_vec());
        assert!(number(&[2, 9]) < number(&[2, 18]));
        assert!(number(&[2, 18, 1]) > number(&[2, 18]));
    }
}

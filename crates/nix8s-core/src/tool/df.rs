//! df(1): the free space in the file system of a path, in the POSIX format (`df -Pk`).

use super::Command;
use super::SHORT_TIMEOUT;
use crate::state::observed::DiskSpace;

/// Asks for the space at a path on this computer.
pub fn measure_space(path: &str) -> Command {
    Command::local(["df", "-Pk", "--", path], SHORT_TIMEOUT)
}

/// Reads what [`measure_space`] printed about a path; `None` if it has another format.
pub fn parse_space(path: &str, stdout: &str) -> Option<DiskSpace> {
    parse_line(&format!("{path} {}", stdout.lines().nth(1)?))
}

/// Parses a path followed by its line of df's table. The name of a file system may contain spaces, so the numbers are located
/// relative to the percentage.
pub fn parse_line(line: &str) -> Option<DiskSpace> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let percent = words.iter().skip(5).position(|word| word.ends_with('%'))? + 5;
    let bytes = |at: usize| words[at].parse::<u64>().ok()?.checked_mul(1024);
    let (size, free) = (bytes(percent - 3)?, bytes(percent - 1)?);
    Some(DiskSpace { path: words[0].to_owned(), free, size })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_space_is_read_from_the_line_of_a_file_system() {
        let table = "Filesystem     1024-blocks     Used Available Capacity Mounted on\n\
            /dev/vda         263174212 52736552  42000000      56% /\n";
        let space = DiskSpace { path: "/nix".to_owned(), free: 42_000_000 << 10, size: 263_174_212 << 10 };
        assert_eq!(parse_space("/nix", table), Some(space));
        for wrong in ["", "df: /nix: No such file or directory\n", "a\n/dev/vda - - - - /\n", "a\n5%\n"] {
            assert_eq!(parse_space("/nix", wrong), None, "{wrong}");
        }
    }
}

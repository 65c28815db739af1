//! Short lists of machines: `12 workers: w1, w2, … w12`.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::str::Chars;

use nix8s_core::model::Cluster;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;

use crate::output::Detail;

/// How many names are written out before a list is folded.
pub const NAMES_MAX: usize = 4;

/// Describes machines as `prod-w1`, or as `12 workers: prod-w1, prod-w2, … prod-w12`.
pub fn describe_machines(names: &[&MachineName], cluster: &Cluster, detail: Detail) -> String {
    match names {
        [one] => one.to_string(),
        _ => format!("{}: {}", format_count_by_role(names, cluster), format_list(names, detail)),
    }
}

/// Counts machines as `12 workers` or `3 control planes`, or as `15 machines` if their roles differ.
pub fn format_count_by_role(names: &[&MachineName], cluster: &Cluster) -> String {
    let role = |name: &&MachineName| cluster.machines.get(*name).map(|machine| machine.role);
    let first = names.first().and_then(role);
    let same = names.iter().all(|name| role(name) == first);
    let noun = match first.filter(|_| same) {
        Some(Role::ControlPlane) => "control plane",
        Some(Role::Worker) => "worker",
        Some(Role::None) | None => "machine",
    };
    pluralise(names.len(), noun)
}

/// Formats a number with its noun: `1 machine`, `2 machines`.
pub fn pluralise(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", format_thousands(number))
}

/// Formats a number with thousands separators: `10,000`.
pub fn format_thousands(number: usize) -> String {
    let digits = number.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Lists names in natural order, and shortens a long list unless the output is verbose: `w1, w2, … w12`.
pub fn format_list(names: &[&MachineName], detail: Detail) -> String {
    let mut names: Vec<&str> = names.iter().map(|name| name.as_str()).collect();
    names.sort_by(|a, b| compare_naturally(a, b));
    match detail {
        Detail::Quiet | Detail::Normal => fold_names(&names),
        Detail::Verbose => names.join(", "),
    }
}

/// Lists names in the given order, and shortens a long list: `w3, w1, … w2`.
pub fn format_list_in_order(names: &[&MachineName]) -> String {
    fold_names(&names.iter().map(|name| name.as_str()).collect::<Vec<_>>())
}

fn fold_names(names: &[&str]) -> String {
    match names {
        [first, second, .., last] if names.len() > NAMES_MAX => format!("{first}, {second}, … {last}"),
        few => few.join(", "),
    }
}

/// Compares names so that `w2` comes before `w10`.
pub fn compare_naturally(a: &str, b: &str) -> Ordering {
    let (mut left, mut right) = (a.chars().peekable(), b.chars().peekable());
    loop {
        let order = match (left.peek(), right.peek()) {
            (None, None) => return a.cmp(b),
            (None, Some(_)) => return Ordering::Less,
            (Some(_), None) => return Ordering::Greater,
            (Some(x), Some(y)) if x.is_ascii_digit() && y.is_ascii_digit() => {
                read_number(&mut left).cmp(&read_number(&mut right))
            }
            (Some(_), Some(_)) => left.next().cmp(&right.next()),
        };
        if order != Ordering::Equal {
            return order;
        }
    }
}

/// Reads digits as a value that compares like their number, however long it is.
fn read_number(chars: &mut Peekable<Chars<'_>>) -> (usize, String) {
    let mut digits = String::new();
    while let Some(digit) = chars.next_if(char::is_ascii_digit) {
        if digit != '0' || !digits.is_empty() {
            digits.push(digit);
        }
    }
    (digits.len(), digits)
}

/// Joins words as in a sentence: `a`, `a and b`, `a, b and c`.
pub fn format_sentence_list(words: &[String]) -> String {
    List::new(words).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_folded_in_counting_order() {
        let names: Vec<MachineName> = (1..=12).map(|n| format!("w{n}").parse().unwrap()).collect();
        let mut refs: Vec<&MachineName> = names.iter().collect();
        refs.sort();
        assert_eq!(format_list(&refs, Detail::Normal), "w1, w2, … w12");
        assert_eq!(format_list(&refs[..3], Detail::Normal), "w1, w10, w11");
        assert!(format_list(&refs, Detail::Verbose).ends_with("w9, w10, w11, w12"));
    }

    #[test]
    fn numbers_compare_as_numbers() {
        assert_eq!(compare_naturally("w2", "w10"), Ordering::Less);
        assert_eq!(compare_naturally("w02", "w2"), Ordering::Less);
        assert_eq!(compare_naturally("a", "a1"), Ordering::Less);
        assert_eq!(
            compare_naturally("w99999999999999999999999", "w100000000000000000000000"),
            Ordering::Less
        );
    }

    #[test]
    fn long_numbers_are_grouped() {
        assert_eq!([7, 1000, 10_000, 1_234_567].map(format_thousands), ["7", "1,000", "10,000", "1,234,567"]);
    }
}

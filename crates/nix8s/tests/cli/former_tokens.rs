//! Former server tokens: an older snapshot of k3s's datastore is restored with the token of its time.

use crate::desk::Desk;
use crate::project::Ran;

/// Rotates the server token and confirms that the machines have it; returns the previous value.
fn rotated(desk: &Desk) -> String {
    let before = token(desk);
    desk.well(&["secrets", "rotate", "--only", "token"]);
    desk.well(&["secrets", "rotate", "--only", "token", "--delivered"]);
    before
}

fn token(desk: &Desk) -> String {
    desk.values().into_iter().find(|(name, _)| name == "token").unwrap().1
}

/// Their names and values.
fn former(desk: &Desk) -> Vec<(String, String)> {
    let shown = desk.well(&["-o", "json", "secrets", "show", "--reveal"]).json();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let all = shown["formerTokens"].as_array().unwrap().iter();
    all.map(|token| (text(&token["name"]), text(&token["value"]))).collect()
}

#[test]
fn the_token_of_older_snapshots_is_kept_and_shown_on_request() {
    let desk = Desk::new("provider: age");
    desk.well(&["secrets", "generate"]);
    assert_eq!(former(&desk), []);
    let check = desk.well(&["-o", "json", "secrets", "check"]).json();
    assert!(check.get("formerTokens").is_none(), "{check}");

    let before = rotated(&desk);
    let kept = former(&desk);
    let [(name, value)] = &kept[..] else { panic!("{kept:?}") };
    assert_eq!(*value, before);
    assert!(name.starts_with("former-token/20") && name.ends_with('Z'), "{name}");
    let ran = desk.well(&["secrets", "show", "--reveal", "--only", name]);
    assert_eq!(ran.stdout, format!("{name}: {before}\n"));

    // Names and times are public, the value is not.
    for args in [&["secrets", "check"][..], &["secrets", "show"], &["-o", "json", "secrets", "check"]] {
        let ran = desk.well(args);
        assert!(ran.stdout.contains(name) && !ran.stdout.contains(&before), "{}", ran.all());
    }
    // A request for the current token returns only that, and planning reads only what it needs.
    let now = token(&desk);
    assert_eq!(
        desk.well(&["secrets", "show", "--reveal", "--only", "token"]).stdout,
        format!("token: {now}\n")
    );
    let check = desk.well(&["-o", "json", "secrets", "check"]);
    assert!(nix8s_core::tool::secrets::parse_existing_secrets(&check.stdout).is_ok());
    let ran = desk.run(&["secrets", "show", "--only", "former-token/2020-01-01T00:00:00Z"]);
    assert!(ran.code == 64 && ran.stderr.contains(name), "{}", ran.all());
}

/// A user sets the token by hand after `k3s token rotate`, and sets it back when a snapshot has been restored.
#[test]
fn a_token_that_a_user_replaces_is_kept_until_it_is_current_again() {
    let desk = Desk::new("provider: age");
    desk.well(&["secrets", "generate"]);
    let before = token(&desk);
    let edit = |line: &str| {
        let ran = Ran::from(desk.edit(line).output().unwrap());
        assert_eq!(ran.code, 0, "{}", ran.all());
    };
    edit("sed -i '/^token:/,/value:/s/value: .*/value: mine/' \"$1\"");
    assert!(desk.well(&["secrets", "deliver", "--plan"]).stdout.starts_with("token has a new value"));
    desk.well(&["secrets", "rotate", "--only", "token", "--delivered"]);
    assert_eq!((token(&desk).as_str(), &former(&desk)[0].1), ("mine", &before));
    edit(&format!("sed -i '/^token:/a \\  before: \"{before}\"' \"$1\""));
    assert_eq!(former(&desk), []);
    assert!(desk.well(&["secrets", "deliver", "--plan"]).stdout.starts_with("token has a new value"));
    desk.well(&["secrets", "rotate", "--only", "token", "--delivered"]);
    assert_eq!(former(&desk)[0].1, before);
    // A user without such snapshots deletes the entry.
    edit("sed -i '/^# A snapshot/d; /^formerTokens:/,+2d' \"$1\"");
    assert_eq!(former(&desk), []);
}

//! The commands of docs/getting-started/install.md.

const PAGE: &str = include_str!("../../../../docs/getting-started/install.md");

/// The router of the guide's network.
pub const GATEWAY: &str = "192.168.1.1";

/// The commands that the user types, in order.
pub fn list_commands() -> Vec<&'static str> {
    let blocks = PAGE.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let read_block = |(language, text): (&str, &'static str)| -> Vec<&'static str> {
        text.lines()
            .filter_map(|line| if language == "sh" { Some(line) } else { line.strip_prefix("$ ") })
            .collect()
    };
    blocks.flat_map(read_block).collect()
}

/// The commands from `nix8s init` on. The earlier commands install nix8s and write the USB stick.
pub fn list_cluster_commands() -> impl Iterator<Item = &'static str> {
    list_commands().into_iter().skip_while(|command| !command.starts_with("nix8s init"))
}

/// The commands contain no address, disk or fingerprint of a machine, or else the other tests could not run them unchanged.
#[test]
fn three_machines_take_at_most_twelve_steps() {
    let (installing_nix, boots) = (1, 3);
    assert!(installing_nix + list_commands().len() + boots <= 12, "{:#?}", list_commands());
    assert!(list_cluster_commands().last().unwrap().ends_with(" get nodes"));
}

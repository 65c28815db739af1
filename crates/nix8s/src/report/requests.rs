//! The list of open requests, which `status`, `node show`, `plan` and the web page share.

use std::collections::BTreeMap;

use nix8s_core::model::List;
use nix8s_core::state::request::RemovalMode;
use nix8s_core::state::request::Request;
use nix8s_core::state::request::Work;

use crate::output::escape_controls;
use crate::report::words::describe_erase_scope;

/// One line for each command whose requests are open, the oldest first.
pub fn describe_requests<'r>(requests: impl IntoIterator<Item = &'r Request>) -> Vec<String> {
    let mut commands: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for request in requests {
        let key =
            (request.at, request.describe_author(), describe_work(&request.work), request.counts_here());
        commands.entry(key).or_default().push(&request.subject.machine);
    }
    let lines = commands.into_iter().map(|((at, author, work, counts_here), machines)| {
        let (machines, at) = (List::new(machines), at.strftime("%Y-%m-%d %H:%M UTC"));
        let place = if counts_here { "" } else { "; only the author's `apply` does that" };
        format!("{machines}: {work} (by {}, {at}{place})", escape_controls(author))
    });
    lines.collect()
}

fn describe_work(work: &Work) -> String {
    match work {
        Work::Remove { mode: RemovalMode::InOrder } => "remove from the cluster".to_owned(),
        Work::Remove { mode: RemovalMode::Lost } => "remove as lost".to_owned(),
        Work::Remove { mode: RemovalMode::Replaced } => "replace".to_owned(),
        Work::Reinstall { scope } => format!("erase {} and reinstall", describe_erase_scope(*scope)),
        Work::Rebuild { action: None } => "deploy the system again".to_owned(),
        Work::Rebuild { action: Some(action) } => {
            format!("deploy the system again, with action {}", action.as_str())
        }
        Work::Pause => "stay paused".to_owned(),
        Work::Renew => "renew the certificates".to_owned(),
        Work::Reboot { .. } => "reboot".to_owned(),
    }
}

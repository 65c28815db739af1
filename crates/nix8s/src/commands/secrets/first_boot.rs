//! `nix8s secrets first-boot`: the cloud-init data of new virtual machines; nix8s calls it itself.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io::Read;

use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::redacted::Redacted;
use nix8s_core::secret::Secret;
use nix8s_core::secret::first_boot;
use nix8s_core::tool::lima;
use nix8s_core::tool::secrets;

use crate::context::Cx;
use crate::context::project;
use crate::context::vault;
use crate::context::vault::key;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

const EXAMPLES: &str = "\
Example:
  nix8s -o json secrets first-boot prod < machines.json";

/// Print cloud-init's user data of virtual machines, as JSON, for another program
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct FirstBootArgs {
    /// The cluster
    cluster: String,
    /// The machines were created and now have these host keys
    #[arg(long)]
    created: bool,
}

/// Prints the first-boot data of machines, or accepts the host keys in it.
pub fn run(cx: &Cx<'_>, args: &FirstBootArgs) -> Result<Exit, CliError> {
    super::for_programs(cx, "first-boot")?;
    let mut names = String::new();
    let read = std::io::stdin().lock().read_to_string(&mut names);
    let names: Option<BTreeSet<MachineName>> = read.ok().and_then(|_| serde_json::from_str(&names).ok());
    let names = names.ok_or_else(|| {
        CliError::new(ErrorKind::Usage, "`secrets first-boot` reads names of machines, as a JSON list")
    })?;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, Some(&args.cluster))?;
    let vault = vault::open_vault(cx, &cluster)?;
    let all = vault.read()?.all();
    let publics = vault.derive_public_keys(&all)?;
    let missing = |secret: &Secret| {
        CliError::new(ErrorKind::Secrets, format!("the secret {secret} does not exist"))
            .hint("`nix8s secrets generate` creates it.")
    };
    let deploy = publics.get(&Secret::DeployKey).ok_or_else(|| missing(&Secret::DeployKey))?;
    let users = cluster.secrets.ssh_pub_key.iter().map(|key| key.trim().to_owned());
    let keys: Vec<String> = deploy.all().map(ToString::to_string).chain(users).collect();
    let mut texts: BTreeMap<MachineName, Redacted> = BTreeMap::new();
    let mut shown = BTreeMap::new();
    for name in names {
        let secret = Secret::HostKey(name.clone());
        // A machine that has left keeps the data that it was created with, whatever is printed here.
        let Some(own) = all.values.get(&secret) else {
            texts.insert(name, Redacted::new(""));
            continue;
        };
        let wrong = |error: String| {
            CliError::new(ErrorKind::Secrets, format!("could not generate a host key for {name}: {error}"))
        };
        let is_lima = cluster.machines.get(&name).is_some_and(|m| m.provisioner == Provisioner::Lima);
        // Lima starts no machine whose host key has changed. Who reads what Lima knows can read the machine's disk, too.
        let private = match is_lima {
            true => own.text.clone(),
            false => key::derive_private_key(&first_boot::seed(&own.text), name.as_str())
                .map_err(|error| wrong(error.to_string()))?,
        };
        let public = key::derive_public_key(&private).map_err(wrong)?;
        let text = match is_lima {
            true => lima::first_boot(&keys, &private, &public),
            false => first_boot::user_data(&keys, &private, &public),
        };
        texts.insert(name.clone(), text);
        shown.insert(name, public);
    }
    if args.created {
        vault.trust_created_vms(&shown)?;
        texts.clear();
    }
    cx.out.data(&format!("{}\n", secrets::print_first_boot(&texts).expose()));
    Ok(Exit::Done)
}

//! Terraform 1.5 and newer, and OpenTofu: creates machines, and changes and destroys them.
//!
//! nix8s passes the machines to Terraform in three variables, and reads one output. Generated files and users' own files have the
//! same interface:
//!
//! | variable | |
//! |---|---|
//! | `cluster` | the cluster's name |
//! | `machines` | settings by the machine's name, the key of `for_each` |
//! | `user_data` | cloud-init's user data by the machine's name: who may log in, and which host key it shows |
//!
//! The output `machines` has an address for each name, or an object with `ip`, `host` and `port`.

mod cloud;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use serde_json::json;

use super::Command;
use super::FILES;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::error_message::transient;
use crate::model::ClusterName;
use crate::model::MachineName;
use crate::model::TerraformProgram;
use crate::model::VmSettings;
use crate::model::created::CreatedMachine;
use crate::model::created::ResourceAction;
use crate::model::created::ResourceChange;
use crate::model::setting::form;
use crate::secret::delivery::File;
use crate::value::redacted::Redacted;
pub use cloud::CLOUDS;
pub use cloud::Cloud;
pub use cloud::RESERVED_ARGUMENTS;
pub use cloud::find_cloud;
pub use cloud::is_private_server;

/// A Terraform working directory, with the binary to run there.
#[derive(Debug, Clone)]
pub struct TerraformWorkdir {
    /// The binary: Terraform or OpenTofu.
    pub program: TerraformProgram,
    /// The directory with the Terraform files.
    pub dir: String,
    /// The path of the saved plan.
    pub plan: String,
}

/// The exit status of `plan -detailed-exitcode` if there is something to do.
pub const EXIT_CODE_CHANGES: i32 = 2;

/// The timeout of `apply`. A cloud needs minutes to create each machine, and Terraform creates ten at a time.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// How long Terraform may take to exit after an interrupt.
const INTERRUPT_GRACE: Duration = Duration::from_secs(10 * 60);

/// The timeout of all other commands. Querying a cloud for every machine takes a while, and providers are downloaded first.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20 * 60);

impl TerraformWorkdir {
    fn build_command(&self, words: &[&str], timeout: Duration) -> Command {
        let mut argv = vec![self.program.as_str().to_owned(), format!("-chdir={}", self.dir)];
        argv.extend(words.iter().map(|word| (*word).to_owned()));
        let mut command = Command::local(argv, timeout);
        // These variables turn off the update check, and Terraform's hints about commands that nix8s runs itself.
        for name in ["TF_IN_AUTOMATION", "CHECKPOINT_DISABLE"] {
            command.environment.insert(name.to_owned(), "1".to_owned());
        }
        command
    }

    /// Downloads the providers, and connects the directory with the state.
    pub fn init(&self) -> Command {
        self.build_command(&["init", "-input=false", "-no-color"], QUERY_TIMEOUT)
    }

    /// Computes and saves a plan, without changing any resource.
    pub fn plan(
        &self,
        cluster: &ClusterName,
        machines: &BTreeMap<MachineName, VmSettings>,
        user_data: &BTreeMap<MachineName, Redacted>,
    ) -> Command {
        let variables = format!("-var-file={FILES}/{VARIABLES_FILE}");
        let out = format!("-out={}", self.plan);
        let words = [
            "plan",
            "-input=false",
            "-no-color",
            "-lock-timeout=60s",
            "-detailed-exitcode",
            &variables,
            &out,
        ];
        let user_data: BTreeMap<_, _> = user_data.iter().map(|(name, text)| (name, text.expose())).collect();
        let text = json!({ "cluster": cluster, "machines": machines, "user_data": user_data }).to_string();
        let mut command = self.build_command(&words, QUERY_TIMEOUT);
        command.files.insert(VARIABLES_FILE.to_owned(), File::private(text));
        command
    }

    /// Prints the saved plan.
    pub fn show(&self) -> Command {
        self.build_command(&["show", "-json", &self.plan], QUERY_TIMEOUT)
    }

    /// Applies the saved plan. Terraform refuses if the state has changed since the plan was made.
    pub fn apply(&self) -> Command {
        let words = ["apply", "-input=false", "-no-color", "-lock-timeout=60s", &self.plan];
        // Terraform waits for the resources that are being created, and records them.
        Command { finishes_in: Some(INTERRUPT_GRACE), ..self.build_command(&words, APPLY_TIMEOUT) }
    }

    /// Prints the output `machines`, which has the machines' addresses.
    pub fn output(&self) -> Command {
        self.build_command(&["output", "-no-color", "-json", "machines"], QUERY_TIMEOUT)
    }
}

/// The file with the variables, in [`Command::files`].
pub const VARIABLES_FILE: &str = "machines.tfvars.json";

/// The summary of a Terraform plan.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PlanSummary {
    /// The resources that the plan changes.
    pub changes: Vec<ResourceChange>,
    /// The machines that have at least one resource in the Terraform state.
    pub known: BTreeSet<MachineName>,
}

/// The JSON in an output: OpenTofu prints warnings about its own configuration before it.
fn extract_json(stdout: &str) -> &str {
    let begin = if stdout.starts_with('{') { Some(0) } else { stdout.find("\n{") };
    begin.and_then(|begin| stdout.get(begin..)).unwrap_or(stdout)
}

/// The plan in the output of [`TerraformWorkdir::show`]. `is_machine` tells which keys of `for_each` are machines.
///
/// # Errors
/// If the output has another format.
pub fn parse_plan(
    stdout: &str,
    is_machine: impl Fn(&MachineName) -> bool,
) -> Result<PlanSummary, UnexpectedOutput> {
    #[derive(Deserialize)]
    struct Plan {
        #[serde(default)]
        resource_changes: Vec<Resource>,
    }
    #[derive(Deserialize)]
    struct Resource {
        address: String,
        #[serde(default)]
        mode: String,
        /// The id of an earlier object at this address. The object was replaced with approval, but could not be
        /// destroyed.
        #[serde(default)]
        deposed: Option<String>,
        #[serde(default)]
        action_reason: Option<String>,
        change: Change,
    }
    #[derive(Deserialize)]
    struct Change {
        actions: Vec<String>,
    }
    let plan: Plan = super::parse_json("terraform show", extract_json(stdout))?;
    let mut shown = PlanSummary::default();
    let counts = |resource: &Resource| resource.mode != "data" && resource.deposed.is_none();
    for resource in plan.resource_changes.into_iter().filter(counts) {
        let machine = parse_for_each_keys(&resource.address).find(&is_machine);
        let actions: Vec<&str> = resource.change.actions.iter().map(String::as_str).collect();
        let does = match actions.as_slice() {
            ["create"] => Some(ResourceAction::Create),
            ["update"] => Some(ResourceAction::Update),
            ["delete"] => Some(ResourceAction::Delete),
            // These actions do not change the resource.
            ["no-op" | "read" | "forget"] | [] => None,
            _ => Some(ResourceAction::Replace),
        };
        if does != Some(ResourceAction::Create) {
            shown.known.extend(machine.clone());
        }
        let tainted = resource.action_reason.as_deref() == Some("replace_because_tainted");
        let change = |does| ResourceChange { address: resource.address, machine, does, tainted };
        shown.changes.extend(does.map(change));
    }
    Ok(shown)
}

/// The names in the address of a resource, which may be keys of machines: `module.vm["prod-w1"].vm_disk.main`.
fn parse_for_each_keys(address: &str) -> impl Iterator<Item = MachineName> {
    address.split("[\"").skip(1).filter_map(|rest| rest.split_once("\"]")?.0.parse().ok())
}

/// Finds a required variable that the user's files do not declare, in the output of `plan`. Terraform itself only prints a
/// warning.
pub fn find_undeclared_variable(planned: &str) -> Option<&'static str> {
    let text = planned.split_whitespace().collect::<Vec<_>>().join(" ");
    ["machines", "user_data"]
        .into_iter()
        .find(|name| text.contains(&format!("does not declare a variable named \"{name}\"")))
}

/// The addresses in the output of [`TerraformWorkdir::output`].
///
/// # Errors
/// If the output has another format.
pub fn parse_addresses(stdout: &str) -> Result<BTreeMap<MachineName, CreatedMachine>, UnexpectedOutput> {
    const PROGRAM: &str = "terraform output machines";
    let Value::Object(places) = super::parse_json(PROGRAM, extract_json(stdout))? else {
        let why = "the output must be a map from machine names to addresses: `{ for name, vm in … : name => vm.ip }`";
        return Err(UnexpectedOutput { program: PROGRAM, why: why.to_owned() });
    };
    let parse_entry = |(name, place): (&String, &Value)| {
        name.parse().ok().zip(parse_address(place)).ok_or_else(|| UnexpectedOutput {
        program: PROGRAM,
        why: format!("{name:?} is {place}; expected a machine's name with an IP address, or with `ip`, `host` and `port`"),
    })
    };
    places.iter().map(parse_entry).collect()
}

/// Providers write a network where an address is meant (`10.0.0.5/24`), and null or an empty string if there is no address yet.
fn parse_address(place: &Value) -> Option<CreatedMachine> {
    let format_field = |value: &Value| match value {
        Value::Null => None,
        Value::String(text) => Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
        other => Some(other.to_string()),
    };
    let ip = format_field(if place.is_object() { &place["ip"] } else { place });
    let ip = ip.map(|ip| ip.split('/').next().unwrap_or_default().parse()).transpose().ok()?;
    let port = format_field(&place["port"]).map(|port| port.parse()).transpose().ok()?;
    let host =
        format_field(&place["host"]).map(|host| (form::HOST.check)(&host).map(|()| host)).transpose().ok()?;
    Some(CreatedMachine { ip, host, port, ..CreatedMachine::default() })
}

/// The first error on Terraform's stderr, as one line.
pub fn find_first_error(stderr: &str) -> Option<String> {
    let lines = stderr.lines().map(|line| line.trim_start_matches(['│', '╷', '╵', ' ']).trim_end());
    let from = lines.skip_while(|line| !line.starts_with("Error: "));
    let first = from.enumerate().take_while(|(at, line)| *at == 0 || !line.starts_with("Error: "));
    let words: Vec<&str> = first.map(|(_, line)| line).filter(|line| !line.is_empty()).collect();
    let text: String = words.join(" ").trim_start_matches("Error: ").chars().take(600).collect();
    (!text.is_empty()).then_some(text)
}

/// Suggests the `force-unlock` command, if `command` failed because another process holds the state lock.
pub fn suggest_unlock_command(command: &Command, stderr: &str) -> Option<String> {
    let mut lines = stderr.lines().map(|line| line.trim_start_matches(['│', ' ']));
    let id = lines.by_ref().find(|line| line.starts_with("Lock Info")).and_then(|_| lines.next())?;
    let id = id.strip_prefix("ID:")?.trim();
    let at: Vec<&str> = command.argv.iter().map(String::as_str).take(2).collect();
    Some(format!("{} force-unlock {id}", at.join(" ")))
}

/// Known error messages of Terraform and OpenTofu.
pub(super) const MESSAGES: &[ErrorMessage] = &[
    transient(
        "Error acquiring the state lock",
        "another process holds the state lock, or was killed while holding the lock",
    ),
    transient("Saved plan is stale", "the state has changed since the plan: nix8s plans again"),
    permanent(
        "Error handling -chdir option",
        "set `provisioning.terraform.dir` to the directory with your Terraform files",
    ),
    permanent(
        "No configuration files",
        "set `provisioning.terraform.dir` to the directory with your Terraform files",
    ),
    permanent("encountered problems during initiali", "correct your Terraform files"),
    permanent(
        "Output \"machines\" not found",
        "your files need an output `machines`: a map from machine names to addresses (docs/guides/terraform.md)",
    ),
    permanent(
        "undeclared input variable",
        "your files need the variables `machines` and `user_data` (docs/guides/terraform.md)",
    ),
    permanent(
        "Backend configuration changed",
        "move the state yourself, with `init -migrate-state` in the directory of the Terraform files",
    ),
    permanent(
        "Can't ask approval for state migration",
        "move the state yourself, with `init -migrate-state` in the directory of the Terraform files",
    ),
    permanent(
        "Backend initialization required",
        "move the state yourself, with `init -migrate-state` in the directory of the Terraform files",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> MachineName {
        text.parse().unwrap()
    }

    #[test]
    fn changes_belong_to_the_machine_whose_key_they_have() {
        let stdout = json!({ "resource_changes": [
            { "address": "hcloud_server.machine[\"c-w1\"]", "change": { "actions": ["create"] } },
            { "address": "module.vm[\"c-w2\"].disk.main[0]", "change": { "actions": ["delete", "create"] },
              "action_reason": "replace_because_tainted" },
            { "address": "disk.zone[\"eu\"]", "change": { "actions": ["create", "delete"] } },
            { "address": "vm.old[0]", "change": { "actions": ["delete"] } },
            { "address": "vm.same[\"c-w1\"]", "change": { "actions": ["no-op"] } },
            { "address": "vm.main[\"c-w1\"]", "deposed": "00000001", "change": { "actions": ["delete"] } },
            { "address": "data.image.debian", "mode": "data", "change": { "actions": ["read"] } },
        ] });
        let is_machine = |machine: &MachineName| machine.as_str().starts_with("c-");
        let PlanSummary { changes, known } = parse_plan(&stdout.to_string(), is_machine).unwrap();
        let change = |address: &str, machine: Option<&str>, does| ResourceChange {
            address: address.to_owned(),
            machine: machine.map(name),
            does,
            tainted: address.contains("disk.main"),
        };
        assert_eq!(
            changes,
            [
                change("hcloud_server.machine[\"c-w1\"]", Some("c-w1"), ResourceAction::Create),
                change("module.vm[\"c-w2\"].disk.main[0]", Some("c-w2"), ResourceAction::Replace),
                change("disk.zone[\"eu\"]", None, ResourceAction::Replace),
                change("vm.old[0]", None, ResourceAction::Delete),
            ]
        );
        assert_eq!(known.into_iter().collect::<Vec<_>>(), [name("c-w1"), name("c-w2")]);
        assert_eq!(parse_plan("{}", |_| true).unwrap(), PlanSummary::default());
        assert!(parse_plan("no", |_| true).is_err());
    }

    #[test]
    fn the_lock_is_released_in_the_directory_of_the_state() {
        let at = TerraformWorkdir {
            program: TerraformProgram::Tofu,
            dir: "infra".to_owned(),
            plan: "plan".to_owned(),
        };
        let stderr = "╷\n│ Error: Error acquiring the state lock\n│ \n│ Error message: HTTP remote state already locked\n│ Lock Info:\n│   ID:        5c0a62c6-07\n│   Path:      \n╵\n";
        assert_eq!(
            suggest_unlock_command(&at.show(), stderr).as_deref(),
            Some("tofu -chdir=infra force-unlock 5c0a62c6-07")
        );
        assert_eq!(suggest_unlock_command(&at.show(), "Error: Unsupported argument"), None);
    }

    #[test]
    fn addresses_are_strings_or_objects() {
        let stdout =
            r#"{"a":"192.0.2.1","b":{"ip":"192.0.2.2/24","host":"gate","port":2222},"c":"","d":null}"#;
        let found = parse_addresses(stdout).unwrap();
        let created = |ip: Option<&str>, host, port| CreatedMachine {
            ip: ip.map(|ip| ip.parse().unwrap()),
            host,
            port,
            ..CreatedMachine::default()
        };
        assert_eq!(found[&name("a")], created(Some("192.0.2.1"), None, None));
        assert_eq!(found[&name("b")], created(Some("192.0.2.2"), Some("gate".to_owned()), Some(2222)));
        assert_eq!(found[&name("c")].ip, None, "it has no address yet");
        assert_eq!(found[&name("d")].ip, None, "it has no address yet");
        let warned = "\nWarning: Unable to open CLI configuration file\n\nThe CLI configuration file at \"x\" does not exist.\n";
        assert_eq!(parse_addresses(&format!("{warned}{stdout}")).unwrap(), found);
        for wrong in ["[]", warned, ""] {
            assert!(parse_addresses(wrong).is_err());
        }
    }

    #[test]
    fn files_without_a_variable_are_noticed() {
        let planned = "Warning: Value for undeclared variable\n\nThe root module does not declare a variable named\n\"user_data\" but a value";
        assert_eq!(find_undeclared_variable(planned), Some("user_data"));
        assert_eq!(
            find_undeclared_variable(&planned.replace("user_data", "cluster")),
            None,
            "that one is optional"
        );
    }

    #[test]
    fn the_first_error_is_one_line() {
        let stderr = "\nError: Error acquiring the state lock\n\nError message: resource busy\nLock Info:\n  ID: 1\n\nError: Second\n";
        assert_eq!(
            find_first_error(stderr).as_deref(),
            Some("Error acquiring the state lock Error message: resource busy Lock Info: ID: 1")
        );
        assert_eq!(find_first_error("╷\n│ Error: No\n│ \n│ really\n╵\n").as_deref(), Some("No really"));
        assert_eq!(find_first_error("all is well"), None);
    }

    #[test]
    fn an_unusual_output_is_understood_or_explained() {
        let (_, machine) =
            parse_addresses(r#"{"w1": {"ip": "10.0.0.5\n", "port": "2222"}}"#).unwrap().pop_first().unwrap();
        assert_eq!((machine.ip, machine.port), (Some([10, 0, 0, 5].into()), Some(2222)));
        assert!(parse_addresses(r#"["10.0.0.5"]"#).unwrap_err().why.contains("must be a map"));
        assert!(
            parse_addresses(r#"{"w1": "w1.example.com"}"#)
                .unwrap_err()
                .why
                .contains(r#""w1" is "w1.example.com"; expected"#)
        );
    }
}

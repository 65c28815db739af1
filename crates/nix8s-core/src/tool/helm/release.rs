//! The Helm commands that read or change a release in a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use super::pass_values;
use crate::objects::ApplyMethod;
use crate::objects::ChartOperation;
use crate::objects::release::ReleaseId;
use crate::secret::delivery::File;
use crate::tool::Command;
use crate::tool::FILES;
use crate::tool::objects::ChartInput;
use crate::tool::version::ProgramVersion;
use crate::value::redacted::Redacted;

/// The oldest Helm with `--take-ownership`.
pub const OLDEST: &[u32] = &[3, 17];

/// Whether nix8s can use this Helm. Before 4.1.1, Helm 4 deletes an object whose `apiVersion` changes (`isMatchingInfo` in pkg/kube).
pub fn is_supported(version: &ProgramVersion) -> bool {
    version.0.as_slice() >= OLDEST
        && !(ProgramVersion(vec![4])..ProgramVersion(vec![4, 1, 1])).contains(version)
}

/// Helm's default limit for each hook.
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);

/// The variables with which a user's shell would send Helm to another cluster, or to another storage for releases.
const OVERRIDES: [&str; 8] = [
    "HELM_DRIVER",
    "HELM_KUBECONTEXT",
    "HELM_KUBETOKEN",
    "HELM_KUBEASUSER",
    "HELM_KUBEASGROUPS",
    "HELM_KUBECAFILE",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBEINSECURE_SKIP_TLS_VERIFY",
];

/// The installed Helm, and the release that it works on.
#[derive(Debug)]
pub struct Helm {
    /// The version of the program.
    pub version: ProgramVersion,
    /// The administrator's kubeconfig.
    pub kubeconfig: Redacted,
    /// The API server to use instead of the server in the kubeconfig.
    pub server: Option<String>,
    /// Whether the server is a temporary proxy.
    pub uses_proxy: bool,
    /// The release.
    pub release: ReleaseId,
}

impl Helm {
    /// Whether this is Helm 4 or later.
    pub fn applies_server_side(&self) -> bool {
        self.version >= ProgramVersion(vec![4])
    }

    /// Prints the next revision as JSON, with the cluster's capabilities and the results of `lookup`. The cluster is not changed.
    pub fn dry_run(&self, during: ChartOperation, input: &ChartInput) -> Command {
        let mut command = self.build_deployment(during, &input.path, input, HOOK_TIMEOUT);
        // nix8s validates each object with a server-side dry run.
        command
            .argv
            .extend(["--dry-run=server", "--disable-openapi-validation", "--output=json"].map(str::to_owned));
        Command { timeout: HOOK_TIMEOUT, ..command }
    }

    /// Installs or upgrades the release from a chart with these files. The values are only passed for `helm get values`. `wait` limits
    /// each hook. With `--wait`, Helm would never start a post-install hook that the chart's pods depend on.
    pub fn deploy_files(
        &self,
        method: &ApplyMethod,
        files: BTreeMap<String, String>,
        input: &ChartInput,
        wait: Option<Duration>,
    ) -> Command {
        let during = if matches!(method, ApplyMethod::Upgrade { .. }) {
            ChartOperation::Upgrade
        } else {
            ChartOperation::Install
        };
        let mut command =
            self.build_deployment(during, &format!("{FILES}/chart"), input, wait.unwrap_or(HOOK_TIMEOUT));
        command
            .files
            .extend(files.into_iter().map(|(name, text)| (format!("chart/{name}"), File::private(text))));
        if *method == ApplyMethod::Adopt {
            // An object lacks the fields that another program has taken over.
            command.argv.push("--disable-openapi-validation".to_owned());
        }
        self.force_conflicts(command)
    }

    /// Returns to an earlier revision.
    pub fn roll_back(&self, revision: u32) -> Command {
        self.force_conflicts(self.build_command("rollback", &[&revision.to_string()], HOOK_TIMEOUT))
    }

    /// Runs the deletion hooks, and deletes the objects and the revisions.
    pub fn uninstall(&self) -> Command {
        self.build_command("uninstall", &[], HOOK_TIMEOUT)
    }

    fn build_deployment(
        &self,
        during: ChartOperation,
        chart: &str,
        input: &ChartInput,
        timeout: Duration,
    ) -> Command {
        // The plan has already refused objects that belong to someone else.
        let command = match during {
            ChartOperation::Install => self.build_command("install", &[chart, "--take-ownership"], timeout),
            // Without values, Helm would reuse the values of the last revision.
            ChartOperation::Upgrade => {
                self.build_command("upgrade", &[chart, "--take-ownership", "--reset-values"], timeout)
            }
        };
        pass_values(command, input)
    }

    /// Helm 3 always overwrites drift, whereas Helm 4 would stop at the first edited field.
    fn force_conflicts(&self, mut command: Command) -> Command {
        if self.applies_server_side() {
            command.argv.extend(["--server-side=true", "--force-conflicts"].map(str::to_owned));
        }
        command
    }

    fn build_command(&self, verb: &str, arguments: &[&str], timeout: Duration) -> Command {
        // Helm applies its timeout to each hook separately.
        let mut command = Command::local(
            [&["helm", verb, &self.release.name], arguments].concat(),
            timeout.saturating_mul(10).max(HOOK_TIMEOUT),
        );
        command.argv.extend([
            format!("--namespace={}", self.release.namespace),
            format!("--kubeconfig={FILES}/kubeconfig"),
            format!("--timeout={}ms", timeout.as_millis()),
        ]);
        command.files.insert("kubeconfig".to_owned(), File::private(self.kubeconfig.expose().to_owned()));
        let server = self.server.as_deref().unwrap_or_default();
        // Like nix8s, Helm reaches the machines without a proxy. Debug output would contain Secrets.
        let settings = [("HELM_KUBEAPISERVER", server), ("NO_PROXY", "*"), ("HELM_DEBUG", "false")];
        let variables = OVERRIDES.map(|name| (name, "")).into_iter().chain(settings);
        command.environment.extend(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
        if self.uses_proxy {
            // Helm caches the API's kinds by the server's port, which a later proxy to another cluster may get.
            command.environment.insert("KUBECACHEDIR".to_owned(), format!("{FILES}/cache"));
        }
        command
    }
}

/// Helm's error in one line, without the log lines before the error.
pub fn extract_error(stderr: &str) -> String {
    const CHARS_MAX: usize = 800;
    let error =
        stderr.split_once("\nError: ").map_or(stderr.trim_start_matches("Error: "), |(_, error)| error);
    let line: Vec<char> = error.split_whitespace().collect::<Vec<_>>().join(" ").chars().collect();
    match line.len() > CHARS_MAX {
        true => {
            line[..CHARS_MAX / 2].iter().chain(&['…']).chain(&line[line.len() - CHARS_MAX / 2..]).collect()
        }
        false => line.iter().collect(),
    }
}

//! `helm`: downloads and renders charts. The commands that need a cluster are in `release`.

pub mod release;

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use serde_json::json;

use super::Command;
use super::FILES;
use super::SHORT_TIMEOUT;
use super::objects::ChartInput;
use crate::model::Chart;
use crate::model::Version;
use crate::secret::delivery::File;
use crate::value::redacted::Redacted;

/// Charts are small, but the connection may be slow.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// The source of a chart that has to be downloaded.
pub enum Remote<'c> {
    /// A chart in a Helm repository.
    Repository {
        /// The repository's URL.
        url: &'c str,
        /// The chart's name in the repository.
        name: &'c str,
    },
    /// A chart with its own URL.
    Address(String),
}

impl<'c> Remote<'c> {
    /// The source of a chart; `None` if the chart is on this computer.
    pub fn for_chart(chart: &'c Chart) -> Option<Self> {
        match (&chart.repository, chart.chart.split_once('/')) {
            (Some(url), Some((_, name))) if url.starts_with("oci://") => {
                Some(Self::Address(format!("{}/{name}", url.trim_end_matches('/'))))
            }
            (Some(url), Some((_, name))) => Some(Self::Repository { url, name }),
            _ if chart.chart.contains("://") => Some(Self::Address(chart.chart.clone())),
            _ => None,
        }
    }
}

/// Downloads one version of a chart into a directory, as an archive.
pub fn pull_chart(remote: &Remote<'_>, version: &str, into: &str) -> Command {
    let mut argv = match remote {
        Remote::Repository { url, name } => vec!["helm", "pull", name, "--repo", url],
        Remote::Address(address) => vec!["helm", "pull", address],
    };
    argv.extend(["--version", version, "--destination", into]);
    Command::local(argv, DOWNLOAD_TIMEOUT)
}

/// Splits a URL into the URL without its login, and the decoded user name and password.
pub fn split_login(url: &str) -> (String, Option<[String; 2]>) {
    let split = || {
        let (scheme, rest) = url.split_once("://")?;
        let login = rest.split('/').next()?.rsplit_once('@')?.0;
        let parts: [&str; 2] = login.split_once(':').unwrap_or((login, "")).into();
        Some((
            format!("{scheme}://{}", &rest[login.len() + 1..]),
            Some(parts.map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned())),
        ))
    };
    split().unwrap_or_else(|| (url.to_owned(), None))
}

/// Like [`pull_chart`], with the repository's URL and login in a private file. The first command downloads the index into `cache`.
pub fn pull_from_private_repository(
    url: &Redacted,
    name: &str,
    version: &str,
    into: &str,
    cache: &str,
) -> [Command; 2] {
    let repository = match split_login(url.expose()) {
        // Helm ignores a `username` without a password.
        (url, Some([user, password])) if !password.is_empty() => {
            json!({ "name": "private", "url": url, "username": user, "password": password })
        }
        _ => json!({ "name": "private", "url": url.expose() }),
    };
    let update = Command::local(["helm", "repo", "update"], DOWNLOAD_TIMEOUT);
    [update, pull_chart(&Remote::Address(format!("private/{name}")), version, into)].map(|mut command| {
        command.argv.extend([
            format!("--repository-config={FILES}/repositories.yaml"),
            format!("--repository-cache={cache}"),
        ]);
        command.files.insert(
            "repositories.yaml".to_owned(),
            File::private(json!({ "repositories": [repository] }).to_string()),
        );
        command
    })
}

/// Like [`pull_chart`], with the login of an OCI registry in a private file.
pub fn pull_from_private_registry(address: &Redacted, version: &str, into: &str) -> Command {
    let (address, login) = split_login(address.expose());
    let host = match address.split('/').nth(2).unwrap_or_default() {
        // Helm looks for Docker Hub's login under this name (helm/helm#30929).
        "docker.io" | "registry-1.docker.io" => "https://index.docker.io/v1/",
        host => host,
    };
    let logins =
        json!({ "auths": { host: { "auth": BASE64_STANDARD.encode(login.unwrap_or_default().join(":")) } } });
    let mut command = pull_chart(&Remote::Address(address), version, into);
    command.argv.push(format!("--registry-config={FILES}/registries.json"));
    command.files.insert("registries.json".to_owned(), File::private(logins.to_string()));
    command
}

/// Prints the objects of a chart without a cluster, and without the content of `crds/`.
pub fn render_chart_offline(
    chart: &Chart,
    input: &ChartInput,
    namespace: &str,
    kubernetes: &Version,
) -> Command {
    let version =
        format!("{}.{}.{}", kubernetes.major, kubernetes.minor, kubernetes.patch.unwrap_or_default());
    let mut argv = vec!["helm", "template", &chart.release, &input.path, "--namespace", namespace];
    argv.extend(["--kube-version", &version]);
    argv.extend(chart.api_versions.iter().flat_map(|api| ["--api-versions", api]));
    pass_values(Command::local(argv, SHORT_TIMEOUT), input)
}

/// Makes [`render_chart_offline`] print the content of `crds/` before the other objects.
pub fn include_crds(mut command: Command) -> Command {
    command.argv.push("--include-crds".to_owned());
    command
}

/// Prints a part of a chart without rendering the chart: `chart` or `crds`.
pub fn show_part(part: &str, input: &ChartInput) -> Command {
    Command::local(["helm", "show", part, &input.path], SHORT_TIMEOUT)
}

/// Values may be secret, so they are passed on standard input.
fn pass_values(mut command: Command, input: &ChartInput) -> Command {
    for source in input.values_file.as_deref().into_iter().chain(["-"]) {
        command.argv.extend(["--values", source].map(str::to_owned));
    }
    command.with_stdin(input.values.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chart(chart: &str, repository: Option<&str>) -> Chart {
        Chart {
            release: "web".to_owned(),
            chart: chart.to_owned(),
            version: Some("1.2.3".to_owned()),
            sha256: None,
            repository: repository.map(str::to_owned),
            create_namespace: false,
            usual: None,
            values: Some(serde_json::json!({ "password": "hunter2" })),
            values_file: None,
            api_versions: vec!["example.com/v1".to_owned()],
        }
    }

    #[test]
    fn the_source_of_a_chart_is_recognised() {
        let argv = |chart: Chart| {
            let remote = Remote::for_chart(&chart)?;
            Some(pull_chart(&remote, "1.2.3", "/cache").argv.join(" "))
        };
        let rest = "--version 1.2.3 --destination /cache";
        let found = argv(chart("example/web", Some("https://charts.example.com")));
        assert_eq!(found, Some(format!("helm pull web --repo https://charts.example.com {rest}")));
        let found = argv(chart("example/web", Some("oci://ghcr.io/example/")));
        assert_eq!(found, Some(format!("helm pull oci://ghcr.io/example/web {rest}")));
        let found = argv(chart("oci://ghcr.io/example/web", None));
        assert_eq!(found, Some(format!("helm pull oci://ghcr.io/example/web {rest}")));
        assert_eq!(argv(chart("./charts/web", None)), None);
    }

    #[test]
    fn values_are_passed_on_standard_input() {
        let version = "v1.34.2+k3s1".parse().unwrap();
        let input = ChartInput {
            path: "/web".to_owned(),
            values_file: Some("/values.yaml".to_owned()),
            values: json!({ "password": "hunter2" }),
            is_secret: true,
            digest: String::new(),
            prerequisites: Vec::new(),
        };
        let command = render_chart_offline(&chart("./web", None), &input, "shop", &version);
        assert_eq!(
            command.argv.join(" "),
            "helm template web /web --namespace shop --kube-version 1.34.2 --api-versions example.com/v1 \
             --values /values.yaml --values -"
        );
        assert!(!format!("{command:?}").contains("hunter2"));
    }
}

//! `skopeo`: copies container images between registries and directories, without a container runtime.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;

use super::Command;
use super::FILES;
use crate::model::Architecture;
use crate::secret::delivery::File;
use crate::value::images::ImageName;
use crate::value::images::split_mirror_url;
use crate::value::redacted::Redacted;

/// Some images have several gigabytes.
const COPY_TIMEOUT: Duration = Duration::from_secs(3600);

/// skopeo's policy only concerns signatures, and many computers have no policy file.
const SKOPEO: [&str; 2] = ["skopeo", "--insecure-policy"];
const COPY_UNCHANGED: [&str; 4] = ["copy", "--quiet", "--preserve-digests", "--retry-times=3"];

/// Downloads an image into a directory, for one architecture or for all. The digest of a pinned image covers all architectures.
pub fn download_image(image: &ImageName, architecture: Option<Architecture>, directory: &str) -> Command {
    let platform = match architecture.filter(|_| !image.is_pinned()) {
        Some(Architecture::X86_64) => "--override-arch=amd64",
        Some(Architecture::Aarch64) => "--override-arch=arm64",
        None => "--all",
    };
    let places = [&format!("docker://{}", image.to_source()), &format!("dir:{directory}")];
    let argv = SKOPEO.into_iter().chain(["--override-os=linux"]).chain(COPY_UNCHANGED).chain([platform]);
    Command::local(argv.chain(places.map(String::as_str)), COPY_TIMEOUT)
}

/// A registry to which images are uploaded.
pub struct Destination<'a> {
    /// The URL of the server, which may end with a project.
    pub url: &'a str,
    /// The user name and the password.
    pub login: Option<(&'a str, Redacted)>,
    /// The PEM certificate of a private certificate authority.
    pub ca: Option<&'a str>,
}

/// Uploads an image from the directory of [`download_image`]. The login is in a private file, and not in an argument.
pub fn upload_image(image: &ImageName, directory: &str, to: &Destination<'_>) -> Command {
    let mut command = Command::local(SKOPEO.into_iter().chain(COPY_UNCHANGED).chain(["--all"]), COPY_TIMEOUT);
    if let Some((user, password)) = &to.login {
        let auth = BASE64_STANDARD.encode(format!("{user}:{}", password.expose().trim_end_matches('\n')));
        let logins = json!({ "auths": { split_mirror_url(to.url).0: { "auth": auth } } });
        command.files.insert("auth.json".to_owned(), File::private(logins.to_string()));
        command.argv.push(format!("--dest-authfile={FILES}/auth.json"));
    }
    if let Some(ca) = to.ca {
        command.files.insert("certs/ca.crt".to_owned(), File::public(ca.to_owned()));
        command.argv.push(format!("--dest-cert-dir={FILES}/certs"));
    }
    if to.url.starts_with("http://") {
        command.argv.push("--dest-tls-verify=false".to_owned());
    }
    command
        .argv
        .extend([format!("dir:{directory}"), format!("docker://{}", image.to_name_in_mirror(to.url))]);
    command
}

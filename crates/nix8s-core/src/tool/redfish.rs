//! Redfish requests through curl, with the variations that BMCs of different vendors need.
//!
//! The password is never an argument, because every user of this computer can read the arguments of a process.

use serde::Deserialize;
use serde_json::Value;
use serde_json::json;

use super::Command;
use super::UnexpectedOutput;
use super::bmc::TIME_LIMIT;
use super::curl::quote_value;
use crate::model::Bmc;
use crate::value::redacted::Redacted;

/// The collection of the computers that a Redfish service manages.
pub const SYSTEMS: &str = "/redfish/v1/Systems";

/// A Redfish resource, with the properties of collections, computer systems and network interfaces that nix8s reads.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Resource {
    /// The members of a collection.
    pub members: Vec<Link>,
    /// `On`, `Off`, `PoweringOn` or `PoweringOff`.
    pub power_state: Option<String>,
    /// The SMBIOS UUID of a system.
    #[serde(rename = "UUID")]
    pub uuid: Option<String>,
    /// The collection of a system's network interfaces.
    pub ethernet_interfaces: Option<Link>,
    /// The address of a network interface.
    #[serde(rename = "MACAddress")]
    pub mac_address: Option<String>,
    /// The version of the resource.
    #[serde(rename = "@odata.etag")]
    pub etag: Option<String>,
    manufacturer: Option<String>,
    actions: Value,
    /// The parameters that an `ActionInfo` resource describes.
    parameters: Vec<Value>,
    #[serde(rename = "@Redfish.Settings")]
    settings: Value,
}

/// A reference to another resource.
#[derive(Debug, Deserialize)]
pub struct Link {
    /// The path of the resource.
    #[serde(rename = "@odata.id")]
    pub path: String,
}

/// An HTTP request to a BMC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The HTTP method.
    pub method: &'static str,
    /// The path on the BMC.
    pub path: String,
    body: Option<Value>,
    /// The value of `If-Match`.
    etag: Option<String>,
}

/// An HTTP response of a BMC.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The version of the resource.
    pub etag: Option<String>,
    /// The body.
    pub body: String,
}

impl Resource {
    /// The resource in which iDRAC 10 and newer AMI firmware expect changes of the boot device.
    pub fn find_settings_path(&self) -> Option<&str> {
        self.settings["SettingsObject"]["@odata.id"].as_str()
    }

    /// The resource in which OpenBMC lists the reset types of a system.
    pub fn find_reset_info_path(&self) -> Option<&str> {
        self.actions["#ComputerSystem.Reset"]["@Redfish.ActionInfo"].as_str()
    }

    /// Whether this system, or this `ActionInfo` resource, lists a reset type.
    pub fn allows_reset(&self, kind: &str) -> bool {
        let inline = &self.actions["#ComputerSystem.Reset"]["ResetType@Redfish.AllowableValues"];
        let lists = self.parameters.iter().map(|parameter| &parameter["AllowableValues"]).chain([inline]);
        lists.filter_map(Value::as_array).flatten().any(|allowed| allowed == kind)
    }

    /// The request for a reset of this system, which is at `path`.
    pub fn build_reset(&self, path: &str, kind: &str) -> Request {
        let target = self.actions["#ComputerSystem.Reset"]["target"].as_str();
        let path = target.map_or_else(
            || format!("{}/Actions/ComputerSystem.Reset", path.trim_end_matches('/')),
            str::to_owned,
        );
        Request { method: "POST", path, body: Some(json!({ "ResetType": kind })), etag: None }
    }

    /// The request that makes this system boot from the network once. `path` and `etag` belong to the system, or to its settings.
    pub fn build_netboot(&self, path: &str, etag: Option<String>) -> Request {
        let mut boot = json!({ "BootSourceOverrideEnabled": "Once", "BootSourceOverrideTarget": "Pxe" });
        // Without a mode, Supermicro falls back to a legacy boot (DMTF/Redfishtool#106). Other BMCs get no mode, because they
        // would change the firmware's settings.
        if self.manufacturer.as_ref().is_some_and(|name| name.to_lowercase().contains("supermicro")) {
            boot["BootSourceOverrideMode"] = json!("UEFI");
        }
        Request { method: "PATCH", path: path.to_owned(), body: Some(json!({ "Boot": boot })), etag }
    }
}

impl Request {
    /// Reads a resource.
    pub fn get(path: &str) -> Self {
        Self { method: "GET", path: path.to_owned(), body: None, etag: None }
    }

    /// The request to try next, if the BMC has refused only the form of this request. The BMC has then changed nothing.
    pub fn adapt_to(&self, status: u16) -> Option<Self> {
        let etag = match (status, self.etag.as_deref()) {
            // iLO 4 redirects every path that lacks a final slash.
            (301 | 307 | 308, _) if !self.path.ends_with('/') => {
                return Some(Self { path: format!("{}/", self.path), ..self.clone() });
            }
            // Some BMCs refuse their own weak ETag, some accept only `*`, and some refuse the header altogether.
            (412, Some("*")) => None,
            (412, Some(etag)) => Some(etag.strip_prefix("W/").unwrap_or("*")),
            (428, None) => Some("*"),
            _ => return None,
        };
        Some(Self { etag: etag.map(str::to_owned), ..self.clone() })
    }

    /// The command that sends the request. A path from an answer always stays on the configured host, and curl follows no redirect.
    pub fn build_command(&self, bmc: &Bmc, password: &Redacted) -> Command {
        let url = format!("{}/{}", split_address(&bmc.address).0, self.path.trim_start_matches('/'));
        let user = Redacted::new(format!("{}:{}", bmc.username, password.expose()));
        let mut lines = vec![
            "silent\nshow-error\ngloboff\nnoproxy = \"*\"".to_owned(),
            format!("max-time = {}", TIME_LIMIT.as_secs()),
            format!("write-out = {}", quote_value("\n%{http_code} %header{etag}")),
            format!(
                "url = {}\nrequest = {}\nuser = {}",
                quote_value(&url),
                self.method,
                quote_value(user.expose())
            ),
        ];
        lines.extend(self.body.as_ref().map(|body| {
            format!("header = \"Content-Type: application/json\"\ndata = {}", quote_value(&body.to_string()))
        }));
        lines.extend(
            self.etag.as_ref().map(|etag| format!("header = {}", quote_value(&format!("If-Match: {etag}")))),
        );
        lines.extend(bmc.ca.as_ref().map(|ca| format!("cacert = {}", quote_value(ca))));
        lines.extend(bmc.insecure.then(|| "insecure".to_owned()));
        Command::local(["curl", "--disable", "--config", "-"], TIME_LIMIT * 2).with_stdin(lines.join("\n"))
    }
}

/// Splits the address of a BMC into its origin, and the path of a system if the address has such a path.
pub fn split_address(address: &str) -> (&str, Option<&str>) {
    let slash = address.match_indices('/').nth(2).map_or(address.len(), |(at, _)| at);
    let (origin, path) = address.split_at(slash);
    (origin, Some(path).filter(|path| path.len() > SYSTEMS.len()))
}

/// Parses the output of [`Request::build_command`].
///
/// # Errors
/// If the last line has no status code.
pub fn parse_response(stdout: &str) -> Result<Response, UnexpectedOutput> {
    let (body, last) = stdout.rsplit_once('\n').unwrap_or(("", stdout));
    let (status, etag) = last.split_once(' ').unwrap_or((last, ""));
    let status =
        status.parse().map_err(|_| UnexpectedOutput { program: "curl", why: "no HTTP status".to_owned() })?;
    // curl before 7.84 prints the unknown variable literally.
    let etag = Some(etag.to_owned()).filter(|etag| !etag.is_empty() && !etag.starts_with('%'));
    Ok(Response { status, etag, body: body.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(value: Value) -> Resource {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_refused_etag_is_sent_in_every_other_form() {
        let first = Resource::default().build_netboot("/s", Some("W/\"7\"".to_owned()));
        let all: Vec<Request> = std::iter::successors(Some(first), |request| request.adapt_to(412)).collect();
        let etags: Vec<Option<&str>> = all.iter().map(|request| request.etag.as_deref()).collect();
        assert_eq!(etags, [Some("W/\"7\""), Some("\"7\""), Some("*"), None]);
        assert_eq!(all[3].adapt_to(428).as_ref(), Some(&all[2]));
        assert_eq!(all[0].adapt_to(500), None);
    }

    #[test]
    fn a_redirect_adds_one_slash() {
        let again = Request::get(SYSTEMS).adapt_to(308).unwrap();
        assert_eq!((again.path.as_str(), again.adapt_to(308)), ("/redfish/v1/Systems/", None));
    }

    #[test]
    fn only_supermicro_gets_a_boot_mode() {
        let mode = |name| {
            parse(json!({ "Manufacturer": name })).build_netboot("/s", None).body.unwrap()["Boot"]
                .get("BootSourceOverrideMode")
                .cloned()
        };
        assert_eq!([mode("Supermicro"), mode("Dell Inc.")], [Some(json!("UEFI")), None]);
    }

    #[test]
    fn reset_types_are_read_from_the_system_and_from_its_action_info() {
        let inline = json!({ "Actions": { "#ComputerSystem.Reset": { "ResetType@Redfish.AllowableValues": ["PowerCycle"] } } });
        let info =
            json!({ "Parameters": [{ "Name": "ResetType", "AllowableValues": ["On", "PowerCycle"] }] });
        for resource in [parse(inline), parse(info)] {
            assert!(resource.allows_reset("PowerCycle") && !resource.allows_reset("ForceRestart"));
        }
    }

    #[test]
    fn an_etag_needs_no_quotes_and_an_old_curl_reports_none() {
        let etags = ["{}\n200 17", "{}\n200 ", "{}\n200 %header{etag}"]
            .map(|text| parse_response(text).unwrap().etag);
        assert_eq!(etags, [Some("17".to_owned()), None, None]);
    }

    #[test]
    fn addresses_are_split() {
        assert_eq!(split_address("https://bmc/redfish/v1"), ("https://bmc", None));
        assert_eq!(split_address("https://redfish-3"), ("https://redfish-3", None));
        assert_eq!(
            split_address("https://bmc/redfish/v1/Systems/1"),
            ("https://bmc", Some("/redfish/v1/Systems/1"))
        );
    }
}

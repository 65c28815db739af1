//! Talks to a machine's BMC, with Redfish or IPMI.

use nix8s_core::event::Failure;
use nix8s_core::model::Bmc;
use nix8s_core::model::BmcProtocol;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::redacted::Redacted;
use nix8s_core::redacted::reference::resolve_text;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::bmc;
use nix8s_core::tool::bmc::BmcAction;
use nix8s_core::tool::bmc::Resource;
use nix8s_core::tool::last_lines;
use serde_json::Value;

use super::failure::no_answer;
use super::failure::permanent;
use super::failure::transient;
use super::failure::with_hint;
use crate::user_secrets::resolve_with;
use crate::world::World;

/// The exit statuses of curl for a timeout, and for a certificate that it does not trust.
const CURL_TIMED_OUT: i32 = 28;
const CURL_DISTRUSTS: i32 = 60;

/// A server has a few network interfaces, and every request to a BMC is slow.
const INTERFACES_MAX: usize = 32;

/// A BMC that has accepted the login, and what the BMC has reported.
pub struct Session<'a> {
    world: &'a World,
    bmc: &'a Bmc,
    password: Redacted,
    /// Redfish: the path, the version and the content of the computer system.
    path: String,
    etag: String,
    system: Resource,
    /// Whether the machine has power.
    pub is_on: bool,
}

impl<'a> Session<'a> {
    /// Logs in, and reads the power state.
    pub async fn open(world: &'a World, bmc: &'a Bmc) -> Result<Self, Failure> {
        let password = resolve_with(world, &bmc.password, resolve_text).await.map_err(transient)?;
        let (path, etag) = (String::new(), String::new());
        let mut session =
            Self { world, bmc, password, path, etag, system: Resource::default(), is_on: false };
        session.is_on = match bmc.protocol {
            BmcProtocol::Ipmi => !session.run_ipmitool(bmc::IPMI_POWER).await?.trim().ends_with("off"),
            BmcProtocol::Redfish => {
                session.path = session.find_system().await?;
                (session.system, session.etag) = session.get(&session.path).await?;
                session.system.power_state.as_deref() != Some("Off")
            }
        };
        Ok(session)
    }

    /// Whether the BMC proves that it belongs to the machine. A BMC that belongs to another machine is an error.
    pub async fn identify(&self, machine: &Machine, uuid: Option<&str>) -> Result<bool, Failure> {
        let of_bmc = match self.bmc.protocol {
            BmcProtocol::Redfish => self.system.uuid.clone().unwrap_or_default(),
            // The command is optional.
            BmcProtocol::Ipmi => self.run_ipmitool(bmc::IPMI_GUID).await.unwrap_or_default(),
        };
        let uuids = bmc::parse_uuid(&of_bmc).zip(uuid.and_then(bmc::parse_uuid));
        if uuids.is_some_and(|(of_bmc, of_machine)| bmc::is_same_uuid(of_bmc, of_machine)) {
            return Ok(true);
        }
        let macs = if machine.mac.is_some() { self.list_macs().await? } else { Vec::new() };
        let difference = match (uuids.and(uuid), machine.mac) {
            (_, Some(mac)) if macs.contains(&mac) => return Ok(true),
            (Some(uuid), _) => {
                format!("the BMC reports the UUID {}, and {} has {uuid}", of_bmc.trim(), machine.name)
            }
            (None, Some(mac)) if !macs.is_empty() => {
                format!("the BMC lists no network card with the MAC address {mac}")
            }
            (None, _) => return Ok(false),
        };
        let message = format!("the BMC at {} belongs to another machine: {difference}", self.bmc.address);
        Err(with_hint(
            permanent(message),
            format!("correct `power.address`, then run `nix8s node retry {}`", machine.name),
        ))
    }

    /// Requests a change.
    pub async fn request(&self, action: BmcAction) -> Result<(), Failure> {
        if self.bmc.protocol == BmcProtocol::Ipmi {
            return self.run_ipmitool(bmc::describe_ipmi_action(action)).await.map(drop);
        }
        let (method, path, body) = self.system.describe_action(&self.path, action);
        self.send(method, &path, Some(&body)).await.map(drop)
    }

    async fn find_system(&self) -> Result<String, Failure> {
        if let (_, Some(path)) = bmc::split_redfish_address(&self.bmc.address) {
            return Ok(path.to_owned());
        }
        match self.get(bmc::SYSTEMS).await?.0.members.as_slice() {
            [only] => Ok(only.path.clone()),
            members => {
                let message = format!("the BMC at {} manages {} systems", self.bmc.address, members.len());
                let example = members.first().map_or("/redfish/v1/Systems/1", |member| &member.path);
                Err(with_hint(
                    permanent(message),
                    format!("add the path of one system to `power.address`, such as {example}"),
                ))
            }
        }
    }

    async fn list_macs(&self) -> Result<Vec<MacAddr>, Failure> {
        let Some(collection) = &self.system.ethernet_interfaces else { return Ok(Vec::new()) };
        let mut macs = Vec::new();
        for link in self.get(&collection.path).await?.0.members.iter().take(INTERFACES_MAX) {
            macs.extend(
                self.get(&link.path).await?.0.mac_address.and_then(|mac| mac.parse::<MacAddr>().ok()),
            );
        }
        Ok(macs)
    }

    async fn get(&self, path: &str) -> Result<(Resource, String), Failure> {
        let (body, etag) = self.send("GET", path, None).await?;
        let resource = serde_json::from_str(&body)
            .map_err(|error| self.explain(&format!("is not a Redfish service: {error}")))?;
        Ok((resource, etag))
    }

    /// Returns the body and the version of the response.
    async fn send(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(String, String), Failure> {
        let etag = if method == "PATCH" { self.etag.as_str() } else { "" };
        let output =
            self.run(&bmc::request_redfish(self.bmc, &self.password, method, path, body, etag)).await?;
        match output.status {
            0 => {}
            CURL_TIMED_OUT => {
                return Err(
                    self.explain(&format!("did not answer within {} seconds", bmc::TIME_LIMIT.as_secs()))
                );
            }
            CURL_DISTRUSTS => {
                let advice =
                    "set `power.ca` to a file with the BMC's certificate, or set `power.insecure: true`";
                return Err(with_hint(self.explain("has a TLS certificate that is not trusted"), advice));
            }
            _ => return Err(self.explain(&format!("could not be reached: {}", last_lines(&output.stderr)))),
        }
        let response = bmc::parse_response(&output.stdout).map_err(|error| transient(error.to_string()))?;
        match response.status {
            200..300 => Ok((response.body.to_owned(), response.etag.to_owned())),
            401 | 403 => Err(self.explain_refused_login()),
            status => Err(self.explain(&format!(
                "answered {method} {path} with HTTP {status}: {}",
                last_lines(response.body)
            ))),
        }
    }

    async fn run_ipmitool(&self, words: &[&str]) -> Result<String, Failure> {
        let output = self.run(&bmc::run_ipmitool(self.bmc, &self.password, words)).await?;
        match output.status {
            0 => Ok(output.stdout),
            _ if bmc::is_ipmi_login_refused(&output.stderr) => Err(self.explain_refused_login()),
            _ if output.stderr.contains("Unable to establish") => Err(self.explain("did not answer")),
            _ => Err(self.explain(&format!("refused `{}`: {}", words.join(" "), last_lines(&output.stderr)))),
        }
    }

    async fn run(&self, command: &Command) -> Result<Output, Failure> {
        let doing = format!("asking the BMC at {}", self.bmc.address);
        self.world.exec(command).await.map_err(|error| no_answer(&doing, &error))
    }

    fn explain(&self, problem: &str) -> Failure {
        transient(format!("the BMC at {} {problem}", self.bmc.address))
    }

    /// The login is not retried, because BMCs lock an account after a few wrong passwords.
    fn explain_refused_login(&self) -> Failure {
        let message = format!("the BMC at {} refused the user name or the password", self.bmc.address);
        with_hint(
            permanent(message),
            "correct `power.username` or the secret in `power.password`, then run `nix8s node retry`",
        )
    }
}

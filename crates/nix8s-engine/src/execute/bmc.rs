//! Talks to a machine's BMC, with Redfish or IPMI.

use nix8s_core::model::Bmc;
use nix8s_core::model::BmcProtocol;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::bmc;
use nix8s_core::tool::bmc::BmcAction;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::redfish;
use nix8s_core::tool::redfish::Request;
use nix8s_core::tool::redfish::Resource;
use nix8s_core::tool::redfish::Response;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::resolve_text;

use super::failure::from_exec_error;
use super::failure::permanent;
use super::failure::transient;
use super::failure::with_hint;
use crate::user_secrets::resolve_with;
use crate::world::World;

/// The exit statuses of curl for a timeout, and for a certificate that it does not trust.
const CURL_TIMED_OUT: i32 = 28;
const CURL_UNTRUSTED_CERTIFICATE: i32 = 60;

/// A server has a few network interfaces, and every request to a BMC is slow.
const INTERFACES_MAX: usize = 32;

/// A redirect and four forms of `If-Match` are the most that one request can need.
const ATTEMPTS_MAX: usize = 5;

/// A BMC that has accepted the login, and what the BMC has reported.
pub struct Session<'a> {
    world: &'a World,
    bmc: &'a Bmc,
    password: Redacted,
    /// Redfish: the path and the content of the computer system.
    path: String,
    system: Resource,
    /// Whether the machine has power.
    pub is_on: bool,
}

impl<'a> Session<'a> {
    /// Logs in, and reads the power state.
    pub async fn open(world: &'a World, bmc: &'a Bmc) -> Result<Self, Failure> {
        let password = resolve_with(world, &bmc.password, resolve_text).await.map_err(transient)?;
        let mut session =
            Self { world, bmc, password, path: String::new(), system: Resource::default(), is_on: false };
        session.is_on = match bmc.protocol {
            BmcProtocol::Ipmi => !session.run_ipmitool(bmc::IPMI_POWER).await?.trim().ends_with("off"),
            BmcProtocol::Redfish => {
                session.path = session.find_system().await?;
                session.system = session.get(&session.path).await?;
                session.system.power_state.as_deref() != Some("Off")
            }
        };
        Ok(session)
    }

    /// Whether the BMC proves that it belongs to the machine. A BMC that belongs to another machine is an error.
    pub async fn verify_identity(&self, machine: &Machine, uuid: Option<&str>) -> Result<bool, Failure> {
        let of_bmc = match self.bmc.protocol {
            BmcProtocol::Redfish => self.system.uuid.clone().unwrap_or_default(),
            // A BMC need not implement this IPMI command.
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

    /// Asks the BMC to power the machine on, power-cycle it, or boot it from the network once.
    pub async fn request_action(&self, action: BmcAction) -> Result<(), Failure> {
        if self.bmc.protocol == BmcProtocol::Ipmi {
            return self.run_ipmitool(bmc::list_ipmi_arguments(action)).await.map(drop);
        }
        let kind = match action {
            BmcAction::NetbootOnce => return self.select_netboot().await,
            BmcAction::On => "On",
            BmcAction::Cycle if self.offers_power_cycle().await => "PowerCycle",
            BmcAction::Cycle => "ForceRestart",
        };
        self.send(self.system.build_reset(&self.path, kind)).await.map(drop)
    }

    async fn select_netboot(&self) -> Result<(), Failure> {
        let sent = self.send(self.system.build_netboot(&self.path, self.system.etag.clone())).await;
        let may_be_wrong_place = sent.as_ref().is_err_and(|failure| failure.class == FailureClass::Transient);
        let Some(path) = self.system.find_settings_path().filter(|_| may_be_wrong_place) else {
            return sent.map(drop);
        };
        let etag = self.get(path).await?.etag;
        self.send(self.system.build_netboot(path, etag)).await.map(drop)
    }

    async fn offers_power_cycle(&self) -> bool {
        let info = match self.system.find_reset_info_path() {
            Some(path) => self.get(path).await.ok(),
            None => None,
        };
        info.iter().chain([&self.system]).any(|resource| resource.allows_reset("PowerCycle"))
    }

    async fn find_system(&self) -> Result<String, Failure> {
        if let (_, Some(path)) = redfish::split_address(&self.bmc.address) {
            return Ok(path.to_owned());
        }
        match self.get(redfish::SYSTEMS).await?.members.as_slice() {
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
        for link in self.get(&collection.path).await?.members.iter().take(INTERFACES_MAX) {
            macs.extend(self.get(&link.path).await?.mac_address.and_then(|mac| mac.parse::<MacAddr>().ok()));
        }
        Ok(macs)
    }

    async fn get(&self, path: &str) -> Result<Resource, Failure> {
        let response = self.send(Request::get(path)).await?;
        let mut resource: Resource = serde_json::from_str(&response.body)
            .map_err(|error| self.build_failure(&format!("is not a Redfish service: {error}")))?;
        resource.etag = response.etag.or(resource.etag);
        Ok(resource)
    }

    async fn send(&self, mut request: Request) -> Result<Response, Failure> {
        let mut response = self.send_once(&request).await?;
        for _ in 1..ATTEMPTS_MAX {
            let Some(adapted) = request.adapt_to(response.status) else { break };
            response = self.send_once(&adapted).await?;
            request = adapted;
        }
        let Response { status, body, .. } = &response;
        let failure = self.build_failure(&format!(
            "answered {} {} with HTTP {status}: {}",
            request.method,
            request.path,
            last_lines(body)
        ));
        match status {
            200..300 => Ok(response),
            401 => Err(self.explain_refused_login()),
            403 => Err(with_hint(
                permanent(failure.message),
                "check the user's role and the BMC's licence, then run `nix8s node retry`",
            )),
            _ => Err(failure),
        }
    }

    async fn send_once(&self, request: &Request) -> Result<Response, Failure> {
        let output = self.run(&request.build_command(self.bmc, &self.password)).await?;
        match output.status {
            0 => redfish::parse_response(&output.stdout).map_err(|error| transient(error.to_string())),
            CURL_TIMED_OUT => {
                Err(self
                    .build_failure(&format!("did not answer within {} seconds", bmc::TIME_LIMIT.as_secs())))
            }
            CURL_UNTRUSTED_CERTIFICATE => {
                let cause = output.stderr.lines().next().unwrap_or_default();
                let advice = "set `power.ca` to a certificate that is valid for the host in `power.address`, or set `power.insecure: true`";
                Err(with_hint(
                    self.build_failure(&format!("has a TLS certificate that is not trusted: {cause}")),
                    advice,
                ))
            }
            _ => Err(self.build_failure(&format!("could not be reached: {}", last_lines(&output.stderr)))),
        }
    }

    async fn run_ipmitool(&self, words: &[&str]) -> Result<String, Failure> {
        let output = self.run(&bmc::run_ipmitool(self.bmc, &self.password, words)).await?;
        match output.status {
            0 => Ok(output.stdout),
            _ if bmc::is_ipmi_login_refused(&output.stderr) => Err(self.explain_refused_login()),
            _ if output.stderr.contains("Unable to establish") => {
                Err(self.build_failure(&bmc::find_ipmi_session_error(&output.stderr).map_or_else(
                    || "did not answer".to_owned(),
                    |error| format!("refused the session: {error}"),
                )))
            }
            _ => Err(self.build_failure(&format!(
                "refused `{}`: {}",
                words.join(" "),
                last_lines(&output.stderr)
            ))),
        }
    }

    async fn run(&self, command: &Command) -> Result<Output, Failure> {
        let doing = format!("querying the BMC at {}", self.bmc.address);
        self.world.exec(command).await.map_err(|error| from_exec_error(&doing, &error))
    }

    fn build_failure(&self, problem: &str) -> Failure {
        transient(format!("the BMC at {} {problem}", self.bmc.address))
    }

    /// The failure for a refused login. It is permanent, because BMCs lock an account after a few wrong passwords.
    fn explain_refused_login(&self) -> Failure {
        let message = format!("the BMC at {} refused the user name or the password", self.bmc.address);
        with_hint(
            permanent(message),
            "correct `power.username` or the secret in `power.password`, then run `nix8s node retry`",
        )
    }
}

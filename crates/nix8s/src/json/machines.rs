//! The JSON output of the commands about machines.

use std::net::IpAddr;
use std::path::Path;

use jiff::Timestamp;
use nix8s_core::health::MachineHealth;
use nix8s_core::health::Problem;
use nix8s_core::model::Action;
use nix8s_core::model::ClusterName;
use nix8s_core::model::EraseScope;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Stage;
use nix8s_core::state::event::Event;
use nix8s_core::state::observed::EtcdData;
use nix8s_core::state::request::Request;
use nix8s_core::tool::on_node::discover::Discovered;
use nix8s_engine::state::overview::ErrorOverview;
use nix8s_engine::state::overview::HeldOverview;
use nix8s_engine::state::overview::MachineOverview;
use schemars::JsonSchema;
use serde::Serialize;

/// All machines, including removed machines.
#[derive(Serialize, JsonSchema)]
pub struct NodeListOutput<'a> {
    pub version: u32,
    pub machines: Vec<ListedMachine<'a>>,
}

/// The fields of `MachineOverview`, none of which is left out, with the names of the machine and its cluster.
#[derive(Serialize, JsonSchema)]
pub struct ListedMachine<'a> {
    pub cluster: &'a ClusterName,
    pub machine: &'a MachineName,
    /// Its health; `None` if the machine is no member.
    pub health: Option<&'a MachineHealth>,
    pub role: &'a Option<Role>,
    pub joined_as: &'a Option<Role>,
    pub leaves: &'a bool,
    pub stage: &'a Stage,
    pub since: &'a Timestamp,
    pub version: &'a Option<Version>,
    pub system: &'a Option<StorePath>,
    pub boots: &'a Option<StorePath>,
    pub generation: &'a Option<u32>,
    #[serde(rename = "needs_restart")]
    pub needs_reboot: &'a bool,
    pub certificates_end: &'a Option<Timestamp>,
    pub etcd_data: &'a Option<EtcdData>,
    pub wanted: &'a Option<StorePath>,
    pub errors: &'a [ErrorOverview],
    pub held: &'a Option<HeldOverview>,
    /// Whether the node accepts no new pods.
    pub cordoned: &'a bool,
}

/// Everything that is known about a machine.
#[derive(Serialize, JsonSchema)]
pub struct NodeShowOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub machine: &'a MachineName,
    #[serde(rename = "is")]
    pub overview: &'a MachineOverview,
    /// Its health; `None` if the machine is no member.
    pub health: Option<&'a MachineHealth>,
    /// The health problems of the machine and of the cluster as a whole.
    pub problems: Vec<&'a Problem>,
    pub configured: Option<Machine>,
    pub marked_for_removal: bool,
    /// Whether `node rebuild` is pending.
    pub rebuild: bool,
    /// The `--action` of that rebuild.
    pub action: Option<Action>,
    /// The disks that a pending `node reinstall` may erase.
    pub reinstall: Option<EraseScope>,
    /// The open requests of all computers.
    pub requests: Vec<&'a Request>,
    pub waits: Vec<&'a Wait>,
    /// The newest events.
    pub events: &'a [Event],
}

/// The hardware modules that were written.
#[derive(Serialize, JsonSchema)]
pub struct HardwareOutput<'a> {
    pub version: u32,
    pub machines: Vec<HardwareModule<'a>>,
}

/// The hardware module of a machine.
#[derive(Serialize, JsonSchema)]
pub struct HardwareModule<'a> {
    pub machine: &'a MachineName,
    pub file: &'a str,
    /// The NixOS options that the user has to set.
    #[serde(rename = "unsaid")]
    pub undetermined: Vec<&'a str>,
}

/// The result of a command on each machine.
#[derive(Serialize, JsonSchema)]
pub struct ExecOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub machines: Vec<ExecResult<'a>>,
}

/// The machines that booted over the network and are not configured.
#[derive(Serialize, JsonSchema)]
pub struct DiscoverOutput<'a> {
    pub version: u32,
    pub machines: Vec<DiscoveredMachine<'a>>,
}

/// The report of a machine that is not configured.
#[derive(Serialize, JsonSchema)]
pub struct DiscoveredMachine<'a> {
    pub mac: MacAddr,
    pub ip: IpAddr,
    pub at: Timestamp,
    /// The template that the discovery rules assign.
    pub template: Option<&'a str>,
    pub hardware: &'a Discovered,
    /// Whether its disk has a system of nix8s.
    pub installed: bool,
}

/// The number of virtual machines that were shut down.
#[derive(Serialize, JsonSchema)]
pub struct LimaDownOutput {
    #[serde(rename = "schema")]
    pub version: u32,
    pub stopped: usize,
}

/// The virtual machines of Lima.
#[derive(Serialize, JsonSchema)]
pub struct LimaStatusOutput<'a> {
    #[serde(rename = "schema")]
    pub version: u32,
    pub machines: Vec<LimaMachine<'a>>,
}

/// A virtual machine of Lima.
#[derive(Serialize, JsonSchema)]
pub struct LimaMachine<'a> {
    pub name: &'a MachineName,
    /// `missing`, `running`, `stopped` or `broken`.
    pub state: &'a str,
    pub ip: Option<IpAddr>,
}

/// The change to a simulated machine.
#[derive(Serialize, JsonSchema)]
pub struct SimulateOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub machine: &'a MachineName,
    #[serde(rename = "is")]
    pub description: &'a str,
}

/// The simulated machine that was switched on.
#[derive(Serialize, JsonSchema)]
pub struct NewMachineOutput {
    pub version: u32,
    pub mac: MacAddr,
    pub ip: IpAddr,
}

/// The result of a command on one machine.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ExecResult<'a> {
    /// The command has ended with the exit code in `status`.
    Ran { machine: &'a MachineName, status: i32, stdout: &'a str, stderr: &'a str },
    /// The machine was not reached, or the command was stopped.
    Unknown { machine: &'a MachineName, status: (), error: &'a str },
}

/// The configuration file of a new machine.
#[derive(Serialize, JsonSchema)]
pub struct NodeAddOutput<'a> {
    pub version: u32,
    pub machine: &'a MachineName,
    pub path: &'a Path,
    /// The content of the file.
    pub text: &'a str,
}

/// The configuration file of an approved machine.
#[derive(Serialize, JsonSchema)]
pub struct NodeApproveOutput<'a> {
    pub version: u32,
    pub path: &'a Path,
    /// The content of the file.
    pub text: &'a str,
    /// Whether the file was written; false with `--print`.
    #[serde(rename = "written")]
    pub is_written: bool,
}

/// An installer image.
#[derive(Serialize, JsonSchema)]
pub struct IsoOutput<'a> {
    pub version: u32,
    pub image: &'a Path,
    /// The disk that the image was written to.
    pub device: Option<&'a Path>,
}

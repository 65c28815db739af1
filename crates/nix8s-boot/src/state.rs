//! The state of the running server, and its answers: functions of that state, the request and the time.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::net::SocketAddrV4;
use std::num::NonZeroUsize;
use std::time::Duration;

use jiff::Timestamp;
use lru::LruCache;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::tool::on_node::report;

use crate::dhcp;
use crate::dhcp::Port;
use crate::dhcp::client::Client;
use crate::dhcp::lease::Leases;
use crate::dhcp::packet::MessageType;
use crate::dhcp::packet::Packet;
use crate::dhcp::packet::option;
use crate::image;
use crate::image::Image;
use crate::image::Images;
use crate::kernel::Cpu;
use crate::known::Boots;
use crate::known::Discovers;
use crate::known::Fleet;
use crate::known::InstallState;
use crate::known::KnownMachine;
use crate::loader;
use crate::loader::Loaders;
use crate::loader::describe_architecture;
use crate::news::News;
use crate::reports::AcceptedReport;
use crate::script;
use crate::script::BootAction;
use crate::token::Token;
use crate::token::Tokens;
use crate::token::Usage;
use crate::trial::DiskBootTrial;

/// The number of ignored offers after which the firmware probably listens to the first server only. Firmware asks at 0, 4, 12 and
/// 28 seconds.
const IGNORED_OFFERS: u32 = 3;

/// The explanations for ignored offers: `ONE_SERVER` if another DHCP server was seen, and `NO_SERVER` if not.
const ONE_SERVER: &str = "its firmware seems to receive only the other DHCP server's answers: `nix8s pxe settings` prints the settings for that server";
const NO_SERVER: &str =
    "no DHCP server seems to assign it an address: start a DHCP server, or set `provisioning.pxe.dhcp.range`";

/// The number of network cards whose unused offers are counted.
const TRACKED_MACS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("it is not zero");

/// The settings of the server.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The settings of DHCP.
    pub dhcp: dhcp::Settings,
    /// The address of the HTTP server.
    pub http: SocketAddrV4,
    /// The address of the HTTPS server.
    pub https: SocketAddrV4,
    /// The digest of the HTTPS server's certificate.
    pub pin: String,
    /// Whether TFTP is on.
    pub tftp: bool,
    /// Whether unknown machines boot the discovery image.
    pub discovers: bool,
    /// How long a machine may take from fetching its boot script to sending its report.
    pub boot_timeout: Duration,
}

/// What a machine boots, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Choice {
    /// The boot target.
    boots: Boots,
    /// The reason, for messages.
    why: String,
    /// The machine, if it is configured.
    machine: Option<MachineName>,
}

/// A machine that asks for its script.
#[derive(Debug, Clone, Copy)]
pub struct BootRequest<'a> {
    /// The name of the boot loader that sends the request.
    pub loader: &'static str,
    /// The MAC address of the network card that the machine boots from.
    pub mac: MacAddr,
    /// The machine's other MAC addresses.
    pub others: &'a [MacAddr],
    /// The machine's CPU architecture, if the loader reports it.
    pub cpu: Option<Cpu>,
    /// Whether Secure Boot is on.
    pub is_secure: bool,
}

/// The state of the server.
#[derive(Debug)]
pub struct State {
    /// The server's settings.
    pub settings: Settings,
    /// Loaders, and the first script.
    pub loaders: Loaders,
    /// Kernels and initrds.
    pub images: Images,
    /// The addresses of clients.
    pub leases: Leases,
    /// The machines.
    pub fleet: Fleet,
    /// Machines that were sent to boot from a disk that is not known to be bootable.
    tried: BTreeMap<MacAddr, DiskBootTrial>,
    /// For each MAC address, the number of offers since the client last used an offer.
    ignored: LruCache<MacAddr, u32>,
    /// Whether a client has chosen another DHCP server.
    other_server: bool,
    /// The tokens for reports.
    pub tokens: Tokens,
}

impl State {
    /// The state of a new server, which assigns the addresses of a range.
    pub fn new(settings: Settings, loaders: Loaders, range: Option<(Ipv4Addr, Ipv4Addr)>) -> Self {
        Self {
            loaders: loaders.with_file(loader::SCRIPT, script::render_first_script(settings.http).as_bytes()),
            settings,
            images: Images::default(),
            leases: Leases::new(range, []),
            fleet: Fleet::default(),
            tried: BTreeMap::new(),
            ignored: LruCache::sparse(TRACKED_MACS_MAX),
            other_server: false,
            tokens: Tokens::default(),
        }
    }

    /// Replaces the machines and images after a change.
    pub fn update(&mut self, fleet: Fleet, images: Images) {
        if fleet != self.fleet || fleet.machines.is_empty() {
            let own = [self.settings.dhcp.server, self.settings.dhcp.subnet.broadcast()];
            let others = [self.settings.dhcp.subnet.network()].into_iter().chain(self.settings.dhcp.gateway);
            let kept = own.into_iter().chain(others).chain(fleet.taken.iter().copied());
            let is_here = |ip: &Ipv4Addr| self.settings.dhcp.subnet.contains(ip);
            let mut reserved = fleet.list_reservations();
            reserved.retain(|_, ip| is_here(ip));
            self.leases.set_reservations(reserved, kept.collect());
        }
        self.tried.retain(|mac, _| fleet.machines.contains_key(mac) || fleet.marked.contains_key(mac));
        (self.fleet, self.images) = (fleet, images);
    }

    /// The configured machine with this network card.
    pub fn find_machine(&self, mac: MacAddr) -> Option<&KnownMachine> {
        self.fleet.machines.get(&self.fleet.resolve_mac(mac))
    }

    /// Reports machines that booted an installer and did not report in time.
    pub fn report_late_machines(&mut self, now: Timestamp) -> Vec<News> {
        let timeout = self.settings.boot_timeout.as_secs() / 60;
        let why = format!("it has not reported for {timeout} minutes: check the machine's console");
        let late = self.tokens.mark_late(now).into_iter();
        late.map(|mac| {
            News::new("its installer", "no report to the server", &why)
                .with_machine(mac, self.find_machine_name(mac))
        })
        .collect()
    }

    fn find_machine_name(&self, mac: MacAddr) -> Option<MachineName> {
        self.find_machine(mac).map(|known| known.name.clone())
    }

    /// Records that an installer has found the identity mark, and returns whether the machine should boot from its disk instead.
    pub fn record_identity_mark(&mut self, accepted: &AcceptedReport) -> bool {
        let mac = self.fleet.resolve_mac(accepted.mac);
        self.fleet.marked.insert(mac, accepted.at);
        !self
            .find_machine(mac)
            .is_some_and(|known| matches!(known.life, InstallState::Approved | InstallState::Installing(_)))
    }

    /// Decides what a machine boots, for a request from this client and this network card.
    fn choose_boot_target(&mut self, card: MacAddr, client: Client, now: Timestamp) -> Choice {
        let mac = self.fleet.resolve_mac(card);
        let known = self.fleet.machines.get(&mac);
        let discovers =
            match (self.settings.discovers, self.images.find_for_machines([image::GENERIC_IMAGE], None)) {
                (false, _) => Discovers::No("provisioning.pxe.discovery.enable is false"),
                (true, None) => Discovers::No("there is no image `installer`"),
                (true, Some(_)) => Discovers::Yes,
            };
        let (mut boots, mut why) = self.fleet.choose_boot_target(mac, discovers);
        let machine = known.map(|known| known.name.clone());
        // The machine boots its new system before the end of the installation is recorded, and a disk with a mark may have been
        // replaced since. So the disk is tried first. If it does not boot, the machine asks again and gets its installer, which
        // checks again what may be erased.
        let unconfirmed = match known.map(|known| &known.life) {
            Some(InstallState::Installing(id)) => Some(id.clone()),
            Some(InstallState::New) | None => self.fleet.marked.get(&mac).map(Timestamp::to_string),
            Some(InstallState::Installed | InstallState::Approved | InstallState::LeftAlone(_)) => None,
        };
        if let Some(installation) = unconfirmed {
            let trial =
                DiskBootTrial::record_request(self.tried.remove(&mac), installation, (card, client), now);
            if trial.has_failed && (known.is_some() || discovers == Discovers::Yes) {
                boots = if known.is_some() { Boots::Installer } else { Boots::Discovery };
                why = "it does not seem to boot from its disk".to_owned();
            }
            self.tried.insert(mac, trial);
        }
        if boots == Boots::Installer && self.find_image(machine.as_ref(), None).is_none() {
            boots = Boots::Nothing;
            let name = machine.as_ref().map_or("", MachineName::as_str);
            why = format!(
                "{why}, and there is neither an image `{name}` nor `{}`: run `nix8s pxe images` to build the image",
                image::GENERIC_IMAGE
            );
        }
        Choice { boots, why, machine }
    }

    fn find_image(&self, machine: Option<&MachineName>, cpu: Option<Cpu>) -> Option<&Image> {
        self.images.find_for_machines(
            machine.map(MachineName::as_str).into_iter().chain([image::GENERIC_IMAGE]),
            cpu,
        )
    }

    /// Answers a DHCP message.
    pub fn answer_dhcp(
        &mut self,
        packet: &Packet,
        from: SocketAddrV4,
        port: Port,
        now: Timestamp,
    ) -> (dhcp::Answer, Option<News>) {
        // Clients send their choice of a server to all servers.
        let chosen =
            packet.ip_option(option::SERVER_ID).filter(|_| matches!(packet.kind, MessageType::Request));
        self.other_server |= chosen.is_some_and(|server| server != self.settings.dhcp.server);
        let client = Client::from_packet(packet);
        let choice = (client != Client::Other).then(|| self.choose_boot_target(packet.mac, client, now));
        let boots = choice.as_ref().map_or(Boots::Nothing, |choice| choice.boots);
        let file = self.choose_boot_file(client, boots);
        let request = dhcp::Request { packet, from, port, file: file.as_deref().ok() };
        let answer = dhcp::answer_request(&request, &self.settings.dhcp, &mut self.leases, now);
        if let Some((problem, why)) = &answer.problem {
            let news = News::new("a DHCP client", "no address", why)
                .with_machine(packet.mac, self.find_machine_name(packet.mac))
                .with_problem(*problem);
            return (answer, Some(news));
        }
        let is_boot = matches!(packet.kind, MessageType::Discover) || port == Port::Boot;
        let Some(choice) = choice.filter(|_| is_boot && self.settings.dhcp.mode != DhcpMode::Off) else {
            return (answer, None);
        };
        let asked = match client {
            Client::Pxe(number) => format!("{} firmware", describe_architecture(number)),
            Client::Http(number) => format!("{} firmware (HTTP boot)", describe_architecture(number)),
            Client::UBoot => "U-Boot".to_owned(),
            Client::Raspberry => "Raspberry Pi firmware".to_owned(),
            Client::Ipxe | Client::Other => "iPXE".to_owned(),
        };
        let (got, why) = match file.as_deref() {
            Ok(_) if self.count_ignored_offer(packet, port) => {
                ("the same offer again", if self.other_server { ONE_SERVER } else { NO_SERVER })
            }
            Ok(file) => (file, choice.why.as_str()),
            Err(NoBootFile::Boot) => (describe_no_boot(choice.boots), choice.why.as_str()),
            Err(NoBootFile::Loader) => {
                ("nothing", "there is no boot loader for its firmware (docs/guides/network-boot.md#firmware)")
            }
            Err(NoBootFile::Tftp) => {
                ("nothing", "its firmware needs TFTP, and provisioning.pxe.tftp.enable is false")
            }
        };
        let news = News::new(asked, got, why).with_machine(packet.mac, choice.machine.clone());
        (answer, Some(news))
    }

    /// Counts an offer, and returns whether the client has ignored too many offers. Offers are only counted in proxy mode, where a
    /// client may prefer the other DHCP server.
    fn count_ignored_offer(&mut self, packet: &Packet, port: Port) -> bool {
        if self.settings.dhcp.mode != DhcpMode::Proxy
            || port == Port::Boot
            || Client::from_packet(packet) == Client::Ipxe
        {
            self.ignored.pop(&packet.mac);
            return false;
        }
        let count = self.ignored.get_or_insert_mut(packet.mac, || 0);
        *count = count.saturating_add(1);
        *count > IGNORED_OFFERS
    }

    /// The file name in the answer, in the form that the client can load.
    fn choose_boot_file(&self, client: Client, boots: Boots) -> Result<String, NoBootFile> {
        let http = self.settings.http;
        match (client, boots) {
            (_, Boots::Disk | Boots::Nothing) | (Client::Other, _) => Err(NoBootFile::Boot),
            (Client::Ipxe, _) => Ok(format!("http://{http}/autoexec.ipxe")),
            (Client::Pxe(_) | Client::Raspberry | Client::UBoot, _) if !self.settings.tftp => {
                Err(NoBootFile::Tftp)
            }
            // U-Boot looks for its menu next to this file, but does not need the file itself.
            (Client::UBoot, _) => Ok("pxelinux.0".to_owned()),
            (Client::Raspberry, _) => {
                self.loaders.has_raspberry().then(|| "bootcode.bin".to_owned()).ok_or(NoBootFile::Loader)
            }
            (Client::Pxe(number), _) => {
                self.loaders.find_for_architecture(number).map(str::to_owned).ok_or(NoBootFile::Loader)
            }
            (Client::Http(number), _) => {
                let name = self.loaders.find_for_architecture(number).ok_or(NoBootFile::Loader)?;
                Ok(format!("http://{http}/loader/{name}"))
            }
        }
    }

    /// Decides what a machine does after it has requested its boot script. `token` is unique to this boot.
    pub fn choose_boot_action(
        &mut self,
        booting: &BootRequest<'_>,
        token: String,
        now: Timestamp,
    ) -> (BootAction, News) {
        let mut configured =
            [&booting.mac].into_iter().chain(booting.others).map(|mac| self.fleet.resolve_mac(*mac));
        let mac = configured.find(|mac| self.fleet.machines.contains_key(mac)).unwrap_or(booting.mac);
        self.ignored.pop(&booting.mac);
        let Choice { boots, why, machine } = self.choose_boot_target(mac, Client::Ipxe, now);
        let name = machine.as_ref().map_or_else(|| mac.to_string(), ToString::to_string);
        let image = match boots {
            Boots::Installer | Boots::Discovery => {
                self.find_bootable_image(machine.as_ref(), booting).map_err(|why| ("nothing", why))
            }
            Boots::Disk | Boots::Nothing => Err((describe_no_boot(boots), why.clone())),
        };
        let logins = self.fleet.logins.find_keys(self.find_machine(mac).map(|known| &known.cluster));
        let (start, got, why) = match (image, logins) {
            (Ok(_), None) => {
                let why = "the deploy key is missing: run `nix8s secrets generate`";
                (BootAction::Wait(why), "nothing yet", why.to_owned())
            }
            (Ok(image), Some(logins)) => {
                let got = if boots == Boots::Installer { "its installer" } else { "the discovery image" };
                let Settings { https, pin, boot_timeout, .. } = &self.settings;
                let path = format!("/v1/nodes/{}/{token}/discovered", script::format_mac_with_dashes(mac));
                let to = report::Receiver { address: &https.to_string(), path: &path, pin };
                let arguments =
                    format!("{} {}", image.arguments, report::format_kernel_arguments(&to, &logins));
                if arguments.len() > image::ARGUMENTS_MAX {
                    let why =
                        format!("the kernel command line would be truncated: shorten {}/cmdline", image.name);
                    let news = News::new(booting.loader, "nothing", &why).with_machine(mac, machine);
                    return (BootAction::Next(format!("{name} boots nothing, because {why}")), news);
                }
                let start = BootAction::Linux {
                    title: format!("{name} boots {got}"),
                    image: image.name.to_string(),
                    arguments,
                };
                let (is_configured, until) = (machine.is_some(), now + *boot_timeout);
                self.tokens.insert(Token { mac, is_configured, text: token, until, usage: Usage::Unused });
                (start, got, why)
            }
            (Err((got, why)), _) => {
                (BootAction::Next(format!("{name} boots {got}, because {why}")), got, why)
            }
        };
        (start, News::new(booting.loader, got, why).with_machine(mac, machine))
    }

    /// The image that a machine can start, or why there is none.
    fn find_bootable_image(
        &self,
        machine: Option<&MachineName>,
        booting: &BootRequest<'_>,
    ) -> Result<&Image, String> {
        let Some(image) = self.find_image(machine, booting.cpu) else {
            let cpu = booting.cpu.map_or_else(|| "it".to_owned(), |cpu| cpu.to_string());
            return Err(format!(
                "there is no image for {cpu}: run `nix8s pxe images` to build an image for each `system` of the machines with `provisioner: pxe`"
            ));
        };
        if booting.is_secure && !image.header.is_some_and(|header| header.is_signed) {
            return Err(format!(
                "Secure Boot is on, and the kernel of `{}` is not signed: switch Secure Boot off, or sign \
                 the kernel (docs/guides/network-boot.md)",
                image.name
            ));
        }
        Ok(image)
    }
}

/// Why a client gets no file.
enum NoBootFile {
    /// There is nothing to boot.
    Boot,
    /// There is no loader for the client's architecture.
    Loader,
    /// The client needs TFTP, which is off.
    Tftp,
}

fn describe_no_boot(boots: Boots) -> &'static str {
    if boots == Boots::Disk { "its own disk" } else { "nothing" }
}

#[cfg(test)]
mod tests;

//! The state of the running server, and its answers: functions of that state, the request and the time.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::net::SocketAddrV4;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::tool::on_node::report;

use crate::cpu::Cpu;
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
use crate::known::Boots;
use crate::known::Discovers;
use crate::known::Fleet;
use crate::known::Known;
use crate::known::Life;
use crate::known::boots;
use crate::loader::Loaders;
use crate::loader::architecture;
use crate::news::News;
use crate::script;
use crate::token::Tokens;

/// Requests within this time belong to one boot: firmware repeats them for minutes, with each card.
const ONE_BOOT: SignedDuration = SignedDuration::from_mins(2);

/// An installation that was not seen to end, and whose machine asks again later than this, has probably succeeded: firmware asks
/// again at once if the disk does not start.
const STARTED: SignedDuration = SignedDuration::from_mins(15);

/// Unused offers after which the firmware probably listens to the first server only: it asks at 0, 4, 12 and 28 seconds.
const IGNORED_OFFERS: u32 = 3;

/// The number of network cards that are remembered.
const SEEN_MAX: usize = 10_000;

/// The settings of the server.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The settings of DHCP.
    pub dhcp: dhcp::Settings,
    /// The address of the HTTP server.
    pub http: SocketAddrV4,
    /// Whether TFTP is on.
    pub tftp: bool,
    /// Whether unknown machines boot the discovery image.
    pub discovers: bool,
    /// The time limit between the script for a machine and its report.
    pub boot_timeout: Duration,
}

/// What a machine boots, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// What it boots.
    pub boots: Boots,
    /// The reason, for messages.
    pub why: String,
    /// The machine, if it is configured.
    pub machine: Option<MachineName>,
}

/// The recent requests of a network card.
#[derive(Debug, Clone, Default)]
struct Seen {
    last: Timestamp,
    /// The unfinished installation during which the machine was first sent to its disk, and when.
    tried: Option<(String, Timestamp)>,
    /// The number of offers since the last one that it used.
    ignored: u32,
}

/// The state of the server.
#[derive(Debug)]
pub struct State {
    /// Its settings.
    pub settings: Settings,
    /// Loaders, and the first script.
    pub loaders: Loaders,
    /// Kernels and initrds.
    pub images: Images,
    leases: Leases,
    fleet: Fleet,
    seen: BTreeMap<MacAddr, Seen>,
    /// Whether a client has chosen another DHCP server.
    other_server: bool,
    /// The tokens for reports.
    pub tokens: Tokens,
}

impl State {
    /// The state of a new server, with the leases from before a restart.
    pub fn new(settings: Settings, loaders: Loaders, leases: Leases) -> Self {
        // UEFI builds of iPXE look for it in their own directory, and in the root.
        let loaders = loaders.with("autoexec.ipxe", script::first(settings.http).as_bytes());
        let tokens = Tokens::new(settings.boot_timeout);
        let (images, fleet, seen) = (Images::default(), Fleet::default(), BTreeMap::new());
        Self { settings, loaders, images, leases, fleet, seen, other_server: false, tokens }
    }

    /// Replaces the machines and images after a change.
    pub fn update(&mut self, fleet: Fleet, images: Images) {
        if fleet != self.fleet {
            let own = [self.settings.dhcp.server, self.settings.dhcp.subnet.broadcast()];
            let others = [self.settings.dhcp.subnet.network()].into_iter().chain(self.settings.dhcp.gateway);
            let kept = own.into_iter().chain(others).chain(fleet.taken.iter().copied());
            let is_here = |ip: &Ipv4Addr| self.settings.dhcp.subnet.contains(ip);
            let mut reserved = fleet.reserved();
            reserved.retain(|_, ip| is_here(ip));
            self.leases.reserve(reserved, kept.collect());
        }
        (self.fleet, self.images) = (fleet, images);
    }

    /// The configured machine with this network card.
    pub fn machine(&self, mac: MacAddr) -> Option<&Known> {
        self.fleet.machines.get(&self.fleet.configured(mac))
    }

    /// Reports machines that booted an installer and did not report in time.
    pub fn late(&mut self, now: Timestamp) -> Vec<News> {
        let timeout = self.settings.boot_timeout.as_secs() / 60;
        let news = |mac: MacAddr| News {
            mac: Some(mac),
            ip: None,
            machine: self.fleet.machines.get(&mac).map(|known| known.name.clone()),
            asked: "its installer".to_owned(),
            got: "no report to the server".to_owned(),
            why: format!("it has not reported for {timeout} minutes: look at its console"),
        };
        self.tokens.late(now).into_iter().map(news).collect()
    }

    /// All configured machines, by MAC address.
    pub fn machines(&self) -> impl Iterator<Item = (&MacAddr, &Known)> {
        self.fleet.machines.iter()
    }

    /// Decides what a machine boots.
    pub fn choose(&mut self, mac: MacAddr, now: Timestamp) -> Choice {
        let mac = self.fleet.configured(mac);
        let known = self.fleet.machines.get(&mac);
        let discovers = match (self.settings.discovers, self.images.first([image::ANY], None)) {
            (false, _) => Discovers::No("provisioning.pxe.discovery.enable is false"),
            (true, None) => Discovers::No("there is no image `installer`"),
            (true, Some(_)) => Discovers::Yes,
        };
        let (mut boots, mut why) = boots(known, discovers);
        let machine = known.map(|known| known.name.clone());
        let life = known.map(|known| known.life.clone());
        if let Some(Life::Installing(id)) = life {
            let seen = remember(&mut self.seen, mac, now);
            // The machine boots its new system before the end of the installation is recorded, so its disk is tried
            // first. After an interrupted installation the disk does not boot and the machine asks again. It then gets
            // its installer, which checks again what may be erased.
            match &seen.tried {
                Some((tried, at)) if *tried == id && now.duration_since(*at) <= ONE_BOOT => {}
                Some((tried, at)) if *tried == id && now.duration_since(*at) <= STARTED => {
                    boots = Boots::Installer;
                    why = "its installation was interrupted, and it did not boot from its disk".to_owned();
                }
                Some(_) | None => seen.tried = Some((id, now)),
            }
        }
        if boots == Boots::Installer && self.image(machine.as_ref(), None).is_none() {
            boots = Boots::Nothing;
            let name = machine.as_ref().map_or("", MachineName::as_str);
            why = format!(
                "{why}, and there is neither an image `{name}` nor `{}`: `nix8s pxe images` makes one",
                image::ANY
            );
        }
        Choice { boots, why, machine }
    }

    fn image(&self, machine: Option<&MachineName>, cpu: Option<Cpu>) -> Option<&Image> {
        self.images.first(machine.map(MachineName::as_str).into_iter().chain([image::ANY]), cpu)
    }

    /// Answers a DHCP message.
    pub fn dhcp(
        &mut self,
        packet: &Packet,
        from: SocketAddrV4,
        port: Port,
        now: Timestamp,
    ) -> (dhcp::Answer, Option<News>) {
        // Clients send their choice of a server to all servers.
        let chosen = packet.ip(option::SERVER_ID).filter(|_| matches!(packet.kind, MessageType::Request));
        self.other_server |= chosen.is_some_and(|server| server != self.settings.dhcp.server);
        let client = Client::of(packet);
        let choice = (client != Client::Other).then(|| self.choose(packet.mac, now));
        let boots = choice.as_ref().map_or(Boots::Nothing, |choice| choice.boots);
        let file = match client {
            Client::Pxe(0) if is_raspberry(packet.mac) && boots != Boots::Disk => Err(Missing::Raspberry),
            client => self.file(client, boots),
        };
        let request = dhcp::Request { packet, from, port, file: file.as_deref().ok() };
        let answer = dhcp::answer(&request, &self.settings.dhcp, &mut self.leases, now);
        let is_boot = matches!(packet.kind, MessageType::Discover) || port == Port::Boot;
        let Some(choice) = choice.filter(|_| is_boot && self.settings.dhcp.mode != DhcpMode::Off) else {
            return (answer, None);
        };
        let asked = match client {
            Client::Pxe(number) => format!("{} firmware", architecture(number)),
            Client::Http(number) => format!("{} firmware (HTTP boot)", architecture(number)),
            Client::Ipxe | Client::Other => "iPXE".to_owned(),
        };
        let news = |got: String, why: String| News {
            mac: Some(packet.mac),
            ip: None,
            machine: choice.machine.clone(),
            asked: asked.clone(),
            got,
            why,
        };
        let news = match &file {
            Ok(_) if self.ignores(packet, port, now) => news(
                "the same offer again".to_owned(),
                match self.other_server {
                    true => "its firmware seems to receive only the other DHCP server's answers: `nix8s pxe settings` prints the settings for that server",
                    false => "no DHCP server seems to give it an address: start one, or set `provisioning.pxe.dhcp.range`",
                }
                .to_owned(),
            ),
            Ok(file) => news(file.clone(), choice.why),
            Err(Missing::Loader) => news("nothing".to_owned(), "there is no loader for its architecture".to_owned()),
            Err(Missing::Raspberry) => {
                let why = "it is a Raspberry Pi, whose firmware loads its own files: boot it from a stick (docs/provisioning.md)";
                news("nothing".to_owned(), why.to_owned())
            }
            Err(Missing::Tftp) => news("nothing".to_owned(), "its firmware needs TFTP, and provisioning.pxe.tftp.enable is false".to_owned()),
            Err(Missing::Boot) => news(nothing(choice.boots).to_owned(), choice.why),
        };
        (answer, Some(news))
    }

    /// Counts offers that were not accepted. They only matter next to another DHCP server, which a client may prefer.
    fn ignores(&mut self, packet: &Packet, port: Port, now: Timestamp) -> bool {
        if self.settings.dhcp.mode != DhcpMode::Proxy
            || port == Port::Boot
            || Client::of(packet) == Client::Ipxe
        {
            self.took(packet.mac, now);
            return false;
        }
        let seen = remember(&mut self.seen, packet.mac, now);
        seen.ignored += 1;
        seen.ignored > IGNORED_OFFERS
    }

    /// Records that a machine has loaded something, so that it has received an offer.
    pub fn took(&mut self, mac: MacAddr, now: Timestamp) {
        remember(&mut self.seen, mac, now).ignored = 0;
    }

    /// The file name in the answer, in the form that the client can load.
    fn file(&self, client: Client, boots: Boots) -> Result<String, Missing> {
        let http = self.settings.http;
        match (client, boots) {
            (_, Boots::Disk | Boots::Nothing) | (Client::Other, _) => Err(Missing::Boot),
            (Client::Ipxe, _) => Ok(format!("http://{http}/autoexec.ipxe")),
            (Client::Pxe(_), _) if !self.settings.tftp => Err(Missing::Tftp),
            (Client::Pxe(number), _) => self.loaders.of(number).map(str::to_owned).ok_or(Missing::Loader),
            (Client::Http(number), _) => {
                let name = self.loaders.of(number).ok_or(Missing::Loader)?;
                Ok(format!("http://{http}/loader/{name}"))
            }
        }
    }

    /// The script for the machine that has these cards, of which the first is the one that it boots from. `token` is
    /// unique to this boot.
    pub fn script(
        &mut self,
        macs: &[MacAddr],
        cpu: Option<Cpu>,
        token: String,
        now: Timestamp,
    ) -> Option<(String, News)> {
        let first = *macs.first()?;
        let mut configured = macs.iter().map(|mac| self.fleet.configured(*mac));
        let mac = configured.find(|mac| self.fleet.machines.contains_key(mac)).unwrap_or(first);
        self.took(first, now);
        let mut choice = self.choose(mac, now);
        if let (Boots::Installer | Boots::Discovery, Some(cpu)) = (choice.boots, cpu)
            && self.image(choice.machine.as_ref(), Some(cpu)).is_none()
        {
            choice.boots = Boots::Nothing;
            choice.why = format!(
                "there is no image for {cpu}: `nix8s pxe images` makes one for each `system` of machines with `provisioner: pxe`"
            );
        }
        let name = choice.machine.as_ref().map_or_else(|| mac.to_string(), ToString::to_string);
        let http = self.settings.http;
        let what = match choice.boots {
            Boots::Installer => Some("its installer"),
            Boots::Discovery => Some("the discovery image"),
            Boots::Disk | Boots::Nothing => None,
        };
        let image = self.image(choice.machine.as_ref(), cpu).zip(what);
        let (script, got) = match image {
            Some((image, what)) => {
                let title = format!("{name} boots {what}");
                let address = format!("http://{http}/v1/nodes/{}/{token}/discovered", script::dashed(mac));
                let arguments =
                    format!("{} {}", image.arguments, report::arguments(&address, &self.fleet.logins));
                let script = script::linux(http, mac, &title, image.name.as_str(), &arguments);
                self.tokens.give(mac, token, now);
                (script, what)
            }
            None => {
                let what = nothing(choice.boots);
                (script::next(&format!("{name}: {what} from here, because {}", choice.why)), what)
            }
        };
        let news = News {
            mac: Some(mac),
            ip: None,
            machine: choice.machine,
            asked: "iPXE".to_owned(),
            got: got.to_owned(),
            why: choice.why,
        };
        Some((script, news))
    }
}

/// Why a client gets no file.
enum Missing {
    /// There is nothing to boot.
    Boot,
    /// There is no loader for its architecture.
    Loader,
    /// It needs TFTP, which is off.
    Tftp,
    /// It is a Raspberry Pi, which says that it is a BIOS.
    Raspberry,
}

/// Whether a card is that of a Raspberry Pi, by the prefixes of its makers (IEEE's list of vendors).
fn is_raspberry(mac: MacAddr) -> bool {
    const PREFIXES: [&str; 6] = ["b8:27:eb", "dc:a6:32", "e4:5f:01", "28:cd:c1", "d8:3a:dd", "2c:cf:67"];
    let mac = mac.to_string();
    PREFIXES.iter().any(|prefix| mac.starts_with(prefix))
}

fn nothing(boots: Boots) -> &'static str {
    if boots == Boots::Disk { "its own disk" } else { "nothing" }
}

/// The recent requests of a card. If there are too many cards, the one with the oldest request is removed.
fn remember(seen: &mut BTreeMap<MacAddr, Seen>, mac: MacAddr, now: Timestamp) -> &mut Seen {
    if seen.len() >= SEEN_MAX && !seen.contains_key(&mac) {
        let oldest = seen.iter().min_by_key(|(_, seen)| seen.last).map(|(mac, _)| *mac);
        oldest.and_then(|oldest| seen.remove(&oldest));
    }
    let entry = seen.entry(mac).or_default();
    entry.last = now;
    entry
}

#[cfg(test)]
mod tests;

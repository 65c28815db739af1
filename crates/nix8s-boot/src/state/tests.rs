//! Tests what machines boot in each state, according to the configuration and the event log.

use std::collections::BTreeSet;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::model::EraseScope;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::history::Provisioned;
use serde_json::json;

use super::*;
use crate::dhcp::packet::option;
use crate::news::Problem;

const CONFIGURATION: &str = r#"
nodes: { any: { role: worker, install: { disk: /dev/vda } } }
provisioning: { pxe: {} }
clusters:
  lab:
    version: "1.34"
    members:
      cp: { node: any, role: control-plane, ip: 10.0.0.11, provisioner: pxe, network: { mac: "02:00:00:00:00:01" } }
      by-hand: { node: any, ip: 10.0.0.12, provisioner: manual, network: { mac: "02:00:00:00:00:02" } }
      away: { node: any, ip: 10.0.0.13, provisioner: pxe, skip: true, network: { mac: "02:00:00:00:00:03" } }
"#;

fn mac(last: u8) -> MacAddr {
    MacAddr::new([2, 0, 0, 0, 0, last])
}

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap()
}

fn fleet(change: impl FnOnce(&mut History), approved: &[&str]) -> Fleet {
    let source = Source { name: "x".to_owned(), at: DocumentPart::Document, bytes: CONFIGURATION.into() };
    let loaded = load(&[source]);
    let fleet = loaded.fleet.unwrap_or_else(|| panic!("{:?}", loaded.diagnostics));
    let mut history = History::default();
    change(&mut history);
    let approved: BTreeSet<MachineName> = approved.iter().map(|name| name.parse().unwrap()).collect();
    let mut known = Fleet::default();
    fleet.clusters.values().for_each(|cluster| known.add_cluster(cluster, &history, &approved));
    known
}

fn images(names: &[&str]) -> Images {
    let directory = tempfile::tempdir().unwrap();
    for name in names {
        let image = directory.path().join(name);
        std::fs::create_dir(&image).unwrap();
        ["kernel", "initrd"].iter().for_each(|part| std::fs::write(image.join(part), "x").unwrap());
    }
    Images::read(directory.path()).unwrap()
}

fn state(mode: DhcpMode) -> State {
    let server = Ipv4Addr::new(10, 0, 0, 1);
    let dhcp = dhcp::Settings {
        mode,
        server,
        subnet: "10.0.0.0/24".parse().unwrap(),
        gateway: None,
        dns: Vec::new(),
        lease: Duration::from_secs(3600),
    };
    let settings = Settings {
        dhcp,
        http: SocketAddrV4::new(server, 8080),
        https: SocketAddrV4::new(server, 8443),
        pin: "pin".to_owned(),
        tftp: true,
        discovers: true,
        boot_timeout: Duration::from_secs(600),
    };
    let loaders = Loaders::default().with_file("snponly.efi", b"x");
    let range = Some((Ipv4Addr::new(10, 0, 0, 100), Ipv4Addr::new(10, 0, 0, 109)));
    let mut state = State::new(settings, loaders, range);
    state.update(fleet(|_| {}, &[]), images(&["installer"]));
    state
}

fn boots(state: &mut State, last: u8, seconds: i64) -> Boots {
    state.choose_boot_target(mac(last), Client::Ipxe, at(seconds)).boots
}

fn booting(last: u8, cpu: Option<Cpu>) -> BootRequest<'static> {
    BootRequest { loader: "iPXE", mac: mac(last), others: &[], cpu, is_secure: false }
}

fn accepted_report(last: u8, other: u8, is_installed: bool) -> AcceptedReport {
    let nic = json!({ "name": "eth1", "mac": mac(other), "driver": "", "link": true });
    let cpu = json!({ "vendor": "", "model": "", "sockets": 1, "cores": 1, "threads": 1 });
    let hardware = json!({
        "system": "", "firmware": "uefi", "vendor": "", "product": "", "serial": "", "uuid": "", "cpu": cpu, "memory": 1,
        "disks": [], "nics": [nic], "gpus": [],
    });
    let report = json!({ "hardware": hardware, "hostKey": "ssh-ed25519 AAAA", "isInstalled": is_installed });
    serde_json::from_value(json!({ "mac": mac(last), "ip": "10.0.0.50", "at": at(0), "report": report }))
        .unwrap()
}

fn script_of(state: &mut State, booting: &BootRequest<'_>) -> (String, News) {
    let (start, news) = state.choose_boot_action(booting, "token".to_owned(), at(0));
    (start.render_ipxe_script(state.settings.http), news)
}

fn provisioned() -> Option<Provisioned> {
    Some(Provisioned { installation: "a".to_owned(), uuid: None, disks: Vec::new(), at: at(0) })
}

#[test]
fn what_a_machine_boots_depends_on_its_configuration() {
    let mut state = state(DhcpMode::Full);
    let all = |state: &mut State| [1, 2, 3, 9].map(|last| boots(state, last, 0));
    assert_eq!(all(&mut state), [Boots::Installer, Boots::Disk, Boots::Disk, Boots::Discovery]);
    state.settings.discovers = false;
    assert_eq!(boots(&mut state, 9, 0), Boots::Nothing);
    state.update(fleet(|_| {}, &[]), images(&[]));
    let choice = state.choose_boot_target(mac(1), Client::Ipxe, at(0));
    assert_eq!(choice.boots, Boots::Nothing);
    assert!(choice.why.contains("neither an image `lab-cp` nor `installer`"), "{}", choice.why);
}

/// Otherwise an installed machine would be erased each time that it boots over the network.
#[test]
fn an_installed_machine_boots_its_disk_unless_another_installation_is_approved() {
    let mut state = state(DhcpMode::Full);
    let cp = "lab-cp".parse::<MachineName>().unwrap();
    let installed = |history: &mut History| history.machine_mut(&cp).provisioned = provisioned();
    state.update(fleet(installed, &[]), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 0), Boots::Disk);
    state.update(fleet(installed, &["lab-cp"]), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 0), Boots::Installer);
    // An approval is valid once.
    let again = |history: &mut History| {
        installed(history);
        history.installed.insert(cp.clone());
    };
    state.update(fleet(again, &["lab-cp"]), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 0), Boots::Disk);
    let asked = |history: &mut History| {
        installed(history);
        let what = What::Reinstall { machine: cp.clone(), scope: Some(EraseScope::System) };
        history.apply(&Event {
            v: 1,
            seq: 1,
            at: jiff::Timestamp::UNIX_EPOCH,
            run: String::new(),
            author: None,
            what,
        });
    };
    state.update(fleet(asked, &[]), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 0), Boots::Installer);
}

/// The event log is lost, or is that of another project.
#[test]
fn a_machine_with_a_mark_boots_its_disk_unless_that_fails_or_erasing_it_is_approved() {
    let mut state = state(DhcpMode::Full);
    let reports = [accepted_report(1, 1, true), accepted_report(9, 9, true)];
    state.update(fleet(|_| {}, &[]).with_reports(&reports), images(&["installer"]));
    let mut both = |seconds| [1, 9].map(|last| boots(&mut state, last, seconds));
    assert_eq!([0, 60, 9000].map(&mut both), [[Boots::Disk; 2]; 3]);
    assert_eq!(both(9200), [Boots::Installer, Boots::Discovery]);
    state.update(fleet(|_| {}, &["lab-cp"]).with_reports(&reports), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 20_000), Boots::Installer);
}

/// The new system boots before the end of the installation is recorded. After an interrupted one, the disk does not boot.
#[test]
fn a_machine_that_is_being_installed_tries_its_disk_first() {
    let mut state = state(DhcpMode::Full);
    let begun = |id: &'static str| {
        fleet(|history| history.machine_mut(&"lab-cp".parse().unwrap()).installing = Some(id.to_owned()), &[])
    };
    state.update(begun("a"), images(&["installer"]));
    // Firmware sends several requests during one boot.
    assert_eq!([0, 4, 12, 60].map(|seconds| boots(&mut state, 1, seconds)), [Boots::Disk; 4]);
    assert_eq!([200, 210].map(|seconds| boots(&mut state, 1, seconds)), [Boots::Installer; 2]);
    state.update(begun("b"), images(&["installer"]));
    assert_eq!(boots(&mut state, 1, 300), Boots::Disk);
}

/// The configured card need not be the first card of the machine.
#[test]
fn a_machine_is_known_by_any_of_its_cards() {
    let mut state = state(DhcpMode::Full);
    let (script, news) = script_of(&mut state, &BootRequest { others: &[mac(1)], ..booting(9, None) });
    assert!(script.contains("lab-cp boots its installer"), "{script}");
    assert!(
        script.contains("nix8s.report=https://10.0.0.1:8443/v1/nodes/02-00-00-00-00-01/token/discovered")
    );
    assert_eq!(news.got, "its installer");
    let (script, _) = script_of(&mut state, &booting(2, None));
    assert!(script.contains("its own disk") && script.ends_with("exit 1\n"), "{script}");
}

#[test]
fn a_machine_waits_until_nix8s_could_log_in_and_lets_only_its_own_cluster_in() {
    let mut state = state(DhcpMode::Full);
    let key = |text: &str| Some(format!("ssh-ed25519 {text}").try_into().unwrap());
    let mut ask = |last, own, other| {
        state.fleet.logins.of = [("lab".parse().unwrap(), own), ("other".parse().unwrap(), other)].into();
        let (script, _) = script_of(&mut state, &booting(last, None));
        let keys: String = script.split(' ').filter_map(|word| word.strip_prefix("nix8s.key=")).collect();
        (!script.contains("the deploy key is missing")).then_some(keys)
    };
    assert_eq!([ask(1, None, key("B")), ask(9, None, None)], [None, None]);
    assert_eq!([ask(1, key("A"), key("B")), ask(9, key("A"), key("B"))].map(Option::unwrap), ["A", "AB"]);
}

#[test]
fn a_machine_that_could_not_start_the_kernel_is_told_why() {
    let directory = tempfile::tempdir().unwrap();
    let image = directory.path().join("installer");
    std::fs::create_dir(&image).unwrap();
    std::fs::write(image.join("initrd"), "x").unwrap();
    std::fs::write(image.join("kernel"), [&[0; 0x3c][..], &[0x40, 0, 0, 0], b"PE\0\0\x64\x86"].concat())
        .unwrap();
    let mut state = state(DhcpMode::Full);
    state.update(fleet(|_| {}, &[]), Images::read(directory.path()).unwrap());
    let (_, news) = script_of(&mut state, &BootRequest { is_secure: true, ..booting(1, None) });
    assert!(
        news.why.starts_with("Secure Boot is on, and the kernel of `installer` is not signed"),
        "{news:?}"
    );
    let mut ask = |cpu| script_of(&mut state, &booting(1, cpu));
    assert_eq!(ask(Some(Cpu::X86)).1.got, "its installer");
    let (script, news) = ask(Some(Cpu::Arm64));
    assert!(
        news.why.starts_with("there is no image for aarch64-linux") && script.ends_with("exit 1\n"),
        "{script}"
    );
}

#[test]
fn firmware_that_ignores_every_offer_is_reported_with_advice() {
    let mut state = state(DhcpMode::Proxy);
    state.other_server = true;
    let mut packet = dhcp::tests::discover(1);
    packet.options.insert(option::VENDOR_CLASS, b"PXEClient:Arch:00007".to_vec());
    let from = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 68);
    let mut ask = |seconds| state.answer_dhcp(&packet, from, Port::Dhcp, at(seconds)).1.unwrap();
    let answers = [0, 4, 12, 28].map(&mut ask);
    assert_eq!([&*answers[0].got, &*answers[2].got], ["snponly.efi"; 2]);
    assert!(answers[3].why.contains("`nix8s pxe settings`"), "{:?}", answers[3]);
    script_of(&mut state, &booting(1, None));
    assert_eq!(state.answer_dhcp(&packet, from, Port::Dhcp, at(99)).1.unwrap().got, "snponly.efi");
}

#[test]
fn a_full_range_and_another_server_are_reported_and_configured_machines_keep_their_addresses() {
    let mut state = state(DhcpMode::Full);
    let from = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 68);
    let mut ask = |packet: Packet| {
        let (answer, news) = state.answer_dhcp(&packet, from, Port::Dhcp, at(0));
        answer.reply.map(|(reply, _)| reply.yours).ok_or(news.and_then(|news| news.problem))
    };
    let offered = (10..250).filter(|last| ask(dhcp::tests::discover(*last)).is_ok());
    assert_eq!(offered.count(), 10);
    assert_eq!(ask(dhcp::tests::discover(9)), Err(Some(Problem::NoAddress)));
    assert_eq!(ask(dhcp::tests::discover(1)), Ok(Ipv4Addr::new(10, 0, 0, 11)));
    let options = BTreeMap::from([(option::SERVER_ID, vec![10, 0, 0, 2])]);
    let chosen = Packet { kind: MessageType::Request, options, ..dhcp::tests::discover(1) };
    assert_eq!(ask(chosen), Err(Some(Problem::OtherServer)));
}

/// Firmware tries each card in turn, and some loaders only see the one that they were started from.
#[test]
fn a_machine_is_recognised_by_every_card_that_it_has_reported() {
    let mut state = state(DhcpMode::Full);
    assert_eq!(boots(&mut state, 9, 0), Boots::Discovery);
    let reports = [accepted_report(9, 2, false), accepted_report(7, 7, false)];
    state.update(fleet(|_| {}, &[]).with_reports(&reports), images(&["installer"]));
    assert_eq!(boots(&mut state, 9, 0), Boots::Disk);
    assert_eq!(boots(&mut state, 7, 0), Boots::Discovery);
    assert_eq!(state.find_machine(mac(9)).unwrap().name.as_str(), "lab-by-hand");
}

/// `apply` was killed before it recorded the end of the installation.
#[test]
fn a_machine_that_runs_for_long_boots_its_disk_again() {
    let mut state = state(DhcpMode::Full);
    let cp = "lab-cp".parse::<MachineName>().unwrap();
    let installing = |history: &mut History| history.machine_mut(&cp).installing = Some("a".to_owned());
    state.update(fleet(installing, &[]), images(&["installer"]));
    let day = 24 * 3600;
    let all = [0, 60, day, day + 30, day + 200].map(|seconds| boots(&mut state, 1, seconds));
    assert_eq!(all, [Boots::Disk, Boots::Disk, Boots::Disk, Boots::Disk, Boots::Installer]);
}

#[test]
fn offers_that_are_not_taken_are_explained() {
    let mut state = state(DhcpMode::Proxy);
    let mut ask = |kind: MessageType, options: &[(u8, &[u8])]| {
        let options = options.iter().map(|(number, value)| (*number, value.to_vec())).collect();
        let packet = Packet { kind, options, ..dhcp::tests::discover(1) };
        let from = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 68);
        state.answer_dhcp(&packet, from, Port::Dhcp, at(0)).1.map(|news| news.why).unwrap_or_default()
    };
    let class = (option::VENDOR_CLASS, &b"PXEClient:Arch:00007:UNDI:003016"[..]);
    let all = [(); 4].map(|()| ask(MessageType::Discover, &[class]));
    assert!(all[3].contains("no DHCP server seems to assign it an address"), "{all:?}");
    ask(MessageType::Request, &[class, (option::SERVER_ID, &[10, 0, 0, 2])]);
    assert!(ask(MessageType::Discover, &[class]).contains("nix8s pxe settings"));
}

//! Makes a machine a member: initialises the cluster once, or joins through a healthy control plane.

use std::time::Duration;

use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::delivery::SECRETS_DIR;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::Foundation;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::etcd;
use nix8s_core::tool::journal;
use nix8s_core::tool::k0s;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::on_node;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::has_reference;
use nix8s_core::value::redacted::reference::resolve_text;

use super::POLL;
use super::StepResult;
use super::access::find_machine;
use super::failure::from_exec_error;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use super::kubeconfig::fetch_kubeconfig;
use crate::port::KubeError;
use crate::user_secrets;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// How long a Node may take to register after the join command, including image pulls over slow links.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(600);

/// How often the join error is read from a machine whose Node has not registered. k3s and k0s retry every few seconds.
const JOIN_ERROR_INTERVAL: Duration = Duration::from_secs(60);

/// The pause between two checks for the Node of a control plane. Control planes join one at a time, so the pauses add up.
const JOIN_POLL: Duration = Duration::from_secs(1);

/// Initialises the cluster, unless the machine turns out to have a datastore (rule 3, checked again right before).
pub async fn init_cluster(world: &World, name: &MachineName) -> StepResult {
    let machine = find_machine(world, name)?;
    if probe_machine(world, machine, "checking the machine for a datastore").await?.datastore {
        return Err(transient(
            "a datastore has appeared since the plan was made, and nix8s does not overwrite it",
        ));
    }
    ensure_images_are_reachable(world, machine).await?;
    match world.cluster.distribution {
        Distribution::K3s => {
            run_checked(world, "telling k3s to initialise the cluster", &k3s::init_cluster(machine)).await?;
        }
        Distribution::Kubeadm => {
            prepare_kubeadm_keys(world, machine).await?;
            run_checked(world, "kubeadm init", &kubeadm::init(machine)).await?;
        }
        Distribution::K0s => {
            run_checked(world, "telling k0s to initialise the cluster", &k0s::init_cluster(machine)).await?;
        }
    }
    let joined = wait_for_node(world, name, Some(name)).await?;
    if world.cluster.secrets.encryption_at_rest {
        // This only notes that no Secret is in plain text. If it fails, the next plan has a step for that.
        let _ = super::encryption::rewrite_secrets(world).await;
    }
    Ok(joined)
}

/// Checks that the machine can pull images. Without images, kubeadm fails with a timeout, and k3s reports a Ready node on which no
/// pod starts.
async fn ensure_images_are_reachable(world: &World, machine: &Machine) -> Result<(), Failure> {
    if !world.cluster.images.has_health_checks() {
        return Ok(());
    }
    // kubeadm's containerd has started at boot, before the machine had its passwords.
    run_checked(
        world,
        "restarting the units that read its secret files",
        &on_node::restart_stale_units(machine),
    )
    .await?;
    run_checked(world, "recording the restart", &on_node::forget_stale_units(machine)).await?;
    let output =
        run_checked(world, "checking its registries and proxy", &on_node::check_settings(machine)).await?;
    let results =
        on_node::parse_health_check_results(&output.stdout).map_err(|error| transient(error.to_string()))?;
    results.failed.into_values().next().map_or(Ok(()), |cause| Err(transient(cause)))
}

/// Gives the first control plane the keys that kubeadm cannot generate.
async fn prepare_kubeadm_keys(world: &World, machine: &Machine) -> Result<(), Failure> {
    let secrets = &world.cluster.secrets;
    if secrets.encryption_at_rest {
        run_checked(
            world,
            "creating the encryption key for Secrets",
            &kubeadm::create_encryption_key(machine),
        )
        .await?;
    }
    let Some(sources) = &secrets.authority else { return Ok(()) };
    let mut pair = Vec::new();
    for source in sources {
        pair.push(match has_reference(source) {
            true => user_secrets::resolve_with(world, source, resolve_text).await.map_err(transient)?,
            false => run_checked(world, &format!("reading {source}"), &kubeadm::read_authority_file(source))
                .await?
                .stdout
                .into(),
        });
    }
    run_checked(world, "installing your certificate authority", &kubeadm::put_authority(machine, &pair))
        .await?;
    Ok(())
}

async fn probe_machine(world: &World, machine: &Machine, doing: &str) -> Result<Probe, Failure> {
    let asked = run_checked(world, doing, &on_node::probe(machine)).await?;
    on_node::parse_probe(&asked.stdout).map_err(|e| transient(e.to_string()))
}

/// Keeps an existing Kubernetes running when nix8s adopts its machine: the k3s or k0s unit of a nix8s system does not start until
/// it has a role. `token` is the token that the machine will get. A k3s server starts only with its cluster's own token.
pub async fn keep_running_kubernetes(
    world: &World,
    machine: &Machine,
    token: Option<&File>,
) -> Result<(), Failure> {
    match world.cluster.distribution {
        _ if machine.role == Role::None => Ok(()),
        Distribution::K3s => keep_k3s_running(world, machine, token).await,
        Distribution::Kubeadm if Foundation::from_cluster(&world.cluster).protections.is_empty() => Ok(()),
        Distribution::Kubeadm => {
            let probe = probe_machine(world, machine, "checking whether it runs Kubernetes").await?;
            if probe.datastore && probe.running.is_none_or(|system| system.foundation.is_none()) {
                let message = "pki, network.mesh and secrets.encryptionAtRest cannot be added while a running kubeadm cluster is adopted";
                return Err(with_hint(permanent(message), "remove these keys, then `nix8s node retry`"));
            }
            Ok(())
        }
        Distribution::K0s => {
            let probe = probe_machine(world, machine, "checking whether it runs k0s").await?;
            if probe.kubelet {
                run_checked(
                    world,
                    "configuring its k0s to stay in the cluster",
                    &k0s::write_member_role(machine),
                )
                .await?;
            }
            Ok(())
        }
    }
}

async fn keep_k3s_running(world: &World, machine: &Machine, token: Option<&File>) -> Result<(), Failure> {
    let probe = probe_machine(world, machine, "checking whether it runs k3s").await?;
    let role = world.exec(&on_node::read_file(machine, k3s::ROLE_FILE)).await;
    // Without the role file, the user's own k3s would never start again, even if it is only restarting now.
    let has_data = probe.datastore || probe.distribution_state;
    let is_member = probe.kubelet || world.cluster.has_own_kubernetes() && has_data;
    if !is_member || role.is_ok_and(|role| role.status == 0 && !role.stdout.trim().is_empty()) {
        return Ok(());
    }
    if machine.role == Role::ControlPlane && !probe.datastore {
        let message = "k3s on this machine uses an external database, which nix8s does not support";
        return Err(with_hint(
            permanent(message),
            "migrate the cluster to etcd first, or set `skip: true` to skip the machine",
        ));
    }
    if let Some(token) = token.filter(|_| !world.cluster.has_own_kubernetes())
        && let Ok(answer) = world.exec(&k3s::test_token(machine, &token.text)).await
        && k3s::is_accepted(answer.stdout.trim()) == Some(false)
    {
        let message = "the token in the secrets differs from the token of the running cluster";
        let advice = format!(
            "copy the token from /var/lib/rancher/k3s/server/token into the secrets: `nix8s secrets edit {}`",
            world.cluster.name
        );
        return Err(with_hint(permanent(message), advice));
    }
    let first = self::find_machine(world, &world.cluster.ha.first_server)?;
    let server = match machine.role {
        Role::Worker => Some(require_api_address(first)?),
        Role::ControlPlane | Role::None => None,
    };
    run_checked(
        world,
        "configuring its k3s to stay in the cluster",
        &k3s::write_member_role(machine, server.as_deref()),
    )
    .await?;
    Ok(())
}

/// Tells a machine to join. Join tokens of kubeadm and k0s are created, used and dropped in this function (rule 13).
pub async fn begin_join(
    world: &World,
    name: &MachineName,
    role: Role,
    via: &MachineName,
) -> Result<(), Failure> {
    let (machine, via) = (find_machine(world, name)?, find_machine(world, via)?);
    ensure_images_are_reachable(world, machine).await?;
    if role == Role::ControlPlane {
        super::platform::admit_control_plane(world, machine).await?;
        if world.cluster.secrets.encryption_at_rest && !world.cluster.has_own_kubernetes() {
            super::encryption::copy_key(world, via, machine).await?;
        }
    }
    match world.cluster.distribution {
        Distribution::K3s => {
            if role == Role::ControlPlane {
                copy_server_token(world, machine, via).await?;
            }
            let command = k3s::join_cluster(machine, &require_api_address(via)?);
            run_checked(world, "telling k3s which server to join", &command).await?;
        }
        Distribution::Kubeadm => join_kubeadm(world, machine, role, via).await?,
        Distribution::K0s => join_k0s(world, machine, role, via).await?,
    }
    Ok(())
}

/// Restarts the k3s or k0s of an earlier attempt to join, which reads its server's address only when it starts.
pub async fn restart_worker(world: &World, name: &MachineName) -> Result<(), Failure> {
    let machine = find_machine(world, name)?;
    let command = match world.cluster.distribution {
        Distribution::K3s => k3s::restart(machine),
        Distribution::K0s => k0s::restart(machine),
        // `kubeadm join` has restarted the kubelet.
        Distribution::Kubeadm => return Ok(()),
    };
    run_checked(world, "restarting its kubelet", &command).await.map(drop)
}

fn require_api_address(server: &Machine) -> Result<String, Failure> {
    server.api_url().ok_or_else(|| transient(format!("{} has no address yet", server.name)))
}

/// Tells a k3s server that has joined which server to join again if it loses its data.
pub async fn set_rejoin_server(
    world: &World,
    name: &MachineName,
    server: &MachineName,
) -> Result<(), Failure> {
    let command = k3s::write_server_url(
        find_machine(world, name)?,
        &require_api_address(find_machine(world, server)?)?,
    );
    run_checked(world, "telling k3s which server to join if it loses its data", &command).await?;
    Ok(())
}

async fn join_kubeadm(world: &World, machine: &Machine, role: Role, via: &Machine) -> Result<(), Failure> {
    let not_understood = |e: nix8s_core::tool::UnexpectedOutput| permanent(e.to_string());
    let key = match role {
        Role::ControlPlane => {
            remove_unstarted_members(world, via).await?;
            let doing = format!("creating a certificate key on {}", via.name);
            let output = run_checked(world, &doing, &kubeadm::upload_certs(via)).await?;
            Some(kubeadm::parse_certificate_key(&output.stdout).map_err(not_understood)?)
        }
        Role::Worker | Role::None => None,
    };
    let doing = format!("creating a join token on {}", via.name);
    let output = run_checked(world, &doing, &kubeadm::create_token(via)).await?;
    let arguments = kubeadm::parse_join_arguments(&output.stdout).map_err(not_understood)?;
    run_checked(world, "kubeadm join", &kubeadm::join(machine, role, arguments, key.as_deref())).await?;
    Ok(())
}

/// Removes etcd members without a name. They have never started, and are left over from a failed join, because control planes join
/// one at a time. etcd accepts only one learner, and one member for each address. Only k3s removes such members by itself.
async fn remove_unstarted_members(world: &World, via: &Machine) -> Result<(), Failure> {
    let members = probe_machine(world, via, "listing the members of etcd").await?.etcd.unwrap_or_default();
    for member in members.iter().filter(|member| member.name.is_empty()) {
        let command = etcd::remove_member(via, &member.id);
        run_checked(world, "removing a member of etcd that has never started", &command).await?;
    }
    Ok(())
}

async fn join_k0s(world: &World, machine: &Machine, role: Role, via: &Machine) -> Result<(), Failure> {
    if role == Role::ControlPlane {
        remove_unstarted_members(world, via).await?;
    }
    let token = create_k0s_token(world, via, role).await?;
    run_checked(world, "telling k0s to join", &k0s::join_cluster(machine, token)).await?;
    Ok(())
}

/// Creates a join token on a k0s control plane.
pub async fn create_k0s_token(world: &World, via: &Machine, role: Role) -> Result<Redacted, Failure> {
    let doing = format!("creating a join token on {}", via.name);
    let output = run_checked(world, &doing, &k0s::create_token(via, role)).await?;
    k0s::parse_token(&output.stdout).map_err(|error| transient(error.to_string()))
}

/// Why k3s or k0s on a machine does not join, if it reports a reason.
async fn read_join_error(world: &World, name: &MachineName) -> Option<String> {
    let says = world.cluster.distribution.row().is_one_program;
    let machine = world.cluster.machines.get(name).filter(|_| says)?;
    let journal = world.exec(&journal::read_join_log(machine)).await.ok()?;
    journal::find_join_error(&journal.stdout)
}

fn choose_join_hint(world: &World, name: &MachineName, refusal: &str) -> String {
    if !refusal.contains(journal::NOT_AUTHORIZED) {
        return format!("run `nix8s logs {name}` for details");
    }
    let cluster = &world.cluster.name;
    format!(
        "the cluster rejects the token in the secrets: copy the token from /var/lib/rancher/k3s/server/agent-token on a control plane into the secrets (`nix8s secrets edit {cluster}`), then run `nix8s secrets deliver {cluster}`"
    )
}

/// Waits until the API server shows the node.
///
/// `first` is set if this node is the control plane that initialises the cluster.
pub async fn wait_for_node(world: &World, name: &MachineName, first: Option<&MachineName>) -> StepResult {
    let begun = world.ports.clock.now();
    let (deadline, mut observation) = (begun + REGISTER_TIMEOUT, begun + JOIN_ERROR_INTERVAL);
    let mut last = String::new();
    let mut refused = None;
    loop {
        let seen = match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.get_node(name)).await {
            Ok(Some(_)) => return Ok(None),
            Ok(None) | Err(KubeError::NotFound { .. }) => "the API server shows no such node",
            Err(KubeError::Unreachable) => "the API server does not answer",
            Err(KubeError::NotReached { .. }) => {
                // Requests to the API server need the kubeconfig, so fetch it from the first control plane.
                if let Some(via) = first
                    && let Err(why) = fetch_kubeconfig(world, via).await
                {
                    last = why.message;
                }
                "the API server cannot be reached"
            }
            Err(KubeError::NotAccepted { .. } | KubeError::Forbidden { .. } | KubeError::Refused { .. }) => {
                "the API server refuses the request"
            }
        };
        if world.ports.clock.now() >= observation {
            let now = read_join_error(world, name).await;
            // An error that is reported twice in a minute does not go away by itself.
            if let (Some(before), Some(now)) = (&refused, &now)
                && before == now
            {
                let program = world.cluster.distribution;
                let failure = transient(format!("the machine cannot join; {program} reports: {now}"));
                return Err(with_hint(failure, choose_join_hint(world, name, now)));
            }
            (refused, observation) = (now, world.ports.clock.now() + JOIN_ERROR_INTERVAL);
        }
        if world.ports.clock.now() >= deadline {
            let last = if last.is_empty() { last } else { format!(" ({last})") };
            let failure = transient(format!("the Node did not register within 10 minutes: {seen}{last}"));
            return Err(with_hint(failure, format!("`nix8s logs {name}` shows the kubelet's log")));
        }
        let is_control_plane = world.machine(name).is_some_and(|machine| machine.role == Role::ControlPlane);
        world.sleep(if is_control_plane && first.is_none() { JOIN_POLL } else { POLL }).await;
    }
}

/// Gives a new k3s server the token of the running servers. Its installation has written the newest token, which the cluster does not
/// accept between `secrets rotate` and `secrets deliver`.
async fn copy_server_token(world: &World, machine: &Machine, via: &Machine) -> Result<(), Failure> {
    let path = format!("{SECRETS_DIR}/{}", Secret::Token);
    let mut tokens = Vec::new();
    for holder in [machine, via] {
        let answer = world.exec(&on_node::read_file(holder, &format!("/{path}"))).await;
        let output = answer.map_err(|error| from_exec_error("reading the server token", &error))?;
        // A server from the user's own flake may keep its token elsewhere.
        tokens.extend((output.status == 0).then(|| File::private(output.stdout)));
    }
    if let [own, accepted] = tokens.as_slice()
        && own != accepted
    {
        run_checked(
            world,
            "writing the server token",
            &on_node::deliver_secrets(machine, &[(path, accepted.clone())].into()),
        )
        .await?;
    }
    Ok(())
}

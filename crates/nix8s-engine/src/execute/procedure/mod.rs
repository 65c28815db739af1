//! Carries out the actions of procedures. Every action can be repeated, because a killed run may have done any part of it.

mod authorities;
mod restart;
mod restore;
mod secrets;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::secret::procedure::ProcedureAction as Action;
use nix8s_core::secret::procedure::RECORD_FILE;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::Command;
use nix8s_core::tool::backup;
use nix8s_core::tool::k0s;
use nix8s_core::tool::on_node;

use super::StepResult;
use super::access;
use super::blocked::ObstacleReporter;
use super::failure;
use super::gates;
use super::kubelet;
use crate::world::World;

pub async fn run_action(
    world: &World,
    name: &MachineName,
    action: &Action,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let result = dispatch_action(world, access::find_machine(world, name)?, action, hold).await;
    if action.records_end() {
        return result;
    }
    // Failures are permanent, because only the user may retry a procedure.
    result.map_err(|failure| Failure { class: FailureClass::Permanent, ..failure })
}

async fn dispatch_action(
    world: &World,
    machine: &Machine,
    action: &Action,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let distribution = world.cluster.distribution;
    let run = |doing, command| run_step(world, doing, command);
    match action {
        Action::Record(record) => {
            let text = serde_json::to_string(record).expect("a record is plain data");
            run("writing the record", on_node::write_file(machine, RECORD_FILE, text)).await
        }
        Action::StopEtcd => run("stopping etcd", backup::stop_control_plane(machine, distribution)).await,
        Action::SetAside => run("removing Kubernetes", backup::set_state_aside(machine, distribution)).await,
        Action::TestBackup => restore::test_backup(world, machine).await,
        Action::SendBackup => restore::send_backup(world, machine).await,
        Action::RestoreBackup => {
            world.expect_lease_rewind();
            run("restoring the backup", backup::restore_cluster(machine, distribution)).await
        }
        Action::ResetEtcd => {
            run("restarting etcd", backup::restart_as_only_member(machine, distribution)).await
        }
        Action::AwaitAddress => Ok(restore::wait_for_node_address(world, machine).await),
        Action::DeleteNodes(nodes) => {
            let nodes: Vec<&MachineName> = nodes.iter().collect();
            run("deleting the Node objects", backup::delete_nodes(machine, distribution, &nodes)).await
        }
        Action::WriteEncryptionKeys => restore::write_encryption_keys(world, machine).await,
        Action::FetchKubeconfig => authorities::save_kubeconfig(world, machine).await,
        Action::StageAuthorities(goal) => authorities::stage_next_authorities(world, machine, *goal).await,
        Action::CopyAuthorities(source) => {
            authorities::copy_staged(world, access::find_machine(world, source)?, machine).await
        }
        Action::TakeAuthorities => run("replacing the CAs", k0s::install_authorities(machine)).await,
        Action::StartK0s => run("starting k0s", k0s::verify_kubelet_login(machine)).await,
        Action::RenewCertificates(leader) => {
            restart::renew_certificates(world, machine, access::find_machine(world, leader)?).await
        }
        Action::RenewKubelet => kubelet::renew_certificate(world, machine).await.map(|()| None),
        // The system has not changed, so a failure must not roll it back.
        Action::CheckHealth(system) => gates::wait_until_healthy(world, &machine.name, system, hold)
            .await
            .map_err(|failure| failure::permanent(failure.message)),
        Action::PublishAuthorities => authorities::publish_in_cluster(world, machine).await,
        Action::DeleteStagedAuthorities => authorities::delete_staged(world, machine).await,
        Action::ReplaceServerToken => secrets::replace_server_token(world, machine).await,
        Action::WriteServerToken => secrets::write_server_token(world, machine).await,
        Action::WriteSecrets => secrets::write_secrets(world, machine).await,
        Action::ReloadTokens => restart::reload_tokens(world, machine).await,
        Action::RevokeDeployKey => secrets::revoke_deploy_key(world, machine).await,
        Action::ForgetSecrets(delivered) => secrets::forget_previous_values(world, delivered),
    }
}

async fn run_step(world: &World, doing: &str, command: Command) -> StepResult {
    failure::run_checked(world, doing, &command).await.map(|_| None)
}

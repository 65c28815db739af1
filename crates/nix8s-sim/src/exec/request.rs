//! Answers the requests that nix8s sends to `nix8s-node`.

use nix8s_core::secret::Secret;
use nix8s_core::state::observed::Cleanup;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::NodeRequest as Request;
use nix8s_core::tool::on_node::request::K0sTurn;
use nix8s_core::tool::on_node::request::KubeadmAuthorities;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::authority;
use super::k0s;
use super::kubeadm;
use super::on_node;
use super::power;
use super::recovery;
use super::reject_unknown_command;
use super::secret;
use super::succeed_with;
use super::switch;
use super::transfer;
use crate::world::secret::render_value;

impl SimExec {
    pub(super) async fn answer_request(
        &self,
        to: &Connection,
        request: &Request,
        command: &Command,
    ) -> Result<Output, ExecError> {
        let input = super::stdin(command);
        let succeed = |takes| self.run_effect(to, takes, |_, _| succeed_with(""));
        match request {
            Request::Probe => self.run_effect(to, (0, 2), on_node::probe).await,
            // A simulated cluster gets its keys when it is created.
            Request::KubeadmEncryptionKey | Request::KubeadmOwnAuthority => succeed((0, 1)).await,
            Request::SecretsKey { action, .. } => self.run_effect_now(to, |w, m| super::secrets_key::carry_out(w, m, *action, input)),
            Request::Write { path } => self.run_effect(to, (0, 2), |w, m| on_node::write_file(w, m, path, input.to_owned())).await,
            Request::Read { path } if path == "/var/lib/nix8s/secrets/token" => Ok(succeed_with(
                self.shared.with_world(|w| render_value(&Secret::Token, w.read_token_file(&to.name))),
            )),
            Request::Read { path } => self.run_effect(to, (0, 2), |w, m| on_node::read_file(w, m, path)).await,
            Request::Adopt => self.run_effect(to, (0, 2), |w, m| on_node::adopt(w, m, input)).await,
            Request::Confirm => self.run_effect(to, (0, 2), |w, m| on_node::confirm_identity(w, m, input)).await,
            Request::Gates => self.run_effect(to, (1, 5), |w, m| on_node::run_health_checks(w, m, input)).await,
            Request::StayOut => self.run_effect(to, (0, 1), on_node::prevent_k3s_restart).await,
            Request::Clean { keep_data: true, .. } => self.run_effect(to, (5, 20), recovery::clean_keeping_data).await,
            Request::Clean { destroy: true, .. } => self.run_effect(to, (5, 20), on_node::clean).await,
            Request::Clean { leftovers, .. } => {
                let cleanup = if *leftovers { Cleanup::Leftovers } else { Cleanup::Removal };
                self.run_effect(to, (5, 20), |w, m| on_node::clean_unless_member(w, m, cleanup)).await
            }
            Request::K3sRenew => self.run_effect(to, (1, 3), on_node::renew_k3s_certificates).await,
            Request::Switch(arguments) => self.switch(to, arguments).await,
            Request::ConfirmBoot { system } => self.run_effect(to, (0, 2), |w, m| switch::confirm_boot(w, m, system)).await,
            Request::ConfirmSwitch { nonce } => self.confirm_switch(to, nonce).await,
            Request::Reboot { boot } => self.run_effect(to, (0, 1), |w, m| power::reboot(w, m, boot)).await,
            Request::PowerOff => self.run_effect(to, (5, 30), power::power_off).await,
            Request::Deliver => self.run_effect(to, (0, 1), |w, m| secret::write_files(w, m, input)).await,
            Request::SecretFiles => self.run_effect(to, (0, 1), |w, m| secret::write_parcel(w, m, input)).await,
            Request::StaleUnits { forget } => self.run_effect(to, (1, 3), |w, m| secret::settle_units(w, m, *forget)).await,
            Request::MissingPaths => self.run_effect(to, (0, 1), |w, m| transfer::list_missing(w, m, input)).await,
            // Simulated clients reach the API as long as any control plane serves it.
            Request::ReleaseAddress { .. } => succeed((0, 1)).await,
            Request::FreeSpace => self.run_effect_now(to, transfer::print_free_space),
            // The receiver checks that the sender is still there.
            Request::SendPaths => succeed((1, 2)).await,
            Request::ReceivePaths => self.run_effect(to, (3, 8), |w, m| transfer::receive_paths(w, m, input)).await,
            Request::EtcdEnd => self.run_effect(to, (0, 2), recovery::print_log_end).await,
            Request::Stop { .. } => self.run_effect(to, (1, 5), recovery::stop_etcd).await,
            Request::GoOnAlone(_) => self.start_and_wait_for_api(to, recovery::reset_etcd).await,
            Request::CheckBackup => self.run_effect(to, (2, 6), recovery::test_archive).await,
            Request::Restore(_) => self.start_and_wait_for_api(to, recovery::restore_archive).await,
            Request::Kubeadm { of, arguments } => self.run_kubeadm(to, of.as_ref(), arguments, command).await,
            Request::KubeadmJoin => self.join(to, input).await,
            Request::KubeadmRenew => self.run_effect(to, (5, 15), kubeadm::renew_certificates).await,
            Request::Etcdctl { arguments } => match arguments.as_slice() {
                [member, remove, id] if member == "member" && remove == "remove" => {
                    self.run_effect(to, (1, 4), |w, m| kubeadm::remove_member(w, m, id)).await
                }
                _ => Ok(reject_unknown_command(command)),
            },
            Request::K0s { turn: K0sTurn::LogInAgain } => self.run_effect(to, (2, 8), |w, m| authority::log_in_to_k0s(w, m, input)).await,
            Request::K0s { turn } => self.run_effect(to, (0, 2), |w, m| k0s::set_role(w, m, *turn, input.to_owned())).await,
            Request::K3sAuthorities { alone } => self.run_effect(to, (1, 3), |w, m| authority::change_k3s_datastore(w, m, *alone)).await,
            Request::KubeadmAuthorities { verb: KubeadmAuthorities::Next { alone } } => {
                self.run_effect(to, (1, 3), |w, m| authority::print_staged(authority::create_next_authority(w, m, *alone))).await
            }
            Request::K0sAuthorities { take: false } => self.run_effect(to, (1, 3), authority::print_new_k0s_authority).await,
            Request::K0sAuthorities { take: true } => self.run_effect(to, (2, 8), authority::take_k0s_authorities).await,
            // Only a machine's own units send these.
            Request::Discover | Request::Activated { .. } | Request::RollBack { .. } | Request::Resume
            | Request::KubeadmAuthorities { verb: KubeadmAuthorities::Take | KubeadmAuthorities::Complete }
            // A simulated backup is made without its machine and has no keys, and this computer sends the wake-up packet.
            | Request::BackUp | Request::EncryptionKeys { .. } // A simulated machine takes the admission from its command.
            | Request::Admit { .. }
            | Request::Wake { .. } => Ok(reject_unknown_command(command)),
        }
    }
}

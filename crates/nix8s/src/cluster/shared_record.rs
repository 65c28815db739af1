//! Exchanges decisions with the control planes, so that a command knows what other computers have done.

use std::io;
use std::sync::Arc;

use nix8s_core::state::event::What;
use nix8s_engine::converge;
use nix8s_engine::port::Store;
use nix8s_engine::progress::Progress;
use nix8s_engine::sharing;
use nix8s_engine::sharing::Direction;
use nix8s_engine::sharing::Sharing;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;
use nix8s_engine::world::World;

use super::OpenCluster;
use super::open_journal;
use crate::context::state_dir;
use crate::context::vault;
use crate::error::CliError;

impl OpenCluster<'_> {
    /// Whether the state directory has this file.
    pub fn has_file(&self, name: &str) -> bool {
        self.state.root().join(name).exists()
    }

    /// Whether the cluster may have been installed. A cluster without secrets has never been installed, so its machines need not be
    /// asked.
    pub fn may_be_installed(&self) -> bool {
        if self.cx.global.simulate {
            self.has_file(layout::WORLD)
        } else {
            vault::open_vault(self.cx, &self.cluster).is_ok_and(|vault| vault.exists())
        }
    }

    /// Imports the shared record and a kubeconfig if the configuration has machines that this computer has never seen installed. That
    /// must happen before the flake is generated, which needs each machine's `stateVersion`. Later changes arrive with every observation.
    pub fn import_unknown_machines(&self) -> Result<(), CliError> {
        let history = state_dir::read_history(&self.state)?;
        let is_known = |name| {
            history.machines.get(name).is_some_and(|machine| machine.provisioned.is_some() || machine.removed)
        };
        if self.cluster.machines.values().all(|machine| machine.skip || is_known(&machine.name)) {
            return Ok(());
        }
        self.import_latest_record()
    }

    /// Imports the shared record, for commands that act on the history without observing the cluster first.
    pub fn import_latest_record(&self) -> Result<(), CliError> {
        if !self.may_be_installed() {
            return Ok(());
        }
        let history = state_dir::read_history(&self.state)?;
        let is_new = history.runs == 0 && !self.has_file(layout::KUBECONFIG);
        let news = self.read(async |world| {
            let find_kubeconfig =
                async { if is_new { converge::find_kubeconfig(world).await } else { None } };
            let (copies, kubeconfig) =
                tokio::join!(sharing::fetch_existing_copies(world, &history), find_kubeconfig);
            let known = open_journal(world)
                .and_then(|journal| Sharing::open(world, &journal, Direction::Import))
                .map_err(|error| self.explain_io_error(error))?;
            Ok((known.differs_from(&copies) || kubeconfig.is_some()).then_some((copies, kubeconfig)))
        })?;
        let Some((copies, kubeconfig)) = news else { return Ok(()) };
        let locked = match self.state.is_locked() {
            true => Some(self.clone()),
            false => OpenCluster::try_lock(self.cx, &self.cluster, "plan")?,
        };
        // Another process that has the lock imports the record itself.
        let Some(locked) = locked else { return Ok(()) };
        locked.import(async |world| {
            kubeconfig.map_or(Ok(()), |text| locked.state.write(layout::KUBECONFIG, text.as_bytes()))?;
            let mut journal = open_journal(world)?;
            Sharing::open(world, &journal, Direction::Import)?
                .exchange(world, &mut journal, copies)
                .await
                .map(drop)
        })
    }

    /// Records that only a backup is left of the cluster, unless the cluster was destroyed on purpose. Needs the lock.
    pub fn record_found_backup(&self, name: String) -> Result<(), CliError> {
        self.import(async |world| {
            let mut journal = open_journal(world)?;
            let is_destroyed = Sharing::open(world, &journal, Direction::Import)?.follows_destroy();
            journal.record((!is_destroyed).then_some(What::BackupFound { name }))
        })
    }

    /// Observes the machines, and stores what `status` shows. Needs the lock.
    pub fn record_overview(&self) -> Result<(), CliError> {
        self.import(async |world| {
            let mut journal = open_journal(world)?;
            converge::record_overview(world, &mut journal, &mut self.build_warning_printer()).await
        })
    }

    /// Exchanges the shared record with the control planes in both directions, and returns whether they have it now. Needs the lock.
    pub fn publish_record(&self) -> Result<bool, CliError> {
        if !self.may_be_installed() {
            return Ok(false);
        }
        let exchange = async |world: &mut World| {
            let mut journal = open_journal(world)?;
            let mut sharing = Sharing::open(world, &journal, Direction::Both)?;
            let copies = sharing::fetch_existing_copies(world, journal.history()).await;
            marker::record_markers(&*self.state, &self.cluster, &mut journal)?;
            sharing.exchange(world, &mut journal, copies).await.map(|_| sharing.is_published())
        };
        let result =
            self.change(async |world| exchange(world).await.map_err(|error| self.explain_io_error(error)));
        state_dir::print_warnings(self.cx, &self.state);
        result
    }

    /// Lets `work` read the machines, and write to the locked state.
    fn import(&self, work: impl AsyncFnOnce(&mut World) -> io::Result<()>) -> Result<(), CliError> {
        self.read(async |world| {
            world.ports.store = Arc::clone(&self.store);
            work(world).await.map_err(|error| self.explain_io_error(error))
        })
    }

    pub(super) fn build_warning_printer(&self) -> impl FnMut(&Progress) {
        |progress: &Progress| {
            if let Progress::Warning { text } = progress {
                self.cx.out.print_warning(text);
            }
        }
    }
}

//! The state directory in the simulation: a write can fail, and the process can be killed before and after each write.

use std::io;
use std::sync::Arc;

use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_engine::port::Store;
use nix8s_engine::port::StoreLocation;
use nix8s_engine::state::snapshot;

use crate::fault::CallFault;
use crate::fault::step::StepFaultKind;
use crate::shared::Death;
use crate::shared::Shared;

/// Any store, with added faults.
pub struct SimStore {
    pub(crate) inner: Arc<dyn Store>,
    pub(crate) shared: Arc<Shared>,
}

impl SimStore {
    fn write_with_faults(&self, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.shared.check_kill_point() {
            return Err(io::Error::other("the process is dead"));
        }
        self.shared.ensure_written()?;
        let fault = self.shared.draw_state_fault();
        if fault == Some(CallFault::Fails) {
            return Err(io::Error::other("no space left on device (simulated)"));
        }
        write()?;
        if self.shared.check_kill_point() {
            return Err(io::Error::other("the process is dead"));
        }
        if fault == Some(CallFault::LostAfter) {
            return Err(io::Error::other("fsync failed (simulated)"));
        }
        Ok(())
    }
}

impl Store for SimStore {
    fn root(&self) -> Option<&std::path::Path> {
        self.inner.root()
    }

    fn append(&self, events: &[Event]) -> io::Result<()> {
        let before = self.inner.log_end();
        match self.shared.with_world(|w| events.iter().find_map(|event| w.count_step(&event.what))) {
            // The write below has one kill point before it, and one after it.
            Some(StepFaultKind::KillAfter) => self.shared.revive(Death::Kill(1)),
            Some(StepFaultKind::KillBefore) => self.shared.revive(Death::Kill(2)),
            Some(StepFaultKind::SuspendBefore | StepFaultKind::SuspendAfter) => drop(self.shared.suspend()?),
            Some(StepFaultKind::TakeTurns) => drop(tokio::spawn(Arc::clone(&self.shared).take_turns())),
            Some(StepFaultKind::MissApi | StepFaultKind::Silence | StepFaultKind::Death(_)) | None => {}
        }
        let appended = self.write_with_faults(|| self.inner.append(events));
        // A write that was reported as failed may have succeeded: then the next run reads it.
        if appended.is_err() && self.inner.log_end() == before {
            return appended;
        }
        for event in events {
            if let What::Imported { .. } | What::MarkedDelete { .. } | What::LeftBehind { .. } = &event.what {
                let history = snapshot::read_history(&*self.inner)?.history;
                self.shared.with_world(|w| w.learn_requests(&history));
            }
            if let What::Started { effect } = &event.what {
                self.shared.with_world(|w| w.check_intent(effect));
            }
            if let What::Failed { effect, .. } = &event.what
                && let Some(machine) = effect.machine()
            {
                // After any error, nix8s may have given up the step until the user runs a command.
                self.shared.with_world(|w| {
                    let now = w.now;
                    w.check.trouble.insert(machine.clone(), now);
                });
            }
            if let What::Failed { effect, failure } = &event.what
                && let (Some(machine), Some(system)) = (effect.machine(), &failure.bad_system)
            {
                self.shared.with_world(|w| w.record_failed_health_checks(machine, system));
            }
        }
        appended
    }

    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)> {
        self.inner.read_events_after(place)
    }

    fn log_end(&self) -> Option<StoreLocation> {
        self.inner.log_end()
    }

    fn take_warnings(&self) -> Vec<String> {
        self.inner.take_warnings()
    }

    fn warn(&self, text: String) {
        self.inner.warn(text);
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        self.inner.read(path)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.write_with_faults(|| self.inner.write(path, bytes))
    }

    fn write_all(&self, files: &[(String, Vec<u8>)]) -> io::Result<()> {
        self.write_with_faults(|| self.inner.write_all(files))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.write_with_faults(|| self.inner.remove(path))
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.inner.list(path)
    }
}

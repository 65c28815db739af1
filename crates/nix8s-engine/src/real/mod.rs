//! The real implementations of the ports: local and remote programs, the API server, the clock, random numbers.

pub mod agent;
mod evaluate;
mod group;
mod input;
mod kube;
pub mod leftover;
mod login;
mod machines;
mod password;
pub mod private;
mod process;
pub mod programs;
pub mod snapshot;
mod ssh_options;
#[cfg(test)]
mod tests;
pub mod trace;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
pub use group::end_running_programs;
use jiff::Timestamp;
pub use kube::Api;
pub use kube::check_kubeconfig;
pub(crate) use kube::failure;
pub use login::AcceptHostKey;
pub use login::LoginCredentials;
pub use machines::HostKeyError;
pub use machines::Machines;
pub use process::Processes;
pub use ssh_options::SshOptions;

use crate::port::Clock;
use crate::port::Ports;
use crate::port::Rng;
use crate::port::Store;

/// Creates the real ports. Local commands run in `directory`, and nix8s subprocesses get the variables `env`. Accepted host keys
/// are in the state directory `state`. API requests use the kubeconfig in `store`, and fall back to `servers` if the kubeconfig's
/// server does not answer. `given` holds further credentials for SSH and sudo.
pub fn create_ports(
    directory: PathBuf,
    state: PathBuf,
    store: Arc<dyn Store>,
    env: Vec<(&'static str, String)>,
    given: LoginCredentials,
    servers: BTreeSet<String>,
) -> Ports {
    let machines = Machines::new(Processes::with_process_records(directory, Arc::clone(&store)), state);
    Ports {
        exec: Arc::new(machines.with_environment(env).with_credentials(given)),
        kube: Arc::new(Api::new(store.clone()).with_fallback_servers(servers)),
        clock: Arc::new(SystemClock),
        store,
        rng: Arc::new(SystemRng),
    }
}

/// The computer's clock.
#[derive(Debug)]
pub struct SystemClock;

#[async_trait]
impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

/// The kernel's random numbers.
#[derive(Debug)]
pub struct SystemRng;

impl Rng for SystemRng {
    fn next_u64(&self) -> u64 {
        getrandom::u64().expect("the kernel gives random bytes")
    }
}

//! Starts Garage and MinIO, which check regions and signatures as they do in production.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;

use super::Bucket;

/// An S3 server that people host themselves.
#[derive(Debug, Clone, Copy)]
pub enum S3Server {
    /// Garage 2.
    Garage,
    /// MinIO.
    Minio,
}

impl S3Server {
    /// The region of both servers.
    pub const REGION: &str = "eu-lab-1";
}

/// Gives the only Garage node a role, and creates the bucket and its key.
const PREPARE_GARAGE: &str = r#"
garage layout assign --zone lab --capacity 1G "$(garage node id --quiet | cut -d@ -f1)" && garage layout apply --version 1
garage key import --yes "$KEY" "$SECRET"
garage bucket create "$BUCKET"
garage bucket allow --read --write --key "$KEY" "$BUCKET" && curl --silent "$ENDPOINT""#;

const PREPARE_MINIO: &str = r#"curl --silent --fail "$ENDPOINT/minio/health/cluster""#;

impl Bucket {
    /// Starts a server, or prints `SKIPPED` if the server is not installed.
    ///
    /// # Panics
    /// If the server ends before it is ready.
    pub fn start_server_or_skip(kind: S3Server) -> Option<Self> {
        let directory = TempDir::new().expect("there is a temporary directory");
        let config = directory.path().join("garage.toml");
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let [api, rpc] = listeners.map(|listener| listener.local_addr().expect("it is bound").to_string());
        let (mut command, prepare) = match kind {
            S3Server::Garage => (configure_garage(&config, &api, &rpc), PREPARE_GARAGE),
            S3Server::Minio => (configure_minio(directory.path(), &api), PREPARE_MINIO),
        };
        let Ok(server) = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
        else {
            crate::report_skipped(&format!("{kind:?} is not on the PATH"));
            return None;
        };
        let mut bucket = Self { endpoint: format!("http://{api}"), server, directory };
        let mut script = Command::new("sh");
        script.args(["-c", prepare]).env("GARAGE_CONFIG_FILE", config);
        script.envs([
            ("KEY", Self::KEY),
            ("SECRET", Self::SECRET),
            ("BUCKET", Self::NAME),
            ("ENDPOINT", &bucket.endpoint),
        ]);
        for _ in 0..600 {
            if script.output().expect("sh is installed").status.success() {
                return Some(bucket);
            }
            assert!(matches!(bucket.server.try_wait(), Ok(None)), "{kind:?} has ended");
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("{kind:?} did not become ready: {:?}", script.output());
    }
}

fn configure_garage(config: &Path, api: &str, rpc: &str) -> Command {
    let text = format!(
        "metadata_dir = '{0}.meta'\ndata_dir = '{0}.data'\ndb_engine = 'sqlite'\nreplication_factor = 1\nrpc_bind_addr = '{rpc}'\n\
         rpc_public_addr = '{rpc}'\nrpc_secret = '{1}'\n[s3_api]\ns3_region = '{2}'\napi_bind_addr = '{api}'\n",
        config.display(),
        Bucket::SECRET,
        S3Server::REGION
    );
    std::fs::write(config, text).expect("the directory is writable");
    let mut garage = Command::new("garage");
    garage.arg("server").env("GARAGE_CONFIG_FILE", config);
    garage
}

fn configure_minio(directory: &Path, api: &str) -> Command {
    // MinIO treats each directory as a bucket.
    std::fs::create_dir_all(directory.join("data").join(Bucket::NAME)).expect("the directory is writable");
    let mut minio = Command::new("minio");
    minio.args(["server", "--address", api]).arg(directory.join("data")).env("HOME", directory);
    minio.envs([
        ("MINIO_ROOT_USER", Bucket::KEY),
        ("MINIO_ROOT_PASSWORD", Bucket::SECRET),
        ("MINIO_SITE_REGION", S3Server::REGION),
    ]);
    // Without these settings, MinIO asks the internet for updates, opens a console, and refuses the root file system.
    minio.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off"), ("MINIO_CI_CD", "on")]);
    minio
}

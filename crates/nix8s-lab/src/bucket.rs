//! A real S3 server with one bucket, on the loopback interface. It needs no root. The default is `rclone serve s3`, whose objects
//! are plain files.

mod servers;

pub use self::servers::S3Server;

use std::io::BufRead;
use std::io::BufReader;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use tempfile::TempDir;

use crate::lab::Lab;

/// An empty bucket. Its server ends when the value is dropped.
#[derive(Debug)]
pub struct Bucket {
    /// The URL of the server.
    pub endpoint: String,
    server: Child,
    directory: TempDir,
}

impl Bucket {
    /// The name of the bucket.
    pub const NAME: &str = "backups";

    /// The only access key that the server accepts. Garage prescribes this form.
    pub const KEY: &str = "GK0123456789abcdef01234567";

    /// The secret of that key.
    pub const SECRET: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2";

    /// Starts the server, or prints `SKIPPED` if rclone is not installed.
    ///
    /// # Panics
    /// If the server ends before it listens.
    pub fn start_or_skip() -> Option<Self> {
        Self::start(TempDir::new().expect("there is a temporary directory"), |rclone| rclone)
    }

    /// Starts the server on the loopback interface of a lab's operator, or prints `SKIPPED`.
    ///
    /// # Panics
    /// If the server ends before it listens.
    pub fn in_lab_or_skip(lab: &Lab) -> Option<Self> {
        let directory = TempDir::new_in(lab.home()).expect("the operator has a home");
        lab.provide_program_or_skip("rclone")
            .then(|| Self::start(directory, |rclone| lab.operator(&rclone)))?
    }

    fn start(directory: TempDir, placed: impl FnOnce(Command) -> Command) -> Option<Self> {
        std::fs::create_dir(directory.path().join(Self::NAME)).expect("it can be written to");
        let mut rclone = Command::new("rclone");
        // Without a directory cache, rclone sees the files that a test writes.
        rclone.args(["serve", "s3", "--config=", "--addr=127.0.0.1:0", "--dir-cache-time=0"]);
        rclone.arg(format!("--auth-key={},{}", Self::KEY, Self::SECRET)).arg(directory.path());
        let Ok(server) = placed(rclone).stdin(Stdio::null()).stderr(Stdio::piped()).spawn() else {
            crate::report_skipped("rclone 1.65 or later is not on the PATH: no S3 server is tested");
            return None;
        };
        let mut bucket = Self { endpoint: String::new(), server, directory };
        let log = bucket.server.stderr.take().expect("it is a pipe");
        let mut lines = BufReader::new(log).lines().map_while(Result::ok);
        let port = lines.find_map(|line| {
            let rest = line.split_once("http://127.0.0.1:")?.1;
            Some(rest.chars().take_while(char::is_ascii_digit).collect::<String>())
        });
        bucket.endpoint = format!("http://127.0.0.1:{}", port.expect("rclone 1.65 or later serves S3"));
        // A full or closed pipe would stop the server.
        std::thread::spawn(move || lines.count());
        Some(bucket)
    }

    /// The file in which the server keeps an object.
    pub fn file(&self, key: &str) -> PathBuf {
        self.directory.path().join(Self::NAME).join(key)
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        // The server may have ended already.
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

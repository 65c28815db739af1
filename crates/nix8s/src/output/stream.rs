//! Writes to stdout and stderr in such a way that a reader who has stopped reading cannot keep nix8s from stopping.

use std::io;
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::time::Duration;
use std::time::Instant;

use rustix::event::PollFd;
use rustix::event::PollFlags;
use rustix::event::Timespec;
use rustix::event::poll;
use rustix::io::Errno;

/// How many bytes a writable pipe takes without blocking (`PIPE_BUF`).
const CHUNK: usize = if cfg!(target_os = "linux") { 4096 } else { 512 };

/// How often a blocked write checks whether nix8s was asked to stop.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// How long a reader may take nothing once nix8s was asked to stop. A reader that is only slow still gets the last lines.
const PATIENCE: Duration = Duration::from_secs(2);

static STOP_REQUESTED: OnceLock<()> = OnceLock::new();
static HAS_GIVEN_UP: OnceLock<()> = OnceLock::new();

/// From now on, a write that stays blocked fails.
pub fn stop_waiting_for_readers() {
    let _ = STOP_REQUESTED.set(());
}

/// Writes to stdout.
pub fn write_stdout(text: &str) -> io::Result<()> {
    write_all(io::stdout().lock(), text.as_bytes())
}

/// Writes to stderr. A failure is ignored, because there is nowhere left to report it.
pub fn write_stderr(text: &str) {
    let _ = write_all(io::stderr().lock(), text.as_bytes());
}

fn write_all(stream: impl AsFd, mut rest: &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        wait_until_writable(&stream)?;
        match rustix::io::write(&stream, &rest[..rest.len().min(CHUNK)]) {
            Ok(written) => rest = &rest[written..],
            Err(Errno::INTR | Errno::AGAIN) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn wait_until_writable(stream: impl AsFd) -> io::Result<()> {
    let mut patient_since = Instant::now();
    loop {
        // An error condition also ends the wait, and the write then reports the error.
        match poll(&mut [PollFd::new(&stream, PollFlags::OUT)], Some(&POLL_INTERVAL)) {
            Ok(0) | Err(Errno::INTR) => {}
            Ok(_) | Err(_) => return Ok(()),
        }
        if STOP_REQUESTED.get().is_none() {
            patient_since = Instant::now();
        } else if HAS_GIVEN_UP.get().is_some() || patient_since.elapsed() >= PATIENCE {
            let _ = HAS_GIVEN_UP.set(());
            return Err(io::Error::new(io::ErrorKind::TimedOut, "nothing reads the output"));
        }
    }
}

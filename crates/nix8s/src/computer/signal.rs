//! Ctrl-C and termination signals. A run finishes its running steps first; any other command ends at once, with its programs.

use std::io;
use std::sync::Arc;
use std::sync::LazyLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::thread;

use nix8s_engine::real::end_running_programs;
use nix8s_engine::stop;
use nix8s_engine::stop::Stop;
use signal_hook::consts::SIGHUP;
use signal_hook::consts::SIGINT;
use signal_hook::consts::SIGTERM;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

/// Whether a signal has asked the run to stop.
static STOP_REQUESTED: AtomicBool = AtomicBool::new(false);

/// The signals that the command handles itself, as a mask.
static CAUGHT_SIGNALS: AtomicU64 = AtomicU64::new(0);

/// The number of the last signal that has arrived, or 0. The signal handler sets the number before any thread wakes up.
static LAST_SIGNAL: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Makes a signal that ends nix8s also end the programs that nix8s has started, such as a long evaluation by Nix.
pub fn end_programs_on_signal() -> Result<(), CliError> {
    // A signal that the caller ignores stays ignored, as with nohup. If that cannot be found out, SIGHUP is left alone.
    let ignored = read_ignored_signals().unwrap_or(mask_of(SIGHUP));
    let ending = [SIGHUP, SIGINT, SIGTERM].into_iter().filter(|signal| ignored & mask_of(*signal) == 0);
    let mut signals = Signals::new(ending.clone()).map_err(explain_failure)?;
    for signal in ending {
        signal_hook::flag::register_usize(signal, Arc::clone(&LAST_SIGNAL), signal as usize)
            .map_err(explain_failure)?;
    }
    let (has_dropped, wait_for_drop) = mpsc::channel::<()>();
    thread::spawn(move || {
        // Each thread has its own capabilities, and this thread starts before the boot server drops them. If dropping them
        // fails here, it also fails for the boot server, which reports that.
        let _ = nix8s_boot::serve::drop_privileges();
        drop(has_dropped);
        let is_uncaught = |signal: &i32| CAUGHT_SIGNALS.load(Ordering::SeqCst) & mask_of(*signal) == 0;
        if let Some(signal) = signals.forever().find(is_uncaught) {
            end_running_programs();
            // A shell ends its loop or script only if the command has died of the signal.
            let _ = emulate_default_handler(signal);
        }
    });
    let _ = wait_for_drop.recv();
    Ok(())
}

/// Delivers these signals to the caller. They no longer end nix8s.
pub fn catch_signals(signals: &[i32]) -> io::Result<Signals> {
    let caught = Signals::new(signals)?;
    // The caller has missed a signal that arrived earlier. That signal must still end nix8s, even if its thread wakes up late.
    let missed = LAST_SIGNAL.load(Ordering::SeqCst);
    let taken_over = signals.iter().filter(|signal| **signal as usize != missed);
    CAUGHT_SIGNALS.fetch_or(taken_over.fold(0, |mask, signal| mask | mask_of(*signal)), Ordering::SeqCst);
    Ok(caught)
}

/// Whether Ctrl-C was pressed, or a termination signal came, since [`stop_on_signal`] was called.
pub fn is_stop_requested() -> bool {
    STOP_REQUESTED.load(Ordering::Relaxed)
}

/// Stops a run on Ctrl-C or a termination signal. `say` tells the user what happens next.
pub fn stop_on_signal(mut say: impl FnMut(&str) + Send + 'static) -> Result<Stop, CliError> {
    let (stopper, stop) = stop::channel();
    let mut signals = catch_signals(&[SIGINT, SIGTERM]).map_err(explain_failure)?;
    // A command may carry out several plans, and a signal may have arrived between two plans.
    if is_stop_requested() {
        stopper.request_stop();
    }
    // The thread lives as long as the process: it is never joined, and signals may arrive at any time.
    thread::spawn(move || {
        for (asked, _) in signals.forever().enumerate() {
            STOP_REQUESTED.store(true, Ordering::Relaxed);
            let text = match asked {
                0 => "stopping after the running steps; press Ctrl-C again to stop immediately",
                1 => "stopping immediately",
                _ => {
                    end_running_programs();
                    std::process::exit(i32::from(Exit::Interrupted.code()))
                }
            };
            // The message comes first, because the process may end as soon as the run is asked to stop.
            if !stopper.is_abandoned() {
                say(text);
            }
            stopper.request_stop();
        }
    });
    Ok(stop)
}

fn explain_failure(error: io::Error) -> CliError {
    CliError::new(ErrorKind::Computer, "could not listen for Ctrl-C").because(error)
}

/// The mask of the signals that this process ignores. Only Linux offers that mask without unsafe code.
fn read_ignored_signals() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

/// The bit of a signal in the masks of proc(5).
fn mask_of(signal: i32) -> u64 {
    1 << (signal - 1)
}

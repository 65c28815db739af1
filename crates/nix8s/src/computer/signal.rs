//! Ctrl-C and termination signals, which one thread receives for all commands. A run finishes its running steps first; a command
//! that does not listen ends at once, with its programs.

use std::io;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::OnceLock;
use std::sync::PoisonError;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use nix8s_engine::real::end_running_programs;
use nix8s_engine::stop;
use nix8s_engine::stop::Stop;
use signal_hook::consts::SIGHUP;
use signal_hook::consts::SIGINT;
use signal_hook::consts::SIGTERM;
use signal_hook::iterator::Handle;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::stream;

/// The signals that ask a command to stop.
pub const STOP_SIGNALS: &[i32] = &[SIGINT, SIGTERM];

/// How long a stop waits for its message to be printed.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// A function that handles some signals.
struct Listener {
    signals: &'static [i32],
    hear: Box<dyn FnMut(i32) + Send>,
}

static LISTENERS: Mutex<Vec<Listener>> = Mutex::new(Vec::new());

/// Adds signals to those that the thread receives.
static RECEIVED_SIGNALS: OnceLock<Handle> = OnceLock::new();

/// How often signals have asked a run to stop.
static STOP_REQUESTS: AtomicUsize = AtomicUsize::new(0);

/// Starts the thread that receives signals. It lives as long as the process.
pub fn start_receiving() -> Result<(), CliError> {
    // A signal that the caller ignores stays ignored, as with nohup. If that cannot be found out, SIGHUP is left alone.
    let ignored = read_ignored_signals().unwrap_or(mask_of(SIGHUP));
    let ending = [SIGHUP, SIGINT, SIGTERM].into_iter().filter(|signal| ignored & mask_of(*signal) == 0);
    let mut signals = Signals::new(ending).map_err(explain_failure)?;
    RECEIVED_SIGNALS.get_or_init(|| signals.handle());
    let (has_dropped, wait_for_drop) = mpsc::channel::<()>();
    thread::spawn(move || {
        // Each thread has its own capabilities, and this thread starts before the boot server drops them. If dropping them
        // fails here, it also fails for the boot server, which reports that.
        let _ = nix8s_boot::serve::drop_privileges();
        drop(has_dropped);
        signals.forever().for_each(deliver_signal);
    });
    let _ = wait_for_drop.recv();
    Ok(())
}

/// Delivers a signal to its newest listener. Without a listener, the signal ends nix8s and the programs that nix8s has started.
fn deliver_signal(signal: i32) {
    if STOP_SIGNALS.contains(&signal) {
        stream::stop_waiting_for_readers();
    }
    let mut listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
    match listeners.iter_mut().rfind(|listener| listener.signals.contains(&signal)) {
        Some(listener) => (listener.hear)(signal),
        None => {
            end_running_programs();
            // A shell ends its loop or script only if the command has died of the signal.
            let _ = emulate_default_handler(signal);
        }
    }
}

/// Calls `hear` for these signals from now on, in place of any earlier listener. `hear` must not block.
pub fn listen_for(signals: &'static [i32], hear: impl FnMut(i32) + Send + 'static) -> Result<(), CliError> {
    LISTENERS.lock().unwrap_or_else(PoisonError::into_inner).push(Listener { signals, hear: Box::new(hear) });
    // Unit tests do not start the thread.
    let Some(received) = RECEIVED_SIGNALS.get() else { return Ok(()) };
    signals.iter().try_for_each(|signal| received.add_signal(*signal)).map_err(explain_failure)
}

/// Whether Ctrl-C was pressed, or a termination signal came, since [`stop_on_signal`] was called.
pub fn is_stop_requested() -> bool {
    STOP_REQUESTS.load(Ordering::SeqCst) > 0
}

/// Stops a run on Ctrl-C or a termination signal. `say` tells the user what happens next.
pub fn stop_on_signal(mut say: impl FnMut(&str) + Send + 'static) -> Result<Stop, CliError> {
    let (stopper, stop) = stop::channel();
    let stopper = Arc::new(stopper);
    let heard = Arc::clone(&stopper);
    // `say` blocks on a paused terminal, so it has a thread of its own.
    let (tell, texts) = mpsc::channel::<(&str, mpsc::Sender<()>)>();
    thread::spawn(move || texts.into_iter().for_each(|(text, _while_speaking)| say(text)));
    listen_for(STOP_SIGNALS, move |_| {
        let text = match STOP_REQUESTS.fetch_add(1, Ordering::SeqCst) {
            0 => "stopping after the running steps; press Ctrl-C again to stop immediately",
            1 => "stopping immediately",
            _ => {
                end_running_programs();
                std::process::exit(i32::from(Exit::Interrupted.code()))
            }
        };
        // The message comes first, because the process may end as soon as the run is asked to stop.
        if !heard.is_abandoned() {
            let (while_speaking, has_spoken) = mpsc::channel();
            let _ = tell.send((text, while_speaking));
            let _ = has_spoken.recv_timeout(MESSAGE_TIMEOUT);
        }
        heard.request_stop();
    })?;
    // A command may carry out several plans, and a signal may have arrived between two plans.
    if is_stop_requested() && stop.level() == stop::Level::Go {
        stopper.request_stop();
    }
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

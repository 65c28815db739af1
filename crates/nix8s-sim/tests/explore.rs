//! Explores seeds until it is stopped, and reduces what it finds; `cargo xtask explore` runs it.
//!
//! This is a program, not a test: it ends when it is stopped, not when something is proven.

use std::panic;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::time::Instant;

use mimalloc::MiMalloc;
use nix8s_sim::explore::Finding;
use nix8s_sim::explore::Scope;
use nix8s_sim::explore::Settings;
use nix8s_sim::explore::Trace;
use nix8s_sim::explore::shrink;
use nix8s_sim::explore::shrink::Replay;

/// The allocator of the binary, which is faster than that of the C library.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const USAGE: &str = "\
Usage: cargo xtask explore [--procedures | --team] [--seeds N] [--first N] [--minutes M] [--keep-going] [--tries N]
       cargo xtask explore [--procedures | --team] --seed N [--salt N] [--only 'DECISION; DECISION; ...']

  --procedures   short lives with only restores, recoveries, CA rotations and secret deliveries
  --team         lives in which the user switches between two state directories and deletes them
  --seeds N      how many seeds [default: 100000]
  --first N      the first of them [default: 0]
  --minutes M    stop after so many minutes
  --keep-going   go on after a finding
  --tries N      lives that are tried to reduce one finding [default: 5000]
  --seed N       one life, with its story; --only and --salt: a reduced one, as a finding names it
";

struct Args {
    settings: Settings,
    seeds: u64,
    first: u64,
    limit: Option<Duration>,
    after_finding: AfterFinding,
    tries: u32,
    seed: Option<u64>,
    kept: Option<Replay>,
}

#[derive(PartialEq, Eq)]
enum AfterFinding {
    Stop,
    GoOn,
}

fn main() -> ExitCode {
    let args = match read(std::env::args().skip(1)) {
        Ok(args) => args,
        Err(why) => {
            eprint!("error: {why}\n\n{USAGE}");
            return ExitCode::from(64);
        }
    };
    // A panic is a finding: it is reported once, with its seed.
    panic::set_hook(Box::new(|_| {}));
    match args.seed {
        Some(seed) => replay(seed, args.settings, args.kept.as_ref()),
        None => explore(&args),
    }
}

fn read(mut words: impl Iterator<Item = String>) -> Result<Args, String> {
    let mut args = Args {
        settings: Settings::default(),
        seeds: 100_000,
        first: 0,
        limit: None,
        after_finding: AfterFinding::Stop,
        tries: 5000,
        seed: None,
        kept: None,
    };
    while let Some(word) = words.next() {
        if word == "--help" {
            print!("{USAGE}");
            std::process::exit(0);
        }
        if word == "--procedures" || word == "--team" {
            args.settings.scope = if word == "--team" { Scope::Team } else { Scope::Procedures };
            continue;
        }
        if word == "--keep-going" {
            args.after_finding = AfterFinding::GoOn;
            continue;
        }
        let value = words.next().ok_or_else(|| format!("{word} is unknown, or needs a value"))?;
        let number = || value.parse::<u64>().map_err(|_| format!("{word} {value}: not a number"));
        match word.as_str() {
            "--seeds" => args.seeds = number()?,
            "--first" => args.first = number()?,
            "--minutes" => args.limit = Some(Duration::from_secs(60 * number()?)),
            "--tries" => args.tries = u32::try_from(number()?).map_err(|e| e.to_string())?,
            "--seed" => args.seed = Some(number()?),
            "--salt" => args.kept.get_or_insert_default().salt = number()?,
            "--only" => {
                let decisions = value.split(';').map(str::trim).filter(|d| !d.is_empty());
                args.kept.get_or_insert_default().decisions = decisions.map(str::to_owned).collect();
            }
            _ => return Err(format!("{word} is unknown")),
        }
    }
    if args.kept.is_some() && args.seed.is_none() {
        return Err("--only and --salt are about one --seed".to_owned());
    }
    Ok(args)
}

/// Prints the events of one life.
fn replay(seed: u64, settings: Settings, kept: Option<&Replay>) -> ExitCode {
    let settings = Settings { trace: Trace::Print, ..settings };
    let ended = match kept {
        None => shrink::explore_seed(seed, settings),
        Some(kept) => shrink::replay_shrunk(seed, settings, kept),
    };
    match ended {
        Ok(report) => {
            println!("{report:?}");
            ExitCode::SUCCESS
        }
        Err(finding) => {
            println!("{finding}");
            ExitCode::FAILURE
        }
    }
}

/// The shared state of the threads.
struct Hunt<'a> {
    args: &'a Args,
    began: Instant,
    next: AtomicU64,
    lived: AtomicU64,
    steps: AtomicU64,
    findings: AtomicUsize,
    stop: AtomicBool,
    /// Locked while a thread prints.
    voice: Mutex<()>,
}

fn explore(args: &Args) -> ExitCode {
    let hunt = Hunt {
        args,
        began: Instant::now(),
        next: AtomicU64::new(0),
        lived: AtomicU64::new(0),
        steps: AtomicU64::new(0),
        findings: AtomicUsize::new(0),
        stop: AtomicBool::new(false),
        voice: Mutex::new(()),
    };
    let threads = std::thread::available_parallelism().map_or(2, usize::from);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(|| hunt.work())).collect();
        let mut last_progress = Instant::now();
        while !workers.iter().all(std::thread::ScopedJoinHandle::is_finished) {
            std::thread::park_timeout(Duration::from_millis(200));
            if last_progress.elapsed() >= Duration::from_secs(10) {
                last_progress = Instant::now();
                hunt.tell_progress();
            }
        }
    });
    hunt.tell_progress();
    if hunt.findings.into_inner() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Hunt<'_> {
    fn work(&self) {
        loop {
            let at = self.next.fetch_add(1, Ordering::Relaxed);
            let is_late = self.args.limit.is_some_and(|limit| self.began.elapsed() >= limit);
            if at >= self.args.seeds || is_late || self.stop.load(Ordering::Relaxed) {
                return;
            }
            match shrink::explore_seed(self.args.first.wrapping_add(at), self.args.settings) {
                Ok(report) => drop(self.steps.fetch_add(report.steps as u64, Ordering::Relaxed)),
                Err(finding) => self.tell(&finding),
            }
            self.lived.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Prints a finding immediately, then its reduced form with all events.
    fn tell(&self, finding: &Finding) {
        self.findings.fetch_add(1, Ordering::Relaxed);
        if self.args.after_finding == AfterFinding::Stop {
            self.stop.store(true, Ordering::Relaxed);
        }
        {
            let _voice = self.voice.lock().unwrap_or_else(PoisonError::into_inner);
            println!("FOUND {finding}\n");
        }
        let shrunk = shrink::shrink_finding(finding, self.args.settings, self.args.tries);
        let _voice = self.voice.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(shrunk) = shrunk else {
            println!(
                "seed {} does not show it again: something is not a function of the seed\n",
                finding.seed
            );
            return;
        };
        let (seed, life) = (finding.seed, &shrunk.life);
        println!(
            "REDUCED seed {seed} from {} decisions to {} in {} lives. Its story:",
            shrunk.before,
            life.decisions.len(),
            shrunk.tried
        );
        let settings = Settings { trace: Trace::Print, ..self.args.settings };
        // The reduced life shows the same problem again: that is its purpose.
        if let Err(finding) = shrink::replay_shrunk(seed, settings, life) {
            println!("{}", finding.problem);
        }
        let only = life.decisions.join("; ");
        let scope = match settings.scope {
            Scope::WholeLife => "",
            Scope::Procedures => " --procedures",
            Scope::Team => " --team",
        };
        println!(
            "replay it with: cargo xtask explore{scope} --seed {seed} --salt {} --only '{only}'\n",
            life.salt
        );
    }

    fn tell_progress(&self) {
        let (lived, steps) = (self.lived.load(Ordering::Relaxed), self.steps.load(Ordering::Relaxed));
        let seconds = self.began.elapsed().as_secs_f64().max(0.001);
        let _voice = self.voice.lock().unwrap_or_else(PoisonError::into_inner);
        eprintln!(
            "{lived} of {} seeds from {}, {:.0} seeds/s, {steps} steps, {} findings, {seconds:.0} s",
            self.args.seeds,
            self.args.first,
            lived as f64 / seconds,
            self.findings.load(Ordering::Relaxed)
        );
    }
}

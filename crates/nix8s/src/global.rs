//! The flags that every command takes.

use std::path::PathBuf;

use clap::Args;
use clap::ValueEnum;
use clap::builder::OsStringValueParser;
use clap::builder::TypedValueParser;

use crate::output::Colour;
use crate::output::Detail;
use crate::output::Format;

/// Flags that every command takes.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// The configuration: a file, a directory, or `-` for stdin [default: nix8s.yaml, .yml, .json or flake.nix, here or
    /// in a parent directory]
    #[arg(long, global = true, value_name = "PATH", env = "NIX8S_CONFIG", hide_env_values = true)]
    pub config: Option<PathBuf>,
    /// The state directory, which has one subdirectory per cluster [default: $XDG_STATE_HOME/nix8s]
    #[arg(long, global = true, value_name = "DIR", env = "NIX8S_STATE_DIR", hide_env_values = true)]
    pub state_dir: Option<PathBuf>,
    /// Ask once for the sudo password of machines with `ssh.sudo: password`, on the terminal or through $SUDO_ASKPASS
    #[arg(long, global = true)]
    pub ask_sudo_password: bool,
    /// Use this project's simulated machines instead of real machines
    #[arg(long, global = true)]
    pub simulate: bool,
    /// Seed of a new simulation [default: 1]
    #[arg(long, global = true, value_name = "N")]
    pub seed: Option<u64>,
    /// How many faults to simulate
    #[arg(long, global = true, value_name = "HOW", value_enum)]
    pub faults: Option<Faults>,
    /// Slow the simulation down to at most X simulated minutes per second
    #[arg(long, global = true, value_name = "X", value_parser = parse_pace)]
    pub pace: Option<f64>,
    /// Output format
    #[arg(short, long, global = true, value_name = "FORMAT", value_enum, default_value = "text")]
    pub output: Format,
    /// When to use colour; NO_COLOR is honoured
    #[arg(long, global = true, value_name = "WHEN", value_enum, default_value = "auto")]
    pub color: Colour,
    /// Show all details instead of summaries
    #[arg(short, long, global = true)]
    pub verbose: bool,
    /// Show only results and problems
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Append each program that nix8s runs and each API request to this file, without secrets
    #[arg(long, global = true, value_name = "FILE", env = "NIX8S_DEBUG_LOG", hide_env_values = true)]
    #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub debug_log: Option<PathBuf>,
    /// The age identity that the other nix8s of a run decrypt secrets with, where it is not the user's.
    #[arg(skip)]
    pub identity: Option<PathBuf>,
}

/// The faults of a simulation, for `--faults`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Faults {
    /// No faults.
    None,
    /// Occasional faults.
    Some,
    /// Frequent faults of every kind.
    Many,
}

impl Global {
    /// How much is printed.
    pub fn detail(&self) -> Detail {
        match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, true) => Detail::Verbose,
            (false, false) => Detail::Normal,
        }
    }
}

fn parse_pace(text: &str) -> Result<f64, String> {
    let pace: f64 = text.parse().map_err(|_| "expected a number".to_owned())?;
    if pace.is_finite() && pace > 0.0 { Ok(pace) } else { Err("expected a number above 0".to_owned()) }
}

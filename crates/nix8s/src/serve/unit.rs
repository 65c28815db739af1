//! `--unit`: a systemd unit that runs this command line from this directory, as this user.

use std::path::PathBuf;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::serve::systemd::Unit;

/// The environment variables that are copied to a unit. Variables with secrets are left out, because every user can read a unit
/// file.
const VARIABLES: [&str; 9] = [
    "AWS_PROFILE",
    super::login::ALLOWED_HOSTS,
    "PATH",
    "XDG_CONFIG_HOME",
    "XDG_STATE_HOME",
    "NIX8S_CONFIG",
    "NIX8S_STATE_DIR",
    "SOPS_AGE_KEY_FILE",
    "NO_COLOR",
];

/// The text of a unit for this command line. A confined unit may only write to the paths in `writes`.
pub fn render_unit(
    cluster: &str,
    writes: Vec<PathBuf>,
    unit: impl Fn(&Unit<'_>) -> String,
) -> Result<String, CliError> {
    let unknown =
        |error| CliError::new(ErrorKind::Computer, "could not read this command line").because(error);
    let text = |word: std::ffi::OsString| {
        word.into_string().map_err(|word| {
            CliError::new(
                ErrorKind::Usage,
                format!("{} is not UTF-8, which a systemd unit needs", word.display()),
            )
        })
    };
    let program = text(find_invoked_path().map_err(unknown)?.into_os_string())?;
    let rest = std::env::args_os().skip(1).filter(|word| word != "--unit").map(text);
    let argv: Vec<String> = std::iter::once(Ok(program)).chain(rest).collect::<Result<_, _>>()?;
    let environment = VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    let environment: Vec<(String, String)> = environment
        .map(|(name, value)| Ok((name.to_owned(), text(value)?)))
        .collect::<Result<_, CliError>>()?;
    let directory = text(std::env::current_dir().map_err(unknown)?.into_os_string())?;
    let user = rustix::process::getuid().as_raw().to_string();
    let writes =
        writes.into_iter().map(|path| text(std::path::absolute(path).map_err(unknown)?.into_os_string()));
    let writes = writes.collect::<Result<Vec<String>, CliError>>()?;
    let parts = Unit {
        cluster,
        argv: &argv,
        user: &user,
        directory: &directory,
        environment: &environment,
        writes: &writes,
    };
    Ok(unit(&parts))
}

/// The path by which the user has started nix8s. With Nix, that path is a link into the store: the link follows updates, whereas
/// the garbage collector deletes an old store path.
fn find_invoked_path() -> std::io::Result<PathBuf> {
    let running = std::env::current_exe()?;
    let invoked = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let candidates: Vec<PathBuf> = if invoked.components().count() > 1 {
        vec![invoked]
    } else {
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path).map(|directory| directory.join(&invoked)).collect()
    };
    let is_running = |path: &PathBuf| path.canonicalize().is_ok_and(|target| target == running);
    std::path::absolute(candidates.into_iter().find(is_running).unwrap_or_else(|| running.clone()))
}

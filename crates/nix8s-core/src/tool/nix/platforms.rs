//! Reads from Nix's settings which platforms Nix can build for.

use serde_json::Value as Json;

use super::ENABLE_FLAKES;
use crate::state::observed::BuildPlatforms;
use crate::tool::Command;
use crate::tool::SHORT_TIMEOUT;
use crate::tool::UnexpectedOutput;
use crate::tool::parse_json;

/// The commands that print all settings, to be tried in this order. Nix 2.19 knows only the second, which later
/// versions deprecate.
pub fn show_settings() -> [Command; 2] {
    let command = |verb: &[&'static str]| {
        Command::local(
            ["nix"].iter().chain(verb).chain(&ENABLE_FLAKES).chain(&["--json"]).copied(),
            SHORT_TIMEOUT,
        )
    };
    [command(&["config", "show"]), command(&["show-config"])]
}

/// The settings that decide what Nix can build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BuildSettings {
    system: String,
    /// The platforms that Nix builds for without a remote builder.
    local: BuildPlatforms,
    builders: String,
}

impl BuildSettings {
    /// Reads what [`show_settings`] printed.
    ///
    /// # Errors
    /// If the output does not name the platform of this computer.
    pub fn parse(stdout: &str) -> Result<Self, UnexpectedOutput> {
        let program = "nix config show";
        let all: Json = parse_json(program, stdout)?;
        let value = |name: &str| &all[name]["value"];
        let no_system = || UnexpectedOutput { program, why: "the setting `system` is missing".to_owned() };
        let system = value("system").as_str().ok_or_else(no_system)?.to_owned();
        let extra = value("extra-platforms").as_array().into_iter().flatten().filter_map(Json::as_str);
        // With `max-jobs = 0`, only remote builders build.
        let local =
            extra.chain([system.as_str()]).filter(|_| *value("max-jobs") != 0).map(str::to_owned).collect();
        Ok(Self { system, local, builders: value("builders").as_str().unwrap_or_default().to_owned() })
    }

    /// The commands that print the files with further builders. The default of `builders` is `@/etc/nix/machines`.
    pub fn read_builder_files(&self) -> Vec<Command> {
        let paths = split_builders(&self.builders).filter_map(|entry| entry.strip_prefix('@'));
        paths.map(|path| Command::local(["cat", "--", path.trim()], SHORT_TIMEOUT)).collect()
    }

    /// All platforms, given the output of [`Self::read_builder_files`].
    pub fn into_platforms(self, builder_files: &[String]) -> BuildPlatforms {
        let mut platforms = self.local;
        let builders = builder_files.iter().chain([&self.builders]).flat_map(|list| split_builders(list));
        for builder in builders.filter(|entry| !entry.starts_with('@')) {
            // A builder without a second column has the platform of this computer.
            let listed = builder.split_whitespace().nth(1).filter(|column| *column != "-");
            platforms.extend(listed.unwrap_or(&self.system).split(',').map(str::to_owned));
        }
        platforms
    }
}

/// The entries in a list of builders, which line breaks or semicolons separate.
fn split_builders(list: &str) -> impl Iterator<Item = &str> {
    let lines = list.lines().filter_map(|line| line.split('#').next());
    lines.flat_map(|line| line.split(';')).map(str::trim).filter(|entry| !entry.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn settings(system: &str, extra: &[&str], jobs: u32, builders: &str) -> BuildSettings {
        let settings = json!({
            "system": { "value": system }, "extra-platforms": { "value": extra },
            "max-jobs": { "value": jobs }, "builders": { "value": builders },
        });
        BuildSettings::parse(&settings.to_string()).unwrap()
    }

    fn platforms(settings: BuildSettings, file: &str) -> String {
        settings.into_platforms(&[file.to_owned()]).into_iter().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn emulation_and_remote_builders_add_platforms() {
        assert_eq!(
            platforms(settings("x86_64-linux", &["aarch64-linux"], 1, ""), ""),
            "aarch64-linux x86_64-linux"
        );
        let mac = settings("aarch64-darwin", &[], 1, "@/etc/nix/machines");
        assert_eq!(mac.read_builder_files()[0].argv, ["cat", "--", "/etc/nix/machines"]);
        assert_eq!(platforms(mac.clone(), "# ssh://old x86_64-linux\n"), "aarch64-darwin");
        assert_eq!(
            platforms(mac, "ssh://a aarch64-linux,i686-linux /key 4; ssh://b x86_64-linux\n"),
            "aarch64-darwin aarch64-linux i686-linux x86_64-linux"
        );
    }

    #[test]
    fn without_local_jobs_only_the_builders_count() {
        assert_eq!(platforms(settings("x86_64-linux", &["i686-linux"], 0, ""), ""), "");
        assert_eq!(platforms(settings("x86_64-linux", &[], 0, "ssh://a - /key"), ""), "x86_64-linux");
        assert!(BuildSettings::parse("{}").is_err());
    }
}

//! Finds S3 credentials where the AWS command line looks for them: in the environment, and then in the shared credentials file.

use nix8s_core::value::syntax::text::decode_lossy;
use rusty_s3::Credentials;

/// The credentials of this user, if there are any.
pub fn find_credentials() -> Option<Credentials> {
    let read_variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    collect_credentials(read_variable).or_else(|| {
        let path = read_variable("AWS_SHARED_CREDENTIALS_FILE")
            .or_else(|| Some(read_variable("HOME")? + "/.aws/credentials"))?;
        parse_profile(
            &decode_lossy(&std::fs::read(path).ok()?),
            read_variable("AWS_PROFILE").as_deref().unwrap_or("default"),
        )
    })
}

fn collect_credentials(look_up: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
    let (key, secret) = (look_up("AWS_ACCESS_KEY_ID")?, look_up("AWS_SECRET_ACCESS_KEY")?);
    Some(match look_up("AWS_SESSION_TOKEN") {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    })
}

fn parse_profile(file: &str, profile: &str) -> Option<Credentials> {
    let heading = format!("[{profile}]");
    collect_credentials(|name| {
        let section = file.split(['\r', '\n']).map(str::trim).skip_while(|line| *line != heading).skip(1);
        let mut settings =
            section.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once('='));
        settings
            .find(|(key, _)| key.trim().eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim().to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_has_only_its_own_keys() {
        let file = "[default]\r\naws_access_key_id = a\r\n[nas]\r\n# aws_access_key_id=old\r\naws_access_key_id=b\r\naws_secret_access_key = c==\r\n";
        assert_eq!(parse_profile(file, "nas"), Some(Credentials::new("b", "c==")));
        assert_eq!(parse_profile(file, "default"), None);
    }
}

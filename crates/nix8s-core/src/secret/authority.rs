//! Plans the remaining steps of a rotation of the cluster's certificate authorities (CAs), from the CAs that the machines trust
//! now.
//!
//! A rotation has two phases. First, a new CA starts to sign, and every machine switches to it; the old CA cross-signs the new CA
//! and stays trusted. Then, at the user's request, the old CA stops being trusted. The phase can be read from the machines at any
//! time, so an interrupted rotation continues when the same command is run again.

pub mod certificate;

use std::collections::BTreeMap;

use crate::model::MachineName;

/// The certificate authorities (CAs) that a machine trusts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trust {
    /// Digest of the key that signs new certificates.
    pub signs: String,
    /// Whether the previous authority is trusted as well, because of a rotation.
    pub former: bool,
}

impl Trust {
    /// Parses a PEM bundle of CA certificates, whose first certificate is the signing CA. `None` if the bundle is empty.
    ///
    /// After a rotation, the bundle contains the new CA twice: cross-signed by the old CA, and self-signed.
    pub fn from_pem(pem: &str) -> Option<Self> {
        let keys = certificate::digest_public_keys(pem);
        let signs = keys.first()?;
        Some(Self { signs: signs.clone(), former: keys.get(1) == Some(signs) })
    }
}

/// The CAs that a control plane will trust after it has installed the staged CAs. `staged` is a JSON map of files.
pub fn read_staged_trust(staged: &str) -> Option<Trust> {
    Trust::from_pem(serde_json::from_str::<serde_json::Value>(staged).ok()?["ca.crt"].as_str()?)
}

/// The CAs that each machine trusts; `None` for a machine that does not answer or has no Kubernetes.
pub type TrustByMachine = BTreeMap<MachineName, Option<Trust>>;

/// The phase that a rotation should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// A new CA signs, and the old CA is still trusted.
    New,
    /// The old CA is no longer trusted.
    NewAlone,
}

/// The remaining work of a CA rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotation {
    /// Whether the authorities on the control planes have to be changed first.
    pub changes: bool,
    /// The machines that still have to pick up the change, including machines that do not answer.
    pub follow: Vec<MachineName>,
}

/// The machines that have not switched to the new CA, and therefore still need the old CA.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} {} not switched to the new CAs yet", join_names(.0), if .0.len() == 1 { "has" } else { "have" })]
pub struct OldCaStillNeeded(pub Vec<MachineName>);

fn join_names(names: &[MachineName]) -> String {
    names.iter().map(MachineName::as_str).collect::<Vec<_>>().join(", ")
}

/// Plans the work that is needed to reach `goal`. The control planes determine the cluster's CAs; workers only copy them.
///
/// # Errors
/// If a machine still needs the CA that is to be removed.
pub fn plan_authority_rotation(
    goal: Goal,
    control_planes: &TrustByMachine,
    workers: &TrustByMachine,
) -> Result<Rotation, OldCaStillNeeded> {
    let known = || control_planes.values().flatten();
    let all = || control_planes.iter().chain(workers);
    let missing = |is_there: &dyn Fn(&Trust) -> bool| -> Vec<MachineName> {
        all().filter(|(_, seen)| !seen.as_ref().is_some_and(is_there)).map(|(name, _)| name.clone()).collect()
    };
    let newest = known().find(|trust| trust.former);
    match (goal, newest) {
        (Goal::New, Some(newest)) => {
            Ok(Rotation { changes: false, follow: missing(&|trust| trust.signs == newest.signs) })
        }
        (Goal::New, None) => Ok(Rotation { changes: true, follow: missing(&|_| false) }),
        (Goal::NewAlone, _) => {
            let signer = newest.or_else(|| known().next()).map(|trust| &trust.signs);
            let behind = missing(&|trust| Some(&trust.signs) == signer);
            if !behind.is_empty() {
                return Err(OldCaStillNeeded(behind));
            }
            // One control plane without the old CA is enough: the other control planes copy their CAs from that machine.
            let changes = known().all(|trust| trust.former);
            Ok(Rotation { changes, follow: missing(&|trust| !trust.former) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `n/no`: the key `n` signs, `n` and `o` are trusted; `?`: no answer.
    fn seen(machines: &[(&str, &str)]) -> TrustByMachine {
        let trust = |text: &str| {
            let (signs, trusts) = text.split_once('/')?;
            Some(Trust { signs: signs.to_owned(), former: trusts != signs })
        };
        machines.iter().map(|(name, text)| (name.parse().unwrap(), trust(text))).collect()
    }

    /// What is done, and on which machines.
    fn describe_next_step(goal: Goal, control_planes: [&str; 3], worker: &str) -> String {
        let names = ["cp1", "cp2", "cp3"];
        let control_planes: Vec<_> = names.into_iter().zip(control_planes).collect();
        match plan_authority_rotation(goal, &seen(&control_planes), &seen(&[("w1", worker)])) {
            Ok(Rotation { changes, follow }) => {
                format!("{}{}", if changes { "changes; " } else { "" }, join_names(&follow))
            }
            Err(why) => why.to_string(),
        }
    }

    #[test]
    fn a_new_authority_is_made_once_and_every_machine_follows() {
        let next = |control_planes, worker| describe_next_step(Goal::New, control_planes, worker);
        assert_eq!(next(["o/o", "o/o", "o/o"], "o/o"), "changes; cp1, cp2, cp3, w1");
        // Interrupted, or started by a server that was restarted for another reason.
        assert_eq!(next(["o/o", "n/no", "o/o"], "o/o"), "cp1, cp3, w1");
        assert_eq!(next(["n/no", "n/no", "n/no"], "?"), "w1");
        assert_eq!(next(["n/no", "n/no", "n/no"], "n/no"), "");
        // While the old one is being removed, no third one is added.
        assert_eq!(next(["n/n", "n/no", "n/no"], "n/no"), "");
    }

    #[test]
    fn the_old_authority_is_removed_when_it_is_no_longer_needed() {
        let next = |control_planes, worker| describe_next_step(Goal::NewAlone, control_planes, worker);
        assert_eq!(next(["n/no", "n/no", "n/no"], "n/no"), "changes; cp1, cp2, cp3, w1");
        assert_eq!(next(["n/n", "n/no", "n/no"], "n/no"), "cp2, cp3, w1");
        assert_eq!(next(["n/n", "n/n", "n/n"], "n/no"), "w1");
        for behind in ["o/o", "?"] {
            assert_eq!(next(["n/no", "n/no", "n/no"], behind), "w1 has not switched to the new CAs yet");
        }
        let why = "cp1, cp3 have not switched to the new CAs yet";
        assert_eq!(next(["o/o", "n/no", "o/o"], "n/no"), why);
        assert_eq!(next(["n/n", "n/n", "n/n"], "n/n"), "");
        assert_eq!(next(["?", "?", "?"], "n/n"), "cp1, cp2, cp3, w1 have not switched to the new CAs yet");
    }
}

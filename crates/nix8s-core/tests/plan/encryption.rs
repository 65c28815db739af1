//! Switching the encryption of Secrets on in a running cluster.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::state::observed::SecretsKey;

use crate::world::*;

const SERVERS: [&str; 3] = ["cp1", "cp2", "cp3"];

fn with_keys(keys: [Option<(&str, bool)>; 3]) -> World {
    let mut world = ready(K3s, &SERVERS);
    world.cluster.secrets.encryption_at_rest = true;
    for (name, key) in SERVERS.into_iter().zip(keys) {
        world.probe(name).secrets_key =
            key.map(|(digest, is_active)| SecretsKey { digest: digest.to_owned(), is_active });
    }
    world
}

#[test]
fn the_key_comes_before_the_first_switch_and_the_encryption_after_the_last() {
    let mut world = with_keys([None; 3]);
    world.new_kernel();
    world.copy_all();
    assert_eq!(Vec::from_iter(world.plan().steps.into_iter().map(|step| step.id)), ["share-secrets-key"]);
    assert_eq!(world.foreseen().last().unwrap(), "encrypt-secrets");
}

#[test]
fn a_silent_control_plane_may_have_a_key_and_may_lack_one() {
    for key in [None, Some(("a", false))] {
        let mut world = with_keys([key; 3]);
        world.silence("cp3");
        assert!(
            world.has_wait(ReasonKind::EncryptionAwaitsMachine) && world.plan().steps.is_empty(),
            "{}",
            world.planned()
        );
    }
}

#[test]
fn different_keys_are_not_overwritten() {
    let world = with_keys([Some(("a", true)), Some(("b", true)), None]);
    assert!(world.has_wait(ReasonKind::SecretsKeysDiffer) && world.plan().steps.is_empty());
}

#[test]
fn the_secrets_of_a_backup_from_before_the_encryption_are_written_again() {
    let mut world = with_keys([Some(("a", true)); 3]);
    assert!(world.has_step("encrypt-secrets"));
    world.api().are_secrets_encrypted = true;
    assert!(world.plan().steps.is_empty());
}

#[test]
fn the_setting_can_be_taken_back_until_a_key_is_active() {
    for is_active in [false, true] {
        let mut world = with_keys([Some(("a", is_active)), Some(("a", false)), None]);
        world.cluster.secrets.encryption_at_rest = false;
        assert_eq!(world.has_wait(ReasonKind::EncryptionDiffers), is_active);
    }
}

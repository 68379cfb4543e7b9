//! Named secrets.

use model::{SecretRef, level};
use proto::record::CreateCluster;
use proto::record::command::Kind;
use state_machine::Refusal;

use super::support::*;
use crate::world::World;

/// The value that a job gets which was accepted while `owner` had the secret.
fn value_for(world: &World, owner: &str) -> Vec<u8> {
    let wanted = SecretRef { name: "db".into(), owner: owner.into() };
    let secret = world.state.secrets().sealed("PASSWORD", &wanted);
    assert_ne!(secret.key, 0, "no value passes for plain text");
    secret.value
}

#[test]
fn a_secret_is_replaced_and_removed_only_for_its_owner() {
    let mut world = World::with_node();
    world.accept(set_secret("db", "ann", b"old"));
    world.accept(set_secret("db", "ann", b"new"));
    let stored = world.state.secrets().get("db").unwrap();
    assert_eq!((stored.set_ms, &*stored.author), (world.state.time_ms(), "user:ann"));
    for of_bob in [set_secret("db", "bob", b"other"), remove_secret("db", "bob")] {
        assert_eq!(world.refuse(of_bob), Refusal::OtherOwner { name: "db".into() });
    }
    assert_eq!(value_for(&world, "ann"), b"new");
    world.accept(remove_secret("db", "ann"));
    assert_eq!(
        world.refuse(remove_secret("db", "ann")),
        Refusal::UnknownSecret { name: "db".into() }
    );
}

#[test]
fn a_job_does_not_get_a_later_secret_of_another_owner() {
    let mut world = World::with_node();
    assert_eq!(value_for(&world, "ann"), b"");
    world.accept(set_secret("db", "bob", b"other"));
    assert_eq!(value_for(&world, "ann"), b"");
}

#[test]
fn a_secret_that_is_not_sealed_is_refused() {
    let Kind::SetSecret(mut plain) = set_secret("db", "ann", b"plain") else { unreachable!() };
    plain.secret.as_mut().unwrap().key = 0;
    assert!(matches!(World::with_node().refuse(Kind::SetSecret(plain)), Refusal::Invalid(_)));
}

#[test]
fn stored_secrets_are_masked_once_when_the_level_rises() {
    let mut world = World::default();
    let is_masked = |world: &World, name| world.state.secrets().get(name).unwrap().is_masked;
    let create = CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    world.apply_at(13, Kind::CreateCluster(create), (1, 1));
    world.apply_at(13, set_secret("db", "ann", b"old"), (1, 1));
    assert!(!is_masked(&world, "db"));

    for name in ["user", "host"] {
        world.apply_at(level::SAFE_DEFAULTS, set_secret(name, "ann", b"plain"), (1, 1));
    }
    assert!(is_masked(&world, "db") && !is_masked(&world, "user"));
    assert_eq!(value_for(&world, "ann"), b"old");
}

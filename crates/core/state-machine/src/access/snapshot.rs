//! The rules and the people in a snapshot.

use std::sync::Arc;

use proto::record::snapshot_access::Kind;
use proto::record::{RemovedJob, SnapshotAccess, snapshot_item};

use super::Access;

pub(crate) fn items(access: &Access) -> impl Iterator<Item = snapshot_item::Kind> + '_ {
    (access.rules().cloned().map(Kind::Rule))
        .chain(access.people().map(|person| Kind::Person((**person).clone())))
        .chain(access.foreign_owners.iter().cloned().map(Kind::ForeignOwner))
        .chain(access.removed_jobs.iter().map(|(job, owner)| {
            Kind::RemovedJob(RemovedJob { job: job.clone(), owner: owner.clone() })
        }))
        .chain(access.replaced_users.values().cloned().map(Kind::ReplacedUser))
        .chain(access.sign_on().map(|sign_on| Kind::SignOn((**sign_on).clone())))
        .chain(access.logins().map(|login| Kind::Login((**login).clone())))
        .map(|kind| snapshot_item::Kind::Access(Box::new(SnapshotAccess { kind: Some(kind) })))
}

pub(crate) fn add(access: &mut Access, item: SnapshotAccess) -> Result<(), String> {
    let is_twice = match item.kind.ok_or("an item about access is empty")? {
        Kind::Rule(rule) => access.insert_rule(rule).is_some(),
        Kind::Person(person) => access.people.insert(person.id.clone(), Arc::new(person)).is_some(),
        Kind::ForeignOwner(owner) => access.foreign_owners.insert(owner).is_some(),
        Kind::RemovedJob(RemovedJob { job, owner }) => {
            access.removed_jobs.insert(job, owner).is_some()
        }
        Kind::ReplacedUser(user) => access.replaced_users.insert(user.name.clone(), user).is_some(),
        Kind::SignOn(sign_on) => access.sign_on.replace(Arc::new(sign_on)).is_some(),
        Kind::Login(login) => access.logins.insert(login.id.clone(), Arc::new(login)).is_some(),
    };
    if is_twice { Err("an item about access occurs twice".to_owned()) } else { Ok(()) }
}

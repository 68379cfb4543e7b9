//! Callers whom a rule admits: users at a node's socket, and people with single sign-on.

use std::sync::Arc;

use http::request::Parts;
use model::Role;
use node_services::access::{Admitted, Rights, actor, user_id};
use node_services::{Handle, Refused};

use super::TokenStore;
use super::caller::Caller;
use super::credential::Credential;
use crate::connection::forwarded;
use crate::connection::listener::ConnectionInfo;

impl Caller {
    /// A person with her rights of this moment.
    pub(crate) fn from_person(
        Admitted { person, rights }: Admitted,
        credential: Credential,
    ) -> Caller {
        let Rights { role, owner, run_as, allow_exec, narrowing, .. } = rights;
        Caller {
            name: actor(&person),
            role,
            token: Some(person.id.clone()),
            owner,
            run_as: Vec::from_iter(run_as),
            allow_exec,
            narrowing,
            credential,
            person: Some(Arc::clone(&person)),
            ..Caller::default()
        }
    }

    /// Whether all that this caller may do is among these rights.
    pub(super) fn is_within(&self, now: &Rights) -> bool {
        let had = &self.narrowing;
        let has = &now.narrowing;
        let role = if had.is_only_jobs { Role::Viewer } else { self.role };
        (role <= now.role
            && self.owner == now.owner
            && self.run_as.iter().all(|user| now.run_as.as_ref() == Some(user)))
            && (now.allow_exec || !self.allow_exec)
            && (had.is_only_jobs || !has.is_only_jobs)
            && (had.hides_any() || !has.is_own_details)
            && had.jobs.iter().all(|job| has.jobs.contains(job))
    }
}

/// The user behind a request without a token, if it came over the socket of this node or of a worker.
pub(super) async fn at_socket(handle: &Handle, head: &Parts) -> Option<Result<Caller, Refused>> {
    let (admitted, through) = match forwarded::user(&head.extensions, &head.headers) {
        Some((node, name)) => (handle.access().admit_name(name, Some(node)).await, Some(node)),
        None if forwarded::is_forwarded(&head.extensions) => return None,
        None => {
            (handle.access().admit_uid(head.extensions.get::<ConnectionInfo>()?.uid?).await, None)
        }
    };
    Some(admitted.map(|admitted| {
        let name = admitted.person.name.clone();
        Caller::from_person(admitted, Credential::User { name, through })
    }))
}

/// The person behind a credential, by what was last heard about her.
pub(super) fn last_known(handle: &Handle, credential: &Credential) -> Option<Admitted> {
    match credential {
        Credential::User { name, through } => {
            through.iter().try_for_each(|node| handle.access().require_vouching(*node)).ok()?;
            handle.access().admitted(&user_id(name)).ok()
        }
        Credential::SignOn(id) => handle.access().signed_on(id),
        Credential::DataDirectory | Credential::Token(_) | Credential::Task => None,
    }
}

/// Whether a person still has the rights that she had when her call began. Her groups are looked up again.
pub(super) async fn still_has_rights(handle: &Handle, caller: &Caller) -> bool {
    if let Credential::User { name, through } = &caller.credential
        && let Err(Refused::Forbidden(_)) = handle.access().admit_name(name, *through).await
    {
        return false;
    }
    handle.has(caller)
}

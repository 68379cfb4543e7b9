//! Unix users as people: who they are by this machine's directory, at a call and while they have registered jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Hinted, NodeId, Refused};
use proto::record::Person;
use users::{Error, Key, Lookup};

use super::{Access, Admitted, user_id};

/// How often the authors of registered jobs are looked up. The directory's own memory comes on top.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two of them, which spares the directory.
const CHECK_PAUSE: Duration = Duration::from_millis(200);

impl Access<'_> {
    /// The user with this id on this machine, if a rule admits her.
    pub async fn admit_uid(&self, uid: u32) -> Result<Admitted, Refused> {
        let key = Key::Uid(uid);
        let lookup = self.directory.find(&Key::Uid(uid)).await;
        let name = name_of(self.directory, &key, &lookup)?;
        self.admit(&name, &lookup).await
    }

    /// The user with this name, if a rule admits her. `through` is the worker that vouches for her.
    pub async fn admit_name(
        &self,
        name: &str,
        through: Option<NodeId>,
    ) -> Result<Admitted, Refused> {
        through.iter().try_for_each(|node| self.require_vouching(*node))?;
        self.admit(name, &self.directory.find(&Key::Name(name.to_owned())).await).await
    }

    /// Denies a worker whose word about its users does not count.
    pub fn require_vouching(&self, node: NodeId) -> Result<(), Refused> {
        let view = self.state.applied_view();
        match view.state.members().get(node) {
            Some(_) if view.state.access().may_vouch(node) => Ok(()),
            member => {
                let name = member.map_or_else(|| node.to_string(), |member| member.name.clone());
                Err(Refused::Forbidden(Hinted::new(
                    format!("the worker `{name}` may not vouch for its users"),
                    format!(
                        "ask an admin for `windlass access allow node:{name}`, or for a token from `windlass token create`"
                    ),
                )))
            }
        }
    }

    /// While the directory is unreachable, what it said last counts.
    async fn admit(&self, name: &str, lookup: &Lookup) -> Result<Admitted, Refused> {
        let id = user_id(name);
        match &lookup.user {
            Ok(user) => {
                let person = self.unix_person(&user.name, lookup);
                let id = person.id.clone();
                self.record(person).await?;
                self.admitted(&id)
            }
            Err(Error::Unknown) => Err(Refused::Forbidden(Hinted::new(
                format!("the control node knows no user `{name}`"),
                "ask an admin to give it the same users as your machine, or for a token from `windlass token create`",
            ))),
            Err(Error::Away(_))
                if self.state.applied_view().state.access().person(&id).is_some() =>
            {
                self.admitted(&id)
            }
            Err(away) => Err(unavailable(away)),
        }
    }

    pub(super) fn unix_person(&self, name: &str, lookup: &Lookup) -> Person {
        self.as_found(
            &Person { id: user_id(name), name: name.to_owned(), ..Person::default() },
            lookup,
        )
    }

    /// A person with what the directory has said about her user.
    fn as_found(&self, known: &Person, lookup: &Lookup) -> Person {
        let mut person = Person {
            seen_ms: lookup.at_ms,
            seen_by: self.node.to_bytes().to_vec(),
            ..known.clone()
        };
        match &lookup.user {
            Ok(user) if known.issuer.is_empty() => {
                person.groups =
                    Vec::from_iter(BTreeSet::from_iter(user.group_names.iter().cloned()));
                person.user = user.name.clone();
                person.is_system = lookup.is_system;
            }
            Ok(_) | Err(Error::Away(_)) => {}
            Err(Error::Unknown) => person.user.clear(),
        }
        person
    }

    /// Keeps what is known about the authors of registered jobs up to date. This never returns.
    ///
    /// A user may be known to only some machines. So a node reports only about those whom it has vouched for last,
    /// and changes that it has seen itself.
    pub async fn watch_authors(&self) {
        let mut earlier = BTreeMap::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let authors = query::people::authors(&self.state.applied_view().state);
            earlier.retain(|id, _| authors.contains_key(id));
            for (id, known) in authors {
                let name = if known.issuer.is_empty() { &known.name } else { &known.user };
                tokio::time::sleep(CHECK_PAUSE).await;
                let lookup = self.directory.find(&Key::Name(name.clone())).await;
                if name.is_empty() || matches!(lookup.user, Err(Error::Away(_))) {
                    continue;
                }
                let has_changed = earlier.get(&id).is_some_and(|before| *before != lookup.user);
                let is_own = known.seen_by == self.node.to_bytes();
                if !(has_changed || is_own)
                    || self.record(self.as_found(&known, &lookup)).await.is_ok()
                {
                    earlier.insert(id, lookup.user);
                }
            }
        }
    }
}

/// The name of the user at the other end of a socket. One without a name, as from a user namespace, is nobody.
pub fn name_of(
    directory: &users::Directory,
    key: &Key,
    lookup: &Lookup,
) -> Result<String, Refused> {
    match &lookup.user {
        Ok(user) => Ok(user.name.clone()),
        Err(Error::Unknown) => Err(Refused::Forbidden(Hinted::new(
            "your user id has no name on this machine",
            "ask an admin for a token from `windlass token create`",
        ))),
        Err(away) => {
            directory.last_known(key).map(|user| user.name.clone()).ok_or_else(|| unavailable(away))
        }
    }
}

fn unavailable(error: &Error) -> Refused {
    Refused::unavailable(format!("cannot identify your user: {error}"))
}

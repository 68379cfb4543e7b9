//! Unix users as people: who they are by this machine's directory, at a call and while they have registered jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{Hinted, NodeId, Refused};
use proto::record::Person;
use users::{Error, Key, Lookup};

use super::reused_names::personal_owner;
use super::{Access, Admitted, user_id};

/// How often the authors of registered jobs are looked up. The directory's own memory comes on top.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two of them, which spares the directory.
pub(super) const CHECK_PAUSE: Duration = Duration::from_millis(200);
/// How many uids are noted between two rounds of the authors.
const NOTED_PER_ROUND_MAX: usize = 20;

impl Access<'_> {
    /// The user with this id on this machine, if a rule admits her.
    pub async fn admit_uid(&self, uid: u32) -> Result<Admitted, Refused> {
        let key = Key::Uid(uid);
        let lookup = self.directory.find(&Key::Uid(uid)).await;
        let name = name_of(self.directory, &key, &lookup)?;
        self.admit(&name, &key, &lookup).await
    }

    /// The user with this name, if a rule admits her. `through` is the worker that vouches for her.
    pub async fn admit_name(
        &self,
        name: &str,
        through: Option<NodeId>,
    ) -> Result<Admitted, Refused> {
        through.iter().try_for_each(|node| self.require_vouching(*node))?;
        let key = Key::Name(name.to_owned());
        let lookup = self.directory.find(&key).await;
        self.admit(name, &key, &lookup).await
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
    async fn admit(&self, name: &str, key: &Key, lookup: &Lookup) -> Result<Admitted, Refused> {
        let id = user_id(name);
        match &lookup.user {
            Ok(user) => {
                let person = self.unix_person(&user.name, lookup);
                let id = person.id.clone();
                // Recording a later account would resume the schedules of the former one, so that comes last.
                let was_known = self.check_uid_if_known(&id, lookup).await?;
                self.record(person).await?;
                if !was_known {
                    self.check_uid_if_known(&id, lookup).await?;
                }
                self.admitted(&id)
            }
            Err(Error::Unknown) => Err(Refused::Forbidden(Hinted::new(
                format!("the control node knows no user `{name}`"),
                "ask an admin to give it the same users as your machine, or for a token from `windlass token create`",
            ))),
            Err(Error::Away(_))
                if self.state.applied_view().state.access().person(&id).is_some() =>
            {
                if let Some(user) = self.directory.last_known(key) {
                    let is_system = user.is_system();
                    let last = Lookup { user: Ok(user), is_system, at_ms: 0 };
                    self.check_uid_if_known(&id, &last).await?;
                }
                self.admitted(&id)
            }
            Err(away) => Err(unavailable(away)),
        }
    }

    /// Returns whether the cluster knows the person with this id.
    async fn check_uid_if_known(&self, id: &str, lookup: &Lookup) -> Result<bool, Refused> {
        let known = self.state.applied_view().state.access().person(id).cloned();
        let Some(known) = known else { return Ok(false) };
        self.check_uid(&self.as_found(&known, lookup), lookup).await?;
        Ok(true)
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
        let mut tried = BTreeMap::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let authors = query::people::authors(&self.state.applied_view().state);
            earlier.retain(|id, _| authors.contains_key(id));
            for (id, known) in authors {
                let name = if known.issuer.is_empty() { &known.name } else { &known.user };
                tokio::time::sleep(CHECK_PAUSE).await;
                let mut lookup = self.directory.find(&Key::Name(name.clone())).await;
                if name.is_empty() || matches!(lookup.user, Err(Error::Away(_))) {
                    continue;
                }
                if known.issuer.is_empty() {
                    match self.check_uid_if_known(&id, &lookup).await {
                        Ok(_) => {}
                        // The author has left. Her jobs would hand her secrets to the later account.
                        Err(Refused::Forbidden(_)) => lookup.user = Err(Error::Unknown),
                        Err(_) => continue,
                    }
                }

                let has_changed = earlier.get(&id).is_some_and(|before| *before != lookup.user);
                let is_own = known.seen_by == self.node.to_bytes();
                if !(has_changed || is_own)
                    || self.record(self.as_found(&known, &lookup)).await.is_ok()
                {
                    earlier.insert(id, lookup.user);
                }
            }
            self.note_uids(&mut tried).await;
        }
    }

    /// Notes the uids of some who have called only other nodes, or not since a rule has named their owner.
    ///
    /// `tried` has the time of that rule for each who was looked up, so that an absent user is asked for only once.
    async fn note_uids(&self, tried: &mut BTreeMap<String, u64>) {
        for (person, rule_ms) in self.people_to_note(tried) {
            tokio::time::sleep(CHECK_PAUSE).await;
            let lookup = self.directory.find(&Key::Name(person.name.clone())).await;
            if matches!(lookup.user, Err(Error::Away(_))) {
                break;
            }
            let checked = self.check_uid_if_known(&person.id, &lookup).await;
            if matches!(checked, Ok(_) | Err(Refused::Forbidden(_))) && lookup.at_ms >= rule_ms {
                tried.insert(person.id.clone(), rule_ms);
            }
        }
        self.save_uids();
    }

    fn people_to_note(&self, tried: &BTreeMap<String, u64>) -> Vec<(Arc<Person>, u64)> {
        let view = self.state.applied_view();
        let mut due = Vec::new();
        for person in view.state.access().people().filter(|person| person.issuer.is_empty()) {
            let (owner, rule_ms) = personal_owner(&view.state, person);
            if tried.get(&person.id) != Some(&rule_ms)
                && !self.known_uids.is_current(&person.name, owner, rule_ms)
            {
                due.push((Arc::clone(person), rule_ms));
            }
            if due.len() == NOTED_PER_ROUND_MAX {
                break;
            }
        }
        due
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

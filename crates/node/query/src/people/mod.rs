//! What acts for people while they are away: their runs, registered jobs, tokens and secrets.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{JobId, JobSpec, RunId, SubjectKind};
use proto::api::{RemainingWork, WorkItem};
use proto::job::AccessRule;
use proto::record::Person;
use state_machine::State;
use state_machine::access::{Rights, Unadmitted, actor, user_id};

/// The most runs that are listed, and likewise jobs, tokens and secrets.
const LISTED_MAX: usize = 1_000;

/// The work of the people whom a rule denies.
#[derive(Debug, Default)]
pub struct Work {
    /// What the admin is shown.
    pub listed: RemainingWork,
    /// All runs that they have submitted, or that were started with their permissions.
    pub runs_to_cancel: Vec<RunId>,
    /// All jobs that they have applied and own, each with its owner. A job of a colleague or of a
    /// team is not theirs to lose: it stays paused until somebody applies it again.
    pub jobs_to_remove: Vec<(JobId, String)>,
    /// One for each job of somebody else that waits for one of their jobs, and so stands still.
    pub warnings: Vec<String>,
    /// Their Unix users.
    pub users: BTreeSet<String>,
}

/// The people whose permissions the registered jobs have, by id. Schedules, webhooks, watches and
/// alerts all start runs with those.
pub fn authors(state: &State) -> BTreeMap<String, Arc<Person>> {
    let jobs = state.jobs().iter();
    let authors = jobs.filter_map(|(_, job)| state.access().person(&job.current().token));
    authors.map(|person| (person.id.clone(), person.clone())).collect()
}

/// Finds the work of the people whom `rule` denies. The rule need not be in the state yet.
pub fn work_of_denied(state: &State, rule: &AccessRule) -> Work {
    let denied = Denied::by(state, rule);
    let mut work = Work::default();
    if !denied.ids.is_empty() {
        work.add_runs(state, &denied);
        work.add_jobs(state, &denied);
        work.add_tokens(state, &denied);
        work.add_secrets(state, &denied);
    }
    work.users = denied.users;
    work
}

/// The names under which the denied people appear in runs, jobs and tokens.
#[derive(Default)]
struct Denied {
    ids: BTreeSet<String>,
    actors: BTreeSet<String>,
    /// Their personal owners, without any that a rule gives to a team.
    owners: BTreeSet<String>,
    users: BTreeSet<String>,
}

impl Denied {
    fn by(state: &State, rule: &AccessRule) -> Denied {
        let mut denied = Denied::default();

        // Denying a Unix user also denies those whom a rule maps to that user.
        let mut rules: Vec<_> = state.access().rules().filter(|other| other.maps_user).collect();
        rules.push(rule);
        for person in state.access().people() {
            let mut person = Person::clone(person);
            // Her account may have been deleted first, and then no rule would match her.
            if person.issuer.is_empty() {
                person.user.clone_from(&person.name);
            }
            if matches!(Rights::by(rules.iter().copied(), &person), Err(Unadmitted::Denied(_))) {
                denied.add(&person);
            }
        }

        // A Unix user who has only ever used tokens is not among the people.
        if let Some((SubjectKind::User, name)) = SubjectKind::split(&rule.subject)
            && state.access().person(&user_id(name)).is_none()
        {
            denied.add(&Person {
                id: user_id(name),
                name: name.to_owned(),
                user: name.to_owned(),
                owner: name.to_owned(),
                ..Person::default()
            });
        }
        denied
    }

    fn add(&mut self, person: &Person) {
        self.ids.insert(person.id.clone());
        self.actors.insert(actor(person));
        self.owners.insert(actor(person));
        if !person.owner.is_empty() {
            self.owners.insert(person.owner.clone());
        }
        if !person.user.is_empty() {
            self.users.insert(person.user.clone());
        }
    }

    /// Whether one of them has started a run. Children, and the runs of schedules and triggers,
    /// inherit the person in their narrowing.
    fn has_started(&self, job: &JobSpec) -> bool {
        self.ids.contains(&job.narrowing.person) || self.actors.contains(&job.actor)
    }

    /// What they are to something with this owner, whose tasks run as one of these users.
    fn relation(&self, is_author: bool, owner: &str, users: &[String]) -> Option<&'static str> {
        if is_author {
            Some("author")
        } else if self.owners.contains(owner) {
            Some("owner")
        } else if users.iter().any(|user| self.users.contains(user)) {
            Some("user")
        } else {
            None
        }
    }
}

impl Work {
    fn add_runs(&mut self, state: &State, denied: &Denied) {
        let listed_max = self.listed.items.len() + LISTED_MAX;
        for (id, run) in state.runs().iter() {
            let job = &run.spec;
            let is_author = denied.has_started(job);
            let users = std::slice::from_ref(&job.run_as);
            let Some(relation) = denied.relation(is_author, &job.owner, users) else { continue };
            if is_author {
                self.runs_to_cancel.push(id);
            }

            let is_placed = run.tasks.iter().any(|task| !task.live.is_empty());
            let item = WorkItem {
                kind: "run".to_owned(),
                id: id.to_string(),
                owner: job.owner.clone(),
                state: if is_placed { "running" } else { "waiting" }.to_owned(),
                triggers: Vec::new(),
                relation: relation.to_owned(),
                can_end: is_author,
            };
            self.list(item, listed_max);
        }
    }

    fn add_jobs(&mut self, state: &State, denied: &Denied) {
        let listed_max = self.listed.items.len() + LISTED_MAX;
        for (id, job) in state.jobs().iter() {
            let version = job.current();
            let definition = version.definition();
            let is_author = denied.ids.contains(&*version.token);
            let users = std::slice::from_ref(&definition.job.run_as);
            let Some(relation) = denied.relation(is_author, &job.owner, users) else { continue };
            if is_author {
                self.warn_of_waiters(state, denied, id);
            }
            let can_end = is_author && denied.owners.contains(&*job.owner);
            if can_end {
                self.jobs_to_remove.push((id.clone(), job.owner.to_string()));
            }

            let triggers = [
                ("schedule", !definition.schedules.is_empty()),
                ("webhook", definition.webhook.is_some()),
                ("watch", definition.watch.is_some()),
            ];
            let triggers = triggers.into_iter().filter(|(_, has)| *has);
            let is_paused = is_author || !state.is_authorized(version);
            let item = WorkItem {
                kind: "job".to_owned(),
                id: id.to_string(),
                owner: job.owner.to_string(),
                state: if is_paused { "paused" } else { "active" }.to_owned(),
                triggers: triggers.map(|(name, _)| name.to_owned()).collect(),
                relation: relation.to_owned(),
                can_end,
            };
            self.list(item, listed_max);
        }
    }

    fn warn_of_waiters(&mut self, state: &State, denied: &Denied, awaited: &JobId) {
        for id in state.jobs().downstream(awaited) {
            let Some(waiter) = state.jobs().get(id) else { continue };
            if !denied.ids.contains(&*waiter.current().token) && self.warnings.len() < LISTED_MAX {
                self.warnings.push(format!(
                    "the job `{id}` of `{}` waits for `{awaited}`, and misses its ticks until somebody else applies `{awaited}`",
                    waiter.owner
                ));
            }
        }
    }

    /// Tokens never end with a person, since a service may depend on one that she has created.
    fn add_tokens(&mut self, state: &State, denied: &Denied) {
        let listed_max = self.listed.items.len() + LISTED_MAX;
        for token in state.tokens().iter() {
            let is_author = denied.actors.contains(&token.creator);
            let Some(relation) = denied.relation(is_author, &token.owner, &token.run_as) else {
                continue;
            };
            let item = WorkItem {
                kind: "token".to_owned(),
                id: token.name.clone(),
                owner: token.owner.clone(),
                state: "valid".to_owned(),
                triggers: Vec::new(),
                relation: relation.to_owned(),
                can_end: false,
            };
            self.list(item, listed_max);
        }
    }

    /// Secrets stay too, since nobody could get their values back.
    fn add_secrets(&mut self, state: &State, denied: &Denied) {
        let listed_max = self.listed.items.len() + LISTED_MAX;
        for secret in state.secrets().iter().filter(|one| denied.owners.contains(&one.owner)) {
            let item = WorkItem {
                kind: "secret".to_owned(),
                id: secret.name.clone(),
                owner: secret.owner.clone(),
                state: "stored".to_owned(),
                triggers: Vec::new(),
                relation: "owner".to_owned(),
                can_end: false,
            };
            self.list(item, listed_max);
        }
    }

    fn list(&mut self, item: WorkItem, listed_max: usize) {
        if self.listed.items.len() < listed_max {
            self.listed.items.push(item);
        } else {
            self.listed.unlisted += 1;
        }
    }
}

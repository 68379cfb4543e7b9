//! Who gets in without a token: the rules, and what is known of the people whom they have admitted.
//!
//! Rights are never stored. They follow from the rules and a person's groups each time, so a change of either counts
//! at once, for calls and schedules alike.

mod rights;
pub(crate) mod snapshot;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{JobId, NodeId, SubjectKind};
use proto::job::{AccessRule, SignOnProvider};
use proto::record::{Login, Person, ReplacedUser, SignOn};

pub use rights::{Rights, Unadmitted, is_named_by, is_shown_as};

/// The rules and the people.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// By subject, and by whether they name jobs.
    pub(crate) rules: OrdMap<(String, bool), Arc<AccessRule>>,
    pub(crate) people: OrdMap<String, Arc<Person>>,
    /// The owners of former tokens that did not run as the user of that name. Their runs and secrets may still be there.
    pub(crate) foreign_owners: OrdSet<String>,
    /// The owners of the jobs that were removed or renamed while a token or a rule named them.
    pub(crate) removed_jobs: OrdMap<String, String>,
    /// By name.
    pub(crate) replaced_users: OrdMap<String, ReplacedUser>,
    pub(crate) sign_on: Option<Arc<SignOn>>,
    pub(crate) logins: OrdMap<String, Arc<Login>>,
}

impl Access {
    /// The most rules.
    pub const RULES_MAX: usize = 2_000;
    /// The most people.
    pub const PEOPLE_MAX: usize = 100_000;
    /// The most logins by single sign-on.
    pub const LOGINS_MAX: usize = 20_000;
    /// The most of those that one person has. A further one replaces the one that ends first.
    pub const LOGINS_OF_PERSON_MAX: usize = 32;

    /// All rules, by subject.
    pub fn rules(&self) -> impl Iterator<Item = &AccessRule> {
        self.rules.values().map(|rule| &**rule)
    }

    /// The rules that go when this one is set. One that denies stands alone.
    pub fn replaced_by<'a>(&'a self, new: &'a AccessRule) -> impl Iterator<Item = &'a AccessRule> {
        self.rules_of(&new.subject)
            .filter(|old| new.is_denied || old.is_denied || has_jobs(old) == has_jobs(new))
    }

    /// The rules with this subject.
    pub fn rules_of(&self, subject: &str) -> impl Iterator<Item = &AccessRule> + use<'_> {
        let keys = [false, true].map(|has_jobs| (subject.to_owned(), has_jobs));
        keys.into_iter().filter_map(|key| self.rules.get(&key).map(|rule| &**rule))
    }

    /// Somebody who has been admitted once.
    pub fn person(&self, id: &str) -> Option<&Arc<Person>> {
        self.people.get(id)
    }

    /// All who have been admitted once.
    pub fn people(&self) -> impl Iterator<Item = &Arc<Person>> {
        self.people.values()
    }

    /// What somebody may do.
    pub fn rights(&self, person: &Person) -> Result<Rights, Unadmitted> {
        if !person.issuer.is_empty()
            && self.provider().is_none_or(|provider| provider.issuer != person.issuer)
        {
            return Err(Unadmitted::OtherProvider);
        }
        rights::of(self.rules(), person)
    }

    /// Who owned this job when it was removed or renamed, if a token or a rule named it then.
    pub fn former_owner(&self, job: &JobId) -> Option<&str> {
        self.removed_jobs.get(job.as_str()).map(String::as_str)
    }

    /// The account that has taken the place of the one for which a job was applied at this time.
    pub(crate) fn replacement(&self, user: &str, applied_ms: u64) -> Option<&ReplacedUser> {
        self.replaced_users.get(user).filter(|replaced| applied_ms <= replaced.until_ms)
    }

    /// The provider for single sign-on, with the client's secret.
    pub fn sign_on(&self) -> Option<&Arc<SignOn>> {
        self.sign_on.as_ref()
    }

    /// The settings of that provider.
    pub fn provider(&self) -> Option<&SignOnProvider> {
        self.sign_on.as_ref()?.provider.as_ref()
    }

    /// A login by single sign-on.
    pub fn login(&self, id: &str) -> Option<&Arc<Login>> {
        self.logins.get(id)
    }

    /// All of those.
    pub fn logins(&self) -> impl Iterator<Item = &Arc<Login>> {
        self.logins.values()
    }

    /// What the person with this id may do, if she is admitted.
    pub fn rights_by_id(&self, id: &str) -> Option<Rights> {
        self.rights(self.person(id)?).ok()
    }

    /// Whether the word of this worker about its users counts.
    pub fn may_vouch(&self, node: NodeId) -> bool {
        let id = node.to_string();
        let is_for_node = |rule: &&AccessRule| {
            rule.id == id
                && matches!(SubjectKind::split(&rule.subject), Some((SubjectKind::Node, _)))
        };
        let mut rules = self.rules().filter(is_for_node).peekable();
        rules.peek().is_some() && rules.all(|rule| !rule.is_denied)
    }

    pub(crate) fn insert_rule(&mut self, rule: AccessRule) -> Option<Arc<AccessRule>> {
        self.rules.insert(key(&rule), Arc::new(rule))
    }
}

fn has_jobs(rule: &AccessRule) -> bool {
    rule.narrowing.as_ref().is_some_and(|narrowing| narrowing.is_only_jobs)
}

pub(crate) fn key(rule: &AccessRule) -> (String, bool) {
    (rule.subject.clone(), has_jobs(rule))
}

/// The id of a Unix user as a person.
pub fn user_id(name: &str) -> String {
    format!("user:{name}")
}

/// A person as the author of a change: `user:NAME` or `oidc:NAME`.
pub fn actor(person: &Person) -> String {
    if person.issuer.is_empty() { user_id(&person.name) } else { format!("oidc:{}", person.name) }
}

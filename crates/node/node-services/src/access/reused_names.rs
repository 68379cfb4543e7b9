//! Keeps what a Unix user has left behind from a later account of the same name.
//!
//! People are known by their names, since machines may give one person different uids. So each control node compares
//! a uid only with the one that it has seen itself. A denial notes the uid too, which is compared when it is lifted.

use history::RunFilter;
use model::{Hinted, Refused, Subject, SubjectKind};
use node_base::known_uids::Account;
use proto::job::AccessRule;
use proto::record::Person;
use state_machine::State;
use users::{Key, Lookup};

use super::{Access, refusal, user_id};

/// Stands for a name without an account. No user can have this id.
const NO_UID: u32 = u32::MAX;

impl Access<'_> {
    /// Notes the uid of a Unix user whom the cluster knows. It is `Forbidden` if her name has had another uid, whose
    /// secrets, jobs or runs she would get. `person` has the groups of `lookup`.
    pub(super) async fn check_uid(&self, person: &Person, lookup: &Lookup) -> Result<(), Refused> {
        let Ok(user) = &lookup.user else { return Ok(()) };
        // These can read the data directory anyway.
        if user.uid == 0 || Key::Uid(user.uid) == Key::own() {
            return Ok(());
        }

        let view = self.state.applied_view();
        let (owner, rule_ms) = personal_owner(&view.state, person);
        let uid = if lookup.is_system { None } else { Some(user.uid) };
        let account = Account { name: &person.name, owner, uid, rule_ms, seen_ms: lookup.at_ms };
        if !self.known_uids.accepts(&account) {
            self.check_later_account(person, &account).await?;
        }
        self.save_uids();
        Ok(())
    }

    async fn check_later_account(
        &self,
        person: &Person,
        account: &Account<'_>,
    ) -> Result<(), Refused> {
        // A node that is behind would miss what the owner has.
        let view = self.state.view().await?;
        let Account { name, owner, .. } = *account;
        let rights = view.state.access().rights(person).map_err(|why| refusal(person, &why))?;
        // The owner in the rule for a group is meant for each new member.
        if rights.owner != owner && personal_owner(&view.state, person).0 == owner {
            return Ok(());
        }

        let has_nothing =
            removals_in_state(&view.state, owner).is_empty() && !self.has_ended_runs(owner).await?;
        if has_nothing && self.known_uids.replace(account) {
            return Ok(());
        }
        let allow = format!("windlass access allow user:{name} --role {}", rights.role);
        Err(Refused::Forbidden(Hinted::new(
            format!(
                "`user:{name}` has had another uid, so the secrets, jobs and runs of the owner `{owner}` may be another person's"
            ),
            format!(
                "if they are yours, ask an admin for `{allow} --owner {owner}`; if not, for the same with a new name after `--owner`, or to remove them"
            ),
        )))
    }

    /// Touches the disk only if there is news.
    pub(super) fn save_uids(&self) {
        if self.known_uids.is_unsaved() {
            system::blocking::in_place(|| self.known_uids.save());
        }
    }

    /// The uid that a denial of this subject notes. A repeated one keeps that of the first.
    pub(super) async fn uid_to_note(&self, state: &State, subject: &Subject) -> Option<u32> {
        if subject.kind != SubjectKind::User {
            return None;
        }
        match noted_uid(state, subject) {
            Some(uid) => Some(uid),
            None => Some(self.uid_of(&subject.name).await),
        }
    }

    /// Refuses to lift a denial if somebody else could get the user's secrets, jobs or runs by it. `new` is the
    /// rule that replaces it: one that names the user's owner hands them over on purpose.
    pub(super) async fn check_lifting(
        &self,
        state: &State,
        subject: &Subject,
        new: Option<&AccessRule>,
    ) -> Result<(), Refused> {
        let Some(noted) = noted_uid(state, subject) else { return Ok(()) };
        let name = &subject.name;
        let owner = state.access().person(&user_id(name)).map_or(name, |person| &person.owner);
        if new.is_some_and(|rule| rule.is_denied || rule.owner == *owner) {
            return Ok(());
        }

        let Some(doubt) = doubt(noted, self.uid_of(name).await) else { return Ok(()) };
        let removals = self.removals(state, owner).await?;
        if removals.is_empty() {
            return Ok(());
        }
        Err(Refused::Conflict(Hinted::new(
            format!(
                "`{subject}` stays denied: {doubt}, and another person of that name would get the secrets, jobs and runs of the owner `{owner}`"
            ),
            format!(
                "remove them first: {}; or if it is the same person, use `windlass access allow {subject} --role submitter --owner {owner}`",
                removals.join(", ")
            ),
        )))
    }

    /// While the directory is unreachable, what it said last counts.
    async fn uid_of(&self, name: &str) -> u32 {
        let key = Key::Name(name.to_owned());
        let user = self.directory.find(&key).await.user.ok();
        user.or_else(|| self.directory.last_known(&key)).map_or(NO_UID, |user| user.uid)
    }

    /// The commands that remove what an owner has, each for the first item of its kind or for all.
    async fn removals(&self, state: &State, owner: &str) -> Result<Vec<String>, Refused> {
        let mut removals = removals_in_state(state, owner);
        if state.owner_run_count(owner) > 0 || self.has_ended_runs(owner).await? {
            removals.push(format!("`windlass purge --owner {owner}`"));
        }
        Ok(removals)
    }

    async fn has_ended_runs(&self, owner: &str) -> Result<bool, Refused> {
        self.history.require_complete()?;
        let filter = RunFilter { owner: Some(owner.to_owned()), ..RunFilter::default() };
        Ok(self.history.read(|history| history.runs(&filter).flatten().next().is_some()).await)
    }
}

/// The owner that a Unix user has unless it is that of a group, and when a rule has named it, or 0.
pub(super) fn personal_owner<'a>(state: &'a State, person: &'a Person) -> (&'a str, u64) {
    match state.access().rules_of(&person.id).find(|rule| !rule.owner.is_empty()) {
        Some(rule) => (rule.owner.as_str(), rule.created_ms),
        None => (person.owner.as_str(), 0),
    }
}

/// The commands that remove an owner's secrets, jobs and runs that have not ended.
fn removals_in_state(state: &State, owner: &str) -> Vec<String> {
    let mut removals = Vec::new();
    if state.owner_run_count(owner) > 0 {
        removals.push(format!("`windlass cancel` for `windlass ps --owner {owner}`"));
    }
    if let Some((id, _)) = state.jobs().iter().find(|(_, job)| *job.owner == *owner) {
        removals.push(format!("`windlass job rm {id}` and any other jobs"));
    }
    if let Some(secret) = state.secrets().iter().find(|secret| secret.owner == owner) {
        removals.push(format!("`windlass secret rm {}` and any other secrets", secret.name));
    }
    removals
}

fn noted_uid(state: &State, subject: &Subject) -> Option<u32> {
    state.access().rules_of(&subject.to_string()).find_map(|rule| rule.denied_uid)
}

/// Why the name may not stand for the account that was denied.
fn doubt(noted: u32, present: u32) -> Option<String> {
    match (noted, present) {
        (_, NO_UID) => Some("this node knows no such user".to_owned()),
        (NO_UID, _) => Some("there was no such user when it was denied".to_owned()),
        _ if noted == present => None,
        _ => Some(format!("its uid was {noted} and is now {present}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_uid_is_the_same_account() {
        assert_eq!(doubt(3003, 3003), None);
        for (noted, present) in [(3003, 3050), (3003, NO_UID), (NO_UID, 3050), (NO_UID, NO_UID)] {
            assert!(doubt(noted, present).is_some(), "{noted} {present}");
        }
    }
}

//! Keeps what a denied Unix user has left behind from a later account of the same name.
//!
//! People are known by their names, since machines may give one person different uids. So the uid is not checked
//! at a call, but only noted by a denial, and compared when that is lifted.

use history::RunFilter;
use model::{Hinted, Refused, Subject, SubjectKind};
use proto::job::AccessRule;
use state_machine::State;
use users::Key;

use super::{Access, user_id};

/// Stands for a name without an account. No user can have this id.
const NO_UID: u32 = u32::MAX;

impl Access<'_> {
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
        let mut removals = Vec::new();
        let has_live_runs = state.owner_run_count(owner) > 0;
        if has_live_runs {
            removals.push(format!("`windlass cancel` for `windlass ps --owner {owner}`"));
        }
        if let Some((id, _)) = state.jobs().iter().find(|(_, job)| *job.owner == *owner) {
            removals.push(format!("`windlass job rm {id}` and any other jobs"));
        }
        if let Some(secret) = state.secrets().iter().find(|secret| secret.owner == owner) {
            removals.push(format!("`windlass secret rm {}` and any other secrets", secret.name));
        }

        self.history.require_complete()?;
        let filter = RunFilter { owner: Some(owner.to_owned()), ..RunFilter::default() };
        let has_ended_runs =
            self.history.read(|history| history.runs(&filter).flatten().next().is_some()).await;
        if has_live_runs || has_ended_runs {
            removals.push(format!("`windlass purge --owner {owner}`"));
        }
        Ok(removals)
    }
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

//! Keeps a job that somebody has applied for a Unix user, such as her crontab, from a later account of her name.
//!
//! She may never have called, so this does not depend on people. A name without an account pauses nothing: it may
//! exist only on workers.

use std::collections::BTreeMap;

use model::{Actor, Cause, Refused};
use node_base::known_uids::Account;
use proto::record::{ReplacedUser, change_access};
use state_machine::State;
use users::Key;

use super::unix::{CHECK_INTERVAL, CHECK_PAUSE};
use super::{Access, user_id};

impl Access<'_> {
    /// Reports each user of registered jobs whose name gets another uid on this machine. This never returns.
    pub async fn watch_job_users(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let users = last_applied_by_user(&self.state.applied_view().state);
            for (name, applied_ms) in users {
                tokio::time::sleep(CHECK_PAUSE).await;
                // The former uid stays noted, so the next round tries again.
                _ = self.check_job_user(&name, applied_ms).await;
                self.save_uids();
            }
        }
    }

    async fn check_job_user(&self, name: &str, applied_ms: u64) -> Result<(), Refused> {
        let lookup = self.directory.find(&Key::Name(name.to_owned())).await;
        let Ok(user) = &lookup.user else { return Ok(()) };
        if user.uid == 0 || Key::Uid(user.uid) == Key::own() {
            return Ok(());
        }

        let rule = owner_rule(&self.state.applied_view().state, name);
        let rule_ms = rule.map_or(0, |(_, created_ms)| created_ms).max(applied_ms);
        let uid = if lookup.is_system { None } else { Some(user.uid) };
        let account = Account { name, owner: "", uid, rule_ms, seen_ms: lookup.at_ms };
        let Some(until_ms) = self.known_uids.former_until_ms(&account) else {
            self.known_uids.accepts(&account);
            return Ok(());
        };

        // A node that is behind would miss the rule that hands the jobs over.
        let view = self.state.view().await?;
        if let Some(owner) = owner_to_name(&view.state, name, until_ms) {
            let replaced = ReplacedUser { name: name.to_owned(), uid, until_ms, owner };
            let because = Cause::new(Actor::NoRights, "the user has got another uid");
            self.commit(change_access::Kind::ReplaceUser(replaced), because).await?;
        }
        self.known_uids.replace(&account);
        Ok(())
    }
}

/// When the latest job was applied that runs as each user. Authors are watched as people.
fn last_applied_by_user(state: &State) -> BTreeMap<String, u64> {
    let mut users: BTreeMap<&str, u64> = BTreeMap::new();
    for (_, job) in state.jobs().iter() {
        let version = job.current();
        if !version.other_user().is_empty() {
            let applied_ms = users.entry(version.other_user()).or_default();
            *applied_ms = version.applied_ms.max(*applied_ms);
        }
    }
    users.into_iter().map(|(name, applied_ms)| (name.to_owned(), applied_ms)).collect()
}

/// The owner that a rule for this user names, and when that was set.
fn owner_rule(state: &State, name: &str) -> Option<(String, u64)> {
    let rule = state.access().rules_of(&user_id(name)).find(|rule| !rule.owner.is_empty())?;
    Some((rule.owner.clone(), rule.created_ms))
}

/// The owner of the account that had this name at `until_ms`; `None` if a later rule has given it to the name again.
fn owner_to_name(state: &State, name: &str, until_ms: u64) -> Option<String> {
    let person = state.access().person(&user_id(name));
    let own = person.map_or(name, |person| person.owner.as_str());
    match owner_rule(state, name) {
        Some((owner, created_ms)) if created_ms <= until_ms => Some(owner),
        Some((owner, _)) if owner == own => None,
        _ => Some(own.to_owned()),
    }
}

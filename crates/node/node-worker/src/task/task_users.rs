//! Finds the users of tasks in the machine's directory, which the supervisor must not wait for.

use container::engine::TaskUser;
use proto::supervisor::{self, Start};
use runner::user::{self, User};
use users::{Directory, Error, Key};

/// The users that tasks run as.
#[derive(Clone)]
pub(super) struct TaskUsers {
    own: User,
    directory: Directory,
}

impl TaskUsers {
    pub(super) fn new() -> TaskUsers {
        TaskUsers { own: user::own(), directory: Directory::with_group_ids() }
    }

    /// Adds a user that was found a moment ago, so that the supervisor need not ask for each attempt.
    pub(super) fn add_to(&self, start: &mut Start) {
        let key = match self.own.uid {
            0 if start.run_as.is_empty() => return,
            0 => Key::Name(start.run_as.clone()),
            own => Key::Uid(own),
        };
        let found = self.directory.remembered(&key).map(|lookup| self.of(&key, lookup.user));
        start.user = found.and_then(Result::ok).flatten();
    }

    /// What the directory has for a task; `None` if the files decide. The error says that it does not answer.
    pub(super) async fn find(&self, run_as: &str) -> Result<Option<supervisor::User>, String> {
        let Some(key) = user::to_look_up(run_as, &self.own) else { return Ok(None) };
        let found = self.directory.find(&key).await.user;
        if let Err(why @ Error::Away(_)) = &found
            && self.directory.last_known(&key).is_none()
            && key.in_files().is_some()
        {
            tracing::warn!(user = run_as, %why, "a task starts with only the local groups of its user");
        }

        self.of(&key, found).map_err(|error| match key {
            Key::Name(name) => format!("the user `{name}` cannot be looked up: {error}"),
            Key::Uid(_) => format!("the node's own user cannot be looked up: {error}"),
        })
    }

    /// Whom a task runs as, given what [`TaskUsers::find`] has found; `None` if the supervisor will refuse it.
    pub(super) fn resolve(
        &self,
        run_as: &str,
        found: Option<supervisor::User>,
    ) -> Option<TaskUser> {
        let (account, is_other) = user::resolve(run_as, &self.own, found).ok()?;
        Some(TaskUser { account, is_other })
    }

    fn of(
        &self,
        key: &Key,
        found: Result<std::sync::Arc<User>, Error>,
    ) -> Result<Option<supervisor::User>, Error> {
        // Local users must be able to work while the directory is unreachable, with the groups that it gave them last.
        if let Some(mut local) = key.in_files() {
            if let Some(known) = self.directory.last_known(key) {
                let mut more = known.groups.clone();
                more.retain(|gid| !local.groups.contains(gid));
                local.groups.extend(more);
            }
            return Ok(Some(user::message(&local)));
        }

        match (found, key) {
            (Ok(found), _) => Ok(Some(user::message(&found))),
            (Err(Error::Unknown), Key::Name(_)) => Ok(None),
            (Err(Error::Unknown), Key::Uid(_)) => Ok(Some(user::message(&self.own))),
            // No right depends on it: the node runs as that user in any case.
            (Err(away), Key::Uid(_)) => {
                self.directory.last_known(key).map(|own| Some(user::message(&own))).ok_or(away)
            }
            (Err(away), Key::Name(_)) => Err(away),
        }
    }
}

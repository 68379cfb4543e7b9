//! What an importer must know about the machine that a file comes from.

use std::fmt;

/// A user of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The login name.
    pub name: String,
    /// The home directory.
    pub home: String,
}

/// What a file does not say itself.
#[derive(Clone)]
pub struct Context<'a> {
    /// The time zone of crontabs and timers that name none.
    pub zone: String,
    /// The user whose crontab it is. Its jobs start in this user's home.
    pub user: User,
    /// The `run_as` of jobs that name no user; `None` to leave it empty.
    pub run_as: Option<String>,
    /// Looks up a user of this machine.
    pub find_user: &'a dyn Fn(&str) -> Option<User>,
    /// Put before the names that an importer makes up, such as `cron`.
    pub prefix: String,
    /// Now, Unix milliseconds.
    pub now_ms: u64,
}

impl Context<'_> {
    /// The user with this name, or why it is refused.
    pub(crate) fn known_user(&self, name: &str) -> Result<User, String> {
        (self.find_user)(name).ok_or_else(|| format!("`{name}` is not a user of this machine"))
    }
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("zone", &self.zone)
            .field("user", &self.user)
            .field("run_as", &self.run_as)
            .field("prefix", &self.prefix)
            .field("now_ms", &self.now_ms)
            .finish_non_exhaustive()
    }
}

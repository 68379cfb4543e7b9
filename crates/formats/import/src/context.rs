//! What an importer must know about the machine that a file comes from.

use std::fmt;

use crate::choices::Choices;
use crate::outcome::{Outcome, refusal, warn};

/// A user of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The login name.
    pub name: String,
    /// The home directory.
    pub home: String,
}

/// The files of the machine, to which those that are imported refer.
pub trait Disk {
    /// A file of at most [`BYTES_MAX`](crate::BYTES_MAX); `None` if there is none, or else why it
    /// cannot be read.
    fn read(&self, path: &str) -> Result<Option<Content>, String>;
    /// The names in a directory; none if it does not exist.
    fn list(&self, directory: &str) -> Result<Vec<String>, String>;
}

/// What a file contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// Its text.
    pub text: String,
    /// Whether some users cannot read it.
    pub is_private: bool,
}

/// What a file does not say itself.
#[derive(Clone)]
pub struct Context<'a> {
    /// The time zone of crontabs and timers that name none.
    pub zone: String,
    /// The user whose crontab it is. Its jobs run as this user, and start in this user's home.
    pub user: User,
    /// The `run_as` of jobs that name no user; `None` for the user that they have had.
    pub run_as: Option<String>,
    /// Looks up a user of this machine.
    pub find_user: &'a dyn Fn(&str) -> Option<User>,
    /// The files of this machine.
    pub disk: &'a dyn Disk,
    /// The directory in which relative paths start.
    pub directory: String,
    /// What the user has decided.
    pub choices: Choices,
    /// The names of the cluster's secrets; `None` if no node was asked, as in a dry run.
    pub secrets: Option<Vec<String>>,
    /// The domains that may receive mail: none without a mail server, and `None` if no node was asked.
    pub mail_domains: Option<Vec<String>>,
    /// The only node on which the jobs shall run.
    pub node: Option<String>,
    /// The names of jobs that another machine has imported for itself. Lines and timers get other names.
    pub taken_names: Vec<String>,
    /// The names of the registered jobs, by which a line finds the one that it has had; none if no node was asked.
    pub registered_names: Vec<String>,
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

    /// Warns of a user that this machine does not have, and the nodes may.
    pub(crate) fn check_user(&self, name: &str) -> Outcome {
        match self.known_user(name) {
            Ok(_) => Ok(()),
            Err(_) if name.parse::<u32>().is_ok() => Err(refusal("write the name of the user")),
            Err(why) => warn(format!("{why}; the job starts only on nodes that have this user")),
        }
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

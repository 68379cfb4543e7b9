//! The user that a task runs as.
//!
//! A supervisor must never wait for a server, so it knows only the users in `/etc/passwd`. The daemon sends it those
//! of the machine's directory, and the groups that the directory gives to local users.

use proto::supervisor::{self, Start};
use users::Key;
pub use users::User;

/// Why a process cannot run as a user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Neither the files nor the directory of the machine have the user.
    #[error("this node has no user `{0}`")]
    Unknown(String),
    /// Only root can change the user.
    #[error(
        "cannot run as `{wanted}`: this node runs as `{own}`, and only root may change the user"
    )]
    NotRoot {
        /// The requested user.
        wanted: String,
        /// The user of this process.
        own: String,
    },
}

/// The user of this process, as far as the files tell.
pub fn own() -> User {
    Key::own().in_files().unwrap_or_else(User::own_without_name)
}

/// Whom the directory has to be asked for before a task can run as `run_as`, on a node of the user `own`.
pub fn to_look_up(run_as: &str, own: &User) -> Option<Key> {
    if own.uid != 0 {
        return (own.name == own.uid.to_string()).then_some(Key::Uid(own.uid));
    }
    if run_as.is_empty() || run_as == own.name {
        return None;
    }
    let key = Key::Name(run_as.to_owned());
    (key.in_files().is_none() || users::has_directory_of_groups()).then_some(key)
}

/// Whether the daemon has yet to say whom these attempts run as.
pub(crate) fn is_missing(start: &Start, own: &User) -> bool {
    start.user.is_none() && to_look_up(&start.run_as, own).is_some()
}

/// The user `run_as` for processes that `own` starts, and whether that is another one. `found` is what the directory
/// has for [`to_look_up`].
pub fn resolve(
    run_as: &str,
    own: &User,
    found: Option<supervisor::User>,
) -> Result<(User, bool), Error> {
    let found = found.map(|supervisor::User { name, uid, gid, groups, home, shell }| User {
        name,
        uid,
        gid,
        groups,
        home,
        shell,
        ..User::default()
    });

    let own = if own.uid == 0 { own } else { found.as_ref().unwrap_or(own) };
    if run_as.is_empty() || run_as == own.name {
        return Ok((own.clone(), false));
    }
    if own.uid != 0 {
        return Err(Error::NotRoot { wanted: run_as.to_owned(), own: own.name.clone() });
    }

    let user = found.or_else(|| Key::Name(run_as.to_owned()).in_files());
    Ok((user.ok_or_else(|| Error::Unknown(run_as.to_owned()))?, true))
}

/// A user as the daemon sends it.
pub fn message(user: &User) -> supervisor::User {
    let User { name, uid, gid, groups, home, shell, .. } = user.clone();
    supervisor::User { name, uid, gid, groups, home, shell }
}

/// The variables that a task of this user has in `cwd`, unless its job sets them.
pub(crate) fn variables(user: &User, cwd: &str) -> Vec<task_variables::Variable> {
    task_variables::defaults(&user.name, &user.home, &user.shell, cwd)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, uid: u32) -> User {
        User { name: name.into(), uid, ..User::default() }
    }

    #[test]
    fn invalid_users_are_refused_with_a_reason() {
        let error = resolve("root", &user("ann", 1000), None).unwrap_err();
        assert!(error.to_string().contains("only root may change the user"), "{error}");
        let error = resolve("no-such-user", &user("root", 0), None).unwrap_err();
        assert_eq!(error.to_string(), "this node has no user `no-such-user`");
        assert_eq!(resolve("", &user("ann", 1000), None).unwrap(), (user("ann", 1000), false));
    }

    #[test]
    fn the_directory_is_asked_only_for_what_the_files_may_lack() {
        let (root, ann, nameless) = (user("root", 0), user("ann", 5001), user("5001", 5001));
        let wanted = ["", "nobody", "far"].map(|run_as| to_look_up(run_as, &root));
        let local = users::has_directory_of_groups().then(|| Key::Name("nobody".into()));
        assert_eq!(wanted, [None, local, Some(Key::Name("far".into()))]);
        assert_eq!(
            [&ann, &nameless].map(|own| to_look_up("far", own)),
            [None, Some(Key::Uid(5001))]
        );
        assert_eq!(resolve("ann", &root, Some(message(&ann))).unwrap(), (ann.clone(), true));
        assert_eq!(resolve("ann", &nameless, Some(message(&ann))).unwrap(), (ann, false));
    }
}

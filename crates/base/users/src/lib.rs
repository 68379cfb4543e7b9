//! The users and groups of this machine: those in `/etc`, and those of a directory such as LDAP or Active Directory.
//!
//! A static binary cannot load the modules of the name service, so the directory is asked through `getent`. This crate
//! must never wait without a limit, or take a directory that does not answer for one that does not know a user.

mod changed_group;
mod directory;
mod files;
mod getent;

pub use changed_group::ChangedGroup;
pub use directory::{Directory, Lookup};
pub use getent::{has_directory_of_groups, lacks_group};

/// The lowest id that `useradd` gives to a person, unless `/etc/login.defs` has another.
const UID_MIN_DEFAULT: u32 = 1_000;
/// The ids of systemd's dynamic users and of some services of Debian. A directory may give them to people.
const SHARED_UIDS: std::ops::RangeInclusive<u32> = 61_184..=65_533;
/// `nobody`, and the id that means no user in 16 bits.
const NOBODY_UIDS: [u32; 2] = [65_534, 65_535];

/// A user that processes can run as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The name, or the id if it has no name.
    pub name: String,
    /// The user's id.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// All groups, including the primary one.
    pub groups: Vec<u32>,
    /// The names of those groups, if they were asked for.
    pub group_names: Vec<String>,
    /// The home directory.
    pub home: String,
    /// The login shell.
    pub shell: String,
    /// Whether the user comes from a directory. This is only looked up for the ids that services have too.
    pub is_of_directory: bool,
}

/// What a user is looked up by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// Its name.
    Name(String),
    /// Its id.
    Uid(u32),
}

/// Why a lookup has no user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Every source has answered, and none knows the user.
    #[error("there is no such user")]
    Unknown,
    /// A later lookup may find the user.
    #[error("the directory of users {0}")]
    Away(String),
}

impl Key {
    /// The user that this process runs as.
    pub fn own() -> Key {
        Key::Uid(rustix::process::getuid().as_raw())
    }

    /// The user in `/etc/passwd`, with the groups in `/etc/group`. This never waits for a server.
    pub fn in_files(&self) -> Option<User> {
        files::find(self)
    }

    /// The user in those files, or else in the directory. This may block for half a minute.
    pub fn look_up(&self) -> Result<User, Error> {
        self.in_files().map_or_else(|| getent::find(self, false), Ok)
    }
}

impl User {
    /// The user that this process runs as. This may block as [`Key::look_up`] does.
    pub fn own() -> User {
        Key::own().look_up().unwrap_or_else(|_| User::own_without_name())
    }

    /// What is known of the user of this process without any lookup.
    pub fn own_without_name() -> User {
        let uid = rustix::process::getuid().as_raw();
        User {
            name: uid.to_string(),
            uid,
            gid: rustix::process::getgid().as_raw(),
            home: "/".to_owned(),
            shell: "/bin/sh".to_owned(),
            ..User::default()
        }
    }

    /// Whether it is root or the user of a service, and not that of a person.
    pub fn is_system(&self) -> bool {
        let uid_min = files::uid_min().unwrap_or(UID_MIN_DEFAULT).max(1);
        if SHARED_UIDS.contains(&self.uid) && (!self.is_of_directory || self.name == "nobody") {
            return true;
        }
        self.uid < uid_min || NOBODY_UIDS.contains(&self.uid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_directory_has_people_among_the_ids_of_dynamic_users() {
        for (name, uid, is_of_directory, is_system) in [
            ("ann", 61_183, false, false),
            ("ann", 61_184, true, false),
            ("ann", 65_533, true, false),
            ("dynamic", 61_184, false, true),
            ("nobody", 65_533, true, true),
            ("nfsnobody", 65_534, true, true),
        ] {
            let user = User { name: name.into(), uid, is_of_directory, ..User::default() };
            assert_eq!(user.is_system(), is_system, "{user:?}");
        }
    }
}

//! Looks up users in `/etc/passwd` and `/etc/group`.
//!
//! The lookup of the C library may load modules and query servers, and a supervisor must not wait
//! for those.

use std::fs;

/// A user that processes can run as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The name, or the id if it has no name.
    pub name: String,
    /// The user's id.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// All groups, including the primary one.
    pub groups: Vec<u32>,
    /// The home directory.
    pub home: String,
    /// The login shell.
    pub shell: String,
}

/// Why a process cannot run as a user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `/etc/passwd` does not list the user.
    #[error("user `{0}` is not in /etc/passwd")]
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

impl User {
    /// The variables that a task of this user has in `cwd`, unless its job sets them.
    pub(crate) fn variables(&self, cwd: &str) -> Vec<task_variables::Variable> {
        task_variables::defaults(&self.name, &self.home, &self.shell, cwd)
    }

    /// The user that this process runs as.
    pub fn own() -> User {
        let uid = rustix::process::getuid().as_raw();
        find(|user| user.uid == uid).unwrap_or_else(|| User {
            name: uid.to_string(),
            uid,
            gid: rustix::process::getgid().as_raw(),
            groups: Vec::new(),
            home: "/".to_owned(),
            shell: "/bin/sh".to_owned(),
        })
    }

    /// The user with this name, if `/etc/passwd` lists one.
    pub fn find(name: &str) -> Option<User> {
        find(|user| user.name == name)
    }

    /// Looks up the user `run_as` for processes started by the user `own`. The flag tells whether
    /// the user has to be changed at all.
    pub fn resolve(run_as: &str, own: &User) -> Result<(User, bool), Error> {
        if run_as.is_empty() || run_as == own.name {
            return Ok((own.clone(), false));
        }
        if own.uid != 0 {
            let (wanted, own) = (run_as.to_owned(), own.name.clone());
            return Err(Error::NotRoot { wanted, own });
        }
        let user = find(|user| user.name == run_as);
        Ok((user.ok_or_else(|| Error::Unknown(run_as.to_owned()))?, true))
    }
}

fn find(wanted: impl Fn(&User) -> bool) -> Option<User> {
    let passwd = fs::read("/etc/passwd").unwrap_or_default();
    let mut user = parse(&String::from_utf8_lossy(&passwd), wanted)?;
    let groups = fs::read("/etc/group").unwrap_or_default();
    user.groups = groups_of(&user, &String::from_utf8_lossy(&groups));
    Some(user)
}

fn parse(passwd: &str, wanted: impl Fn(&User) -> bool) -> Option<User> {
    let user = |line: &str| {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, uid, gid, _, home, shell] = fields[..] else { return None };
        let or = |text: &str, other: &str| if text.is_empty() { other } else { text }.to_owned();
        Some(User {
            name: name.to_owned(),
            uid: uid.parse().ok()?,
            gid: gid.parse().ok()?,
            groups: Vec::new(),
            home: or(home, "/"),
            shell: or(shell, "/bin/sh"),
        })
    };
    passwd.lines().filter_map(user).find(wanted)
}

fn groups_of(user: &User, groups: &str) -> Vec<u32> {
    let mut found = vec![user.gid];
    for line in groups.lines() {
        let fields: Vec<&str> = line.split(':').collect();
        let [_, _, gid, members] = fields[..] else { continue };
        let Ok(gid) = gid.parse() else { continue };
        if members.split(',').any(|member| member == user.name) && !found.contains(&gid) {
            found.push(gid);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/bash\nbroken\nann:x:7:8::/home/ann:\n";

    #[test]
    fn a_user_is_read_with_all_groups() {
        let ann = parse(PASSWD, |user| user.name == "ann").unwrap();
        assert_eq!((ann.uid, ann.gid, &*ann.home, &*ann.shell), (7, 8, "/home/ann", "/bin/sh"));
        let groups = "ann:x:8:ann\nwheel:x:10:bob,ann\nother:x:11:anna\n";
        assert_eq!(groups_of(&ann, groups), [8, 10]);
    }

    #[test]
    fn a_user_that_is_unknown_or_not_allowed_is_an_error() {
        let ann = parse(PASSWD, |user| user.name == "ann").unwrap();
        let error = User::resolve("root", &ann).unwrap_err();
        assert!(error.to_string().contains("runs as `ann`"), "{error}");
        let root = parse(PASSWD, |user| user.uid == 0).unwrap();
        let error = User::resolve("no-such-user", &root).unwrap_err();
        assert_eq!(error.to_string(), "user `no-such-user` is not in /etc/passwd");
        assert_eq!(User::resolve("", &ann).unwrap(), (ann, false));
    }
}

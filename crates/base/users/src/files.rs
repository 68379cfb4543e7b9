//! Reads `/etc/passwd` and `/etc/group`, and lines in their format.

use std::fs;

use crate::{Key, User};

pub(crate) fn read(path: &str) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

pub(crate) fn find(key: &Key) -> Option<User> {
    let mut user = users(&read("/etc/passwd")).find(|user| match key {
        Key::Name(name) => user.name == *name,
        Key::Uid(uid) => user.uid == *uid,
    })?;
    add_groups(&mut user, &read("/etc/group"));
    Some(user)
}

/// The users in lines of `/etc/passwd`, each with only its primary group.
pub(crate) fn users(passwd: &str) -> impl Iterator<Item = User> {
    passwd.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, uid, gid, _, home, shell] = fields[..] else { return None };
        let or = |text: &str, other: &str| if text.is_empty() { other } else { text }.to_owned();
        let gid = gid.parse().ok()?;
        Some(User {
            name: name.to_owned(),
            uid: uid.parse().ok()?,
            gid,
            groups: vec![gid],
            group_names: Vec::new(),
            home: or(home, "/"),
            shell: or(shell, "/bin/sh"),
            is_of_directory: false,
        })
    })
}

/// Adds the groups that these lines of `/etc/group` give to the user, and the names of all that it has.
pub(crate) fn add_groups(user: &mut User, groups: &str) {
    for line in groups.lines() {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, gid, members] = fields[..] else { continue };
        let Ok(gid) = gid.parse() else { continue };
        if members.split(',').any(|member| member == user.name) && !user.groups.contains(&gid) {
            user.groups.push(gid);
        }
        if user.groups.contains(&gid) && !user.group_names.iter().any(|known| known == name) {
            user.group_names.push(name.to_owned());
        }
    }
}

pub(crate) fn uid_min() -> Option<u32> {
    let value = |line: &str| line.trim().strip_prefix("UID_MIN")?.trim().parse().ok();
    read("/etc/login.defs").lines().find_map(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "\
root:x:0:0:root:/root:/bin/bash
# a comment
broken:x:many:0::/:/bin/sh
ann:x:1000:100:Ann,,,:/home/ann:
";

    #[test]
    fn users_are_parsed_with_their_groups() {
        let mut ann = users(PASSWD).find(|user| user.name == "ann").unwrap();
        add_groups(&mut ann, "users:x:100:\nvideo:x:44:bob,ann\nanne:x:45:anne\n");
        assert_eq!((ann.uid, ann.gid, &ann.groups[..]), (1000, 100, &[100, 44][..]));
        assert_eq!(ann.group_names, ["users", "video"]);
        assert_eq!((ann.home.as_str(), ann.shell.as_str()), ("/home/ann", "/bin/sh"));
        assert_eq!(users(PASSWD).count(), 2);
    }
}

//! Finds out whether this process runs under `sg` or `newgrp`.
//!
//! Every submission asks this, so it must never wait long for a directory, and finds nothing if that is silent.

use rustix::process::{Gid, getegid, getgroups, getuid};

use crate::{files, getent};

/// The groups of a process that has left the primary group of its user, each by its name or else its id.
#[derive(Debug, PartialEq, Eq)]
pub struct ChangedGroup {
    /// The group that its new files get.
    pub current: String,
    /// The primary group of the user.
    pub primary: String,
    /// Whether the primary group has the name of the user, and so is not shared with others.
    pub is_primary_private: bool,
}

impl ChangedGroup {
    /// The change that this process runs under, if any.
    pub fn own() -> Option<ChangedGroup> {
        // `sg` keeps the primary group among the others. A container or a service with another group does not.
        let current = getegid().as_raw();
        let mut others: Vec<_> = getgroups().ok()?.into_iter().map(Gid::as_raw).collect();
        others.retain(|gid| *gid != current);
        if others.is_empty() {
            return None;
        }

        let line = entry("passwd", getuid().as_raw())?;
        let user = files::users(&line).next()?;
        if !others.contains(&user.gid) {
            return None;
        }

        let primary = group_name(user.gid);
        let is_primary_private = primary == user.name;
        Some(ChangedGroup { current: group_name(current), primary, is_primary_private })
    }
}

fn group_name(gid: u32) -> String {
    let line = entry("group", gid).unwrap_or_default();
    line.split_once(':').map_or_else(|| gid.to_string(), |(name, _)| name.to_owned())
}

/// The line of `passwd` or `group` with this id, from the file or else from the directory.
fn entry(database: &str, id: u32) -> Option<String> {
    let id = id.to_string();
    let text = files::read(&format!("/etc/{database}"));
    let in_file = text.lines().find(|line| line.split(':').nth(2) == Some(id.as_str()));
    in_file.map(str::to_owned).or_else(|| getent::entry_at_once(database, &id))
}

//! The user in a container. Without root, it is only another name for the task's user.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::path::Path;

use model::NotStarted;
use proto::supervisor::Launch;
use rustix::fs::{FileType, Mode, OFlags, ResolveFlags, Stat};
use rustix::process::{DumpableBehavior, Gid, Signal, Uid, getegid, geteuid};
use rustix::thread::{self, UnshareFlags};

use crate::fork;
use crate::launch::{Task, cannot};

const TABLE_BYTES_MAX: u64 = 16 << 20;

/// Whom the command runs as, as the container sees it.
pub(super) struct User {
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) groups: Vec<u32>,
    pub(super) home: String,
}

impl User {
    /// The user that the task names, or else its image.
    pub(super) fn of(task: &Task, root: &Path, of_image: &str) -> Result<User, NotStarted> {
        let launch = &task.launch;
        let host_ids = format!("{}:{}", launch.uid, launch.gid);
        let names = [task.container.user.as_str(), of_image];
        let wanted = names.into_iter().find(|name| !name.is_empty()).unwrap_or("0");
        let wanted = if task.keeps_user() { &host_ids } else { wanted };
        let (name, group) =
            wanted.split_once(':').map_or((wanted, None), |(name, group)| (name, Some(group)));

        let unknown = |name: &str| {
            NotStarted::Refused(format!(
                "the user or group `{name}` does not exist in its root file system"
            ))
        };
        let entry = find(root, "etc/passwd", name);
        let field = |at: usize| entry.as_ref().and_then(|fields| fields.get(at));
        let uid = field(2).map_or(name, String::as_str).parse().map_err(|_| unknown(name))?;
        let gid = match group {
            None => field(3).and_then(|gid| gid.parse().ok()).unwrap_or(0),
            Some(group) => {
                let found = || find(root, "etc/group", group)?.get(2)?.parse().ok();
                group.parse().ok().or_else(found).ok_or_else(|| unknown(group))?
            }
        };

        let mut groups = if task.keeps_user() { launch.groups.clone() } else { vec![gid] };
        // As the OCI specifies, a group that is named is the only one.
        if group.is_none()
            && let Some(name) = field(0)
        {
            groups.extend(memberships(root, name).filter(|other| *other != gid));
        }
        Ok(User { uid, gid, groups, home: field(5).cloned().unwrap_or_else(|| "/".to_owned()) })
    }
}

/// The fields of the line for a name or a number, in a table of the root file system.
fn find(root: &Path, name_of_table: &str, name: &str) -> Option<Vec<String>> {
    table(root, name_of_table).into_iter().find(|fields| fields[0] == name || fields[2] == name)
}

/// The groups that list a user.
fn memberships(root: &Path, user: &str) -> impl Iterator<Item = u32> {
    let lists = move |members: &String| members.split(',').any(|member| member.trim() == user);
    let groups = table(root, "etc/group").into_iter();
    groups
        .filter(move |fields| fields.get(3).is_some_and(lists))
        .filter_map(|fields| fields[2].parse().ok())
}

/// The lines of a table that have at least three fields.
fn table(root: &Path, name: &str) -> Vec<Vec<String>> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut bytes = Vec::new();
    // Without the table, only numbers are known.
    let _ = File::open(root).and_then(|root| {
        let file = rustix::fs::openat2(root, name, flags, Mode::empty(), ResolveFlags::IN_ROOT)?;
        File::from(file).take(TABLE_BYTES_MAX).read_to_end(&mut bytes)
    });
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let lines = lines.map(|line| line.split(':').map(str::to_owned).collect::<Vec<_>>());
    lines.filter(|fields| fields.len() > 2).collect()
}

/// Changes the ids of this process, which has a single thread, and takes its standard streams along.
pub fn set_ids(uid: u32, gid: u32, groups: &[u32]) -> io::Result<()> {
    let uid = Uid::from_raw_unchecked(uid);
    let gid = Gid::from_raw_unchecked(gid);
    if uid.as_raw() == u32::MAX || gid.as_raw() == u32::MAX {
        // The kernel would leave the id as it is.
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let streams = (io::stdin(), io::stdout(), io::stderr());
    for stream in [streams.0.as_fd(), streams.1.as_fd(), streams.2.as_fd()] {
        let is_pipe = |found: Stat| FileType::from_raw_mode(found.st_mode).is_fifo();
        // Only its owner can open it again, as `/dev/stdout`. Files such as `/dev/null` are not this process's alone.
        if rustix::fs::fstat(stream).is_ok_and(is_pipe) || stream.is_terminal() {
            let _ = rustix::fs::fchown(stream, Some(uid), None);
        }
    }
    thread::set_thread_groups(
        &groups.iter().copied().map(Gid::from_raw_unchecked).collect::<Vec<_>>(),
    )?;
    thread::set_thread_res_gid(gid, gid, gid)?;
    Ok(thread::set_thread_res_uid(uid, uid, uid)?)
}

/// Sets the nice value and the ulimits of this process.
pub fn limit_itself(nice: Option<i32>, ulimits: &[proto::supervisor::Rlimit]) -> io::Result<()> {
    nice.map(|nice| rustix::process::setpriority_process(None, nice)).transpose()?;
    for ulimit in ulimits {
        let limit = libc::rlimit64 { rlim_cur: ulimit.soft, rlim_max: ulimit.hard };
        // SAFETY: the limit is valid for the call.
        if unsafe { libc::setrlimit64(ulimit.number as _, &limit) } < 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Gives up root for the task's user, and restores what that resets.
pub(crate) fn become_user(launch: &Launch) -> io::Result<()> {
    set_ids(launch.uid, launch.gid, &launch.groups)?;
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    Ok(rustix::process::set_dumpable_behavior(DumpableBehavior::Dumpable)?)
}

/// Unless this process is root, enters a user namespace in which it has these ids and may mount.
pub(super) fn enter_user_namespace(uid: u32, gid: u32) -> Result<(), NotStarted> {
    let outer_uid = geteuid();
    let outer_gid = getegid();
    if outer_uid.is_root() {
        return Ok(());
    }
    let entered = fork::unshare(UnshareFlags::NEWUSER).and_then(|()| {
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{uid} {} 1", outer_uid.as_raw()))?;
        fs::write("/proc/self/gid_map", format!("{gid} {} 1", outer_gid.as_raw()))
    });
    entered.map_err(|error| {
        match cannot("make a user namespace, which this machine may forbid")(error) {
            // The limit of namespaces is reported as a full disk.
            NotStarted::Transient(why) => NotStarted::Refused(why),
            why => why,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_has_the_groups_that_list_it_unless_one_is_named() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(root.path().join("etc/passwd"), b"app:x:700:701:J\xfcrgen:/srv:\n").unwrap();
        let groups = "app:x:701:app\nvideo:x:44:bob,app\n#old:x:45:app\nother:x:46:apple\n";
        fs::write(root.path().join("etc/group"), groups).unwrap();
        let task = Task::of_test(Launch::default(), &[]);
        let groups = |user| User::of(&task, root.path(), user).unwrap().groups;
        assert_eq!([groups("app"), groups("700")], [[701, 44], [701, 44]]);
        assert_eq!([groups("app:other"), groups("700:701"), groups("9")], [[46], [701], [0]]);
    }
}

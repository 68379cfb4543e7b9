//! Finds another copy of a node's data directory that is in use on this machine.
//!
//! Both would be the same node. The second one would take the first one's cgroups, containers and
//! jobs at processors for its own leftovers and end them, and would run its tasks a second time. So
//! it must not start.
//!
//! The first one is found by the locks that its daemon and its supervisor hold. That needs nothing
//! from it, so it works for every version, and while only its supervisor is running.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::NodeId;
use tokio::time::Instant;

use crate::data_dir::read_identity;
use crate::error::StartError;

/// The commands of a daemon and of a supervisor.
const COMMANDS: [&[u8]; 3] = [b"up", b"join", b"__supervisor"];
/// The files in the data directory that they keep open.
const LOCKS: [&str; 2] = ["lock", "supervisor.lock"];
/// An idle supervisor exits two seconds after its daemon.
const EXIT_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Fails if the node of this data directory is running from another one.
pub async fn check_none(data_dir: &Path) -> Result<(), StartError> {
    let Some(identity) = read_identity(data_dir)? else { return Ok(()) };
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while let Some((pid, other)) = find(data_dir, identity.node()) {
        if Instant::now() >= deadline {
            return Err(StartError::RunsFromOtherCopy { path: data_dir.to_owned(), other, pid });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// A process that runs this node from another directory, and that directory.
fn find(data_dir: &Path, node: NodeId) -> Option<(u32, PathBuf)> {
    // Any other user could keep the node from starting with a directory that only claims to be a copy.
    let owner = fs::metadata(data_dir).ok()?.uid();
    let trusted = [0, rustix::process::geteuid().as_raw(), owner];
    let entries = fs::read_dir("/proc").ok()?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| may_be_node(*pid, &trusted)).find_map(|pid| {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
        let mut locked = descriptors.filter_map(|file| other_locked_dir(&file.path(), data_dir));
        locked.find(|dir| holds(pid, dir, node)).map(|dir| (pid, dir))
    })
}

fn may_be_node(pid: u32, trusted: &[u32]) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let values = |key| status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
    let uid = values("Uid:").split_whitespace().next().and_then(|uid| uid.parse().ok());
    // One in a container has further ids, and counts as being on another machine.
    let is_in_container = values("NSpid:").split_whitespace().count() > 1;
    if is_in_container || !uid.is_some_and(|uid| trusted.contains(&uid)) {
        return false;
    }
    let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    words.split(|byte| *byte == 0).any(|word| COMMANDS.contains(&word))
}

/// The directory of the lock that this descriptor is open for, unless that is a lock of `data_dir`.
/// The link of a deleted file has another name, so a directory that was moved by copying is not found.
fn other_locked_dir(descriptor: &Path, data_dir: &Path) -> Option<PathBuf> {
    let path = fs::read_link(descriptor).ok()?;
    let name = LOCKS.into_iter().find(|name| path.ends_with(name))?;
    let inode = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    if Some(inode(descriptor)?) == inode(&data_dir.join(name)) {
        return None;
    }
    path.parent().map(Path::to_owned)
}

/// Whether a directory, as a process sees it, is that of this node.
fn holds(pid: u32, dir: &Path, node: NodeId) -> bool {
    let seen = PathBuf::from(format!("/proc/{pid}/root{}", dir.display()));
    read_identity(&seen).ok().flatten().is_some_and(|identity| identity.node() == node)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Child, Command, Stdio};

    use uuid::Uuid;

    use super::*;
    use crate::data_dir::{Identity, write_identity};

    /// A process like a daemon or a supervisor in `dir`. It exits when it is waited for.
    fn holder(dir: &Path, command: &str, lock: &str) -> Child {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec 3>>{lock}; echo; read line"), command]).current_dir(dir);
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        child
    }

    #[test]
    fn only_a_process_of_the_same_node_in_another_directory_is_found() {
        for (command, lock) in
            [("up", "lock"), ("join", "lock"), ("__supervisor", "supervisor.lock")]
        {
            let top = tempfile::tempdir().unwrap();
            let path = |name| top.path().canonicalize().unwrap().join(name);
            let identity =
                Identity { node_id: Uuid::new_v4(), cluster_id: Uuid::new_v4(), joined: false };
            for dir in [path("live"), path("copy")] {
                fs::create_dir(&dir).unwrap();
                write_identity(&dir, &identity).unwrap();
            }
            let mut live = holder(&path("live"), command, lock);
            let node = identity.node();
            assert_eq!(find(&path("copy"), node), Some((live.id(), path("live"))));
            assert_eq!(find(&path("copy"), NodeId(Uuid::new_v4())), None);
            assert_eq!(find(&path("live"), node), None);

            fs::rename(path("live"), path("renamed")).unwrap();
            assert_eq!(find(&path("renamed"), node), None);
            assert_eq!(find(&path("copy"), node), Some((live.id(), path("renamed"))));

            fs::remove_dir_all(path("renamed")).unwrap();
            assert_eq!(find(&path("copy"), node), None, "the copy is all that is left of the node");
            live.wait().unwrap();
        }
    }
}

//! Kills for memory in the kernel's log.
//!
//! With cgroup v1, Docker misses a kill that comes right after the start, and Podman misses all. The
//! container's cgroup, which has counted it, is gone by the time that its end is known.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;

/// The records from now on.
pub(super) struct KernelLog(File);

impl KernelLog {
    /// `None` if this user may not read it.
    pub(super) fn open() -> Option<KernelLog> {
        let file = File::options().read(true).custom_flags(libc::O_NONBLOCK).open("/dev/kmsg");
        file.ok().filter(|mut file| file.seek(SeekFrom::End(0)).is_ok()).map(KernelLog)
    }

    /// Whether it has a kill in the container with this id.
    pub(super) fn has_kill(&self, id: &str) -> bool {
        let mut record = [0; 8192];
        loop {
            match (&self.0).read(&mut record) {
                Ok(length @ 1..) if is_kill(&String::from_utf8_lossy(&record[..length]), id) => {
                    return true;
                }
                Ok(1..) => {}
                // Some records have been overwritten.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                _ => return false,
            }
        }
    }
}

fn is_kill(record: &str, id: &str) -> bool {
    let fields = record.split_once(";oom-kill:").map_or("", |(_, fields)| fields);
    let cgroup = fields.split(',').find_map(|field| field.strip_prefix("task_memcg="));
    cgroup.is_some_and(|cgroup| cgroup.contains(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cgroup_of_the_victim_counts() {
        let record = "6,9,5,-;oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),\
            oom_memcg=/docker/c0ffee,task_memcg=/docker/c0ffee,task=beef,pid=15,uid=0\n";
        assert!(is_kill(record, "c0ffee") && !is_kill(record, "beef"));
        assert!(!is_kill("6,9,5,-;something else: task_memcg=/docker/c0ffee", "c0ffee"));
    }
}

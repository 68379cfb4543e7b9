//! Finds and signals processes, and finds the cgroups of a node, from what the kernel shows.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};

use crate::command::text;

/// Signals a process that may already have exited.
pub fn signal(pid: u64, signal: Signal) {
    let _ = Pid::from_raw(pid as i32).map(|pid| kill_process(pid, signal));
}

/// Whether a process exists and has not exited.
pub fn runs(pid: u64) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
}

/// The processes whose command line has all of these arguments.
pub fn with_arguments(wanted: &[&str]) -> Vec<u64> {
    with_words("cmdline", wanted)
}

/// The processes of a node's tasks, found by a variable in their environment or by their cgroup.
pub(crate) fn tasks(node_id: &str) -> Vec<u64> {
    let mut pids = with_words("environ", &[&format!("WINDLASS_NODE_ID={node_id}")]);
    for dir in cgroups(node_id) {
        let listed = fs::read_to_string(dir.join("cgroup.procs")).unwrap_or_default();
        pids.extend(listed.lines().filter_map(|line| line.parse::<u64>().ok()));
    }
    pids.sort_unstable();
    pids.dedup();
    pids
}

/// The cgroups of a node that this process has started, including nested ones.
pub(crate) fn cgroups(node_id: &str) -> Vec<PathBuf> {
    let name = format!("windlass-{}", &node_id[node_id.len() - 12..]);
    let root = Path::new("/sys/fs/cgroup");
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let mut found = Vec::new();
    for line in own.lines() {
        let [_, controllers, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        // Version 2 names no controller, and is mounted alone or beside version 1.
        let mounts = if controllers.is_empty() { &["", "unified"][..] } else { &[controllers] };
        for mount in mounts {
            collect(&root.join(mount).join(path.trim_start_matches('/')).join(&name), &mut found);
        }
    }
    found
}

fn collect(dir: &Path, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    found.push(dir.to_owned());
    for entry in entries.flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            collect(&entry.path(), found);
        }
    }
}

/// The processes with all of these words in one of their files in `/proc`.
fn with_words(file: &str, wanted: &[&str]) -> Vec<u64> {
    let has = |pid: &u64| {
        let words = text(&fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default());
        wanted.iter().all(|wanted| words.split('\0').any(|word| word == *wanted))
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(has).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_found_by_its_arguments() {
        let (pid, program) = (std::process::id().into(), std::env::args().next().unwrap());
        assert!(with_arguments(&[&program]).contains(&pid) && runs(pid));
        assert_eq!(with_arguments(&[&program, "no process has such a word"]), [0; 0]);
    }
}

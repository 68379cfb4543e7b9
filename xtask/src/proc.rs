//! Information about processes and directories.
//!
//! Everything is parsed from `/proc`, so neither other crates nor `unsafe` are needed.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

/// The kernel reports CPU time in this unit on every architecture.
const TICKS_PER_SECOND: f64 = 100.0;
/// Deeper directories are not ours.
const DEPTH_MAX: u32 = 8;

/// The resident memory of the processes in MiB. Shared pages count for each process.
pub(crate) fn resident_mib(pids: &[u32]) -> Result<f64> {
    sum(pids, "status", |status| kib(status, "VmRSS:")).map(|kib| kib / 1024.0)
}

/// The same, but a page that several processes share is divided among them.
pub(crate) fn proportional_mib(pids: &[u32]) -> Result<f64> {
    sum(pids, "smaps_rollup", |rollup| kib(rollup, "Pss:")).map(|kib| kib / 1024.0)
}

/// The peak resident memory of a process in MiB.
pub(crate) fn peak_mib(pid: u32) -> Result<f64> {
    sum(&[pid], "status", |status| kib(status, "VmHWM:")).map(|kib| kib / 1024.0)
}

/// The CPU time of the processes so far.
pub(crate) fn cpu_seconds(pids: &[u32]) -> Result<f64> {
    sum(pids, "stat", ticks).map(|ticks| ticks / TICKS_PER_SECOND)
}

/// Bytes that the process has caused to be written to disk.
pub(crate) fn written_bytes(pid: u32) -> Result<f64> {
    sum(&[pid], "io", |io| field(io, "write_bytes:")?.parse().ok())
}

/// The number of threads.
pub(crate) fn threads(pid: u32) -> Result<f64> {
    sum(&[pid], "status", |status| field(status, "Threads:")?.parse().ok())
}

/// The parent process.
pub(crate) fn parent(pid: u32) -> Result<u32> {
    sum(&[pid], "status", |status| field(status, "PPid:")?.parse().ok()).map(|parent| parent as u32)
}

/// The number of open files.
pub(crate) fn open_files(pid: u32) -> Result<usize> {
    let path = format!("/proc/{pid}/fd");
    Ok(fs::read_dir(&path).with_context(|| format!("listing {path}"))?.count())
}

/// The total size of all files below the directory: their length, and their disk usage.
///
/// Files that disappear meanwhile are not counted.
pub(crate) fn file_bytes(directory: &Path) -> (u64, u64) {
    let mut bytes = (0, 0);
    each_file(directory, DEPTH_MAX, &mut |_, file| {
        use std::os::unix::fs::MetadataExt as _;
        bytes.0 += file.len();
        bytes.1 += file.blocks() * 512;
    });
    bytes
}

/// Calls `take` for each file below the directory.
pub(crate) fn each_file(directory: &Path, depth: u32, take: &mut impl FnMut(&Path, &fs::Metadata)) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for entry in entries.flatten() {
        let Ok(found) = entry.metadata() else { continue };
        if found.is_dir() && depth > 0 {
            each_file(&entry.path(), depth - 1, take);
        } else if found.is_file() {
            take(&entry.path(), &found);
        }
    }
}

/// The sum of a value in one of the files in `/proc` over all processes.
fn sum(pids: &[u32], file: &str, read: impl Fn(&str) -> Option<f64>) -> Result<f64> {
    let figures = pids.iter().map(|pid| {
        let path = format!("/proc/{pid}/{file}");
        let text = fs::read_to_string(&path)
            .with_context(|| format!("reading {path}: has the process ended?"))?;
        read(&text).with_context(|| format!("understanding {path}"))
    });
    figures.sum()
}

/// User and system time from `/proc/PID/stat`: fields 14 and 15. The second field is a name that may contain spaces.
fn ticks(stat: &str) -> Option<f64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let ticks = |index: usize| fields.get(index)?.parse::<f64>().ok();
    Some(ticks(11)? + ticks(12)?)
}

fn kib(status: &str, name: &str) -> Option<f64> {
    field(status, name)?.strip_suffix(" kB")?.parse().ok()
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_found_after_any_process_name() {
        let stat = "7 (a) b) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0";
        assert_eq!(ticks(stat), Some(300.0));
        assert_eq!(ticks("7 (a) S 1"), None);
    }

    #[test]
    fn the_current_process_has_values() {
        let own = std::process::id();
        let resident = resident_mib(&[own]).unwrap();
        // The kernel's values are approximate, and other tests allocate memory meanwhile.
        assert!(resident > 0.0 && peak_mib(own).unwrap() > resident / 2.0);
        assert!(threads(own).unwrap() >= 1.0 && open_files(own).unwrap() >= 3);
        assert_eq!(parent(own).unwrap(), std::os::unix::process::parent_id());
        assert!(cpu_seconds(&[own]).is_ok() && written_bytes(own).is_ok());
    }

    #[test]
    fn files_are_counted_recursively() {
        let package = crate::workspace::root().join("xtask");
        let (long, _) = file_bytes(&package.join("src"));
        assert!(long > fs::metadata(package.join("src/proc.rs")).unwrap().len());
        assert_eq!(file_bytes(&package.join("nowhere")), (0, 0));
    }
}

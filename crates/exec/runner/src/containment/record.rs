//! The record of where a supervisor has its cgroups, for its successor and for the daemon.
//!
//! The first line is the boot id. Each further line has a kind of containment and a directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use model::Controllers;

use super::kind::Kind;
use super::limits::Limiter;
use super::procfs;

/// The record's name in the data directory.
pub const RECORD: &str = "supervisor.trees";

/// Records what this supervisor is going to use.
pub fn write(
    data_dir: &Path,
    kind: Kind,
    base: Option<&Path>,
    limit_bases: &[&Path],
) -> io::Result<()> {
    let base = base.map(|base| base.display().to_string()).unwrap_or_default();
    let mut text = format!("{}\n{kind} {base}\n", procfs::boot_id());
    text.extend(limit_bases.iter().map(|base| format!("{} {}\n", Kind::V1, base.display())));
    let path = data_dir.join(RECORD);
    if fs::read_to_string(&path).is_ok_and(|recorded| recorded == text) {
        return Ok(());
    }
    system::durable::write_unsynced(path.with_added_extension("new"), &path, text.as_bytes())
}

/// The recorded directories; none if the machine has rebooted since.
pub(super) fn read(data_dir: &Path) -> Vec<(Kind, PathBuf)> {
    let record = fs::read_to_string(data_dir.join(RECORD)).unwrap_or_default();
    let mut lines = record.lines();
    if lines.next() != Some(procfs::boot_id().as_str()) {
        return Vec::new();
    }
    let parse = |line: &str| {
        let (kind, path) = line.split_once(' ')?;
        Some((kind.parse().ok()?, PathBuf::from(path)))
    };
    lines.filter_map(parse).collect()
}

/// Creates the recorded directories that are missing, for a running supervisor that does not do
/// this itself. `controllers` are those that it enforces.
pub fn restore(data_dir: &Path, controllers: Controllers) -> io::Result<()> {
    let recorded = read(data_dir);
    let of_kind = |wanted: Kind| -> Vec<&Path> {
        let found = recorded.iter().filter(|(kind, _)| *kind == wanted);
        found.map(|(_, dir)| dir.as_path()).collect()
    };
    let v2_bases = of_kind(Kind::V2);
    let v1_bases = of_kind(Kind::V1);
    v2_bases.iter().chain(&v1_bases).try_for_each(fs::create_dir_all)?;
    Limiter::of_other_process(controllers, v2_bases.first().copied(), &v1_bases).restore()
}

//! Reads the limits of this process's cgroups, which also apply to its tasks.
//!
//! It supports cgroup v1, v2 and mixed setups, and includes all parent cgroups that are mounted.
//! What cannot be read counts as unlimited, since a container need not expose its cgroups.

use std::fs;
use std::path::{Path, PathBuf};

/// The value of a cgroup v2 file without a limit.
const NO_LIMIT: &str = "max";

/// The cgroups of this process and their parents.
#[derive(Debug, Default)]
pub(super) struct Cgroups {
    own: Vec<Cgroup>,
}

/// A cgroup.
#[derive(Debug, PartialEq, Eq)]
struct Cgroup {
    dir: PathBuf,
    /// The controllers of a v1 hierarchy; `None` for v2.
    controls: Option<String>,
}

impl Cgroups {
    /// The cgroups of this process.
    pub(super) fn own() -> Cgroups {
        Cgroups::under(Path::new("/"))
    }

    /// The same, with all paths relative to `root`.
    fn under(root: &Path) -> Cgroups {
        let text = |path| fs::read_to_string(root.join(path)).unwrap_or_default();
        let mounts = text("proc/self/mountinfo");
        let cgroups = text("proc/self/cgroup");
        let own = cgroups.lines().filter_map(|line| {
            let mut fields = line.splitn(3, ':');
            let number = fields.next()?;
            let controls = fields.next()?;
            let path = fields.next()?;
            let controls = (number != "0").then(|| controls.to_owned());
            let (point, dir) =
                mounts.lines().find_map(|line| find_cgroup(line, &controls, path))?;
            let point = root.join(point.strip_prefix("/").ok()?);
            let dir = root.join(dir.strip_prefix("/").ok()?);
            let up = dir.ancestors().take_while(|dir| dir.starts_with(&point));
            let cgroup = |dir: &Path| Cgroup { dir: dir.to_owned(), controls: controls.clone() };
            Some(up.map(cgroup).collect::<Vec<_>>())
        });
        Cgroups { own: own.flatten().collect() }
    }

    /// CPUs, in thousandths.
    pub(super) fn cpu_milli(&self) -> Option<u64> {
        let v2 = |dir: &Path| {
            let text = read(dir, "cpu.max")?;
            let (quota, period) = text.split_once(' ')?;
            quota_milli(quota, period)
        };
        let v1 = |dir: &Path| {
            // Without a limit the quota is -1, which does not parse here.
            quota_milli(&read(dir, "cpu.cfs_quota_us")?, &read(dir, "cpu.cfs_period_us")?)
        };
        self.lowest("cpu", v2, v1)
    }

    /// Memory, in bytes.
    pub(super) fn memory_bytes(&self) -> Option<u64> {
        let of = |file| move |dir: &Path| number(dir, file);
        self.lowest("memory", of("memory.max"), of("memory.limit_in_bytes"))
    }

    /// Processes and threads.
    pub(super) fn processes(&self) -> Option<u64> {
        let of = |dir: &Path| number(dir, "pids.max");
        self.lowest("pids", of, of)
    }

    /// The lowest limit of all cgroups.
    fn lowest(
        &self,
        controller: &str,
        v2: impl Fn(&Path) -> Option<u64>,
        v1: impl Fn(&Path) -> Option<u64>,
    ) -> Option<u64> {
        let allowed = self.own.iter().filter_map(|cgroup| match &cgroup.controls {
            None => v2(&cgroup.dir),
            Some(controls) if list_contains(controls, controller) => v1(&cgroup.dir),
            Some(_) => None,
        });
        allowed.min()
    }
}

/// The mount point and the directory of the cgroup `own`, if this line describes its mount.
fn find_cgroup(line: &str, controls: &Option<String>, own: &str) -> Option<(PathBuf, PathBuf)> {
    let (before, after) = line.split_once(" - ")?;
    let mut before = before.split(' ').skip(3);
    let root = before.next()?;
    let point = PathBuf::from(before.next()?);
    let mut after = after.split(' ');
    let kind = after.next()?;
    let options = after.nth(1)?;
    let wanted = match controls {
        None => kind == "cgroup2",
        Some(controls) => {
            kind == "cgroup" && controls.split(',').all(|one| list_contains(options, one))
        }
    };
    // In a container the mount may show only part of the tree, without the cgroup's path.
    let inside = Path::new(own).strip_prefix(root).ok();
    let inside = inside.filter(|inside| !inside.starts_with("..")).unwrap_or(Path::new(""));
    wanted.then(|| (point.clone(), point.join(inside)))
}

fn list_contains(list: &str, name: &str) -> bool {
    list.split(',').any(|one| one == name)
}

fn read(dir: &Path, file: &str) -> Option<String> {
    Some(fs::read_to_string(dir.join(file)).ok()?.trim().to_owned())
}

fn number(dir: &Path, file: &str) -> Option<u64> {
    read(dir, file).filter(|text| text != NO_LIMIT)?.parse().ok()
}

/// Converts a quota per period to thousandths of a CPU.
fn quota_milli(quota: &str, period: &str) -> Option<u64> {
    let quota: u64 = quota.parse().ok()?;
    let period: u64 = period.parse().ok()?;
    quota.saturating_mul(1000).checked_div(period)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits for CPUs, memory and processes, given these files.
    fn allowed(files: &[(&str, &str)]) -> [Option<u64>; 3] {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        }
        let own = Cgroups::under(root.path());
        [own.cpu_milli(), own.memory_bytes(), own.processes()]
    }

    const V2: &str = "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate";

    #[test]
    fn the_lowest_limit_of_all_parents_applies() {
        let allowed = allowed(&[
            ("proc/self/mountinfo", V2),
            ("proc/self/cgroup", "0::/a/b"),
            ("sys/fs/cgroup/a/cpu.max", "150000 100000"),
            ("sys/fs/cgroup/a/memory.max", "134217728"),
            ("sys/fs/cgroup/a/pids.max", "max"),
            ("sys/fs/cgroup/a/b/cpu.max", "max 100000"),
            ("sys/fs/cgroup/a/b/memory.max", "268435456"),
            ("sys/fs/cgroup/a/b/pids.max", "100"),
            ("sys/fs/cgroup/beside/memory.max", "1"),
        ]);
        assert_eq!(allowed, [Some(1_500), Some(128 << 20), Some(100)]);
    }

    #[test]
    fn version_1_has_a_hierarchy_per_controller() {
        let allowed = allowed(&[
            (
                "proc/self/mountinfo",
                "31 30 0:27 /docker/x /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct\n\
                 32 30 0:28 /docker/x /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n\
                 33 30 0:29 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw",
            ),
            ("proc/self/cgroup", "4:memory:/docker/x\n3:cpu,cpuacct:/docker/x\n2:pids:/\n0::/"),
            ("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "50000"),
            ("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712"),
        ]);
        assert_eq!(allowed, [Some(500), Some(9_223_372_036_854_771_712), None]);
    }

    #[test]
    fn unlimited_and_unreadable_cgroups_count_as_unlimited() {
        let free = allowed(&[
            ("proc/self/mountinfo", "31 30 0:27 / /cpu ro - cgroup cgroup rw,cpu"),
            ("proc/self/cgroup", "3:cpu:/../elsewhere\n0::/"),
            ("cpu/cpu.cfs_quota_us", "-1"),
            ("cpu/cpu.cfs_period_us", "100000"),
        ]);
        assert_eq!(free, [None; 3]);
        assert_eq!(allowed(&[]), [None; 3]);
    }
}

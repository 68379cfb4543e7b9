//! Finds the directories of this process's own cgroups.

use std::fs;
use std::path::{Path, PathBuf};

use model::{Controllers, NodeId};

use super::kind::Kind;

/// The cgroup v2 that the node's own processes have to be in, next to those of the attempts, for
/// these to get controllers.
pub(super) const LEAF: &str = "windlass-daemon";

/// The directories of a node's cgroups, whether they exist or not. Those that contain its attempts
/// come before those that only limit them.
pub fn cgroup_dirs(node_id: NodeId) -> Vec<(Kind, PathBuf)> {
    let mounts = Mounts::read();
    let name = base_name(node_id);
    let v2 = mounts.v2().map(|own| (Kind::V2, own.join(&name)));
    let v1 = mounts.v1().map(|(own, _)| (Kind::V1, own.join(&name)));
    let mut dirs: Vec<_> = v2.into_iter().chain(v1).collect();
    for own in Controllers::EACH.iter().filter_map(|(one, _)| mounts.v1_controller(*one)) {
        dirs.extend(Some((Kind::V1, own.join(&name))).filter(|dir| !dirs.contains(dir)));
    }
    dirs
}

pub(super) fn base_name(node_id: NodeId) -> String {
    let id = node_id.0.simple().to_string();
    format!("windlass-{}", &id[id.len() - 12..])
}

/// The kernel's information on mounts and on this process's cgroups.
pub(super) struct Mounts {
    mountinfo: String,
    cgroup: String,
}

/// A line of `mountinfo`.
struct Mount<'a> {
    root: String,
    point: String,
    kind: &'a str,
    options: &'a str,
}

impl Mounts {
    pub(super) fn read() -> Mounts {
        let text = |path| fs::read_to_string(path).unwrap_or_default();
        Mounts { mountinfo: text("/proc/self/mountinfo"), cgroup: text("/proc/self/cgroup") }
    }

    /// The directory of this process's cgroup v2, or of the one above its [`LEAF`].
    pub(super) fn v2(&self) -> Option<PathBuf> {
        let own = self.cgroup.lines().find_map(|line| line.strip_prefix("0::"))?;
        let mut dir = self.find(own, |kind, _| kind == "cgroup2")?;
        if dir.ends_with(LEAF) {
            dir.pop();
        }
        Some(dir)
    }

    /// The directory of this process's cgroup v1, in the freezer hierarchy if there is one, or else
    /// in that of pids; and whether it can freeze.
    pub(super) fn v1(&self) -> Option<(PathBuf, bool)> {
        let mut hierarchies = [("freezer", true), ("pids", false)].into_iter();
        hierarchies.find_map(|(controller, freezes)| Some((self.v1_named(controller)?, freezes)))
    }

    /// The directory of this process's cgroup v1 in the hierarchy of a controller.
    pub(super) fn v1_controller(&self, controller: Controllers) -> Option<PathBuf> {
        self.v1_named(&v1_name(controller))
    }

    /// Where the hierarchy of a controller is mounted, if it is one of v1.
    pub(super) fn v1_mount_point(&self, controller: Controllers) -> Option<PathBuf> {
        let name = v1_name(controller);
        let has = |mount: &Mount<'_>| mount.options.split(',').any(|option| option == name);
        self.all()
            .find(|mount| mount.kind == "cgroup" && has(mount))
            .map(|mount| mount.point.into())
    }

    fn v1_named(&self, controller: &str) -> Option<PathBuf> {
        let has = |list: &str| list.split(',').any(|name| name == controller);
        let own = self.cgroup.lines().find_map(|line| {
            let mut fields = line.splitn(3, ':');
            let names = fields.nth(1)?;
            let path = fields.next()?;
            has(names).then_some(path)
        })?;
        self.find(own, |kind, options| kind == "cgroup" && has(options))
    }

    /// The directory of the cgroup `own`, in the first mount that is `wanted` and contains it.
    fn find(&self, own: &str, wanted: impl Fn(&str, &str) -> bool) -> Option<PathBuf> {
        self.all().filter(|mount| wanted(mount.kind, mount.options)).find_map(|mount| {
            // In a container the mount may show only part of the hierarchy.
            let inside = Path::new(own).strip_prefix(&mount.root).ok()?;
            let dir = Path::new(&mount.point).join(inside);
            dir.is_dir().then_some(dir)
        })
    }

    fn all(&self) -> impl Iterator<Item = Mount<'_>> {
        self.mountinfo.lines().filter_map(|line| {
            let (before, after) = line.split_once(" - ")?;
            let mut before = before.split(' ').skip(3);
            let root = unescape(before.next()?);
            let point = unescape(before.next()?);
            let mut after = after.split(' ');
            let kind = after.next()?;
            let options = after.nth(1)?;
            Some(Mount { root, point, kind, options })
        })
    }
}

fn v1_name(controller: Controllers) -> String {
    if controller == Controllers::IO { "blkio".to_owned() } else { controller.to_string() }
}

/// Spaces and some other characters are written as three octal digits.
fn unescape(text: &str) -> String {
    let mut out = text.to_owned();
    for (code, character) in [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")] {
        out = out.replace(code, character);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_cgroups_are_found_in_their_mounts() {
        let mounts = Mounts {
            mountinfo: "20 1 0:1 / /sys rw - sysfs sysfs rw\n\
                21 20 0:2 /docker/x /tmp rw shared:1 - cgroup cgroup rw,freezer\n\
                22 20 0:3 / /usr rw - cgroup2 cgroup2 rw\n"
                .to_owned(),
            cgroup: "3:cpu,cpuacct:/a\n2:freezer:/docker/x\n0::/bin\n".to_owned(),
        };
        assert_eq!(mounts.v2(), Some("/usr/bin".into()));
        assert_eq!(mounts.v1(), Some(("/tmp".into(), true)));
        let none = Mounts { mountinfo: String::new(), cgroup: mounts.cgroup };
        assert_eq!((none.v2(), none.v1()), (None, None));
    }
}

//! The empty cgroups of a supervisor are removed, as systemd does when the daemon's unit stops.

use std::path::{Path, PathBuf};

use model::{Controllers, Ending};
use runner::containment::{Kind, cgroup_dirs, record};

use super::support::*;

/// Removes a cgroup and those inside it, as far as they are empty.
fn remove_empty(dir: &Path) {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).for_each(|entry| remove_empty(&entry.path()));
    let _ = std::fs::remove_dir(dir);
}

fn bases(node: &Node) -> Vec<PathBuf> {
    cgroup_dirs(node.id).into_iter().map(|(_, base)| base).filter(|base| base.exists()).collect()
}

fn controllers(node: &Node) -> Controllers {
    Controllers::from_bits(node.hello.enforcement.as_ref().unwrap().controllers)
}

#[test]
fn tasks_run_with_their_limits_after_any_hierarchy_was_emptied() {
    for (kind, is_busy) in
        [(Kind::V2, false), (Kind::V2, true), (Kind::V1, false), (Kind::V1, true)]
    {
        let mut node = Node::with(Some(kind), 4000);
        if is_busy {
            node.started(&task(&["sleep", "1000"]), 0);
        }
        let plain = task(&["true"]);
        let mut limited =
            task(&["perl", "-e", "pipe R, W; $n++ while fork // exit $n; close W; <R>"]);
        limited.limits.pids = 4;
        assert!(controllers(&node).contains(Controllers::PIDS));

        for (index, base) in (1..).step_by(3).zip(bases(&node)) {
            node.run(&plain, index);
            remove_empty(&base);
            assert_eq!(node.run(&plain, index + 1).ending, Ending::Exited { code: 0 }, "{base:?}");
            assert_eq!(
                node.run(&limited, index + 2).ending,
                Ending::Exited { code: 3 },
                "{base:?}"
            );
        }
    }
}

#[test]
fn another_process_can_restore_the_directories_from_the_record() {
    for kind in [Kind::V2, Kind::V1] {
        let node = Node::with(Some(kind), 4000);
        let shown = |base: PathBuf| {
            let files = ["cgroup.subtree_control", "cpu.weight", "cpu.shares"];
            (files.map(|file| std::fs::read_to_string(base.join(file)).ok()), base)
        };
        let all = || Vec::from_iter(bases(&node).into_iter().map(shown));
        let before = all();
        for base in bases(&node) {
            remove_empty(&base);
        }
        assert_eq!(all(), []);

        record::restore(node.dir.path(), controllers(&node)).unwrap();
        assert_eq!(all(), before, "{kind}");
    }
}

//! Which tier each test belongs to, and so which command runs it.
//!
//! Every test is in exactly one tier. A test that no list here names is an integration test, so a new one cannot be
//! forgotten.

/// A group of tests with similar needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    /// Needs only Rust, and passes for any user.
    Basic,
    /// May need root, real servers, browsers and containers.
    Integration,
    /// Takes minutes, or draws its own seeds.
    Long,
}

impl Tier {
    pub(super) const ALL: &[Tier] = &[Tier::Basic, Tier::Integration, Tier::Long];
}

/// Packages whose tests only compute. All of their tests are basic.
pub(super) const PURE_PACKAGES: &[&str] = &[
    "background",
    "backoff",
    "calendar",
    "document",
    "gossip",
    "hint",
    "host-port",
    "import",
    "jobfile",
    "json",
    "model",
    "proto",
    "query",
    "reactor",
    "simulator",
    "splitmix",
    "state-machine",
    "synonyms",
    "task-variables",
    "timetable",
];

/// The basic tests of the binary: their source file and the start of their names. They run jobs from end to end, also
/// through a crash and a failover.
const END_TO_END: &[(&str, &str)] = &[
    ("tests/cli/main.rs", "run::"),
    ("tests/cli/main.rs", "usage::"),
    ("tests/cluster/main.rs", "every_node_accepts_requests_and_shows_all_output"),
    ("tests/cluster/main.rs", "acknowledged_runs_are_visible_at_every_node"),
    ("tests/cluster/main.rs", "tasks_of_a_dead_leader_move_without_overlapping"),
];

/// The long tests, in the same form. Faster tests check the same promises one by one, or on this kernel.
const LONG: &[(&str, &str)] = &[
    ("tests/seeds.rs", "invariants_hold_in_the_second_half"),
    ("tests/seeds.rs", "invariants_hold_in_new_worlds"),
    ("tests/chaos/main.rs", "storm::"),
    ("tests/chaos/main.rs", "lab::"),
    ("tests/cluster/main.rs", "beside_slurm::debians"),
    ("tests/cluster/main.rs", "schedules::for_two_minutes"),
    ("tests/cluster/main.rs", "on_etcd::"),
    ("tests/cluster/main.rs", "forwarding::s3::a_million"),
    ("tests/cluster/main.rs", "forwarding::syslog::a_million"),
    ("tests/cluster/main.rs", "pools::program::a_pool_grows"),
    ("tests/cluster/main.rs", "python::executors_work_on_nodes"),
    ("tests/cli/main.rs", "python_package::suite_of"),
    ("tests/cli/main.rs", "python_package::warm_workers"),
    ("tests/cli/main.rs", "rest::schema::"),
    ("tests/cli/main.rs", "containers::kills::"),
    ("tests/cli/main.rs", "criu::in_the_emulated_machine"),
    ("tests/cli/main.rs", "criu::a_container_is_moved_ten_times"),
    ("tests/cli/main.rs", "limits::cgroup_v2::"),
    ("tests/cli/main.rs", "dashboard::connections::ten_windows"),
    ("tests/cli/main.rs", "slurm::clients::workflows"),
    ("tests/peers/main.rs", "api_proxy::requests_per_node_are_limited"),
    ("tests/package/main.rs", ""),
];

/// The tier of the test `name` in the test binary that is built from `source`.
pub(super) fn tier_of(package: &str, source: &str, name: &str) -> Tier {
    let is_in = |list: &[(&str, &str)]| {
        list.iter().any(|(file, prefix)| source == *file && name.starts_with(prefix))
    };

    if is_in(LONG) {
        Tier::Long
    } else if is_in(END_TO_END) || PURE_PACKAGES.contains(&package) {
        Tier::Basic
    } else {
        Tier::Integration
    }
}

/// Whether the test binary that is built from `source` has basic tests.
pub(super) fn has_basic_tests(package: &str, source: &str) -> bool {
    PURE_PACKAGES.contains(&package) || END_TO_END.iter().any(|(file, _)| source == *file)
}

/// Prints which tests have not run, and the commands that run them.
pub(super) fn say_what_is_left_out(chosen: &[Tier]) {
    if !chosen.contains(&Tier::Integration) {
        println!(
            "\nleft to `cargo xtask test --integration`, which installs what they need:
    the simulations
    the tests of storage, supervisors, nodes, the API and most commands
    the tests against real servers, browsers and containers"
        );
    }
    if !chosen.contains(&Tier::Long) {
        println!("\nleft to `cargo xtask test --all`, since they take minutes or draw new seeds:");
        for (source, prefix) in LONG {
            println!("    {source} {prefix}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::targets;
    use crate::workspace;

    #[test]
    fn a_test_is_an_integration_test_unless_it_is_listed() {
        assert_eq!(tier_of("model", "src/lib.rs", "any"), Tier::Basic);
        assert_eq!(tier_of("windlass", "tests/cli/main.rs", "run::any"), Tier::Basic);
        assert_eq!(tier_of("windlass", "tests/cli/main.rs", "rerun::any"), Tier::Integration);
        assert_eq!(tier_of("new-crate", "src/lib.rs", "run::any"), Tier::Integration);
        assert_eq!(tier_of("windlass", "tests/chaos/main.rs", "storm::any"), Tier::Long);
    }

    #[test]
    fn the_listed_tests_exist() {
        for (source, prefix) in END_TO_END.iter().chain(LONG) {
            let roots = ["crates/front/windlass", "crates/node/peer", "dev/safety", "xtask"]
                .map(|package| workspace::root().join(package).join(source));
            let root = roots.iter().find(|root| root.exists()).expect(source);
            let names = targets::source(root);
            assert!(prefix.split("::").all(|part| names.contains(part)), "{source} {prefix}");
        }
    }
}

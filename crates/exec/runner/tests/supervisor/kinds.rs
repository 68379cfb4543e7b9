//! The kinds of containment that tests can use on this machine.

use runner::containment::Kind;

/// What this user or this machine lacks for a kind.
fn lack(kind: Kind) -> Option<&'static str> {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let has = |name: &str, option: &str| {
        mounts.lines().any(|it| it.contains(name) && it.contains(option))
    };
    match kind {
        Kind::Weak => None,
        _ if !rustix::process::geteuid().is_root() => Some(testkit::needs::ROOT),
        Kind::V1 => (!has(" cgroup ", "freezer")).then_some("needs the freezer of cgroup v1"),
        Kind::V2 => (!has(" cgroup2 ", "rw")).then_some("needs cgroup v2"),
    }
}

/// Ends the test if it cannot use this kind.
pub(crate) fn need(kind: Kind) {
    if let Some(reason) = lack(kind) {
        testkit::needs::that(false, reason);
    }
}

/// Those that can be used. If there are others, the test counts as skipped once it has passed with these.
pub(crate) fn kinds() -> Vec<Kind> {
    Kind::ALL.into_iter().filter_map(lack).for_each(testkit::skip);
    Kind::ALL.into_iter().filter(|kind| lack(*kind).is_none()).collect()
}

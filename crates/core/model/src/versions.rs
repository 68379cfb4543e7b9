//! Which other versions this one works with: the previous release, and no older one.
//!
//! Stored data of any release opens. Only programs that are running are refused, each at its
//! handshake, so that no feature needs a fallback (`docs/adr/0028-versions-side-by-side.md`).

use crate::{Hinted, level};

/// The previous release, which has [`level::PREVIOUS`].
pub const PREVIOUS: &str = "0.3.0";

/// Whether a program of this version is refused. One that names no version is not.
pub fn is_too_old(version: &str) -> bool {
    let numbers = |version: &str| -> Option<(u32, u32)> {
        let mut parts = version.split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    };
    numbers(version).is_some_and(|theirs| Some(theirs) < numbers(PREVIOUS))
}

/// The release of a program that reports a level below [`level::PREVIOUS`].
pub fn of_old_level(level: u32) -> &'static str {
    match level {
        ..=11 => "0.1.0",
        _ => "0.2.0",
    }
}

/// Says that `who` has too old a `version` for `refuser`, which is this binary.
pub fn too_old(who: &str, version: &str, refuser: &str) -> String {
    let own = env!("CARGO_PKG_VERSION");
    let own_level = level::HIGHEST;
    format!(
        "{who} has version {version}, but {refuser} has {own} (level {own_level}), which needs {PREVIOUS} or later"
    )
}

/// Why this node leaves a cluster that is still run by a control node of this old version.
pub fn cluster_too_old(node: &str, version: &str) -> Hinted {
    Hinted::new(
        too_old(&format!("control node `{node}`"), version, "this node"),
        format!(
            "start the former version here again, and upgrade every node to {PREVIOUS} first; or stop all nodes, and upgrade them together"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_before_the_previous_release_are_too_old() {
        for version in ["0.1.0", "0.2.0", "0.2.17"] {
            assert!(is_too_old(version), "{version}");
        }
        for version in [PREVIOUS, env!("CARGO_PKG_VERSION"), "0.10.0", "1.0.0", ""] {
            assert!(!is_too_old(version), "{version}");
        }
        assert!(is_too_old(of_old_level(level::PREVIOUS - 1)));
    }
}

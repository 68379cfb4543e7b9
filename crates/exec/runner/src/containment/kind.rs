//! The kinds of containment, and why one cannot be used.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::str::FromStr;

/// The kinds of containment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Cgroup v2: complete, and the cheapest.
    V2,
    /// Cgroup v1: complete.
    V1,
    /// No cgroups: a malicious task can escape.
    Weak,
}

impl Kind {
    /// Every kind, the best first.
    pub const ALL: [Kind; 3] = [Kind::V2, Kind::V1, Kind::Weak];
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::V2 => "cgroup-v2",
            Kind::V1 => "cgroup-v1",
            Kind::Weak => "weak",
        })
    }
}

impl FromStr for Kind {
    type Err = UnknownKind;

    fn from_str(text: &str) -> Result<Kind, UnknownKind> {
        let kind = Kind::ALL.into_iter().find(|kind| kind.to_string() == text);
        kind.ok_or_else(|| UnknownKind(text.to_owned()))
    }
}

/// The text is not a kind of containment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown containment `{0}`: expected `cgroup-v2`, `cgroup-v1` or `weak`")]
pub struct UnknownKind(String);

/// A kind of containment cannot be used here.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The hierarchy is not mounted, or lacks a feature.
    #[error("{kind} cannot be used: {why}")]
    Missing {
        /// The kind.
        kind: Kind,
        /// What is missing.
        why: &'static str,
    },
    /// The node's cgroup cannot be created or used.
    #[error("{kind} cannot be used: {what} `{}` failed", path.display())]
    Refused {
        /// The kind.
        kind: Kind,
        /// What was attempted.
        what: &'static str,
        /// The cgroup.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

//! The command line of supervisor and guard: two hidden commands of the binary, and their
//! arguments.
//!
//! They are parsed by hand, because a supervisor runs on every node and should touch as little
//! memory as possible.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use model::NodeId;

use crate::containment::Kind;

/// The hidden command that runs a supervisor.
pub const SUPERVISOR: &str = "__supervisor";
/// The hidden command that runs a supervisor under its guard.
pub const GUARD: &str = "__guard";

/// The arguments of a supervisor and its guard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Args {
    /// The node's data directory.
    pub(crate) data_dir: PathBuf,
    /// The node's id.
    pub(crate) node_id: NodeId,
    /// The containment to use; `None` for the best that works.
    pub(crate) containment: Option<Kind>,
}

impl Args {
    /// Parses `--dir DIR --node-id ID [--containment KIND]`.
    pub(crate) fn parse(mut arguments: impl Iterator<Item = OsString>) -> Option<Args> {
        let mut data_dir = None;
        let mut node_id = None;
        let mut containment = None;
        while let Some(name) = arguments.next() {
            let value = arguments.next()?;
            match name.to_str()? {
                "--dir" => data_dir = Some(PathBuf::from(value)),
                "--node-id" => node_id = Some(value.to_str()?.parse().ok()?),
                "--containment" => containment = Some(value.to_str()?.parse().ok()?),
                _ => return None,
            }
        }
        Some(Args { data_dir: data_dir?, node_id: node_id?, containment })
    }

    /// Adds the arguments to a command.
    pub(crate) fn append_to(&self, command: &mut Command) {
        command.arg("--dir").arg(&self.data_dir).arg("--node-id").arg(self.node_id.to_string());
        if let Some(kind) = self.containment {
            command.arg("--containment").arg(kind.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";

    fn parse(line: &str) -> Option<Args> {
        Args::parse(line.split_whitespace().map(OsString::from))
    }

    #[test]
    fn arguments_are_parsed_as_they_were_written() {
        for containment in [None, Some(Kind::Weak)] {
            let args = Args { data_dir: "/a b".into(), node_id: ID.parse().unwrap(), containment };
            let mut command = Command::new("windlass");
            args.append_to(&mut command);
            assert_eq!(Args::parse(command.get_args().map(OsString::from)), Some(args));
        }
    }

    #[test]
    fn invalid_arguments_are_refused() {
        assert!(parse(&format!("--dir /data --node-id {ID}")).is_some());
        for bad in ["", "--dir /data", "--dir", "--dir /data --node-id 7", "--fly x"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
        assert_eq!(parse(&format!("--dir /data --node-id {ID} --containment none")), None);
    }
}

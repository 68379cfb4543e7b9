//! Who or what caused a change, and why.

use std::fmt;

use crate::ids::RunId;

/// Who or what caused a change, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// Who or what.
    pub actor: Actor,
    /// A description; may be empty.
    pub reason: String,
}

impl Cause {
    /// Creates a cause.
    pub fn new(actor: Actor, reason: impl Into<String>) -> Cause {
        Cause { actor, reason: reason.into() }
    }
}

macro_rules! actors {
    ($($(#[$doc:meta])* $value:ident = $name:literal,)*) => {
        /// Who or what causes a change. It is stored and shown as text, which reads back as the same actor.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Actor {
            $($(#[$doc])* $value,)*
            /// Another run: `run:812`.
            Run(RunId),
            /// One that no decision depends on: `user:NAME`, `token:NAME`, `pool:NAME`, or that of a later version.
            Other(String),
        }

        impl Actor {
            /// The actor that is stored as this text.
            pub fn parse(text: impl AsRef<str> + Into<String>) -> Actor {
                let run = |text: &str| {
                    let run = Actor::Run(RunId(text.strip_prefix("run:")?.parse().ok()?));
                    (run.to_string() == text).then_some(run)
                };
                match text.as_ref() {
                    $($name => Actor::$value,)*
                    other => run(other).unwrap_or_else(|| Actor::Other(text.into())),
                }
            }
        }

        impl fmt::Display for Actor {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Actor::$value => f.write_str($name),)*
                    Actor::Run(run) => write!(f, "run:{run}"),
                    Actor::Other(text) => f.write_str(text),
                }
            }
        }
    };
}

actors! {
    /// A periodic checkpoint.
    Checkpoint = "checkpoint",
    /// `windlass down`.
    Down = "down",
    /// The drain of a node.
    Drain = "drain",
    /// Too many failures of a schedule.
    Failures = "failures",
    /// Another member of a gang.
    Gang = "gang",
    /// A rule or a condition of a graph.
    Graph = "graph",
    /// Damage in the files of history.
    History = "history",
    /// The hold of a run.
    Hold = "hold",
    /// The end of a lease, as its node saw it.
    Lease = "lease",
    /// Too many failures in an array.
    MaxFailed = "max-failed",
    /// A node that joins or registers.
    Node = "node",
    /// The end of a lease, as the leader saw it, or a recovery.
    NodeLost = "node-lost",
    /// The removal of a node.
    NodeRemoved = "node-removed",
    /// A rule for access that no longer gives the author of a job the rights for it.
    NoRights = "no-rights",
    /// The planner.
    Placement = "placement",
    /// The return of a node that a task has rebooted.
    Reboot = "reboot",
    /// The restore of a snapshot.
    Restore = "restore",
    /// A schedule or an alert.
    Schedule = "schedule",
    /// A signal to the daemon.
    Signal = "signal",
    /// The end of a supervisor.
    SupervisorLost = "supervisor-lost",
    /// A time limit.
    Timeout = "timeout",
    /// The end of the token of a job's author.
    TokenRevoked = "token-revoked",
    /// A watch.
    Watch = "watch",
    /// A delivery to a webhook.
    Webhook = "webhook",
    /// A node that returns what it has not started.
    Withdraw = "withdraw",
}

impl Default for Actor {
    fn default() -> Actor {
        Actor::Other(String::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_reads_back_as_it_was_stored() {
        for text in ["", "graph", "Graph", "run:7", "run:007", "run:+7", "run:", "user:graph"] {
            assert_eq!(Actor::parse(text).to_string(), text);
        }
        assert_eq!(Actor::parse("node-lost"), Actor::NodeLost);
        assert_eq!(Actor::parse("run:7"), Actor::Run(RunId(7)));
    }
}

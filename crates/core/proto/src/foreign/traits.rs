//! What decisions know of a node whose tasks run elsewhere.

use model::{Capabilities, TaskSpec};

/// A node whose tasks run elsewhere, through a driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Its driver, which is shown as its version.
    pub driver: &'static str,
    /// What it can do beyond running a command with its variables.
    pub capabilities: Capabilities,
    /// Which tasks it gets.
    pub takes: Takes,
    /// The cloud that it stands for, if any.
    pub cloud: Option<Cloud>,
    /// The level from which it can be a node.
    pub level: u32,
}

/// Which tasks a node gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// Any that fit.
    Any,
    /// Those that ask for it, and others if no other node has room for them.
    Overflow,
    /// Only those that ask for it.
    IfAsked,
}

/// A service that finds a machine for each task, and takes money for it.
///
/// It starts whatever is placed, so nothing is prefetched there. Its tasks have no lease, so a recovery waits until
/// they are known to have stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cloud {
    /// What messages call it.
    pub name: &'static str,
}

/// A bound that a service sets on tasks. A task beyond it needs a capability that the service lacks.
pub(super) struct Bound {
    /// One of [`Capabilities::beyond_bound`], which no other bound has.
    pub(super) capability: Capabilities,
    /// As the end of "it does not support".
    pub(super) name: &'static str,
    pub(super) is_exceeded_by: fn(&TaskSpec) -> bool,
}

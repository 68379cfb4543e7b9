//! The states of nodes, as users see them.

use crate::named_enum;

named_enum! {
    /// The state of a node.
    NodeState {
        /// It takes work.
        Ready = "ready",
        /// It is connected, and reports a problem.
        Degraded = "degraded",
        /// It takes no work, and still has some, or something that it has to hand over.
        Draining = "draining",
        /// It takes no work, and has nothing left.
        Drained = "drained",
        /// The leader has no contact with it.
        Disconnected = "disconnected",
        /// Without a leader: gossip has heard from it lately.
        Alive = "alive",
        /// Without a leader: gossip has heard from it, but not lately.
        Silent = "silent",
        /// Without a leader: gossip has not heard from it.
        Unknown = "unknown",
    }
}

impl NodeState {
    /// Those that a leader knows.
    pub const WITH_LEADER: [NodeState; 5] =
        [Self::Ready, Self::Degraded, Self::Draining, Self::Drained, Self::Disconnected];
}

named_enum! {
    /// The state of a control node in the group that shares the journal.
    MemberState {
        /// It is the leader.
        Leads = "leads",
        /// It answers the leader.
        Follows = "follows",
        /// It has not answered the leader lately.
        Silent = "silent",
        /// Its journal is lost.
        Lost = "lost",
    }
}

//! What can be wrong with a cluster, as far as it raises alerts.

use crate::named_enum;

named_enum! {
    /// A trouble. Its name is the kind of the alert at its beginning.
    Trouble {
        /// The lease of a node has expired.
        NodeLost = "node_lost",
        /// A node is degraded, as by its health command.
        NodeDegraded = "node_degraded",
        /// The disk of a node's data directory is nearly full.
        DiskLow = "disk_low",
        /// A voter does not answer.
        MajorityAtRisk = "majority_at_risk",
        /// A node cannot forward its output, or not fast enough.
        ForwardingBehind = "forwarding_behind",
        /// The clocks of the voters disagree with each other, or with the cluster's time.
        ClockWrong = "clock_wrong",
        /// No node can take a run, it exceeds its owner's quota, or a hung run is ahead of it.
        RunsStranded = "runs_stranded",
    }
}

impl Trouble {
    /// The kind of the alert at its end.
    pub fn end(self) -> &'static str {
        match self {
            Trouble::NodeLost => "node_back",
            Trouble::NodeDegraded => "node_recovered",
            Trouble::DiskLow => "disk_recovered",
            Trouble::MajorityAtRisk => "majority_recovered",
            Trouble::ForwardingBehind => "forwarding_recovered",
            Trouble::ClockWrong => "clock_recovered",
            Trouble::RunsStranded => "runs_recovered",
        }
    }
}

//! What `doctor`, the cluster's alerts and the dashboard can find wrong with a cluster.

use crate::job::alerts::Trouble;
use crate::named_enum;

named_enum! {
    /// The kind of a finding. Likely causes come before their effects, and advice comes last.
    FindingKind {
        /// The settings on this machine have errors.
        ConfigInvalid = "config_invalid",
        /// The node on this machine was removed from its cluster.
        NodeRemoved = "node_removed",
        /// The node on this machine has ended with an error.
        StartFailed = "start_failed",
        /// A data disk takes no writes.
        DiskFailed = "disk_failed",
        /// A control node runs on an older copy of its data.
        DataReverted = "data_reverted",
        /// A clock differs from the others, or from the cluster's time.
        ClockWrong = "clock_wrong",
        /// A certificate has expired, is not valid yet, or cannot be read.
        CertificateInvalid = "certificate_invalid",
        /// The certificate of `--api-cert` has expired.
        ApiCertificateExpired = "api_certificate_expired",
        /// The etcd with the journal takes no changes, or needs attention.
        EtcdFailing = "etcd_failing",
        /// A control node cannot be called from some nodes.
        Unreachable = "unreachable",
        /// No daemon runs in the data directory on this machine.
        NodeStopped = "node_stopped",
        /// No leader answers.
        NoLeader = "no_leader",
        /// After a restore or a recovery, no task starts while those of the old cluster may run.
        Recovering = "recovering",
        /// The cluster is the rehearsal of a restore, and starts and sends nothing.
        Rehearsal = "rehearsal",
        /// The lease of a node has expired.
        NodeLost = "node_lost",
        /// A node is not connected, and not known to be lost.
        NodeDisconnected = "node_disconnected",
        /// A node reports a fault of its own.
        NodeDegraded = "node_degraded",
        /// All nodes that could take work are drained.
        AllDrained = "all_drained",
        /// A voter does not answer.
        MajorityAtRisk = "majority_at_risk",
        /// A data disk is nearly full.
        DiskLow = "disk_low",
        /// A data disk has few free inodes.
        InodesLow = "inodes_low",
        /// A certificate is not being renewed.
        CertificateExpiring = "certificate_expiring",
        /// A node no longer offers one of its GPUs.
        GpuMissing = "gpu_missing",
        /// A control node lacks files, output or history.
        CopiesMissing = "copies_missing",
        /// Several nodes have one name.
        DuplicateName = "duplicate_name",
        /// A node cannot forward its output, or not fast enough.
        ForwardingBehind = "forwarding_behind",
        /// The command of `--on-leader` fails.
        HookFailing = "hook_failing",
        /// The receiver for all jobs or for the cluster does not get its alerts.
        ReceiverFailing = "receiver_failing",
        /// A control node has no key for some secrets.
        SecretsUnreadable = "secrets_unreadable",
        /// Registered jobs are pinned to a node that is not in the cluster.
        JobsOrphaned = "jobs_orphaned",
        /// A run has waited for an hour, and no node can take it, it exceeds its owner's quota, or a hung run is ahead.
        RunsStranded = "runs_stranded",
        /// The latest deliveries to a webhook have started no run.
        WebhookRefusing = "webhook_refusing",
        /// The looks of a watch keep failing.
        WatchFailing = "watch_failing",
        /// The runs of a schedule cannot start, or keep failing.
        ScheduleFailing = "schedule_failing",
        /// A schedule starts no runs, although nobody has paused it.
        ScheduleStopped = "schedule_stopped",
        /// A tick waits for another one that needs a repair.
        ScheduleBlocked = "schedule_blocked",
        /// The process of `doctor --run` has failed on a node.
        ProcessFailed = "process_failed",
        /// A part of the examination was not possible.
        NotExamined = "not_examined",
        /// The certificate of `--api-cert` expires soon, as a short-lived one always does.
        ApiCertificateExpiring = "api_certificate_expiring",
        /// A task keeps failing on one node, and works on others.
        NodeAvoided = "node_avoided",
        /// Some nodes are drained.
        NodesDrained = "nodes_drained",
        /// A long run keeps later ticks from starting.
        ScheduleDelayed = "schedule_delayed",
        /// A schedule that waits or is awaited has ticks that have not run, or are stale.
        TicksMissing = "ticks_missing",
        /// The nodes have different versions.
        VersionsDiffer = "versions_differ",
        /// Nodes lack cgroups for some limits.
        LimitsNotEnforced = "limits_not_enforced",
        /// The tasks of a token run as root or as a node's user, so its role does not limit it.
        TokenExceedsRole = "token_exceeds_role",
        /// The mail server has a loopback address, so each control node needs its own.
        MailServerLocal = "mail_server_local",
        /// A cluster of several machines depends on one of them.
        SingleVoter = "single_voter",
    }
}

impl FindingKind {
    /// Whether it needs a repair. The others are advice about something that may be intended.
    pub fn is_problem(self) -> bool {
        !matches!(
            self,
            FindingKind::ApiCertificateExpiring
                | FindingKind::NodeAvoided
                | FindingKind::NodesDrained
                | FindingKind::ScheduleDelayed
                | FindingKind::TicksMissing
                | FindingKind::VersionsDiffer
                | FindingKind::LimitsNotEnforced
                | FindingKind::TokenExceedsRole
                | FindingKind::MailServerLocal
                | FindingKind::SingleVoter
        )
    }

    /// The alert that it raises, which has the same name.
    pub fn trouble(self) -> Option<Trouble> {
        self.name().parse().ok()
    }
}

named_enum! {
    /// Why a node has not started. Unlike its error, this may be published.
    StartFault {
        /// It cannot listen.
        Address = "address",
        /// The certificate or the token of its API cannot be used.
        Api = "api",
        /// Its data directory is full, or cannot be written.
        Disk = "disk",
        /// Synced data of its journal is bad or missing.
        DamagedJournal = "damaged_journal",
        /// Its journal or history cannot be opened for another reason.
        Storage = "storage",
        /// Its identity or its certificate cannot be used.
        Identity = "identity",
        /// The cluster cannot be reached, or does not admit it.
        Join = "join",
        /// A restore or a recovery is not finished.
        Recovery = "recovery",
        /// Only the error says why.
        Other = "other",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_alert_of_the_cluster_is_a_problem() {
        for trouble in Trouble::ALL {
            let kind: FindingKind = trouble.name().parse().unwrap();
            assert!(kind.is_problem());
            assert_eq!(kind.trouble(), Some(trouble));
        }
    }
}

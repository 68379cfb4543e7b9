//! Rules that only matter in moments too rare for the simulation, and how to break them.

use super::rules::Rule;

pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "removed node reuses its epoch",
        file: "crates/core/state-machine/src/command/register_node.rs",
        from: "None => 1 + state.epoch_floor.max(state.cluster.map_or(0, Cluster::epoch_min)),",
        to: "None => 1 + state.cluster.map_or(0, Cluster::epoch_min),",
    },
    Rule {
        name: "closed session still accepted",
        file: "crates/core/reactor/src/control/sessions/mod.rs",
        from: "session.hello.number == hello && !session.needs_hello",
        to: "session.hello.number == hello || session.needs_hello",
    },
    Rule {
        name: "look-alike ends extensions",
        file: "crates/core/reactor/src/control/sessions/admission.rs",
        from: "!registered.extensions.is_empty()",
        to: "false",
    },
    Rule {
        name: "present node is given up",
        file: "crates/core/state-machine/src/command/extension.rs",
        from: "state.node_mut(id).filter(|node| node.is_lost)",
        to: "state.node_mut(id)",
    },
    Rule {
        name: "extension above the maximum",
        file: "crates/core/state-machine/src/command/extension.rs",
        from: "extend.changes.iter().any(is_too_long)",
        to: "extend.changes.iter().take(0).any(is_too_long)",
    },
    Rule {
        name: "second recovery waits less",
        file: "crates/core/state-machine/src/state.rs",
        from: "self.outlast.recovery_wait_ms",
        to: "0",
    },
    Rule {
        name: "old confirmation counts",
        file: "crates/core/state-machine/src/command/extension.rs",
        from: "u64::from(cluster.incarnation) != confirm.epoch",
        to: "u64::from(cluster.incarnation) < confirm.epoch",
    },
    Rule {
        name: "gang gets time one by one",
        file: "crates/core/reactor/src/control/sessions/extensions.rs",
        from: "run.spec.tasks[task].gang.is_some()",
        to: "false",
    },
    Rule {
        name: "lease starts at the response",
        file: "crates/core/reactor/src/worker/lease.rs",
        from: "let deadline_ms = sent_ms + self.lease_ms;",
        to: "let deadline_ms = sent_ms.max(self.last_contact_ms) + self.lease_ms;",
    },
    Rule {
        name: "assignment of another epoch started",
        file: "crates/core/reactor/src/worker/mod.rs",
        from: "Some(to_worker::Kind::Assign(assign)) if self.epoch == Some(assign.epoch) => {",
        to: "Some(to_worker::Kind::Assign(assign)) if self.epoch.is_some() => {",
    },
    Rule {
        name: "ticks queue behind requests",
        file: "crates/core/reactor/src/control/batch.rs",
        from: "if self.was_full {",
        to: "if self.was_full || self.has_ticks {",
    },
    Rule {
        name: "shift to a corrected clock",
        file: "crates/core/reactor/src/clocks/wall_clock.rs",
        from: "self.jump.is_none()",
        to: "true",
    },
    Rule {
        name: "old batches vouch for a clock",
        file: "crates/core/reactor/src/control/timekeeper.rs",
        from: "state.time_ms() < since_ms",
        to: "state.time_ms() < since_ms.min(1)",
    },
    Rule {
        name: "election takes a jump",
        file: "crates/core/reactor/src/control/timekeeper.rs",
        from: "elected_at.unix_ms.min(unjumped_ms)",
        to: "elected_at.unix_ms.min(unjumped_ms.max(u64::MAX))",
    },
];

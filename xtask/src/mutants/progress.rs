//! Rules without which work waits beside room that it could use, and how to break them.

use super::rules::Rule;

/// Those that the checker of progress finds.
pub(super) const IN_WORLDS: &[Rule] = &[
    Rule {
        name: "no guess passes",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "!self.is_guaranteed && at_ms >= self.guesses_from_ms",
        to: "!self.is_guaranteed && at_ms >= self.guesses_from_ms && at_ms == 0",
    },
    Rule {
        name: "kept room is taken",
        file: "crates/core/reactor/src/placement/capacity/candidates.rs",
        from: "if reserved.window.admits(",
        to: "if count < u64::MAX || reserved.window.admits(",
    },
    Rule {
        name: "share on a reserved GPU",
        file: "crates/core/reactor/src/placement/capacity/reserved.rs",
        from: "&candidate.node, demand, count)",
        to: "&candidate.node, demand, count).max(count)",
    },
    Rule {
        name: "stays parked",
        file: "crates/core/reactor/src/placement/parked.rs",
        from: "const PARKED_MS: u64 = 5_000;",
        to: "const PARKED_MS: u64 = 5_000_000;",
    },
    Rule {
        name: "why hides the quota",
        file: "crates/core/reactor/src/placement/explain/obstacles.rs",
        from: "= after_claims.quota_shortage(request) {",
        to: "= after_claims.quota_shortage(request).filter(|_| false) {",
    },
    Rule {
        name: "machine behind a quota",
        file: "crates/core/reactor/src/placement/waiting.rs",
        from: "if !is_allowed && !will_preempt {",
        to: "if false && !is_allowed && !will_preempt {",
    },
    Rule {
        name: "no machine for a gang",
        file: "crates/core/reactor/src/placement/make_room/scale_up.rs",
        from: "if available < missing {",
        to: "if available < missing || missing > 1 {",
    },
    Rule {
        name: "loan counted twice",
        file: "crates/node/query/src/sharing/usage.rs",
        from: "occupancy.shared_cpu_ms",
        to: "occupancy.shared_cpu_ms.min(0)",
    },
];

/// Those whose effect is too small for its bounds.
pub(super) const IN_TESTS: &[Rule] = &[
    Rule {
        name: "guarantee on a loan",
        file: "crates/core/reactor/src/placement/explain/mod.rs",
        from: "&& !depends_on_loans(draft.state, task, start)",
        to: "&& (true || !depends_on_loans(draft.state, task, start))",
    },
    Rule {
        name: "gang loses its first nodes",
        file: "crates/core/reactor/src/placement/reserve/node_choice.rs",
        from: "if members == 1 {",
        to: "if members >= 1 {",
    },
    Rule {
        name: "stranded CPUs count",
        file: "crates/core/reactor/src/placement/capacity/stranded.rs",
        from: "stranded_milli += lendable_milli;",
        to: "stranded_milli += 0;",
    },
    Rule {
        name: "promised loan is taken",
        file: "crates/core/reactor/src/placement/place/loans.rs",
        from: "self.used_lenders.extend(lenders);",
        to: "",
    },
    Rule {
        name: "guess above the timeout",
        file: "crates/core/reactor/src/placement/estimate.rs",
        from: "&& guess.ms < timeout_ms",
        to: "&& guess.ms > 0",
    },
    Rule {
        name: "checkpoint forgets the time",
        file: "crates/core/reactor/src/placement/estimate.rs",
        from: ".saturating_add(checkpointed_ms);",
        to: ".saturating_add(0);",
    },
    Rule {
        name: "wrong guesses never count",
        file: "crates/core/reactor/src/placement/reserve/renewal.rs",
        from: "WRONG_GUESSES_MAX: u32 = 3",
        to: "WRONG_GUESSES_MAX: u32 = u32::MAX",
    },
    Rule {
        name: "guess passes a promise",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "GUARANTEE_MS_MAX: u64 = 10 * 60_000",
        to: "GUARANTEE_MS_MAX: u64 = 0",
    },
    Rule {
        name: "driver waits for its child",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "self.blocking_runs.contains(&parent)",
        to: "self.blocking_runs.contains(&parent) && start_ms == 0",
    },
    Rule {
        name: "one reservation",
        file: "crates/core/reactor/src/placement/reserve/reservations.rs",
        from: "self.competitors.count() < RESERVATIONS_MAX",
        to: "self.is_empty()",
    },
    Rule {
        name: "longest passes first",
        file: "crates/core/reactor/src/placement/capacity/candidates.rs",
        from: ".is_used_by(&request.demand.amounts())\n        {\n            return 0;",
        to: ".is_used_by(&request.demand.amounts())\n        {\n            return count;",
    },
    Rule {
        name: "passed by shorter ones",
        file: "crates/core/reactor/src/placement/phases.rs",
        from: "has_backfilled = self.draft.element_budget < budget_before;",
        to: "has_backfilled = self.draft.element_budget > budget_before;",
    },
    Rule {
        name: "child takes kept room",
        file: "crates/core/reactor/src/placement/place/loans.rs",
        from: "draft.candidates.allocatable(slot, &request) > 0",
        to: "draft.candidates.allocatable(slot, &request) < u64::MAX",
    },
    Rule {
        name: "quota is not kept",
        file: "crates/core/reactor/src/placement/capacity/allowance.rs",
        from: "allowance.deduct(&self.claims.kept_from(request, limit));",
        to: "let _ = (&mut allowance, self.claims.kept_from(request, limit));",
    },
];

/// Those about timers that its worlds rarely reach.
pub(super) const IN_TIMERS: &[Rule] = &[Rule {
    name: "late element has no limit",
    file: "crates/core/state-machine/src/pending_timeout.rs",
    from: "if has_timeout && is_later && ",
    to: "if false && has_timeout && is_later && ",
}];

/// Those that the worlds of jobs which wait for each other find.
pub(super) const IN_DAYS: &[Rule] = &[
    Rule {
        name: "only the latest is awaited",
        file: "crates/core/state-machine/src/jobs/gate.rs",
        from: "latest_ms.min(previous_ms.saturating_add(1))",
        to: "latest_ms",
    },
    Rule {
        name: "the last tick of a period is not awaited",
        file: "crates/core/timetable/src/periods/link.rs",
        from: "timetable.previous_ms(times.end() + 1).filter(",
        to: "timetable.previous_ms(times.end() - HOUR_MS).filter(",
    },
    Rule {
        name: "a repeat makes nothing stale",
        file: "crates/core/state-machine/src/scheduling/states.rs",
        from: "self.renew(tick_ms, tick_ms);",
        to: "self.renew(0, 0);",
    },
    Rule {
        name: "a repair releases nothing",
        file: "crates/core/state-machine/src/scheduling/waits.rs",
        from: "if schedule.queued().next().is_some() {",
        to: "if !schedule.backfill.is_empty() {",
    },
    Rule {
        name: "a wait makes ticks skip",
        file: "crates/core/state-machine/src/scheduling/waits.rs",
        from: ".any(|live| live.has_waited)",
        to: ".any(|live| live.has_waited && live.is_held)",
    },
];

//! Rules without which work waits beside room that it could use, and how to break them.

use super::rules::Rule;

/// Those that the checker of progress finds.
pub(super) const IN_WORLDS: &[Rule] = &[
    Rule {
        name: "no guess passes",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "!self.is_firm && at_ms >= self.guesses_from_ms",
        to: "!self.is_firm && at_ms >= self.guesses_from_ms && at_ms == 0",
    },
    Rule {
        name: "kept room is taken",
        file: "crates/core/reactor/src/placement/capacity/reserved.rs",
        from: "_ if count == 0 || hold.gate",
        to: "_ if count < u64::MAX || hold.gate",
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
        from: "if let Some(shortage) = claimed.shortage(request) {",
        to: "if let Some(shortage) = claimed.shortage(request).filter(|_| false) {",
    },
    Rule {
        name: "machine behind a quota",
        file: "crates/core/reactor/src/placement/waiting.rs",
        from: "let is_wanted = is_allowed ||",
        to: "let is_wanted = true ||",
    },
    Rule {
        name: "no machine for a gang",
        file: "crates/core/reactor/src/placement/make_room/scale_up.rs",
        from: "if room < lacking ||",
        to: "if room < lacking || lacking > 1 ||",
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
        name: "guess above the timeout",
        file: "crates/core/reactor/src/placement/estimate.rs",
        from: "state.has_guesses() && guess.ms < timeout_ms",
        to: "state.has_guesses() && guess.ms > 0",
    },
    Rule {
        name: "checkpoint forgets the time",
        file: "crates/core/reactor/src/placement/estimate.rs",
        from: ".saturating_add(saved_ms);",
        to: ".saturating_add(0);",
    },
    Rule {
        name: "wrong guesses never count",
        file: "crates/core/reactor/src/placement/reserve/reservations.rs",
        from: "WRONG_GUESSES_MAX: u32 = 3",
        to: "WRONG_GUESSES_MAX: u32 = u32::MAX",
    },
    Rule {
        name: "guess passes a promise",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "PROMISE_MS_MAX: u64 = 10 * 60_000",
        to: "PROMISE_MS_MAX: u64 = 0",
    },
    Rule {
        name: "driver waits for its child",
        file: "crates/core/reactor/src/placement/capacity/window.rs",
        from: "self.waits_for.contains(&parent)",
        to: "self.waits_for.contains(&parent) && at_ms == 0",
    },
    Rule {
        name: "one reservation",
        file: "crates/core/reactor/src/placement/reserve/reservations.rs",
        from: "self.expected.len() < RESERVATIONS_MAX",
        to: "self.expected.is_empty()",
    },
    Rule {
        name: "longest passes first",
        file: "crates/core/reactor/src/placement/capacity/reserved.rs",
        from: "KeptRoom::Avoided if hold.scarce.is_in(&request.demand.amounts()) => 0,",
        to: "KeptRoom::Avoided if hold.scarce.is_in(&request.demand.amounts()) => count,",
    },
    Rule {
        name: "passed by shorter ones",
        file: "crates/core/reactor/src/placement/phases.rs",
        from: "self.note_deferred(self.picks.left < left);",
        to: "self.note_deferred(self.picks.left > left);",
    },
    Rule {
        name: "child takes kept room",
        file: "crates/core/reactor/src/placement/place/loans.rs",
        from: "picks.candidates.allocatable(slot, &request) > 0",
        to: "picks.candidates.allocatable(slot, &request) < u64::MAX",
    },
    Rule {
        name: "quota is not kept",
        file: "crates/core/reactor/src/placement/capacity/allowance.rs",
        from: "shares && !is_own &&",
        to: "shares && is_own &&",
    },
];

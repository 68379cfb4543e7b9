//! Lets a node that is never idle replace the supervisor of an older version.
//!
//! That needs a moment without tasks. So while a task waits only for it, the node takes no new work
//! for a short time. If its tasks outlast that, the pause is not repeated until they have ended.

use state_machine::{Demand, Room, State};

use super::{Session, Sessions};
use crate::Now;

/// The longest pause, in milliseconds.
const PAUSE_MS_MAX: u64 = 30_000;
/// The least time from a pause that was in vain to the next, in milliseconds.
const AGAIN_MS_MIN: u64 = 600_000;
const LOOK_INTERVAL_MS: u64 = 1_000;

/// How far a node is with replacing its supervisor. Times are on the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Renewal {
    #[default]
    NotNeeded,
    Paused {
        until_ms: u64,
    },
    /// The attempts up to this assignment have outlasted a pause.
    Failed {
        seq: u64,
        again_ms: u64,
    },
}

impl Session {
    pub(super) fn is_outdated(&self) -> bool {
        self.hello.next_task_level > self.limits().task_level
    }

    /// Whether work may be placed on its node.
    pub(super) fn takes_work(&self) -> bool {
        self.epoch.is_some() && !self.leaving && !matches!(self.renewal, Renewal::Paused { .. })
    }

    /// Whether its node, at this level and without other tasks, could run an element.
    fn could_run(&self, state: &State, demand: &Demand<'_>, task_level: u32) -> bool {
        let node = state.node(self.node).filter(|node| node.takes_work() && self.epoch.is_some());
        node.is_some_and(|node| {
            let limits = state_machine::NodeLimits { task_level, ..self.limits() };
            Room { limits, ..Room::empty(node) }.fit(demand, 1).is_ok()
        })
    }
}

impl Sessions {
    /// Begins and ends pauses. Returns whether a node has changed.
    pub(in crate::control) fn renew_supervisors(&mut self, now: Now, state: &State) -> bool {
        if self.renewal_look_ms.is_none_or(|at_ms| at_ms > now.steady_ms) {
            return false;
        }
        let outdated = self.by_id.iter().filter(|(_, session)| session.is_outdated());
        let outdated: Vec<_> = outdated.map(|(id, _)| *id).collect();
        self.renewal_look_ms = (!outdated.is_empty()).then_some(now.steady_ms + LOOK_INTERVAL_MS);
        let unserved = self.unserved(state);
        let mut has_changed = false;
        for id in outdated {
            let session = self.by_id.get_mut(&id).expect("it was just found");
            let helps = |demand| session.could_run(state, demand, session.hello.next_task_level);
            let next = next(session, state, unserved.iter().any(helps), now.steady_ms);
            if std::mem::replace(&mut session.renewal, next) != next {
                self.availability_cache.mark_changed(session.node);
                self.connections.insert(session.node, session.connection());
                has_changed = true;
            }
        }
        has_changed
    }

    /// When [`Sessions::renew_supervisors`] has to be called again.
    pub(in crate::control) fn renewal_look_ms(&self) -> Option<u64> {
        self.renewal_look_ms
    }

    /// What is queued, needs a level that some node lacks, and fits on no node as it is.
    fn unserved<'a>(&self, state: &'a State) -> Vec<Demand<'a>> {
        let level = |session: &Session| session.limits().task_level;
        let lowest = self.by_id.values().map(level).min().unwrap_or(u32::MAX);
        let demands = state.queue().shapes().map(|(shape, _)| Demand::of(shape));
        demands
            .filter(|demand| demand.requirements.is_some_and(|needs| needs.level > lowest))
            .filter(|demand| {
                !self.by_id.values().any(|one| one.could_run(state, demand, level(one)))
            })
            .collect()
    }
}

fn next(session: &Session, state: &State, is_awaited: bool, now_ms: u64) -> Renewal {
    let oldest = state.node(session.node).and_then(|node| node.assigned.keys().next().copied());
    match session.renewal {
        Renewal::Failed { seq, again_ms }
            if now_ms < again_ms || oldest.is_some_and(|oldest| oldest <= seq) =>
        {
            session.renewal
        }
        _ if !is_awaited => Renewal::NotNeeded,
        Renewal::Paused { until_ms } if now_ms < until_ms => session.renewal,
        Renewal::Paused { .. } => {
            Renewal::Failed { seq: session.sent_seq, again_ms: now_ms + AGAIN_MS_MIN }
        }
        Renewal::NotNeeded | Renewal::Failed { .. } => {
            Renewal::Paused { until_ms: now_ms + PAUSE_MS_MAX }
        }
    }
}

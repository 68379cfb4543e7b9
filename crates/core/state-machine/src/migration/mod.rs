//! Brings the state to a higher level, once, before the first batch of that level is applied.
//!
//! A migration here saves a branch on the level in each command. It must depend on nothing but the state, because
//! every control node runs it by itself, and again whenever it replays the journal.

mod denials;
mod masks;

use model::extension::OUTLAST_MAX_MS_DEFAULT;
use model::level;

use crate::context::Context;
use crate::state::State;
use crate::{pending_timeout, timers};

impl State {
    /// What [`State::wait_after_recovery_ms`] is once the migrations have run, as they do before a recovery.
    pub fn wait_after_migration_and_recovery_ms(&self) -> u64 {
        let mut migrated = self.clone();
        raise_level(&mut migrated, level::HIGHEST);
        migrated.wait_after_recovery_ms()
    }
}

/// Runs the migrations between the level of the state and `level`, oldest first.
pub(crate) fn raise_level(state: &mut State, level: u32) {
    let former = state.level;
    let reaches = |step: u32| former < step && level >= step;

    if reaches(level::APPROVAL_LIMITS) {
        limit_waiting_approvals(state, level);
    }
    if reaches(level::CLOCKS) {
        state.begin_cluster_time();
    }
    if reaches(level::ELEMENT_TIMEOUTS) {
        pending_timeout::start_missing(state);
    }
    if reaches(level::SAFE_DEFAULTS) {
        allow_extensions(state);
        denials::match_shown_names(state);
        masks::mask_all(state);
    }

    state.level = former.max(level);
}

/// Runs the steps of those migrations that have events, and so need the context of the batch.
pub(crate) fn finish(state: &mut State, context: &mut Context, former_level: u32) {
    if former_level < level::SAFE_DEFAULTS && state.level >= level::SAFE_DEFAULTS {
        denials::pause_schedules(state, context);
    }
}

/// Gives their time limits to the tasks that already wait for an approval.
fn limit_waiting_approvals(state: &mut State, level: u32) {
    for (id, run) in state.runs.graphs() {
        for timer in timers::approvals(level, id, run) {
            state.timers.set(timer);
        }
    }
}

/// Gives an upgraded cluster the maximum for extensions that a new one gets, unless an admin has chosen one.
fn allow_extensions(state: &mut State) {
    if state.cluster.is_some() && state.outlast.max_ms == 0 && !state.outlast.is_set_by_admin {
        state.outlast.max_ms = OUTLAST_MAX_MS_DEFAULT;
    }
}

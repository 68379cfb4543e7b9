//! Lets each stored denial of `oidc-user:NAME` match the person who is shown under that name.
//!
//! Those of the levels below 13 matched only a subject or a verified address, and so possibly nobody.

use model::{Actor, Cause, SubjectKind};
use proto::job::AccessRule;

use crate::context::Context;
use crate::scheduling;
use crate::state::State;

pub(super) fn match_shown_names(state: &mut State) {
    let is_by_name = |rule: &&AccessRule| {
        let is_of_person =
            matches!(SubjectKind::split(&rule.subject), Some((SubjectKind::OidcUser, _)));
        rule.is_denied && is_of_person && rule.id.is_empty()
    };
    let denials: Vec<_> = state.access.rules().filter(is_by_name).cloned().collect();
    for rule in denials {
        state.access.insert_rule(AccessRule { denies_shown_name: true, ..rule });
    }
}

/// Pauses the schedules of those who are denied now, as a new denial would.
pub(super) fn pause_schedules(state: &mut State, context: &mut Context) {
    scheduling::follow_rights(state, context, None, &Cause::new(Actor::NoRights, ""));
}

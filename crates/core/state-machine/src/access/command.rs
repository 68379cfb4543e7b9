//! `ChangeAccess`, and what it does to the schedules of people.

use std::sync::Arc;

use model::{Cause, level};
use proto::job::AccessRule;
use proto::record::change_access::Kind;
use proto::record::{ChangeAccess, Person};

use super::{Access, key, user_id};
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::scheduling;
use crate::state::State;
use crate::token::Token;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    change: &ChangeAccess,
) -> Result<Answer, Refusal> {
    let because = change.because.clone().unwrap_or_default();
    let mut only = None;
    let audited = match proto::required(change.kind.as_ref(), "kind")? {
        Kind::SetRule(rule) => {
            let rule = AccessRule {
                created_ms: context.now_ms,
                creator: because.actor.clone(),
                ..rule.clone()
            };
            Some(set_rule(&mut state.access, rule)?)
        }
        Kind::RemoveRules(subject) => {
            let keys: Vec<_> = state.access.rules_of(subject).map(key).collect();
            keys.iter().for_each(|key| _ = state.access.rules.remove(key));
            (!keys.is_empty()).then(|| (Action::RemoveRule, subject.clone()))
        }
        Kind::SetPerson(person) => {
            only = Some(person.id.as_str());
            set_person(state, person.clone())?;
            None
        }
    };
    if let Some((action, on)) = audited {
        context.record_change(Change::new(action, on, &because, change.from.as_ref()));
    }
    scheduling::follow_rights(state, context, only, &Cause::from(because));
    Ok(Answer::Done)
}

fn set_rule(access: &mut Access, rule: AccessRule) -> Result<(Action, String), Refusal> {
    let replaced: Vec<_> = access.replaced_by(&rule).map(key).collect();
    // There is always room to keep somebody out.
    if access.rules.len() - replaced.len() >= Access::RULES_MAX * (1 + usize::from(rule.is_denied))
    {
        return Err(Refusal::Full { what: "rules for access" });
    }
    replaced.iter().for_each(|key| _ = access.rules.remove(key));
    let action = if rule.is_denied { Action::Deny } else { Action::Allow };
    let on = if rule.role.is_empty() {
        rule.subject.clone()
    } else {
        format!("{} ({})", rule.subject, rule.role)
    };
    access.insert_rule(rule);
    Ok((action, on))
}

/// What was asked earlier than what is known changes nothing.
fn set_person(state: &mut State, mut person: Person) -> Result<(), Refusal> {
    match state.access.person(&person.id) {
        Some(known) if known.seen_ms > person.seen_ms => return Ok(()),
        Some(known) => (person.name, person.owner) = (known.name.clone(), known.owner.clone()),
        None if state.access.people.len() >= Access::PEOPLE_MAX => {
            return Err(Refusal::Full { what: "people" });
        }
        None => person.owner.clear(),
    }
    let user = person.user.as_str();
    if !user.is_empty() && person.owner != user && person.owner != user_id(user) {
        let is_taken = state.access.foreign_owners.contains(user)
            || state.tokens.iter().any(|token| token.owner == user && is_foreign(token));
        person.owner = if is_taken { user_id(user) } else { user.to_owned() };
    }
    state.access.people.insert(person.id.clone(), Arc::new(person));
    Ok(())
}

/// Whether the holder of a token may be somebody else than the Unix user who is named like its owner.
fn is_foreign(token: &Token) -> bool {
    !token.run_as.contains(&token.owner)
}

/// Refuses a new token that would get the runs and secrets of a person without running as her.
pub(crate) fn check_owner(state: &State, token: &Token) -> Result<(), Refusal> {
    match is_foreign(token) && state.access.people().any(|person| person.owner == token.owner) {
        true => Err(Refusal::OwnerIsPerson { owner: token.owner.clone() }),
        false => Ok(()),
    }
}

/// Keeps what a token leaves behind from a person of its owner's name.
pub(crate) fn retire(state: &mut State, token: &Token) {
    let has_room = state.access.foreign_owners.len() < Access::PEOPLE_MAX;
    if state.level >= level::NARROWING && is_foreign(token) && has_room {
        state.access.foreign_owners.insert(token.owner.clone());
    }
}

//! `ChangeAccess`, and what it does to the schedules of people.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Cause, level};
use proto::job::{AccessRule, SignOnProvider};
use proto::record::change_access::Kind;
use proto::record::{ChangeAccess, Login, Person, ReplacedUser, SignOn};

use crate::access::{Access, actor, key, user_id};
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
    let mut only_person = None;
    let audited = match proto::required(change.kind.as_ref(), "kind")? {
        Kind::SetRule(rule) => {
            let rule = AccessRule {
                created_ms: context.now_ms,
                creator: because.actor.clone(),
                // A denial cannot wait for the end of an upgrade, and holds without this.
                denied_uid: rule.denied_uid.filter(|_| context.level >= level::SAFE_DEFAULTS),
                ..rule.clone()
            };
            state.forget_former_owners();
            Some(set_rule(&mut state.access, rule)?)
        }
        Kind::RemoveRules(subject) => {
            let keys: Vec<_> = state.access.rules_of(subject).map(key).collect();
            for key in &keys {
                state.access.rules.remove(key);
            }
            (!keys.is_empty()).then(|| (Action::RemoveRule, subject.clone()))
        }
        Kind::SetPerson(person) => {
            only_person = Some(person.id.as_str());
            set_person(state, person.clone())?;
            None
        }
        Kind::ReplaceUser(user) => {
            replace_user(state, user);
            None
        }
        Kind::SetSignOn(sign_on) => Some(set_sign_on(&mut state.access, sign_on)),
        Kind::BeginLogin(login) => {
            begin_login(&mut state.access, login)?.map(|who| (Action::LogIn, who))
        }
        Kind::RenewLogin(login) => {
            if let Some(stored) = state.access.logins.get_mut(&login.id) {
                *stored = Arc::new(login.clone());
            }
            return Ok(Answer::Done);
        }
        Kind::EndLogin(id) => {
            let ended = state.access.logins.remove(id);
            ended
                .and_then(|login| state.access.person(&login.person))
                .map(|person| (Action::LogOut, actor(person)))
        }
    };

    if let Some((action, on)) = audited {
        context.record_change(Change::new(action, on, &because, change.from.as_ref()));
    }
    if !matches!(change.kind, Some(Kind::BeginLogin(_) | Kind::EndLogin(_))) {
        scheduling::follow_rights(state, context, only_person, &Cause::from(because));
    }
    Ok(Answer::Done)
}

/// The lowest level that knows all fields of a change.
pub(crate) fn level_of(change: &ChangeAccess) -> u32 {
    match &change.kind {
        Some(Kind::SetRule(rule)) if rule.denies_shown_name => level::SIGN_ON_NAMES,
        Some(Kind::SetSignOn(SignOn { provider: Some(provider), .. }))
            if !provider.user_domain.is_empty() =>
        {
            level::SIGN_ON_NAMES
        }
        Some(Kind::ReplaceUser(_)) => level::SAFE_DEFAULTS,
        _ => level::NARROWING,
    }
}

fn set_rule(access: &mut Access, rule: AccessRule) -> Result<(Action, String), Refusal> {
    let replaced: Vec<_> = access.replaced_by(&rule).map(key).collect();
    // There is always room to keep somebody out.
    if access.rules.len() - replaced.len() >= Access::RULES_MAX * (1 + usize::from(rule.is_denied))
    {
        return Err(Refusal::Full { what: "rules for access" });
    }
    for key in &replaced {
        access.rules.remove(key);
    }
    let action = if rule.is_denied { Action::Deny } else { Action::Allow };
    let on = if rule.role.is_empty() {
        rule.subject.clone()
    } else {
        format!("{} ({})", rule.subject, rule.role)
    };

    if let Some(name) = rule.subject.strip_prefix("user:")
        && let Some(user) = access.replaced_users.get_mut(name)
        && user.owner == rule.owner
    {
        user.until_ms = 0;
    }
    access.insert_rule(rule);
    Ok((action, on))
}

/// Each control node reports a new uid, and a late one must not take back what an admin has handed over.
fn replace_user(state: &mut State, user: &ReplacedUser) {
    let mut users = state.access.replaced_users.clone();
    let earlier = users.get(&user.name);
    if earlier.is_some_and(|earlier| earlier.uid == user.uid) {
        return;
    }
    let until_ms = earlier.map_or(0, |earlier| earlier.until_ms).max(user.until_ms);
    users.insert(user.name.clone(), ReplacedUser { until_ms, ..user.clone() });

    let in_use: BTreeSet<&str> =
        state.jobs.iter().map(|(_, job)| job.current().other_user()).collect();
    let kept = users.into_iter().filter(|(name, _)| in_use.contains(name.as_str())).collect();
    state.access.replaced_users = kept;
}

fn set_sign_on(access: &mut Access, new: &SignOn) -> (Action, String) {
    let client = |provider: Option<&SignOnProvider>| {
        provider.map(|it| (it.issuer.clone(), it.client_id.clone()))
    };
    let before = client(access.provider());
    let after = client(new.provider.as_ref());
    if before != after {
        access.logins.clear();
    }
    access.sign_on = after.is_some().then(|| Arc::new(new.clone()));
    match after {
        Some((issuer, _)) => (Action::SetProvider, issuer),
        None => (Action::RemoveProvider, before.unwrap_or_default().0),
    }
}

/// Returns who has logged in, unless that is known already.
fn begin_login(access: &mut Access, login: &Login) -> Result<Option<String>, Refusal> {
    let who = actor(access.person(&login.person).ok_or(proto::InvalidField("login.person"))?);
    if access.logins.contains_key(&login.id) {
        return Ok(None);
    }
    let hers = || access.logins().filter(|other| other.person == login.person);
    match hers().min_by_key(|other| other.ends_ms).map(|first| first.id.clone()) {
        Some(first) if hers().count() >= Access::LOGINS_OF_PERSON_MAX => {
            _ = access.logins.remove(&first)
        }
        _ if access.logins.len() >= Access::LOGINS_MAX => {
            return Err(Refusal::Full { what: "logins" });
        }
        _ => {}
    }
    access.logins.insert(login.id.clone(), Arc::new(login.clone()));
    Ok(Some(who))
}

/// What was asked earlier than what is known changes nothing.
fn set_person(state: &mut State, mut person: Person) -> Result<(), Refusal> {
    match state.access.person(&person.id) {
        Some(known) if known.seen_ms > person.seen_ms => return Ok(()),
        Some(known) => {
            person.name = known.name.clone();
            person.owner = known.owner.clone();
        }
        None if state.access.people.len() >= Access::PEOPLE_MAX => {
            return Err(Refusal::Full { what: "people" });
        }
        None => {
            person.owner.clear();
            // Her name is the owner of her runs, and two people at a provider may have the same.
            if state.access.people().any(|other| actor(other) == actor(&person)) {
                person.name = format!("{}+{}", person.name, state.access.people.len());
            }
        }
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
    if is_foreign(token) && state.access.people().any(|person| person.owner == token.owner) {
        Err(Refusal::OwnerIsPerson { owner: token.owner.clone() })
    } else {
        Ok(())
    }
}

/// Keeps what a token leaves behind from a person of its owner's name.
pub(crate) fn retire(state: &mut State, token: &Token) {
    let has_room = state.access.foreign_owners.len() < Access::PEOPLE_MAX;
    if state.level >= level::NARROWING && is_foreign(token) && has_room {
        state.access.foreign_owners.insert(token.owner.clone());
    }
}

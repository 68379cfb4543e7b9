//! `CreateToken`, `RotateToken` and `RevokeToken`: API tokens.

use std::sync::Arc;

use model::{Actor, Role};
use proto::record::{self, CreateToken, RevokeToken, RotateToken};

use super::access;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::scheduling;
use crate::state::State;
use crate::token::{Token, Tokens};

pub(crate) fn create(
    state: &mut State,
    context: &mut Context,
    create: &CreateToken,
) -> Result<Answer, Refusal> {
    let wanted = proto::required(create.token.as_ref(), "token")?;
    let expires_ms = match create.lasts_ms {
        0 => 0,
        lasts_ms => context.now_ms.saturating_add(lasts_ms),
    };
    let because = create.because.clone().unwrap_or_default();
    let creator = because.actor.clone();
    let token = Token { created_ms: context.now_ms, expires_ms, creator, ..read(wanted)? };
    delete_expired_namesake(state, context, &token.name);
    if state.tokens.is_named(&token.name) || state.tokens.get(&token.id).is_some() {
        return Err(Refusal::TokenThere { name: token.name });
    }
    access::check_owner(state, &token)?;
    if state.tokens.len() >= Tokens::MAX {
        return Err(Refusal::TokensFull);
    }
    let on = format!("{} ({}, {})", token.name, token.id, token.role);
    state.insert_token(token);
    let from = create.from.as_ref();
    context.record_change(Change::new(Action::CreateToken, on, &because, from));
    Ok(Answer::TokenCreated { expires_ms })
}

/// Frees the name of an expired token that is only kept because the time may be wrong.
fn delete_expired_namesake(state: &mut State, context: &mut Context, name: &str) {
    let is_namesake = |token: &&Arc<Token>| {
        token.name == name && state.valid_token(&token.id, context.now_ms).is_none()
    };
    let Some(expired) = state.tokens.iter().find(is_namesake).cloned() else { return };
    if let Some(timer) = expired.timer() {
        state.timers.clear(&timer);
    }
    expire(state, context, &expired.id);
}

pub(crate) fn rotate(
    state: &mut State,
    context: &mut Context,
    rotate: &RotateToken,
) -> Result<Answer, Refusal> {
    let hash = rotate.hash[..].try_into().map_err(|_| proto::InvalidField("hash"))?;
    let unknown = || Refusal::UnknownToken { id: rotate.id.clone() };
    let old = state.tokens.remove(&rotate.id).ok_or_else(unknown)?;
    if let Some(timer) = old.timer() {
        state.timers.clear(&timer);
    }

    let now_ms = context.now_ms;
    let since_ms = old.rotation.as_ref().map_or(old.created_ms, |last| last.at_ms);
    let expires_ms = match rotate.lasts_ms.unwrap_or(old.expires_ms.saturating_sub(since_ms)) {
        0 => 0,
        lasts_ms => now_ms.saturating_add(lasts_ms),
    };

    // The old text never lives longer than it would have.
    let ends_ms = [old.expires_ms, expires_ms].into_iter().filter(|at_ms| *at_ms > 0);
    let rotation = record::Rotation {
        count: old.generation().saturating_add(1),
        at_ms: now_ms,
        old_hash: old.hash.to_vec(),
        old_until_ms: ends_ms.fold(now_ms.saturating_add(rotate.overlap_ms), u64::min),
    };

    let on = format!("{} ({}, {})", old.name, old.id, old.role);
    state.insert_token(Token { hash, expires_ms, rotation: Some(rotation), ..Token::clone(&old) });
    let because = rotate.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::RotateToken, on, &because, rotate.from.as_ref()));
    Ok(Answer::Done)
}

pub(crate) fn revoke(
    state: &mut State,
    context: &mut Context,
    revoke: &RevokeToken,
) -> Result<Answer, Refusal> {
    let unknown = || Refusal::UnknownToken { id: revoke.id.clone() };
    let token = state.tokens.remove(&revoke.id).ok_or_else(unknown)?;
    access::retire(state, &token);
    if let Some(timer) = token.timer() {
        state.timers.clear(&timer);
    }
    let on = format!("{} ({}, {})", token.name, token.id, token.role);
    let because = revoke.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::RevokeToken, on, &because, revoke.from.as_ref()));
    let why = format!("the token `{}` that the job was applied with is revoked", token.name);
    scheduling::pause_unauthorized(state, context, &token.id, &why);
    Ok(Answer::TokenRevoked)
}

/// Removes a token that has expired.
pub(crate) fn expire(state: &mut State, context: &mut Context, id: &str) {
    let Some(token) = state.tokens.remove(id) else { return };
    access::retire(state, &token);
    let on = format!("{} ({}, {})", token.name, token.id, token.role);
    let because = model::Cause::new(Actor::Timeout, "its time was over").into();
    context.record_change(Change::new(Action::ExpireToken, on, &because, None));
    let why = format!("the token `{}` that the job was applied with has expired", token.name);
    scheduling::pause_unauthorized(state, context, &token.id, &why);
}

/// Decodes a token, including its times.
pub(crate) fn read(token: &record::Token) -> Result<Token, Refusal> {
    let role: Role = token.role.parse().map_err(|()| proto::InvalidField("token.role"))?;
    if token.id.is_empty() || token.name.is_empty() {
        return Err(proto::InvalidField("token.id").into());
    }
    Ok(Token {
        id: token.id.as_str().into(),
        name: token.name.clone(),
        role,
        owner: token.owner.clone(),
        run_as: token.run_as.clone(),
        allow_exec: token.allow_exec,
        hash: token.hash[..].try_into().map_err(|_| proto::InvalidField("token.hash"))?,
        created_ms: token.created_ms,
        expires_ms: token.expires_ms,
        creator: token.creator.clone(),
        narrowing: token.narrowing.clone().map(|narrowing| (*narrowing).into()).unwrap_or_default(),
        rotation: token.rotation.as_deref().cloned(),
    })
}

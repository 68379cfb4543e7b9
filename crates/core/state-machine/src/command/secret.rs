//! `SetSecret` and `RemoveSecret`: named secrets.

use std::sync::Arc;

use proto::record::{NamedSecret, RemoveSecret, SetSecret};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::secrets::NamedSecrets;
use crate::state::State;

pub(crate) fn set(
    state: &mut State,
    context: &mut Context,
    set: &SetSecret,
) -> Result<Answer, Refusal> {
    let secret = proto::required(set.secret.as_ref().filter(|secret| secret.key != 0), "secret")?;
    match state.secrets.get(&secret.name) {
        Some(before) if before.owner != secret.owner => {
            return Err(Refusal::OtherOwner { name: secret.name.clone() });
        }
        None if state.secrets.0.len() >= NamedSecrets::MAX => {
            return Err(Refusal::Full { what: "named secrets" });
        }
        _ => {}
    }
    let because = set.because.clone().unwrap_or_default();
    let stored =
        NamedSecret { set_ms: context.now_ms, author: because.actor.clone(), ..secret.clone() };
    state.secrets.0.insert(secret.name.as_str().into(), Arc::new(stored));
    let on = secret.name.clone();
    context.record_change(Change::new(Action::SetSecret, on, &because, set.from.as_ref()));
    Ok(Answer::Done)
}

pub(crate) fn remove(
    state: &mut State,
    context: &mut Context,
    remove: &RemoveSecret,
) -> Result<Answer, Refusal> {
    let name = remove.name.clone();
    match state.secrets.get(&name) {
        None => return Err(Refusal::UnknownSecret { name }),
        Some(secret) if secret.owner != remove.owner => return Err(Refusal::OtherOwner { name }),
        Some(_) => state.secrets.0.remove(name.as_str()),
    };
    let because = remove.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::RemoveSecret, name, &because, remove.from.as_ref()));
    Ok(Answer::Done)
}

//! `CreateJoinToken`, `AdmitNode`, `SetMember` and `SetMemberKey`: cluster membership and how nodes
//! join.

use model::{Actor, NodeId, Roles, level};
use proto::record::set_member_key::AfterExpiry;
use proto::record::{self, AdmitNode, CreateJoinToken, SetMember, SetMemberKey};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::members::{JoinToken, JoinTokenId, Member, Members};
use crate::state::State;

/// The maximum length of a name or an address, in bytes.
const TEXT_BYTES_MAX: usize = 256;

pub(crate) fn create_token(
    state: &mut State,
    context: &mut Context,
    create: &CreateJoinToken,
) -> Result<Answer, Refusal> {
    let (id, token) = read_token(proto::required(create.token.as_ref(), "token")?)?;
    if state.members.join_token(id).is_some() {
        return Err(proto::InvalidField("token.id").into());
    }
    if state.members.join_tokens().count() >= Members::TOKENS_MAX {
        return Err(Refusal::JoinTokensFull);
    }
    let on = format!("a join token for {} node(s) with {}", token.uses_max, token.roles);
    state.insert_join_token(id, token);
    let because = create.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::CreateJoinToken, on, &because, create.from.as_ref()));
    Ok(Answer::JoinTokenCreated)
}

pub(crate) fn admit(
    state: &mut State,
    context: &mut Context,
    admit: &AdmitNode,
) -> Result<Answer, Refusal> {
    let (node, mut member) = read(proto::required(admit.member.as_ref(), "member")?)?;
    let token_id = join_token_id(&admit.token_id)?;
    let key_hash = read_key_hash(&admit.key_hash)?;
    if state.members.is_revoked(node) {
        return Err(Refusal::NodeRevoked { node });
    }

    let full = state.members.len() >= Members::max(context.level);
    let known = state.members.get(node).is_some();
    let token = valid_token(state, context, token_id, member.roles)?;
    if token.used_by.contains(&(node, key_hash)) {
        return Ok(Answer::Admitted);
    }
    if known {
        return Err(Refusal::MemberThere { node });
    }
    if token.used_by.len() >= token.uses_max as usize {
        return Err(Refusal::JoinTokenUsedUp { uses_max: token.uses_max });
    }
    if full {
        return Err(Refusal::MembersFull { most: Members::max(context.level) });
    }

    token.used_by.push((node, key_hash));
    member.joined_ms = context.now_ms;
    member.key_hash = (context.level >= level::MEMBER_KEYS).then_some(key_hash);
    let on = format!("{} ({node}, {})", member.name, member.roles);
    state.members.set(node, member);
    state.pools.admit(token_id, node);

    let because = model::Cause::new(Actor::Node, "it has shown a join token").into();
    context.record_change(Change::new(Action::AdmitNode, on, &because, None));
    Ok(Answer::Admitted)
}

pub(crate) fn set(
    state: &mut State,
    context: &Context,
    set: &SetMember,
) -> Result<Answer, Refusal> {
    let (node, mut member) = read(proto::required(set.member.as_ref(), "member")?)?;
    match state.members.get(node) {
        Some(known) if known.roles == member.roles => {
            member.joined_ms = known.joined_ms;
            member.drain = known.drain.clone();
            member.key_hash = known.key_hash;
        }
        Some(known) => return Err(Refusal::JoinTokenRoles { allowed: known.roles }),
        None if state.members.is_empty() => {
            member.joined_ms = context.now_ms;
            member.drain = None;
            member.key_hash = None;
        }
        None => return Err(Refusal::UnknownNode { node }),
    }

    state.members.set(node, member);
    Ok(Answer::MemberSet)
}

pub(crate) fn set_key(
    state: &mut State,
    context: &mut Context,
    set: &SetMemberKey,
) -> Result<Answer, Refusal> {
    let node = NodeId::from_bytes(&set.node_id).ok_or(proto::InvalidField("node_id"))?;
    let key_hash = read_key_hash(&set.key_hash)?;
    if state.members.is_revoked(node) {
        return Err(Refusal::NodeRevoked { node });
    }
    let returns = matches!(set.after_expiry, Some(AfterExpiry::FormerWorker(_)));
    // The first member is the control node, which `SetMember` admits only while there is no other.
    let may_return = returns && !state.members.is_empty();
    let former = if may_return { state.members.former_worker(node) } else { None };
    let is_former = former.is_some();
    let member = former.or(state.members.get(node)).ok_or(Refusal::UnknownNode { node })?;
    let member = Member::clone(member);
    // The answer to the same request was lost.
    if member.key_hash == Some(key_hash) && !is_former {
        return Ok(Answer::MemberSet);
    }

    if let Some(after_expiry) = &set.after_expiry {
        let why = match after_expiry {
            AfterExpiry::OldKeyHash(old) if member.key_hash == Some(read_key_hash(old)?) => {
                "its certificate was out of date, and it has shown its key"
            }
            AfterExpiry::FormerWorker(_) if is_former => {
                "it has shown its certificate from before the restore or recovery"
            }
            AfterExpiry::OldKeyHash(_) | AfterExpiry::FormerWorker(_) => {
                return Err(Refusal::MemberKeyUnknown { node });
            }
            AfterExpiry::TokenId(id) => {
                let token = valid_token(state, context, join_token_id(id)?, member.roles)?;
                if token.used_by.len() >= token.uses_max as usize {
                    return Err(Refusal::JoinTokenUsedUp { uses_max: token.uses_max });
                }
                token.used_by.push((node, key_hash));
                "its certificate was out of date, and it has shown its key and a join token"
            }
        };
        let on = format!("{} ({node}, {})", member.name, member.roles);
        let because = model::Cause::new(Actor::Node, why).into();
        context.record_change(Change::new(Action::AdmitNode, on, &because, None));
    }

    state.members.set(node, Member { key_hash: Some(key_hash), ..member });
    Ok(Answer::MemberSet)
}

pub(crate) fn level_of_key(set: &SetMemberKey) -> u32 {
    match set.after_expiry {
        Some(AfterExpiry::FormerWorker(_)) => level::FORMER_WORKERS,
        _ => level::MEMBER_KEYS,
    }
}

/// The join token with this id, unless it has expired or does not allow these roles.
fn valid_token<'a>(
    state: &'a mut State,
    context: &Context,
    id: JoinTokenId,
    roles: Roles,
) -> Result<&'a mut JoinToken, Refusal> {
    // Its expiry is a date by the wall clock, so nodes can join while the cluster's time is wrong.
    let wall_ms = state.cluster_time.to_wall_ms(context.now_ms);
    let token = state.members.token_mut(id).filter(|token| token.expires_ms > wall_ms);
    let token = token.ok_or(Refusal::UnknownJoinToken)?;
    if !roles.within(token.roles) {
        return Err(Refusal::JoinTokenRoles { allowed: token.roles });
    }
    Ok(token)
}

pub(crate) fn read_key_hash(bytes: &[u8]) -> Result<[u8; 32], Refusal> {
    Ok(bytes.try_into().map_err(|_| proto::InvalidField("key_hash"))?)
}

pub(crate) fn join_token_id(bytes: &[u8]) -> Result<JoinTokenId, Refusal> {
    Ok(bytes.try_into().map_err(|_| proto::InvalidField("token_id"))?)
}

/// Decodes a member, except for its drain and its key, which other commands and snapshots set.
pub(crate) fn read(member: &record::Member) -> Result<(NodeId, Member), Refusal> {
    let node = NodeId::from_bytes(&member.node_id).ok_or(proto::InvalidField("member.node_id"))?;
    let roles = Roles { control: member.control, worker: member.worker };
    if !roles.control && !roles.worker {
        return Err(proto::InvalidField("member.roles").into());
    }
    let texts = [&member.name, &member.address, &member.api_address];
    if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(proto::InvalidField("member.address").into());
    }
    let read = Member {
        name: member.name.clone(),
        roles,
        address: member.address.clone(),
        api_address: member.api_address.clone(),
        journal_life: member.journal_life,
        joined_ms: member.joined_ms,
        drain: None,
        key_hash: None,
    };
    Ok((node, read))
}

/// Decodes a join token.
pub(crate) fn read_token(token: &record::JoinToken) -> Result<(JoinTokenId, JoinToken), Refusal> {
    let roles = Roles { control: token.control, worker: token.worker };
    if !(1..=Members::USES_MAX).contains(&token.uses_max) || !(roles.control || roles.worker) {
        return Err(proto::InvalidField("token.uses_max").into());
    }
    let hash = |bytes: &[u8]| bytes.try_into().map_err(|_| proto::InvalidField("token.hash"));
    let used = |used: &record::JoinTokenUse| {
        let node = NodeId::from_bytes(&used.node_id).ok_or(proto::InvalidField("token.used_by"))?;
        Ok((node, hash(&used.key_hash)?))
    };
    let used_by: Result<Vec<_>, proto::InvalidField> = token.used_by.iter().map(used).collect();
    let read = JoinToken {
        secret_hash: hash(&token.secret_hash)?,
        roles,
        expires_ms: token.expires_ms,
        uses_max: token.uses_max,
        used_by: used_by?,
    };
    Ok((join_token_id(&token.id)?, read))
}

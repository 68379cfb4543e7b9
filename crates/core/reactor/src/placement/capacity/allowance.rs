//! Quotas and locks while a plan is made: what is held of them, and what tasks that wait have claimed.
//!
//! A task that waits claims what its next element needs, or a stream of tasks that need less could pass
//! it for ever. Others may use that if they pass its gate, as with room on a node.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use model::quota::Shortage;
use model::{Amounts, Quota};
use state_machine::queue::QueuedTask;
use state_machine::{Locks, State};

use crate::placement::capacity::allocation::Leaving;
use crate::placement::capacity::reserved::Holds;
use crate::placement::capacity::window::Gate;
use crate::placement::request::Request;

/// How much of the quota of one owner, and of the locks, is held.
#[derive(Clone, Debug)]
pub(crate) struct Held<'a> {
    owner: &'a str,
    quota: Option<(Arc<Quota>, Amounts)>,
    locks: Locks,
}

impl<'a> Held<'a> {
    /// The same quota and locks, with nothing held.
    pub(crate) fn emptied(&self, state: &State) -> Held<'a> {
        let quota = self.quota.as_ref().map(|(quota, _)| (quota.clone(), Amounts::default()));
        Held { owner: self.owner, quota, locks: state.locks().unheld() }
    }

    /// How many more of the requested elements are allowed; a gang only as a whole.
    pub(crate) fn fit_count(&self, request: &Request<'_>) -> u64 {
        let at_once = request.shape.at_once();
        let by_quota = self.quota_count(request).unwrap_or(0).saturating_mul(at_once);
        by_quota.min(self.locks.fit_count(request.locks()) / at_once * at_once)
    }

    fn quota_count(&self, request: &Request<'_>) -> Result<u64, Shortage> {
        let Some((quota, held)) = &self.quota else { return Ok(u64::MAX) };
        quota.fit_count(held, &request.demand.amounts().times(request.shape.at_once()))
    }

    /// What the quota lacks for the next element, or for a whole gang.
    pub(crate) fn shortage(&self, request: &Request<'_>) -> Option<Shortage> {
        self.quota_count(request).err()
    }

    /// The locks of which too little is free.
    pub(crate) fn taken_locks<'r>(&self, request: &Request<'r>) -> impl Iterator<Item = &'r str> {
        let at_once = request.shape.at_once();
        request
            .locks()
            .iter()
            .filter(move |(name, amount)| self.locks.free(name) / amount < at_once)
            .map(|(name, _)| name)
    }

    /// Whether the end of an attempt gives back anything that a request lacks.
    pub(crate) fn is_eased_by(&self, request: &Request<'_>, one: &Leaving<'_>) -> bool {
        let wanted = request.demand.amounts().times(request.shape.at_once());
        let is_short = |(quota, held): &(Arc<Quota>, Amounts)| {
            quota.fit_count(held, &wanted.only_those_in(&one.amounts)).is_err()
        };
        one.owner == self.owner && self.quota.as_ref().is_some_and(is_short)
            || self.taken_locks(request).any(|name| one.locks.get(name) > 0)
    }

    pub(crate) fn add(
        &mut self,
        owner: &str,
        amounts: &Amounts,
        locks: &model::Counted,
        count: u64,
    ) {
        self.locks.take(locks, count);
        if let Some((_, held)) = self.quota.as_mut().filter(|_| owner == self.owner) {
            held.add(&amounts.times(count));
        }
    }

    pub(crate) fn remove(&mut self, one: &Leaving<'_>) {
        self.locks.release(one.locks);
        if let Some((_, held)) = self.quota.as_mut().filter(|_| one.owner == self.owner) {
            held.resources = held.resources.beyond(one.amounts.resources);
            held.counted.sub(&one.amounts.counted);
        }
    }

    fn add_claim(&mut self, claim: &Claim<'_>) {
        let request = &claim.request;
        self.add(
            &request.shape.owner,
            &request.demand.amounts(),
            request.locks(),
            request.shape.at_once(),
        );
    }
}

/// What a task that waits keeps of its quota and its locks.
pub(crate) struct Claim<'a> {
    pub(crate) request: Request<'a>,
    pub(crate) gate: Rc<Gate>,
}

pub(crate) struct Limits<'a> {
    state: &'a State,
    /// The owners that were looked at. Those with a quota have what they hold, with the plan so far.
    owners: BTreeMap<&'a str, Option<(Arc<Quota>, Amounts)>>,
    /// With what the plan has taken so far.
    locks: Locks,
    claims: Vec<Claim<'a>>,
    /// The requests that have their part of the locks, and start once their victims have ended.
    promised: Vec<Request<'a>>,
}

impl<'a> Limits<'a> {
    pub(crate) fn new(state: &'a State) -> Limits<'a> {
        let (owners, claims, promised) = Default::default();
        Limits { state, owners, locks: state.locks().clone(), claims, promised }
    }

    /// What is held of the limits of a request; `None` if it has none, as most have not.
    pub(crate) fn held(&mut self, request: &Request<'a>) -> Option<Held<'a>> {
        let quota = self.quota(&request.shape.owner).cloned();
        (quota.is_some() || !request.locks().is_empty()).then(|| Held {
            owner: &request.shape.owner,
            quota,
            locks: self.locks.clone(),
        })
    }

    /// The claims of other elements on the same quota or locks, whose gates a request does not pass.
    pub(crate) fn claims_against<'s>(
        &'s self,
        request: &'s Request<'a>,
        now_ms: u64,
    ) -> impl Iterator<Item = &'s Claim<'a>> {
        let has_quota = self.owners.get(&*request.shape.owner).is_some_and(Option::is_some);
        self.claims.iter().filter(move |Claim { request: other, gate }| {
            let is_own = (other.queued(), other.first) == (request.queued(), request.first);
            let shares = has_quota && other.shape.owner == request.shape.owner
                || other.locks().iter().any(|(name, _)| request.locks().get(name) > 0);
            shares && !is_own && !gate.lets_pass(now_ms, request.lasts)
        })
    }

    /// The same as [`Limits::held`], with those claims.
    pub(crate) fn held_or_claimed(
        &mut self,
        request: &Request<'a>,
        now_ms: u64,
    ) -> Option<Held<'a>> {
        let mut held = self.held(request)?;
        self.claims_against(request, now_ms).for_each(|claim| held.add_claim(claim));
        Some(held)
    }

    /// How many of the requested elements may be placed if there is room.
    pub(crate) fn fit_count(
        &mut self,
        request: &Request<'a>,
        holds: &Holds<'_>,
        now_ms: u64,
    ) -> u64 {
        let count =
            self.held_or_claimed(request, now_ms).map_or(u64::MAX, |held| held.fit_count(request));
        if count == 0 {
            self.claims_against(request, now_ms)
                .for_each(|claim| holds.note_refusal(&claim.gate, request.lasts));
        }
        count
    }

    /// The first task whose claim makes `lacks` true.
    pub(crate) fn claimed_by(
        &mut self,
        request: &Request<'a>,
        now_ms: u64,
        lacks: impl Fn(&Held<'a>) -> bool,
    ) -> Option<QueuedTask> {
        let mut held = self.held(request).filter(|held| !lacks(held))?;
        let mut claims = self.claims_against(request, now_ms);
        claims
            .find(|claim| {
                held.add_claim(claim);
                lacks(&held)
            })
            .map(|claim| claim.request.queued())
    }

    pub(crate) fn take(&mut self, request: &Request<'a>, count: u64) {
        self.locks.take(request.locks(), count);
        if let Some((_, held)) = self.quota(&request.shape.owner) {
            held.add(&request.demand.amounts().times(count));
        }
    }

    /// Notes that what a request has taken is for elements that cannot be placed yet.
    pub(crate) fn promise(&mut self, request: &Request<'a>) {
        self.promised.extend((!request.locks().is_empty()).then_some(*request));
    }

    /// The first task that a lock is promised to, if enough of it is free for a request otherwise.
    pub(crate) fn promised_to(&self, request: &Request<'_>, name: &str) -> Option<QueuedTask> {
        let wanted = request.locks().get(name).saturating_mul(request.shape.at_once());
        let first = self.promised.iter().find(|other| other.locks().get(name) > 0)?;
        (self.state.locks().free(name) >= wanted).then(|| first.queued())
    }

    pub(crate) fn claim(&mut self, request: Request<'a>, gate: Rc<Gate>) {
        self.claims.push(Claim { request, gate });
    }

    fn quota(&mut self, owner: &'a str) -> Option<&mut (Arc<Quota>, Amounts)> {
        let sharing = self.state.sharing();
        sharing.quotas().next()?;
        self.owners
            .entry(owner)
            .or_insert_with(|| Some((sharing.quota(owner)?, sharing.held(owner))))
            .as_mut()
    }
}

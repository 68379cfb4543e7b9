//! Tracks quotas and locks during one plan. Together they form a task's *allowance*: the number of
//! elements that the task may start, regardless of free capacity on the nodes.
//!
//! A waiting task *claims* the quota and locks for its next element. Otherwise a stream of smaller
//! tasks could overtake it forever. Other tasks may still use claimed quota and locks if they
//! qualify as backfill. The rule is the same as for reserved capacity.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use model::quota::Shortage;
use model::{Amounts, Counted, Quota, gpus};
use state_machine::queue::QueuedTask;
use state_machine::sharing::PlacedCounts;
use state_machine::{Locks, Shape, State};

use super::allocation::Allocation;
use super::claimed::{Claim, Claims, Kept, Limit};
use super::replan::ReplanTimer;
use super::stranded::stranded_cpu_milli;
use super::window::BackfillWindow;
use crate::placement::request::Request;

/// Tracks how much of each quota and lock is in use. This includes what the current plan has given
/// to new elements or keeps for waiting tasks.
pub(crate) struct Allowances<'a> {
    state: &'a State,
    /// The quota of each owner that the plan has looked up so far, or `None` if the owner has none.
    quotas: BTreeMap<&'a str, Option<QuotaUse>>,
    /// The stranded CPUs of each shape of children that the plan has looked up so far.
    stranded_milli: BTreeMap<&'a Shape, u64>,
    locks: Locks,
    claims: Claims<'a>,
    /// The tasks that need locks, and will start once the attempts that they preempt have exited.
    /// Their locks already count as taken in this plan.
    promised: Vec<Request<'a>>,
}

/// A working copy of how much of one owner's quota, and of every lock, is in use. Forecasts change
/// the copy to find out which attempts must end before a task may start.
#[derive(Clone, Debug)]
pub(crate) struct Allowance<'a> {
    owner: &'a str,
    /// The generation of the task that the copy was made for.
    generation: u32,
    quota: Option<QuotaUse>,
    locks: Locks,
}

#[derive(Clone, Debug)]
struct QuotaUse {
    limit: Arc<Quota>,
    used: Amounts,
    placed: PlacedCounts,
    /// The CPUs that the owner's waiting parents could lend before this plan, once looked up.
    lendable_milli: Option<u64>,
    /// The CPUs that they have lent in this plan.
    lent_milli: u64,
    /// The CPUs of waiting parents that are left out of `used`. Zero except in the working copy for
    /// a child.
    waived_milli: u64,
    /// The GPUs in `used` that exclusive tasks hold beyond their requests. Zero in the working copy
    /// for a job that a task has submitted.
    extra_gpu_milli: u64,
    /// Whether a part of `used` is kept for a task that is no child, while its victims exit.
    has_promise: bool,
}

impl QuotaUse {
    /// Returns the counted resources of an allocation that are part of `used`.
    fn counted_of<'h>(&self, allocation: &'h Allocation<'_>) -> &'h Counted {
        if self.extra_gpu_milli > 0 { &allocation.amounts.counted } else { allocation.requested }
    }

    /// Returns how many single elements, or whole gangs, the quota of tasks still allows.
    fn task_fit_count(&self, generation: u32, request: &Request<'_>) -> Result<u64, Shortage> {
        self.limit.task_fit_count(self.placed.get(generation), request.shape.at_once())
    }

    /// Returns the working copy for `request`. A distributed child may use the quota of waiting
    /// parents, as far as they do not lend the CPUs themselves. Any other child may use that of
    /// `stranded_milli`.
    fn copy_for(&mut self, state: &State, request: &Request<'_>, stranded_milli: u64) -> QuotaUse {
        let mut copy = self.clone();
        if request.shape.is_from_task && self.extra_gpu_milli > 0 {
            copy.used.counted.sub(&Counted::of_gpus(self.extra_gpu_milli));
            copy.extra_gpu_milli = 0;
        }

        // A child would take the owner beyond the quota, and the victims would have been stopped in vain.
        if self.has_promise {
            return copy;
        }

        let lendable_milli = if request.shape.is_distributed_child() {
            *self.lendable_milli.get_or_insert_with(|| {
                let parents = state.waiting_parents(&request.shape.owner);
                parents.iter().map(|(node, seq)| node.lendable_cpu_milli(*seq)).sum()
            })
        } else {
            stranded_milli
        };
        let lent_milli = self.lent_milli + request.borrowed_milli() * request.shape.at_once();
        let waived_milli_max = self.limit.cpu_milli.unwrap_or(0).min(self.used.resources.cpu_milli);
        copy.waived_milli = lendable_milli.saturating_sub(lent_milli).min(waived_milli_max);
        copy.used.resources.cpu_milli -= copy.waived_milli;
        copy
    }
}

impl<'a> Allowances<'a> {
    pub(crate) fn new(state: &'a State, now_ms: u64) -> Allowances<'a> {
        Allowances {
            state,
            quotas: BTreeMap::new(),
            stranded_milli: BTreeMap::new(),
            locks: state.locks().clone(),
            claims: Claims::new(now_ms),
            promised: Vec::new(),
        }
    }

    /// Returns the quota and locks available to the request, as if none were kept for waiting
    /// tasks. `None` means unlimited: the owner has no quota, and the task needs no locks.
    pub(crate) fn ignoring_claims(&mut self, request: &Request<'a>) -> Option<Allowance<'a>> {
        let state = self.state;
        let stranded_milli = self.stranded_milli(request.shape);
        let quota = self.quota_of(&request.shape.owner);
        let quota = quota.map(|quota| quota.copy_for(state, request, stranded_milli));
        if quota.is_none() && request.locks().is_empty() {
            return None;
        }
        let generation = state.generation_of(request.shape);
        Some(Allowance {
            owner: &request.shape.owner,
            generation,
            quota,
            locks: self.locks.clone(),
        })
    }

    /// Returns the quota and locks available to `request`, without those that are kept for other
    /// waiting tasks (see [`Self::claims_against`]). `None` means unlimited.
    pub(crate) fn after_claims(&mut self, request: &Request<'a>) -> Option<Allowance<'a>> {
        let mut allowance = self.ignoring_claims(request)?;
        for limit in self.limits_of(request) {
            allowance.deduct(&self.claims.kept_from(request, limit));
        }
        Some(allowance)
    }

    /// Returns the claims on `limit` that `request` must respect, in the order in which they were made.
    /// A claim is left out if `request` qualifies as backfill ahead of the waiting element.
    pub(crate) fn claims_against(
        &self,
        request: &Request<'a>,
        limit: Limit<'a>,
    ) -> impl Iterator<Item = &Claim<'a>> {
        self.claims.against(request, limit)
    }

    /// Requests a new plan for the time at which `request` might overtake one of the claims against it.
    pub(crate) fn replan_after_refusal(&mut self, request: &Request<'a>, replan: &ReplanTimer) {
        for limit in self.limits_of(request) {
            for window in self.claims.first_to_open(request, limit) {
                replan.request_after_refusal(window, request.run_time);
            }
        }
    }

    /// Returns the window that closes last among those of the claims against `request`.
    pub(crate) fn last_window_against(
        &mut self,
        request: &Request<'a>,
    ) -> Option<Rc<BackfillWindow>> {
        let limits = self.limits_of(request);
        self.claims.last_to_close(request, limits).cloned()
    }

    /// Counts the quota and locks of `count` elements as used.
    pub(crate) fn take(&mut self, request: &Request<'a>, count: u64) {
        self.locks.take(request.locks(), count);
        let generation = self.state.generation_of(request.shape);
        if let Some(quota) = self.quota_of(&request.shape.owner) {
            quota.placed.add(generation, count);
            quota.used.add(&request.demand.amounts().times(count));
            quota.lent_milli += request.borrowed_milli() * count;
        }
    }

    pub(crate) fn claim(&mut self, request: Request<'a>, window: Rc<BackfillWindow>) {
        let generation = self.state.generation_of(request.shape);
        let limits = self.limits_of(&request);
        self.claims.add(Claim { request, window, generation }, limits);
    }

    /// Records that quota and locks are kept for `request` while it waits for preempted attempts to end.
    /// `windlass why` uses this record to name the task that a lock is kept for.
    pub(crate) fn record_promise(&mut self, request: &Request<'a>) {
        if !request.locks().is_empty() {
            self.promised.push(*request);
        }
        if let Some(quota) = self.quota_of(&request.shape.owner) {
            quota.has_promise |= request.shape.parent.is_none();
        }
    }

    /// Returns the task to name as the reason why `request` cannot get `lock`. This is the first
    /// task for which the plan keeps `lock` during a preemption.
    ///
    /// Returns `None` if there is no such task, or if the lock was unavailable even before this
    /// plan.
    pub(crate) fn promised_to(&self, request: &Request<'_>, lock: &str) -> Option<QueuedTask> {
        let first = self.promised.iter().find(|other| other.locks().get(lock) > 0)?;
        let wanted = request.locks().get(lock).saturating_mul(request.shape.at_once());
        (self.state.locks().free(lock) >= wanted).then(|| first.task())
    }

    /// Returns the locks of the request, and the quota of its owner if there is one.
    fn limits_of(&mut self, request: &Request<'a>) -> impl Iterator<Item = Limit<'a>> + use<'a> {
        let owner = &*request.shape.owner;
        let quota = self.quota_of(owner).map(|_| Limit::Quota(owner));
        request.locks().iter().map(|(name, _)| Limit::Lock(name)).chain(quota)
    }

    fn stranded_milli(&mut self, shape: &'a Shape) -> u64 {
        let state = self.state;
        if shape.parent.is_none() || shape.is_distributed_child() {
            return 0;
        }
        if self.quota_of(&shape.owner).is_none_or(|quota| quota.limit.cpu_milli.is_none()) {
            return 0;
        }
        *self.stranded_milli.entry(shape).or_insert_with(|| stranded_cpu_milli(state, shape))
    }

    fn quota_of(&mut self, owner: &'a str) -> Option<&mut QuotaUse> {
        let sharing = self.state.sharing();
        let has_quotas = sharing.quotas().next().is_some();
        if !has_quotas {
            return None;
        }

        let load = || {
            Some(QuotaUse {
                limit: sharing.quota(owner)?,
                used: sharing.held_with_extra_gpus(owner),
                placed: sharing.placed(owner),
                lendable_milli: None,
                lent_milli: 0,
                waived_milli: 0,
                extra_gpu_milli: sharing.extra_gpu_milli(owner),
                has_promise: false,
            })
        };
        self.quotas.entry(owner).or_insert_with(load).as_mut()
    }
}

impl Allowance<'_> {
    /// Returns how many more elements the quota and the locks allow, counting only whole gangs.
    pub(crate) fn fit_count(&self, request: &Request<'_>) -> u64 {
        let gang_size = request.shape.at_once();
        let by_quota = self.starts_within_quota(request).unwrap_or(0).saturating_mul(gang_size);
        let by_locks = self.locks.fit_count(request.locks()) / gang_size * gang_size;
        by_quota.min(by_locks)
    }

    /// Whether one element of `request` could ever get its quota and locks. This assumes that no
    /// other task uses them. A gang needs them for all of its members.
    pub(crate) fn could_ever_fit(mut self, state: &State, request: &Request<'_>) -> bool {
        self.locks = state.locks().unheld();
        if let Some(quota) = &mut self.quota {
            quota.used = Amounts::default();
            quota.placed = PlacedCounts::default();
        }
        self.fit_count(request) > 0
    }

    /// Returns the resource for which the owner has too little quota left to start the next element
    /// of `request`. A gang needs quota for all of its members.
    pub(crate) fn quota_shortage(&self, request: &Request<'_>) -> Option<Shortage> {
        self.starts_within_quota(request).err()
    }

    /// Whether the request lacks quota of GPUs, of which exclusive tasks hold more than they request.
    pub(crate) fn is_blocked_by_extra_gpus(&self, request: &Request<'_>) -> bool {
        let Some(quota) = self.quota.as_ref().filter(|quota| quota.extra_gpu_milli > 0) else {
            return false;
        };
        let each = Counted::of_gpus(request.demand.counted().get(gpus::NAME));
        let wanted = Amounts { counted: each.times(request.shape.at_once()), ..Amounts::default() };
        quota.limit.fit_count(&quota.used, &wanted).is_err()
    }

    /// Returns the names of the request's locks that have too few free units.
    pub(crate) fn unavailable_locks<'r>(
        &self,
        request: &Request<'r>,
    ) -> impl Iterator<Item = &'r str> {
        let gang_size = request.shape.at_once();
        let locks = request.locks().iter();
        locks
            .filter(move |(name, units)| self.locks.free(name) / units < gang_size)
            .map(|(name, _)| name)
    }

    /// Whether the allocation holds quota or locks that the request lacks.
    pub(crate) fn is_blocked_by(&self, request: &Request<'_>, allocation: &Allocation<'_>) -> bool {
        if let Some(quota) = &self.quota
            && allocation.owner == self.owner
        {
            let wanted = request.demand.amounts().times(request.shape.at_once());
            let counted = quota.counted_of(allocation).clone();
            let held = Amounts { resources: allocation.amounts.resources, counted };
            let contested = wanted.only_those_in(&held);
            let lacks_tasks = allocation.generation == self.generation
                && quota.task_fit_count(self.generation, request).is_err();
            if lacks_tasks || quota.limit.fit_count(&quota.used, &contested).is_err() {
                return true;
            }
        }
        self.unavailable_locks(request).any(|name| allocation.locks.get(name) > 0)
    }

    /// Frees the quota and locks of an allocation, as if its attempt had ended.
    pub(crate) fn release(&mut self, allocation: &Allocation<'_>) {
        self.locks.release(allocation.locks);
        if let Some(quota) = &mut self.quota
            && allocation.owner == self.owner
        {
            quota.used.resources = quota.used.resources.beyond(allocation.amounts.resources);
            let counted = quota.counted_of(allocation);
            quota.used.counted.sub(counted);
            quota.placed.remove_one(allocation.generation);
        }
    }

    /// Counts the quota and locks that are kept for other waiting tasks as used.
    pub(crate) fn deduct(&mut self, kept: &Kept) {
        self.locks.take(&kept.locks, 1);
        let Some(quota) = &mut self.quota else { return };

        quota.used.add(&kept.amounts);
        for (generation, count) in &kept.elements {
            quota.placed.add(*generation, *count);
        }
        // The CPUs of waiting parents count for any other waiting task, so a child that used
        // their quota would delay that task.
        if kept.cpu_claims > 0 {
            quota.used.resources.cpu_milli += std::mem::take(&mut quota.waived_milli);
        }
    }

    /// Returns how many single elements, or whole gangs, fit into the unused quota.
    fn starts_within_quota(&self, request: &Request<'_>) -> Result<u64, Shortage> {
        let Some(quota) = &self.quota else { return Ok(u64::MAX) };
        let wanted = request.demand.amounts().times(request.shape.at_once());
        let by_resources = quota.limit.fit_count(&quota.used, &wanted)?;
        Ok(by_resources.min(quota.task_fit_count(self.generation, request)?))
    }
}

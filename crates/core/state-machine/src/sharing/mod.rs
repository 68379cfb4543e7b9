//! The replicated data for sharing a cluster: each owner's resources, usage, weight and quota, the
//! history of run times, and the reservations.
//!
//! The state machine only keeps these records and enforces quotas. The planner decides which task
//! starts next.

mod account;
pub(crate) mod admission;
mod placed_counts;
mod reservations;
pub(crate) mod run_times;
pub(crate) mod snapshot;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::quota::Shortage;
use model::{Amounts, Counted, Quota};

pub use crate::last_times::{DeclaredTimeout, LastTimes};
pub use account::{Account, Dominant, dominant};
pub use placed_counts::PlacedCounts;
pub use reservations::Reservation;

use crate::cluster_time::Shift;
use crate::queue::QueuedTask;

/// The guessed run time of a task if neither the task nor its owner has any history.
pub const UNKNOWN_RUN_TIME_MS: u64 = 10_000;
/// Before an owner gets a new usage record, expired records are removed if the number of records is
/// a multiple of this value.
const ACCOUNTS_PRUNED_AT: usize = 1024;

/// The cluster-wide settings for fair share, preemption and backfill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Whether fair share orders runs of equal priority. If false, older runs go first.
    pub fair_share: bool,
    /// The time in which an owner's recorded usage halves, in milliseconds.
    pub half_life_ms: u64,
    /// How long an attempt runs before it may be preempted, in milliseconds.
    pub min_run_time_ms: u64,
    /// Whether backfill may rely on guessed run times. If not, it relies only on timeouts.
    pub guesses: bool,
}

impl Default for Settings {
    /// The settings of a cluster that was created before fair share existed.
    fn default() -> Settings {
        Settings {
            fair_share: false,
            half_life_ms: 3_600_000,
            min_run_time_ms: 30_000,
            guesses: true,
        }
    }
}

/// The resources that one owner's placed elements hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Holding {
    elements: PlacedCounts,
    /// The resources that count against the quota. Prefetched elements count; borrowed CPUs do not.
    amounts: Amounts,
    /// The thousandths of GPUs that exclusive tasks hold beyond their requests. Not in `amounts`.
    extra_gpu_milli: u64,
    /// The resources of the owner's elements that are reported as started. Each millisecond adds
    /// these amounts to the owner's usage.
    running: Dominant,
}

/// Totals over all placed elements. Snapshots omit them, because they can be derived from the runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings {
    by_owner: OrdMap<Arc<str>, Holding>,
    /// The tasks that may be preempted and have placed elements.
    pub(crate) preemptible: OrdSet<QueuedTask>,
}

/// The part of the replicated state that fair share, quotas and backfill rely on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sharing {
    pub(crate) settings: Settings,
    /// The fair-share weights of the owners whose weight is not the default of 1.
    pub(crate) weights: OrdMap<Arc<str>, u32>,
    /// The quotas by owner. The default quota is stored under the empty name.
    pub(crate) quotas: OrdMap<Arc<str>, Arc<Quota>>,
    accounts: OrdMap<Arc<str>, Account>,
    pub(crate) holdings: Holdings,
    pub(crate) reservations: Arc<Vec<Reservation>>,
    /// The queued tasks that were overtaken: a younger task of another owner got their lock first.
    pub(crate) overtaken_at_lock: OrdSet<QueuedTask>,
    pub(crate) run_times: run_times::RunTimes,
}

impl Sharing {
    /// The maximum number of stored weights. The same limit applies separately to quotas.
    pub const OWNERS_MAX: usize = 10_000;

    /// Returns the cluster-wide settings for fair share, preemption and backfill.
    pub fn settings(&self) -> Settings {
        self.settings
    }

    /// The weight of an owner; 1 unless another is set.
    pub fn weight(&self, owner: &str) -> u32 {
        self.weights.get(owner).copied().unwrap_or(1)
    }

    /// Returns the owners that have a weight or recent usage. An owner with both is listed twice.
    pub fn owners(&self) -> impl Iterator<Item = &str> {
        self.weights.keys().chain(self.accounts.keys()).map(|owner| &**owner)
    }

    /// Returns each owner's quota as it was set. The default quota has the empty name.
    pub fn quotas(&self) -> impl Iterator<Item = (&str, &Quota)> {
        self.quotas.iter().map(|(owner, quota)| (&**owner, &**quota))
    }

    /// Returns the quota that applies to `owner`. Any limit that the owner's own quota does not set
    /// is taken from the default quota.
    pub fn quota(&self, owner: &str) -> Option<Arc<Quota>> {
        match (self.quotas.get(owner), self.quotas.get("")) {
            (Some(own), Some(default)) => Some(Arc::new(own.or(default))),
            (own, default) => own.or(default).cloned(),
        }
    }

    /// Whether the tasks of an owner may preempt others.
    pub fn may_preempt(&self, owner: &str) -> bool {
        self.quota(owner).and_then(|quota| quota.may_preempt).unwrap_or(true)
    }

    /// Returns the resources that the owner's placed elements have requested.
    pub fn held(&self, owner: &str) -> Amounts {
        self.holdings.by_owner.get(owner).map(|holding| holding.amounts.clone()).unwrap_or_default()
    }

    /// Returns the same, and the GPUs that exclusive tasks hold beyond their requests.
    pub fn held_with_extra_gpus(&self, owner: &str) -> Amounts {
        let mut held = self.held(owner);
        if let extra_milli @ 1.. = self.extra_gpu_milli(owner) {
            held.counted.add(&Counted::of_gpus(extra_milli));
        }
        held
    }

    /// Returns the thousandths of GPUs that the owner's exclusive tasks hold beyond their requests.
    pub fn extra_gpu_milli(&self, owner: &str) -> u64 {
        self.holdings.by_owner.get(owner).map_or(0, |holding| holding.extra_gpu_milli)
    }

    /// Checks that the owner's quota allows `more` in addition to the requests of its placed elements.
    pub fn check_quota(&self, owner: &str, more: &Amounts) -> Result<(), Shortage> {
        self.quota(owner).map_or(Ok(()), |quota| quota.fit_count(&self.held(owner), more).map(drop))
    }

    /// Returns how many elements the owner has placed, including prefetched ones.
    pub fn placed(&self, owner: &str) -> PlacedCounts {
        self.holdings
            .by_owner
            .get(owner)
            .map(|holding| holding.elements.clone())
            .unwrap_or_default()
    }

    /// Adjusts the times in usage records and reservations after the cluster's clock was corrected.
    pub(crate) fn shift(&mut self, shift: Shift) {
        for (owner, account) in self.accounts.clone() {
            self.accounts.insert(owner, Account { at_ms: shift.past(account.at_ms), ..account });
        }
        for reservation in Arc::make_mut(&mut self.reservations) {
            reservation.since_ms = shift.past(reservation.since_ms);
            reservation.chosen_ms = shift.past(reservation.chosen_ms);
        }
    }

    /// Returns the owner's recent usage as of `now_ms`, including that of its running attempts.
    pub fn account(&self, owner: &str, now_ms: u64) -> Account {
        let Some(mut account) = self.accounts.get(owner).copied() else {
            return Account::default();
        };
        account.advance(now_ms, self.running(owner), self.settings.half_life_ms);
        account
    }

    /// The tasks that may be preempted and have placed elements.
    pub fn preemptible(&self) -> &OrdSet<QueuedTask> {
        &self.holdings.preemptible
    }

    /// Returns the last two run times of `task`. They may come from earlier runs of the same job.
    pub fn times_of_task(&self, task: QueuedTask) -> LastTimes {
        self.run_times.of_tasks.get(&task).copied().unwrap_or_default()
    }

    /// Returns the run times of the owner's last two attempts that exited or timed out.
    pub fn times_of_owner(&self, owner: &str) -> LastTimes {
        self.accounts.get(owner).map(|account| account.last).unwrap_or_default()
    }

    /// Brings an owner's usage record up to date. Call it before the owner's running attempts change.
    pub(crate) fn open_account(&mut self, owner: &str, now_ms: u64) -> &mut Account {
        let running = self.running(owner);
        let half_life_ms = self.settings.half_life_ms;
        if !self.accounts.contains_key(owner) {
            if self.accounts.len().is_multiple_of(ACCOUNTS_PRUNED_AT) {
                self.prune_accounts(now_ms);
            }
            self.accounts.insert(owner.into(), Account { at_ms: now_ms, ..Account::default() });
        }
        let account = self.accounts.get_mut(owner).expect("it was just inserted");
        account.advance(now_ms, running, half_life_ms);
        account
    }

    /// Adds an ended attempt to the usage and the average run time of `owner`.
    ///
    /// If the attempt's start was reported, its usage was counted while it ran, and `uncounted`
    /// must be zero. Otherwise `uncounted` must be the attempt's resources.
    pub(crate) fn charge(&mut self, owner: &str, now_ms: u64, uncounted: Dominant, ran_ms: u64) {
        // Charge at least 1 ms, so that owners of instant tasks also build up usage and take turns.
        let ran_ms = ran_ms.max(1);
        let account = self.open_account(owner, now_ms);
        account.add(uncounted, ran_ms);
        account.note_run_time(ran_ms);
    }

    fn running(&self, owner: &str) -> Dominant {
        self.holdings.by_owner.get(owner).map(|holding| holding.running).unwrap_or_default()
    }

    fn prune_accounts(&mut self, now_ms: u64) {
        let kept_ms = self.settings.half_life_ms.saturating_mul(account::HALF_LIVES_MAX);
        let is_active = |(owner, account): &(Arc<str>, Account)| {
            account.at_ms.saturating_add(kept_ms) > now_ms
                || self.holdings.by_owner.contains_key(owner)
        };
        self.accounts = self.accounts.clone().into_iter().filter(is_active).collect();
    }
}

impl Holdings {
    /// Adds newly placed elements to the owner's totals. `amounts` is the sum over these elements.
    pub(crate) fn place(&mut self, owner: &str, generation: u32, elements: u64, amounts: &Amounts) {
        let holding = match self.by_owner.get_mut(owner) {
            Some(holding) => holding,
            None => self.by_owner.entry(owner.into()).or_default(),
        };
        holding.elements.add(generation, elements);
        holding.amounts.add(amounts);
    }

    /// Adds GPUs that a placed element has received beyond its request.
    pub(crate) fn add_extra_gpus(&mut self, owner: &str, milli: u64) {
        let Some(holding) = self.by_owner.get_mut(owner) else { return };
        holding.extra_gpu_milli += milli;
    }

    /// Removes the GPUs that an element has held beyond its request.
    pub(crate) fn release_extra_gpus(&mut self, owner: &str, milli: u64) {
        let Some(holding) = self.by_owner.get_mut(owner) else { return };
        holding.extra_gpu_milli = holding.extra_gpu_milli.saturating_sub(milli);
    }

    /// Updates the CPUs that count against the owner's quota. One element held `before` and now
    /// holds `now`, in thousandths of CPUs. Neither value includes CPUs borrowed from a parent.
    pub(crate) fn change_cpus(&mut self, owner: &str, before: u64, now: u64) {
        let Some(holding) = self.by_owner.get_mut(owner) else { return };
        let cpu_milli = &mut holding.amounts.resources.cpu_milli;
        *cpu_milli = cpu_milli.saturating_sub(before).saturating_add(now);
    }

    /// Records that an element has started. From now on, its `amounts` add to the owner's usage.
    pub(crate) fn start(&mut self, owner: &str, amounts: Dominant) {
        let Some(holding) = self.by_owner.get_mut(owner) else { return };
        for (running, amount) in holding.running.iter_mut().zip(amounts) {
            *running = running.wrapping_add(amount);
        }
    }

    /// Removes an element from the owner's totals. `started` must be the amounts that were passed to
    /// [`Holdings::start`] for the element, or zero if its start was never reported.
    pub(crate) fn release(
        &mut self,
        owner: &str,
        generation: u32,
        amounts: &Amounts,
        started: Dominant,
    ) {
        let Some(holding) = self.by_owner.get_mut(owner) else { return };
        debug_assert!(holding.elements.get(generation) > 0, "the element was counted");
        holding.elements.remove_one(generation);
        if holding.elements.is_empty() {
            self.by_owner.remove(owner);
            return;
        }

        holding.amounts.resources.sub(amounts.resources);
        holding.amounts.counted.sub(&amounts.counted);
        for (running, amount) in holding.running.iter_mut().zip(started) {
            *running = running.wrapping_sub(amount);
        }
    }
}

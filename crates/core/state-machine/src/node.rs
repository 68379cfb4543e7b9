//! The state of a node: its resources and what is placed on it.
//!
//! Attempts for which there is no room yet can be *prefetched*: they wait on the node, so that when
//! a short task ends, the next one starts without a round trip through the journal. The resources
//! of all other attempts are *allocated* and never exceed the node's capacity; the node enforces
//! the same limit when it starts them.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};
use model::{
    Actor, Capabilities, Cause, Counted, GpuSet, GpuUse, NodeGpus, NodeId, Resources, RunId,
    SupervisorId, TaskPosition, UnfitFor, gpus, level,
};
use proto::foreign::{Cloud, Remote, Takes};

use crate::context::Context;
use crate::extensions::Extensions;

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Its display name.
    pub name: String,
    /// Its total resources.
    pub capacity: Resources,
    /// The counted resources that it has declared.
    pub counted: Counted,
    /// The numbers of GPUs that it no longer offers. Attempts may still hold them.
    pub missing_gpus: GpuSet,
    /// The GPUs that are only a slice of a card.
    pub gpu_slices: GpuSet,
    /// The GPUs on which the last attempt has failed.
    pub failed_gpus: GpuSet,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// The version of its binary.
    pub version: String,
    /// How the node tracks and ends a task's process tree.
    pub containment: String,
    /// The name or address under which other machines reach its tasks; empty if it is not known.
    pub host: String,
    /// Where it is, if it is a processor.
    pub processor: Option<std::sync::Arc<proto::job::Processor>>,
    /// The supervisor process that this epoch belongs to.
    pub supervisor: SupervisorId,
    /// Changes with each boot of its machine; empty if it is not known.
    pub boot_id: String,
    /// The number of the hello message that registered it.
    pub hello: u64,
    /// Raised whenever the existing assignments become void.
    pub epoch: u64,
    /// How long the supervisor keeps tasks running without contact to a leader, in milliseconds. 0
    /// means for ever; such a node is never lost.
    pub lease_ms: u64,
    /// Whether its lease has expired and it has not returned since.
    pub is_lost: bool,
    /// The attempts that run for longer than the lease, and stay placed when the node is lost.
    pub extensions: Extensions,
    /// The drain, if the node is being drained; nothing is placed on it then but the tasks that it spares.
    pub drain: Option<Drain>,
    /// The drain that begins later, if one is planned.
    pub planned_drain: Option<PlannedDrain>,
    /// The GPUs that no further attempt gets, by number, with who drained each and why.
    pub drained_gpus: BTreeMap<u32, Cause>,
    /// The text of its faults that keep all work away, by its own report; nothing is placed on it then.
    pub degraded: Option<String>,
    /// The directories and the engine that it cannot provide, by its own report; no task that needs one is placed on it.
    pub unmet_needs: Vec<UnfitFor>,
    /// The directories that it reports as missing. Those that another node was seen to have are also in `unmet_needs`.
    pub missing_directories: Vec<UnfitFor>,
    /// The reboot, if a task that reboots it is placed there; nothing else is placed on it then.
    pub reboot: Option<Reboot>,
    /// Since when it has taken no work, for whatever reasons, Unix milliseconds. 0 if it takes work,
    /// or if an older version has not recorded the time.
    pub unavailable_since_ms: u64,
    /// The number of the last assignment.
    pub last_seq: u64,
    /// Assignments up to this number are from an earlier epoch: the node was lost while it ran
    /// them, and their jobs wait for it to return.
    pub retained_seq_max: u64,
    /// What is placed on it, by assignment number.
    pub assigned: OrdMap<u64, Assigned>,
    /// The sum of the resources allocated to attempts.
    pub allocated: Resources,
    /// The sum of the counted resources reserved by attempts.
    pub counted_in_use: Counted,
    /// How much of each GPU they have reserved.
    pub gpus_in_use: GpuUse,
    /// The number of prefetched attempts.
    pub prefetched: u64,
    /// A lower bound for the assignment numbers of prefetched attempts.
    pub prefetched_seq_min: u64,
    /// The assignments with a loan, each after its lender.
    pub borrowers: OrdSet<(u64, u64)>,
}

/// Whether a node can take work, and if not, why. Of several reasons, the first one here counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    /// It takes work, provided it is connected and has room.
    Ready,
    /// Its lease has expired.
    Lost,
    /// An operator or its pool has taken it out of service.
    Drained(&'a Drain),
    /// It has reported this fault of its own, such as a full disk or a failed health command.
    Degraded(&'a str),
    /// A task that reboots it is placed there.
    Rebooting,
}

/// An element placed on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    /// Its run.
    pub run: RunId,
    /// Its task.
    pub task: TaskPosition,
    /// Its ordinal in the task.
    pub ordinal: u32,
    /// The resources it needs.
    pub wants: Resources,
    /// The counted resources it reserves. Attempts that reserve some are never prefetched.
    pub counted: Counted,
    /// Which GPUs it has.
    pub gpus: GpuSet,
    /// Whether it is prefetched, that is, no resources are allocated to it yet.
    pub prefetched: bool,
    /// The CPUs that it borrows, if its run is a child.
    pub loan: Option<Loan>,
}

/// CPUs that an attempt lends to an attempt of a child run with the same owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loan {
    /// The assignment number of the attempt that lends them.
    pub lender: u64,
    /// How many, in thousandths.
    pub cpu_milli: u64,
    /// Since when, Unix milliseconds; 0 if that is not known.
    pub since_ms: u64,
}

impl Loan {
    /// The CPUs of these loans together, in thousandths.
    pub fn total_milli(loans: &[Loan]) -> u64 {
        loans.iter().map(|loan| loan.cpu_milli).sum()
    }

    /// The same loan, from the current batch on.
    pub(crate) fn since(self, context: &Context) -> Loan {
        Loan {
            since_ms: if context.level >= level::OCCUPANCY { context.now_ms } else { 0 },
            ..self
        }
    }

    /// Its CPUs in thousandths, times the milliseconds for which it is known to have lasted by then.
    pub fn cpu_ms(&self, until_ms: u64) -> u64 {
        let lasted_ms = if self.since_ms == 0 { 0 } else { until_ms.saturating_sub(self.since_ms) };
        self.cpu_milli.saturating_mul(lasted_ms)
    }
}

impl Assigned {
    /// The resources that it needs of the node itself.
    pub fn own(&self) -> Resources {
        let borrowed = self.loan.map_or(0, |loan| loan.cpu_milli);
        Resources { cpu_milli: self.wants.cpu_milli.saturating_sub(borrowed), ..self.wants }
    }
}

/// The drain of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drain {
    /// Who requested it, and why.
    pub because: Cause,
    /// When it began, Unix milliseconds.
    pub since_ms: u64,
    /// The deadline for running attempts, Unix milliseconds; `None` if there is none.
    pub until_ms: Option<u64>,
    /// Whether the deadline has passed and the remaining attempts are being stopped.
    pub stops: bool,
}

impl Drain {
    /// The cause that is recorded for each attempt that the drain ends.
    pub(crate) fn because(&self, node: &str) -> Cause {
        let Cause { actor, reason } = &self.because;
        let colon = if reason.is_empty() { "" } else { ": " };
        Cause::new(Actor::Drain, format!("node {node} is drained by {actor}{colon}{reason}"))
    }
}

/// A drain that has not begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedDrain {
    /// Who planned it, and why.
    pub because: Cause,
    /// When it begins, Unix milliseconds.
    pub at_ms: u64,
    /// The time from then until its deadline, in milliseconds; `None` if there is none.
    pub wait_ms: Option<u64>,
}

/// The progress of a reboot that a task performs on a node. The node has this record from the
/// placement of the task's attempt until that attempt ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reboot {
    /// The key in `Node::assigned` of the attempt that reboots the node.
    pub seq: u64,
    /// Whether the node has booted and registered again since the attempt was placed.
    pub has_booted: bool,
    /// When the wait for the reboot times out, in Unix milliseconds. `None` if the task has no
    /// timeout. Also `None` while the task's command still runs, because the supervisor times out
    /// the command.
    pub until_ms: Option<u64>,
}

impl Node {
    /// The maximum number of prefetched attempts per node.
    pub const PREFETCHED_MAX: u64 = 4096;

    /// Whether its tasks run elsewhere, and the leader acts as its worker part through a driver.
    pub fn has_driver(&self) -> bool {
        self.processor.is_some()
    }

    /// What is known of where its tasks run, if it has a driver.
    pub fn remote(&self) -> Option<Remote> {
        self.processor.as_ref().map(|processor| processor.remote())
    }

    /// What it can do beyond running a command with its variables.
    pub fn capabilities(&self) -> Capabilities {
        match self.remote() {
            Some(remote) => remote.capabilities,
            None if self.boot_id.is_empty() => Capabilities::ALL.without(Capabilities::REBOOTS),
            None => Capabilities::ALL,
        }
    }

    /// The GPUs that it has reported, including those that are drained.
    pub fn reported_gpus(&self) -> NodeGpus {
        let count = self.counted.get(gpus::NAME) / gpus::WHOLE;
        NodeGpus {
            count,
            missing: self.missing_gpus,
            slices: self.gpu_slices,
            failed: self.failed_gpus,
        }
    }

    /// The GPUs that attempts can get.
    pub fn gpus(&self) -> NodeGpus {
        self.drained_gpus.keys().fold(self.reported_gpus(), |all, gpu| all.without(*gpu as usize))
    }

    /// How much of `counted` is in use. This leaves out what attempts hold of missing GPUs.
    pub fn offered_in_use(&self) -> Counted {
        let on_missing = self.missing_gpus.iter().map(|at| self.gpus_in_use.used(at)).sum();
        let mut in_use = self.counted_in_use.clone();
        in_use.sub(&Counted::of_gpus(on_missing));
        in_use
    }

    /// The cloud that it stands for, if any.
    pub fn cloud(&self) -> Option<Cloud> {
        self.remote()?.cloud
    }

    /// Which tasks it gets.
    pub fn takes(&self) -> Takes {
        self.remote().map_or(Takes::Any, |remote| remote.takes)
    }

    /// Whether it takes tasks that do not ask for it only if no other node has room for them.
    pub fn is_overflow(&self) -> bool {
        self.takes() == Takes::Overflow
    }

    /// The name of the secret that its driver authenticates with.
    pub fn driver_secret(&self) -> Option<&str> {
        Some(&self.processor.as_ref()?.secret.as_ref()?.name)
    }

    /// Whether it can take work, and if not, why. Every decision about that reads it here.
    pub fn condition(&self) -> Condition<'_> {
        if self.is_lost {
            Condition::Lost
        } else if let Some(drain) = &self.drain {
            Condition::Drained(drain)
        } else if let Some(why) = &self.degraded {
            Condition::Degraded(why)
        } else if self.reboot.is_some() {
            Condition::Rebooting
        } else {
            Condition::Ready
        }
    }

    /// Whether attempts may be placed on it, provided it is connected and has room.
    pub fn takes_work(&self) -> bool {
        self.condition() == Condition::Ready
    }

    /// Whether nothing but a drain keeps it from taking work, so that it takes the tasks which that spares.
    pub fn is_only_drained(&self) -> bool {
        matches!(self.condition(), Condition::Drained(_))
            && self.degraded.is_none()
            && self.reboot.is_none()
            && !self.labels.contains_key(model::pool::LABEL)
    }

    /// Whether a drain lets this task run. That of a pool's machine never does, because the machine is to end.
    pub fn drain_spares(&self, task: &model::TaskSpec) -> bool {
        task.nodes.allow_drained && !self.labels.contains_key(model::pool::LABEL)
    }

    /// Whether only a fault of its own keeps it from taking work.
    pub fn is_degraded(&self) -> bool {
        matches!(self.condition(), Condition::Degraded(_))
    }

    /// Updates `unavailable_since_ms`. Call this after anything that may change the condition.
    pub(crate) fn note_condition(&mut self, context: &Context) {
        if self.takes_work() {
            self.unavailable_since_ms = 0;
        } else if self.unavailable_since_ms == 0 && context.level >= level::NODE_CONDITIONS {
            self.unavailable_since_ms = context.now_ms;
        }
    }

    /// The number of attempts with allocated resources: they are running or about to start.
    pub fn running(&self) -> u64 {
        self.assigned.len() as u64 - self.prefetched
    }

    /// Checks the node on its own and describes what is inconsistent. `epoch_min` is the lowest
    /// epoch of the cluster's incarnation.
    pub(crate) fn fault(&self, epoch_min: u64) -> Option<&'static str> {
        // Only a recovery marks a node without a lease as lost, because it cannot know whether the
        // node is gone.
        let kept_for_ever = self.lease_ms == 0 && epoch_min == 0;
        if self.retained_seq_max > self.last_seq || (self.is_lost && kept_for_ever) {
            return Some("it is lost although it has no lease");
        }
        if self.takes_work() && self.unavailable_since_ms != 0 {
            return Some("it takes work, but counts as unavailable");
        }
        if self.reboot.is_some() && self.rebooted_by().is_none() {
            return Some("the attempt that reboots it is not placed there");
        }
        if !self.extensions.granted.keys().all(|seq| self.assigned.contains_key(seq)) {
            return Some("it has an extension without an assignment");
        }
        if self.epoch < epoch_min {
            return Some("its epoch belongs to an earlier incarnation");
        }
        let last = self.assigned.get_max().map_or(0, |(seq, _)| *seq);
        (self.is_lost && last > self.retained_seq_max)
            .then_some("it is lost but has new assignments")
    }

    /// How much of its CPUs an attempt has not lent, in thousandths.
    pub fn lendable_cpu_milli(&self, lender: u64) -> u64 {
        let loans = self.borrowers_of(lender).filter_map(|seq| self.assigned.get(&seq)?.loan);
        let all = self.assigned.get(&lender).map_or(0, |assigned| assigned.wants.cpu_milli);
        all.saturating_sub(loans.map(|loan| loan.cpu_milli).sum())
    }

    /// Whether each loan is from another assignment of this node.
    pub(crate) fn has_all_lenders(&self) -> bool {
        self.borrowers
            .iter()
            .all(|(lender, seq)| lender != seq && self.assigned.contains_key(lender))
    }

    /// The assignments that have borrowed CPUs of this one.
    pub fn borrowers_of(&self, lender: u64) -> impl Iterator<Item = u64> + '_ {
        self.borrowers.range((lender, 0)..=(lender, u64::MAX)).map(|(_, seq)| *seq)
    }

    pub(crate) fn assign(&mut self, assigned: Assigned) -> u64 {
        self.last_seq += 1;
        self.restore(self.last_seq, assigned);
        self.last_seq
    }

    /// Restores an assignment under its original number.
    pub(crate) fn restore(&mut self, seq: u64, assigned: Assigned) {
        self.counted_in_use.add(&assigned.counted);
        self.gpus_in_use.add(assigned.gpus, &assigned.counted);
        if assigned.prefetched {
            self.prefetched_seq_min =
                if self.prefetched == 0 { seq } else { self.prefetched_seq_min.min(seq) };
            self.prefetched += 1;
        } else {
            self.allocated.add(assigned.own());
        }
        self.borrowers.extend(assigned.loan.map(|loan| (loan.lender, seq)));
        self.assigned.insert(seq, assigned);
    }

    /// The counted resources that the assignment `seq` of this task holds.
    pub fn counted_of<'a>(&'a self, seq: u64, spec: &'a model::TaskSpec) -> &'a Counted {
        if spec.takes_idle_gpus()
            && let Some(assigned) = self.assigned.get(&seq)
        {
            return &assigned.counted;
        }
        &spec.counted
    }

    /// Adds a whole, idle GPU to an assignment.
    pub(crate) fn add_gpu(&mut self, seq: u64, number: usize) {
        let Some(assigned) = self.assigned.get_mut(&seq) else { return };
        let one = Counted::of_gpus(gpus::WHOLE);
        assigned.gpus.0 |= 1 << number;
        assigned.counted.add(&one);
        self.counted_in_use.add(&one);
        self.gpus_in_use.add(GpuSet(1 << number), &one);
    }

    /// The loans that end with an assignment: its own, and those of its children.
    pub(crate) fn loans_of(&self, seq: u64) -> impl Iterator<Item = Loan> + '_ {
        self.borrowers_of(seq).chain([seq]).filter_map(|seq| self.assigned.get(&seq)?.loan)
    }

    /// Removes an assignment. Its resources are not given to prefetched attempts yet.
    pub(crate) fn remove(&mut self, seq: u64, context: &Context) {
        let Some(removed) = self.assigned.remove(&seq) else { return };
        if !self.extensions.is_empty() {
            self.extensions.granted.remove(&seq);
        }
        self.counted_in_use.sub(&removed.counted);
        self.gpus_in_use.sub(removed.gpus, &removed.counted);
        if removed.prefetched {
            self.prefetched -= 1;
        } else {
            self.allocated.sub(removed.own());
        }
        if !self.borrowers.is_empty() {
            self.end_loans(seq, removed.loan.map(|loan| loan.since(context)));
        }
    }

    /// Those that have borrowed from an attempt that has ended keep the CPUs: as their own, or
    /// from the attempt that had lent them first.
    fn end_loans(&mut self, seq: u64, mut own_loan: Option<Loan>) {
        if let Some(loan) = &own_loan {
            self.borrowers.remove(&(loan.lender, seq));
        }
        for borrower in self.borrowers_of(seq).collect::<Vec<_>>() {
            self.borrowers.remove(&(seq, borrower));
            let Some(assigned) = self.assigned.get_mut(&borrower) else { continue };
            self.allocated.sub(assigned.own());
            let borrowed = assigned.loan.take().map_or(0, |loan| loan.cpu_milli);
            if let Some(left) = own_loan.as_mut().filter(|left| left.cpu_milli > 0) {
                let cpu_milli = left.cpu_milli.min(borrowed);
                left.cpu_milli -= cpu_milli;
                assigned.loan = Some(Loan { cpu_milli, ..*left });
                self.borrowers.insert((left.lender, borrower));
            }
            self.allocated.add(assigned.own());
        }
    }

    /// Gives an assignment another loan. Returns the CPUs that it had of its own before, and has now.
    pub(crate) fn set_loan(&mut self, seq: u64, loan: Loan) -> Option<(u64, u64)> {
        let assigned = self.assigned.get_mut(&seq)?;
        let before = assigned.own();
        if let Some(old) = assigned.loan.replace(loan) {
            self.borrowers.remove(&(old.lender, seq));
        }
        self.borrowers.insert((loan.lender, seq));
        self.allocated.sub(before);
        self.allocated.add(assigned.own());
        Some((before.cpu_milli, assigned.own().cpu_milli))
    }

    /// Allocates free resources to prefetched attempts, in order.
    pub(crate) fn allocate(&mut self) {
        while self.prefetched > 0 {
            let Some(first) = self.next_prefetched(self.prefetched_seq_min) else { return };
            self.prefetched_seq_min = first.0;
            let (mut seq, mut wants) = first;
            // An attempt that no longer fits because the node has shrunk must not block the others.
            while !self.capacity.has_room(Resources::default(), wants) {
                let Some(next) = self.next_prefetched(seq + 1) else { return };
                (seq, wants) = next;
            }
            if !self.capacity.has_room(self.allocated, wants) {
                return;
            }
            self.allocated.add(wants);
            self.prefetched -= 1;
            if let Some(assigned) = self.assigned.get_mut(&seq) {
                assigned.prefetched = false;
            }
        }
    }

    /// The first prefetched attempt from this sequence number on, and what it wants.
    fn next_prefetched(&self, from: u64) -> Option<(u64, Resources)> {
        let prefetched = |(seq, at): (&u64, &Assigned)| at.prefetched.then_some((*seq, at.wants));
        // It is nearly always one of the next two, and a lookup costs far less than a range.
        let near = (from..from.saturating_add(2))
            .filter_map(|seq| self.assigned.get_key_value(&seq))
            .find_map(prefetched);
        near.or_else(|| self.assigned.range(from..).find_map(prefetched))
    }
}

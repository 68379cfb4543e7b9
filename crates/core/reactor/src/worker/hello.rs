//! What a worker says about itself: in the hello, and later in its condition.

use model::job::limits::LABELS_MAX;
use model::{Counted, FaultKind, GpuSet, NodeCondition, NodeFault, UnfitFor, gpus, level};
use proto::ConditionFields;
use proto::job::{Enforcement, Label, Unstored};
use proto::session::{Condition, Hello};
use task_variables::gpus::Gpu;

use super::lease::LeaseRequest;
use super::{Effect, Now, Worker, report, to_control};

impl Worker {
    /// Sends a hello if both the session and the supervisor are there.
    pub(super) fn hello(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if !self.session_open {
            return;
        }
        let Some(supervisor) = &self.supervisor else { return };

        let config = &self.config;
        // A GPU with a fault counts as missing, which a leader of any version understands.
        self.withheld_gpus = self.unfit_gpus();
        let offered = self.gpu_bits(|gpu| !gpu.is_missing) & !self.withheld_gpus.0;
        let mut counted = config.counted.clone();
        counted.add(&Counted::of_gpus(u64::from(offered.trailing_ones()) * gpus::WHOLE));

        let ConditionFields { faults, degraded, crowding } = self.condition_fields();
        self.last_hello += 1;
        let hello = Hello {
            node_id: config.node.to_bytes(),
            name: config.name.clone(),
            host: config.host.clone(),
            capacity: Some(proto::resources(config.capacity, &counted)),
            missing_gpus: self.gpu_bits(|_| true) & !offered,
            gpu_slices: self.gpu_bits(|gpu| gpu.is_slice),
            gpus_after_gap: u64::from(offered.count_ones() - offered.trailing_ones()),
            labels: self.labels(),
            version: config.version.clone(),
            containment: supervisor.containment.clone(),
            supervisor_id: supervisor.supervisor_id.clone(),
            boot_id: supervisor.boot_id.clone(),
            seen_epoch: supervisor.seen_epoch,
            seen_seq: supervisor.seen_seq,
            recovered: report::within_limit(&self.recovered),
            faults,
            degraded,
            held: self.held.iter().map(|held| (*held).into()).collect(),
            number: self.last_hello,
            lease_ms: self.lease.claim_ms(),
            offers: true,
            takes_extensions: true,
            leaving: self.leaving,
            tasks_max: config.tasks_max,
            task_level: supervisor.level.max(level::PREVIOUS),
            enforcement: (supervisor.enforcement.clone())
                .map(|enforcement| Enforcement { engine: self.engine.clone(), ..enforcement }),
            load: self.load.map(Into::into),
            pulls: self.pulls.clone(),
            unstored: self.unstored(),
            crowding,
            predecessors: self.predecessors.clone(),
            forwarding: self.forwarding.clone(),
        };

        self.lease.sent(LeaseRequest::Hello(self.last_hello), now.steady_ms);
        self.epoch = None;
        self.offers.deregistered();
        self.lease.deregistered();
        self.outbox.session_closed();
        effects.push(to_control(to_control::Kind::Hello(hello)));
    }

    /// One bit for the number of each GPU that has this property.
    fn gpu_bits(&self, has_property: fn(&Gpu) -> bool) -> u64 {
        let numbered = self.config.gpus.numbered.iter().zip(0..gpus::MAX);
        numbered.filter(|(gpu, _)| has_property(gpu)).map(|(_, number)| 1_u64 << number).sum()
    }

    /// The labels in the node's settings, and those that describe its GPUs. The settings win.
    fn labels(&self) -> Vec<Label> {
        let mut labels = self.config.labels.clone();
        let mut add = |key: &str, value: &str| {
            if labels.len() < LABELS_MAX && labels.iter().all(|(given, _)| given != key) {
                labels.push((key.to_owned(), value.to_owned()));
            }
        };

        let given = self.config.labels.iter().find(|(key, _)| key == gpus::SHORT_NAME);
        if let Some(model) = given.map(|(_, value)| value).or(self.config.gpus.model.as_ref()) {
            add(gpus::MODEL_LABEL, model);
        }
        if self.gpu_bits(|gpu| gpu.is_slice && !gpu.is_missing) != 0 {
            add(gpus::SLICES_LABEL, "");
        }
        labels.into_iter().map(|(key, value)| Label { key, value }).collect()
    }

    /// Records that the daemon has found a fault of this kind, or without a cause that it is gone.
    pub(super) fn set_own_fault(&mut self, now: Now, kind: FaultKind, cause: Option<String>) {
        let mut faults = Vec::from_iter(self.own_faults.reports().cloned());
        faults.retain(|fault| fault.kind != kind);
        faults.extend(cause.map(|cause| NodeFault::new(kind, cause)));
        self.own_faults.update(faults, now.unix_ms);
    }

    /// Makes the faults of GPUs agree with what their attempts have shown.
    pub(super) fn review_gpus(&mut self, now: Now) {
        let failing = self.failing_gpus.faults(now.steady_ms);
        if failing.is_empty() && !self.own_faults.has(FaultKind::GpuFails) {
            return;
        }
        let mut faults = Vec::from_iter(self.own_faults.reports().cloned());
        faults.retain(|fault| fault.kind != FaultKind::GpuFails);
        faults.extend(failing);
        self.own_faults.update(faults, now.unix_ms);
    }

    /// All that is wrong with the node. It knows this also without a session.
    pub fn node_condition(&self) -> NodeCondition {
        // A pool replaces a machine that takes no work, which serves better than waiting for a clean-up.
        let is_machine = self.config.labels.iter().any(|(key, _)| key == model::pool::LABEL);
        let closing_machine = |fault: &NodeFault| match fault.unfit_for {
            UnfitFor::DiskSpace if is_machine => fault.clone().keeping_away(UnfitFor::DataDisk),
            _ => fault.clone(),
        };
        let faults = self.supervisor_faults.reports().chain(self.own_faults.reports());
        faults.map(closing_machine).collect()
    }

    /// The GPUs that have a fault.
    pub(super) fn unfit_gpus(&self) -> GpuSet {
        GpuSet(self.supervisor_faults.unfit_gpus().0 | self.own_faults.unfit_gpus().0)
    }

    fn condition_fields(&self) -> ConditionFields {
        ConditionFields::new(&self.node_condition(), self.crowding.clone())
    }

    /// The attempts whose command has ended, and that wait for their files.
    fn unstored(&self) -> Vec<Unstored> {
        let stalled = self.stalled_files.iter().map(|attempt| Unstored {
            attempt: Some(*attempt),
            why: "its output file is not complete".to_owned(),
            is_output_file: true,
        });
        self.unstored.iter().cloned().chain(stalled).collect()
    }

    /// Reports the condition of the node, which decides whether it is given work.
    pub(super) fn condition(&self, effects: &mut Vec<Effect>) {
        // Without a session or a supervisor, the condition is part of the next hello.
        if !self.session_open || self.supervisor.is_none() {
            return;
        }

        let ConditionFields { faults, degraded, crowding } = self.condition_fields();
        let condition = Condition {
            faults,
            degraded,
            leaving: self.leaving,
            load: self.load.map(Into::into),
            pulls: self.pulls.clone(),
            engine: self.engine.clone(),
            unstored: self.unstored(),
            crowding,
            forwarding: self.forwarding.clone(),
        };
        effects.push(to_control(to_control::Kind::Condition(condition)));
    }
}

//! A job with a webhook and a watch, which runs on each node.
//!
//! Whoever leads, a delivery or a key that was taken has exactly one run, and each element runs on its own node.
//! With `in_order`, a run is placed only after all earlier ones have ended, and then waits no longer.

use std::collections::BTreeMap;

use model::definition::{IncomingWebhook, ParamSpec, ParamType, Watch};
use model::{EachNode, JobDefinition, JobId, JobSpec, RunId, TaskSpec};
use proto::job::{TriggerEvent, Variable};
use proto::record::change_triggers::Kind as Change;
use proto::record::{self, Batch, command::Kind};
use state_machine::triggers::hash;
use state_machine::{Answer, Applied, Event};

use crate::world::request::ClientRequest;
use crate::world::task::{Behaviour, OnSigterm};
use crate::world::{MS, World};

const JOB: &str = "events";
/// So few that most come again.
const KEYS: u64 = 6;

/// After this long a delivery may run again.
const WEEK_MS: u64 = 7 * 86_400_000;

/// The run of each delivery and key, and its time.
pub(in crate::world) type Taken = BTreeMap<String, (RunId, u64)>;

fn job_id() -> JobId {
    JobId::new("default", JOB)
}

fn definition(in_order: bool) -> JobDefinition {
    let task = |name: &str| {
        let command = Behaviour::simple((0, 500 * MS), OnSigterm::Dies).command();
        TaskSpec { name: name.to_owned(), ..TaskSpec::new(command) }
    };
    let each_node = Some(Box::new(EachNode { wait_ms: 20_000, ..EachNode::default() }));
    let tasks = vec![task("list"), TaskSpec { each_node, ..task("work") }];
    let (name, namespace, owner) = (JOB.to_owned(), "default".to_owned(), "ann".to_owned());
    let (task, param) = ("list".to_owned(), "key".to_owned());
    let key = ParamSpec {
        name: param.clone(),
        kind: ParamType::String,
        default: None,
        choices: Vec::new(),
        description: String::new(),
    };
    JobDefinition {
        params: vec![key],
        webhook: Some(Box::new(IncomingWebhook { in_order, ..IncomingWebhook::default() })),
        watch: Some(Box::new(Watch { task, param, every_ms: 1_000, in_order, ..Watch::default() })),
        ..JobDefinition::new(JobSpec { name, namespace, owner, tasks, ..JobSpec::default() })
    }
}

impl World {
    /// Applies the job, sends a delivery, or does for the watch what the leader's node does.
    pub(super) fn act_on_triggers(&mut self) {
        let Some(triggers) = self.oracle.state.triggers().get(&job_id()) else {
            let job = record::JobToApply {
                definition: proto::encode_definition(&definition(self.rng.chance(500))),
                digest: vec![0; 16],
                if_version: None,
            };
            let apply = record::ApplyJobs { jobs: vec![job], ..Default::default() };
            return self.request(ClientRequest::Jobs(Kind::ApplyJobs(apply)));
        };
        let change = match (self.rng.chance(400), triggers.watch.run) {
            (true, _) => {
                let number = self.rng.below(KEYS);
                let value = format!("delivery {number}");
                let own_key = hash(value.as_bytes()).to_vec();
                // Half of the deliveries share an id, and differ only by their bodies.
                let (key, key_with_body) = match number % 2 {
                    0 => (own_key, Vec::new()),
                    _ => (hash(b"event").to_vec(), own_key),
                };
                Change::Delivery(record::Delivery {
                    version: 1,
                    key,
                    key_with_body,
                    event: Some(TriggerEvent::default()),
                    params: vec![Variable { name: "key".to_owned(), value }],
                })
            }
            (false, 0) => Change::StartLook(true),
            (false, run) => {
                let keys = (0..3).map(|_| format!("key {}", self.rng.below(KEYS))).collect();
                Change::Look(record::Look {
                    run,
                    keys,
                    is_last: self.rng.chance(700),
                    ..Default::default()
                })
            }
        };
        let change =
            record::ChangeTriggers { job: JOB.to_owned(), kind: Some(change), offset_s: 0 };
        self.request(ClientRequest::Jobs(Kind::ChangeTriggers(Box::new(change))));
    }

    /// Checks that only the oldest run of a job with `in_order` is under way.
    fn check_order(&self) -> Result<(), String> {
        let state = &self.oracle.state;
        let Some(job) = state.jobs().get(&job_id()) else { return Ok(()) };
        if !job.current().definition().webhook.is_some_and(|webhook| webhook.in_order) {
            return Ok(());
        }

        let is_triggered = |spec: &JobSpec| spec.name == JOB && spec.source.is_some();
        let mut runs = state.runs().iter().filter(|(_, run)| is_triggered(&run.spec));
        let Some((oldest, run)) = runs.next() else { return Ok(()) };
        if !run.tasks[0].blocked.is_empty() {
            return Err(format!("run {oldest} waits although it is its turn"));
        }
        match runs.find(|(_, run)| !run.tasks[0].live.is_empty()) {
            Some((later, _)) => Err(format!("run {later} is placed before run {oldest} has ended")),
            None => Ok(()),
        }
    }

    /// Checks the runs that a batch has made and placed, and what it has answered to deliveries.
    pub(super) fn check_triggers(
        &mut self,
        batch: &Batch,
        applied: &Applied,
    ) -> Result<(), String> {
        self.check_order()?;
        let (now_ms, oracle) = (self.oracle.state.time_ms(), &mut self.oracle);
        oracle.taken.retain(|key, (_, at_ms)| key.starts_with("key") || *at_ms + WEEK_MS >= now_ms);
        for event in &applied.events {
            match event {
                Event::RunCreated { run } => {
                    let Some(job) =
                        oracle.runs.get(run).map(|of| &of.spec).filter(|job| job.name == JOB)
                    else {
                        continue;
                    };
                    let (_, key) = job.params().remove(0);
                    self.schedules.ticks.triggered += 1;
                    if let Some((first, _)) = oracle.taken.insert(key.clone(), (*run, now_ms)) {
                        return Err(format!("`{key}` has the runs {first} and {run}"));
                    }
                }
                Event::Assigned { node, run, task, items, .. } => {
                    let Some(spec) = oracle.runs.get(run).map(|of| &of.spec.tasks[*task as usize])
                    else {
                        continue;
                    };
                    let mut owners = items
                        .iter()
                        .filter_map(|(index, _)| spec.node_of(spec.indices().ordinal(*index)?));
                    if let Some(owner) = owners.find(|owner| {
                        oracle.state.node_name(*node).is_some_and(|name| name != *owner)
                    }) {
                        return Err(format!(
                            "the element of {owner} in run {run} is placed on {node}"
                        ));
                    }
                }
                _ => {}
            }
        }
        let kinds = batch.commands.iter().filter_map(|command| command.kind.as_ref());
        for (at, (kind, answer)) in kinds.zip(&applied.answers).enumerate() {
            let (Kind::ChangeTriggers(change), Answer::Delivered(event)) = (kind, answer) else {
                continue;
            };
            let Some(Change::Delivery(delivery)) = &change.kind else { continue };
            let key = &delivery.params[0].value;
            // A later delivery in the same batch may be the one that has made the run.
            let later = &applied.answers[at + 1..];
            let expected = oracle.taken.get(key).map(|(run, _)| run.0);
            let expected = expected.filter(|run| !later.iter().any(|answer| makes(answer, *run)));
            // Undoing a leap of the time makes a delivery young again that had looked expired.
            let may_be_young = expected.is_none() && oracle.state.cluster_time().shifts > 0;
            if event.run != expected && !may_be_young {
                return Err(format!(
                    "`{key}` has the run {:?}, and is answered {event:?}",
                    oracle.taken.get(key)
                ));
            }
        }
        let Some(triggers) = oracle.state.triggers().get(&job_id()) else { return Ok(()) };
        let mut keys = (0..KEYS).map(|number| format!("key {number}"));
        match keys.find(|key| {
            triggers.keys.contains(&hash(key.as_bytes())) != oracle.taken.contains_key(key)
        }) {
            Some(key) => {
                Err(format!("`{key}` is known without a run, or has one and is not known"))
            }
            None => Ok(()),
        }
    }
}

/// Whether this is the answer to the delivery that has made `run`.
fn makes(answer: &Answer, run: u64) -> bool {
    matches!(answer, Answer::Delivered(event) if event.outcome == "ran" && event.run == Some(run))
}

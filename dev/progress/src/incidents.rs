//! Carries out the incidents that concern nodes, pools and runs, and undoes those that do not last.

use model::{Counted, NodeId, RunId, UnfitFor, gpus};
use proto::record::{self, command::Kind};

use crate::cluster::Cluster;
use crate::draw::{Incident, SECOND, SHARED_DIRECTORY, Scenario, setup};
use crate::random::Random;

pub(crate) struct Incidents<'a> {
    random: &'a Random,
    scenario: &'a Scenario,
    /// What is still to happen to nodes, each after the time when it is due.
    pending: Vec<(u64, NodeId, Sequel)>,
}

enum Sequel {
    Lose,
    Return,
    Resume,
    ResumeGpu(u32),
    Recover,
    Repair(UnfitFor),
}

impl<'a> Incidents<'a> {
    pub(crate) fn new(random: &'a Random, scenario: &'a Scenario) -> Incidents<'a> {
        Incidents { random, scenario, pending: Vec::new() }
    }

    /// Whether something is still to be undone.
    pub(crate) fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn hit_node(&mut self, cluster: &mut Cluster, incident: Incident) {
        let nodes = cluster.ready().filter(|node| !node.has_driver());
        let Some(node) = self.random.choose(nodes).cloned() else { return };
        let id = node.id;
        let node_id = id.to_bytes();
        let later_ms = cluster.now_ms + self.random.pick(&[3, 10, 20, 60]) * SECOND;
        let has_gpus = node.counted.get(gpus::NAME) > 0;
        match incident {
            Incident::LoseNode => {
                cluster.view.connections.remove(&id);
                self.pending.push((cluster.now_ms + 2 * SECOND, id, Sequel::Lose));
                self.pending.push((later_ms, id, Sequel::Return));
            }
            Incident::RestartNode => cluster.restart(id),
            Incident::LoseGpu if has_gpus => _ = take_gpu(cluster, id),
            Incident::LoseGpu => {}
            Incident::DegradeNode => {
                cluster.set_degraded(id, "its disk is full");
                self.pending.push((later_ms + 20 * SECOND, id, Sequel::Recover));
            }
            Incident::DegradePart => {
                let part = if has_gpus && self.random.chance(300) {
                    UnfitFor::Gpu(take_gpu(cluster, id))
                } else {
                    let needs =
                        [shared_directory(), UnfitFor::ContainerEngine, UnfitFor::DiskSpace];
                    // A pool's machine that is short of space takes no work at all (`DegradeNode`).
                    let is_machine = node.labels.contains_key(model::pool::LABEL);
                    let need = match self.random.pick(&needs) {
                        UnfitFor::DiskSpace if is_machine => UnfitFor::ContainerEngine,
                        need => need,
                    };
                    cluster.registration(id).unmet_needs.push(need.to_string());
                    cluster.report_condition(id);
                    need
                };
                cluster.trace(|| format!("{} is unfit for {part}", node.name));
                self.pending.push((later_ms + 20 * SECOND, id, Sequel::Repair(part)));
            }
            Incident::HangDirectory => {
                cluster.hanging.insert(id);
                self.pending.push((later_ms + 60 * SECOND, id, Sequel::Repair(shared_directory())));
            }
            Incident::DrainNode => {
                let wait_ms = self.random.chance(500).then_some(2 * SECOND);
                cluster.commit(Kind::DrainNode(record::DrainNode {
                    node_id,
                    wait_ms,
                    ..Default::default()
                }));
                self.pending.push((later_ms, id, Sequel::Resume));
            }
            Incident::PlanDrain => {
                cluster.commit(Kind::PlanDrain(record::PlanDrain {
                    node_id,
                    at_ms: later_ms,
                    wait_ms: self.random.chance(500).then_some(0),
                    ..Default::default()
                }));
                // Some are canceled before they begin.
                let resume_ms = cluster.now_ms + self.random.pick(&[5, 30, 70]) * SECOND;
                self.pending.push((resume_ms, id, Sequel::Resume));
            }
            Incident::DrainGpu => {
                let Some(gpu) = self.random.choose(node.gpus().usable_for(0)) else { return };
                let gpu = gpu as u32;
                cluster.commit(Kind::DrainGpu(record::DrainGpu {
                    node_id,
                    gpu,
                    ..Default::default()
                }));
                self.pending.push((later_ms, id, Sequel::ResumeGpu(gpu)));
            }
            Incident::RemoveNode => {
                cluster.view.connections.remove(&id);
                cluster.lose(id);
                cluster.commit(Kind::RemoveNode(record::RemoveNode {
                    node_id,
                    force: true,
                    ..Default::default()
                }));
            }
            other => unreachable!("{other:?} does not happen to a node"),
        }
    }

    pub(crate) fn hit_pool(&self, cluster: &mut Cluster, incident: Incident) {
        let Some(pool) = self.random.choose(cluster.state().pools().open()) else { return };
        let mut spec = proto::job::Pool::clone(&pool.spec);
        if incident == Incident::RemovePool {
            cluster.commit(Kind::RemovePool(record::RemovePool {
                name: spec.name,
                ..Default::default()
            }));
        } else {
            spec.max = self.random.within(1, 3) as u32;
            cluster.commit(setup::set_pool(spec));
        }
    }

    /// Returns the run that it has chosen, if there is one to which the incident can happen.
    pub(crate) fn hit_run(&self, cluster: &mut Cluster, incident: Incident) -> Option<RunId> {
        let random = self.random;
        let (id, task) = random.choose(self.targets(cluster, incident).into_iter())?;
        let run = id.0;
        let ordinals = vec![record::Range { first: 0, last: random.pick(&[0, 9]) }];
        cluster.commit(match incident {
            Incident::Hold => Kind::HoldRun(record::HoldRun { run, ..Default::default() }),
            Incident::Cancel => Kind::Cancel(record::Cancel { run, ..Default::default() }),
            Incident::Move => {
                let node_id = random.choose(cluster.ready())?.id.to_bytes();
                Kind::MoveElements(record::MoveElements {
                    run,
                    task,
                    ordinals,
                    node_id,
                    ..Default::default()
                })
            }
            Incident::Requeue => Kind::RequeueElements(record::RequeueElements {
                run,
                task,
                ordinals,
                ..Default::default()
            }),
            Incident::Signal => Kind::SignalElements(record::SignalElements {
                run,
                task,
                ordinals,
                signal: 10,
                ..Default::default()
            }),
            Incident::SetPriority => {
                let priority = random.pick(self.scenario.priorities);
                Kind::SetPriority(record::SetPriority { run, priority, ..Default::default() })
            }
            Incident::SetTimeout => {
                let timeout_ms = random.pick(&[0, 5, 60]) * SECOND;
                Kind::SetTimeout(record::SetTimeout {
                    run,
                    timeout_ms,
                    may_raise: true,
                    ..Default::default()
                })
            }
            Incident::SetArrayLimit => {
                let parallel_max = Some(random.pick(&[0, 1, 3]));
                Kind::UpdateRun(record::UpdateRun { run, parallel_max, ..Default::default() })
            }
            Incident::SetAfter => {
                let others = self.targets(cluster, Incident::Hold).into_iter();
                let awaited = random.choose(others.filter(|_| random.chance(300)));
                let after = |(other, _): (RunId, u32)| proto::job::After {
                    run: other.0,
                    ..Default::default()
                };
                let runs = Vec::from_iter(awaited.map(after));
                let after = Some(record::NewAfter { runs, ..Default::default() });
                Kind::UpdateRun(record::UpdateRun { run, after, ..Default::default() })
            }
            other => unreachable!("{other:?} does not happen to a run"),
        });
        Some(id)
    }

    fn targets(&self, cluster: &Cluster, incident: Incident) -> Vec<(RunId, u32)> {
        let mut targets = Vec::new();
        for (id, run) in cluster.state().runs().iter() {
            for (spec, task) in run.spec.tasks.iter().zip(0..) {
                let is_placed = !run.tasks[task as usize].live.is_empty();
                let is_affected = match incident {
                    Incident::Move => is_placed && spec.checkpoint.is_some(),
                    Incident::Requeue | Incident::Signal => is_placed,
                    Incident::SetArrayLimit => run.spec.sole_array().is_some(),
                    Incident::SetAfter => run.spec.tasks.len() == 1 && run.started_us == 0,
                    _ => true,
                };
                if is_affected && !self.scenario.programs.of(spec).is_stream {
                    targets.push((id, task));
                }
            }
        }
        targets
    }

    /// Returns whether a part of a node was repaired.
    pub(crate) fn follow_up(&mut self, cluster: &mut Cluster) -> bool {
        let now_ms = cluster.now_ms;
        let mut has_repaired = false;
        for (_, id, sequel) in self.pending.extract_if(.., |(due_ms, ..)| *due_ms <= now_ms) {
            if cluster.state().node(id).is_none() {
                cluster.hanging.remove(&id);
                continue;
            }
            match sequel {
                Sequel::Lose => cluster.lose(id),
                Sequel::Return => cluster.reconnect(id),
                Sequel::Recover => cluster.set_degraded(id, ""),
                Sequel::Repair(part) => {
                    repair(cluster, id, &part);
                    has_repaired = true;
                }
                Sequel::ResumeGpu(gpu) => {
                    cluster.commit(Kind::DrainGpu(record::DrainGpu {
                        node_id: id.to_bytes(),
                        gpu,
                        resumes: true,
                        ..Default::default()
                    }));
                    has_repaired = true;
                }
                Sequel::Resume => {
                    has_repaired |= cluster.state().planned_drains().any(|planned| planned == id);
                    let node_id = id.to_bytes();
                    cluster.commit(Kind::ResumeNode(record::ResumeNode {
                        node_id,
                        ..Default::default()
                    }));
                }
            }
        }
        has_repaired
    }
}

pub(crate) fn shared_directory() -> UnfitFor {
    UnfitFor::Directory(SHARED_DIRECTORY.to_owned())
}

/// The node stops offering the first of its GPUs. Returns the number of that.
fn take_gpu(cluster: &mut Cluster, id: NodeId) -> u32 {
    let registration = cluster.registration(id);
    let number = registration.missing_gpus.trailing_ones();
    registration.missing_gpus |= 1 << number;
    change_counted(registration, |counted| counted.sub(&Counted::of_gpus(gpus::WHOLE)));
    cluster.reconnect(id);
    number
}

fn repair(cluster: &mut Cluster, id: NodeId, part: &UnfitFor) {
    cluster.trace(|| format!("{part} is repaired"));
    if *part == shared_directory() {
        cluster.hanging.remove(&id);
    }
    let registration = cluster.registration(id);
    let UnfitFor::Gpu(number) = part else {
        registration.unmet_needs.retain(|need| *need != part.to_string());
        return cluster.report_condition(id);
    };

    registration.missing_gpus &= !(1 << number);
    change_counted(registration, |counted| counted.add(&Counted::of_gpus(gpus::WHOLE)));
    if cluster.view.is_ready(id) {
        cluster.reconnect(id);
    }
}

fn change_counted(registration: &mut record::RegisterNode, change: impl FnOnce(&mut Counted)) {
    let capacity = registration.capacity.take().unwrap_or_default();
    let mut counted = Counted::from(&capacity);
    change(&mut counted);
    registration.capacity = Some(proto::resources(capacity.into(), &counted));
}

//! Owners, quotas, preemption and gangs: what clients ask for, and what has to hold.
//!
//! The checks count from the committed events and the real processes.

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, Element, Gang, JobSpec, NodeId, Placement, Quota, Resources, RunId};
use model::{StopCause, TaskState, gpus};
use proto::record::{self, Batch, command::Kind};
use state_machine::{AttemptEnded, Event};

use super::clock::Moment;
use super::oracle::Oracle;
use super::request::ClientRequest;
use super::retry_counts::may_be_tried_again;
use super::task::{Behaviour, limit};
use super::{SECOND, World};

const OWNERS: [&str; 3] = ["ann", "bob", "cy"];

impl World {
    /// Shortens the minimum run time. Hardly a task lasts for the default, so few could be preempted.
    pub(super) fn begin_sharing(&mut self) {
        if self.profile.sharing {
            let min_run_time_ms = Some(self.rng.skewed(0, 1_000));
            let set = record::SetShares { min_run_time_ms, ..Default::default() };
            self.request(ClientRequest::Jobs(Kind::SetShares(set)));
        }
    }

    /// Sometimes changes a quota or the shares, and returns whether it has.
    pub(super) fn act_on_sharing(&mut self) -> bool {
        if !self.profile.sharing || !self.rng.chance(150) {
            return false;
        }
        let (rng, name) =
            (&mut self.rng, |at: u64| OWNERS.get(at as usize).map_or("", |owner| owner).to_owned());
        let command = if rng.chance(500) {
            let mut fork = rng.fork();
            let quota = Quota {
                cpu_milli: rng.chance(800).then(|| rng.within(1, 6) * 1000),
                memory_bytes: rng.chance(200).then(|| rng.within(1, 3) << 29),
                runs: rng.chance(100).then(|| rng.within(1, 6)),
                may_preempt: rng.chance(100).then_some(false),
                counted: (rng.chance(300).then(|| (gpus::NAME.to_owned(), rng.within(1, 4) * 500)))
                    .into_iter()
                    .collect(),
                priority: rng.chance(100).then_some(50),
                max_time_ms: rng.chance(300).then(|| rng.within(1_000, 8_000)),
                tasks: fork.chance(250).then(|| fork.within(1, 4)),
                binds_memory: fork.chance(80).then_some(true),
            };
            let (owner, quota) = (name(rng.below(4)), Some(quota.into()));
            Kind::SetQuota(
                record::SetQuota { owner, quota, reset: true, ..Default::default() }.into(),
            )
        } else {
            Kind::SetShares(record::SetShares {
                fair_share: Some(rng.chance(800)),
                half_life_ms: Some(rng.skewed(1_000, 60_000)),
                min_run_time_ms: Some(rng.skewed(0, 1_000)),
                weights: [(name(rng.below(3)), rng.within(1, 3) as u32)].into(),
                ..Default::default()
            })
        };
        self.request(ClientRequest::Jobs(command));
        true
    }

    pub(super) fn lift_quota(&mut self, owner: &str) {
        let all = Some(Quota::NO_LIMIT);
        let quota = Quota {
            cpu_milli: all,
            memory_bytes: all,
            runs: all,
            max_time_ms: all,
            tasks: all,
            binds_memory: Some(false),
            ..Quota::default()
        };
        let set = record::SetQuota {
            owner: owner.to_owned(),
            quota: Some(quota.into()),
            ..Default::default()
        };
        if self.profile.sharing {
            self.request(ClientRequest::Jobs(Kind::SetQuota(set.into())));
        }
    }

    /// Gives a job an owner, and makes some of its tasks preemptible, or gangs.
    pub(super) fn add_sharing(&mut self, job: &mut JobSpec) {
        if !self.profile.sharing {
            return;
        }
        let rng = &mut self.rng;
        job.owner = OWNERS[rng.below(3) as usize].to_owned();
        for task in &mut job.tasks {
            task.preemptible = !task.at_most_once && rng.chance(600);
            if task.preemptible && rng.chance(400) {
                // A likely victim: most tasks outrank it, and it runs until some of them arrive.
                let mut behaviour = Behaviour::of(task);
                behaviour.runs_us = Some((2 * SECOND, 10 * SECOND));
                task.command = behaviour.command();
                task.priority = 10;
            }
            if rng.chance(300) {
                let (size, share_nodes) = (rng.within(1, 4) as u32, rng.chance(500));
                task.gang = Some(Gang { size, share_nodes, first_only: rng.chance(200) });
                (task.array, task.max_failed, task.placement) = (None, None, Placement::default());
                task.fill_gang();
            }
        }
    }

    /// Checks an entry once the oracle has its events.
    pub(super) fn check_sharing(&mut self, batch: &Batch, events: &[Event]) {
        if !self.profile.sharing {
            return;
        }
        let kinds = || batch.commands.iter().filter_map(|command| command.kind.as_ref());
        let mut placed: BTreeMap<(RunId, u32), Vec<(NodeId, u32)>> = BTreeMap::new();
        let mut broken = Vec::new();
        for event in events {
            match event {
                Event::Assigned { node, run, task, items, .. } => {
                    placed
                        .entry((*run, *task))
                        .or_default()
                        .extend(items.iter().map(|(_, number)| (*node, *number)));
                }
                Event::Stop { attempts, cause: StopCause::Preemption, .. } => {
                    self.shared.preempted += attempts.len() as u64;
                    if kinds().any(|kind| matches!(kind, Kind::SetPriority(_))) {
                        continue;
                    }
                    broken.extend(
                        attempts
                            .iter()
                            .find_map(|victim| self.oracle.wrong_victim(*victim, kinds())),
                    );
                }
                _ => {}
            }
        }
        let is_quota_changed = kinds().any(|kind| matches!(kind, Kind::SetQuota(_)));
        for ((run, task), members) in placed {
            let job = self.oracle.runs[&run].spec.clone();
            broken.extend(self.passed_quota(&job.owner).filter(|_| !is_quota_changed));
            broken.extend(self.passed_task_quota(run).filter(|_| !is_quota_changed));
            let gang = job.tasks[task as usize].gang;
            broken.extend(gang.and_then(|gang| self.wrong_gang((run, task), gang, &members)));
        }
        broken.extend(self.oracle.partial_gang());
        for what in broken {
            self.broken(what);
        }
    }

    fn passed_quota(&mut self, owner: &str) -> Option<String> {
        let (state, mut held) = (&self.oracle.state, Resources::default());
        let all = state.nodes().values().flat_map(|node| node.assigned.values());
        all.filter(|at| self.oracle.runs[&at.run].spec.owner == owner)
            .for_each(|at| held.add(at.own()));
        let mut limit = limit(state, owner);
        // A child on several nodes may use the quota of parents, but no more than a whole quota.
        let is_parent = |run: RunId| {
            self.oracle.runs[&run].spec.owner == owner && state.parents().contains(&run)
        };
        let all = state.nodes().values().flat_map(|node| node.assigned.values());
        let parents_milli: u64 =
            all.filter(|at| is_parent(at.run)).map(|at| at.wants.cpu_milli).sum();
        limit.cpu_milli = limit.cpu_milli.saturating_add(parents_milli.min(limit.cpu_milli));

        self.shared.at_quota += u64::from(held.cpu_milli + 1000 > limit.cpu_milli);
        let before = std::mem::replace(self.oracle.held.entry(owner.to_owned()).or_default(), held);
        // What was placed before a quota was lowered may be above it, but must not grow.
        let passes = |of: fn(Resources) -> u64| of(held) > of(limit) && of(held) > of(before);
        (passes(|all| all.cpu_milli) || passes(|all| all.memory_bytes))
            .then(|| format!("`{owner}` has {held:?} with a quota of {limit:?}"))
    }

    /// Checks the generation of a run that has just got a new attempt.
    fn passed_task_quota(&self, run: RunId) -> Option<String> {
        let runs = &self.oracle.runs;
        let parent = |id: &RunId| Some(runs[id].spec.graph.parent?.attempt.element.run);
        let generation = |id: RunId| std::iter::successors(parent(&id), parent).count();
        let owner = &runs[&run].spec.owner;
        let limit = self.oracle.state.sharing().quota(owner)?.tasks?;

        let all = self.oracle.state.nodes().values().flat_map(|node| node.assigned.values());
        let own = all.filter(|at| runs[&at.run].spec.owner == *owner);
        let count = own.filter(|at| generation(at.run) == generation(run)).count() as u64;

        // After a checkpoint, an element continues in place even if the quota was lowered.
        let may_continue = runs[&run].spec.tasks.iter().any(|task| task.checkpoint.is_some());
        (count > limit && !may_continue)
            .then(|| format!("`{owner}` has {count} tasks with a quota of {limit}"))
    }

    /// `members` has the node and the number of each attempt that an entry has placed.
    fn wrong_gang(
        &mut self,
        task: (RunId, u32),
        gang: Gang,
        members: &[(NodeId, u32)],
    ) -> Option<String> {
        self.shared.gangs += 1;
        self.shared.gangs_again += u64::from(members[0].1 > 1);
        let nodes: BTreeSet<NodeId> = members.iter().map(|(node, _)| *node).collect();
        if members.len() != gang.size as usize || !gang.share_nodes && nodes.len() < members.len() {
            return Some(format!("{gang:?} of {task:?} is placed as {members:?}"));
        }
        let mut old = self.processes.live().filter(|process| !self.is_forgotten(process));
        old.any(|process| (process.attempt.element.run, process.attempt.element.task) == task)
            .then(|| format!("the gang {task:?} is placed while an old member runs"))
    }
}

impl Oracle {
    /// Since a victim always has a lower priority, nothing is preempted in a circle.
    fn wrong_victim<'a>(
        &self,
        victim: Attempt,
        mut kinds: impl Iterator<Item = &'a Kind>,
    ) -> Option<String> {
        let spec = |run: RunId, task: u32| &self.runs[&run].spec.tasks[task as usize];
        let own = spec(victim.element.run, victim.element.task);
        let is_above = |kind: &Kind| {
            let Kind::Preempt(preempt) = kind else { return false };
            let names = |named: &proto::job::Attempt| {
                (named.run, named.task) == (victim.element.run.0, victim.element.task)
            };
            preempt.victims.iter().any(names)
                && spec(RunId(preempt.run), preempt.task).priority > own.priority
        };
        (!own.preemptible || !kinds.any(is_above))
            .then(|| format!("{victim} is preempted without a right"))
    }

    /// Finds a gang that has lost a member while another is not told to stop, and notes the members that
    /// have succeeded.
    fn partial_gang(&mut self) -> Option<String> {
        for (id, run) in self.state.runs().iter() {
            let tasks = run.tasks.iter().zip(&run.spec.tasks).zip(0..);
            for ((task, spec), position) in tasks.filter(|((_, spec), _)| spec.gang.is_some()) {
                for (rank, live) in &task.live {
                    let member = run.attempt(id, position, *rank, live.number);
                    self.succeeded_members
                        .extend(live.succeeded.as_deref().map(|outcome| (member, outcome.clone())));
                    let is_told = self.interrupted.contains(&member)
                        || self.runs[&id].stopping.contains(&member.element);
                    if (task.live.len() as u64) < spec.at_once() && !is_told {
                        return Some(format!("{member} goes on without the rest of its gang"));
                    }
                }
            }
        }
        None
    }

    /// The first member that ends decides by the rules of a single element. The others follow it.
    pub(super) fn note_member_ended(
        &mut self,
        ended: &AttemptEnded,
        is_stopping: bool,
        now: Moment,
    ) -> Option<String> {
        let AttemptEnded { attempt, outcome, state, .. } = ended;
        let Element { run, task, .. } = attempt.element;
        let spec = &self.runs.get(&run)?.spec.tasks[task as usize];
        let members = || (0..spec.at_once() as u32).map(|index| Element { run, task, index });
        let has_ended = |element: &Element| {
            self.outcomes.contains_key(&Attempt { element: *element, ..*attempt })
        };
        let is_first = members().filter(has_ended).count() == 1;
        let tries = self.tries.get(&attempt.element).copied().unwrap_or_default();
        let own = outcome.state(&spec.success_codes);
        // The others may have run although this one has not.
        let may_repeat = !spec.at_most_once || own.is_some() && !outcome.is_transient();
        let is_second_start = is_first
            && spec.retries.attempts > 0
            && !tries.is_second_start
            && self.gets_second_start(ended);
        if is_second_start {
            members()
                .for_each(|member| self.tries.entry(member).or_default().is_second_start = true);
        }
        let is_free = is_second_start || self.requeued.contains(attempt);
        let again =
            (is_free || may_be_tried_again(spec, tries, outcome)) && may_repeat && !is_stopping;
        let holds_room = spec.gang?.first_only && attempt.element.index > 0;
        let is_false_success = *state == Some(TaskState::Succeeded) && own != *state && !holds_room;
        if is_first && again != state.is_none() || is_false_success {
            return Some(format!("{attempt} ended as {outcome:?}, now {state:?}, {tries:?}"));
        }
        if is_first && is_free {
            members().for_each(|member| self.tries.entry(member).or_default().excused += 1);
        } else if is_first && again {
            members()
                .for_each(|member| self.tries.entry(member).or_default().count(spec, outcome, now));
        }
        None
    }
}

//! Users and operators: they set the cluster up, submit jobs, and change things. Nodes fail here too.

use std::collections::BTreeMap;

use model::{Counted, JobSpec, NodeId, Parent, Quota, Resources, RunId, TaskSpec};
use proto::job::{self, pool::Provider};
use proto::record::{self, command::Kind};
use state_machine::{Answer, Node};

use crate::cluster::{Cluster, SECOND};
use crate::random::Random;
use crate::work::{self, GIB, LOCK, Lasts, Work};

const OWNERS: [&str; 3] = ["ann", "bob", "cy"];
/// How long the machines of pools stay without work, in milliseconds.
pub(crate) const IDLE_MS: u64 = 10 * SECOND;

pub(crate) struct Clients {
    pub(crate) work: BTreeMap<RunId, Work>,
    /// The owner and the priority of the stream of small tasks, and how many of them are kept waiting.
    stream: (&'static str, u32, usize),
    /// The priorities of other jobs. None is behind the stream in the queue.
    priorities: &'static [u32],
    /// What undoes each disruption, by the time when that is due.
    undo: Vec<(u64, Undo)>,
}

enum Undo {
    Commit(Kind),
    Lose(NodeId),
    Return(NodeId),
}

/// What a node has: a GiB for each CPU, and perhaps GPUs.
fn hardware(random: &mut Random) -> (Resources, Counted) {
    let cpus = random.pick(&[2, 4, 4, 8]);
    let gpus = work::counted(model::gpus::NAME, 2 * model::gpus::WHOLE);
    let resources = Resources { cpu_milli: cpus * 1_000, memory_bytes: cpus * GIB };
    (resources, if random.chance(400) { gpus } else { Counted::NONE })
}

fn quota(random: &mut Random) -> Kind {
    let quota = Quota {
        cpu_milli: Some(random.within(2, 8) * 1_000),
        memory_bytes: random.chance(200).then_some(4 * GIB),
        may_preempt: random.chance(100).then_some(false),
        ..Quota::default()
    };
    let owner = random.pick(&OWNERS).to_owned();
    let quota = Some(quota.into());
    Kind::SetQuota(record::SetQuota { owner, quota, reset: true, ..Default::default() }.into())
}

fn set_pool(pool: job::Pool) -> Kind {
    Kind::SetPool(record::SetPool { pool: Some(pool), replace: true, ..Default::default() }.into())
}

impl Clients {
    pub(crate) fn new(random: &mut Random, cluster: &mut Cluster) -> Clients {
        for at in 1..=random.within(1, 3) as u8 {
            let (capacity, counted) = hardware(random);
            let labels = [("kind".to_owned(), random.pick(&["a", "b"]).to_owned())].into();
            let id = NodeId::from_bytes(&[at; 16]).expect("it has 16 bytes");
            cluster.register(
                id,
                &format!("n{at}"),
                &Node { capacity, counted, labels, ..Node::default() },
            );
        }

        for name in &["p", "q"][..random.pick(&[0, 0, 1, 1, 2])] {
            let (resources, counted) = hardware(random);
            cluster.commit(set_pool(job::Pool {
                name: (*name).to_owned(),
                max: random.within(1, 3) as u32,
                idle_ms: IDLE_MS,
                start_timeout_ms: 300 * SECOND,
                resources: Some(proto::resources(resources, &counted)),
                provider: Some(Provider::Program(Default::default())),
                ..Default::default()
            }));
        }

        for _ in 0..random.pick(&[0, 0, 1, 2]) {
            cluster.commit(quota(random));
        }
        let name = LOCK.to_owned();
        let size = random.within(1, 3);
        cluster.commit(Kind::SetLock(record::SetLock { name, size, ..Default::default() }));

        let is_fair = random.chance(500);
        cluster.commit(Kind::SetShares(record::SetShares {
            fair_share: Some(is_fair),
            min_run_time_ms: Some(random.within(0, 5) * SECOND),
            ..Default::default()
        }));

        // By fair share, an owner with a task that never ends is rightly behind all others.
        let (priority, priorities): (_, &[u32]) = if is_fair || random.chance(500) {
            (10, &[20, 50, 50, 50, 90])
        } else {
            (50, &[50, 50, 50, 90])
        };
        let stream = (random.pick(&["ann", "dee"]), priority, random.pick(&[0, 1, 12]));
        Clients { work: BTreeMap::new(), stream, priorities, undo: Vec::new() }
    }

    pub(crate) fn submit(&mut self, random: &mut Random, cluster: &mut Cluster, is_busy: bool) {
        self.undo_due(cluster);
        self.submit_for_drivers(random, cluster);
        if is_busy && random.chance(150) {
            let (task, work) = work::any(random);
            let task = TaskSpec { priority: random.pick(self.priorities), ..task };
            self.submit_one(cluster, random.pick(&OWNERS), None, task, work);
        }
        let (owner, priority, wanted) = self.stream;
        let waiting = cluster.state().queue().iter().filter(|(_, run, _)| self.work[run].is_stream);
        for _ in waiting.count()..wanted {
            // Now and then, one runs far longer than those before it.
            let (task, work) = work::small(Lasts::Between(
                1,
                if random.chance(100) { work::LONGEST_S } else { 3 },
            ));
            self.submit_one(
                cluster,
                owner,
                None,
                TaskSpec { priority, ..task },
                Work { is_stream: true, ..work },
            );
        }
    }

    /// Each running task that waits for a job submits it: as its child, or like any other client.
    fn submit_for_drivers(&mut self, random: &mut Random, cluster: &mut Cluster) {
        for (id, run) in cluster.state().runs().clone().iter() {
            let live =
                run.tasks[0].live.get(&0).filter(|live| live.started_us > 0 && live.stop.is_none());
            let Some(live) = live else { continue };
            if self.work[&id].lasts != Lasts::UntilEnded(None) {
                continue;
            }

            let parent = Parent { attempt: run.attempt(id, 0, 0, live.number), fence: live.fence };
            let parent = run.spec.tasks[0].graph.children.then_some(parent);
            let (task, work) = work::finite(random);
            let job = self.submit_one(cluster, &run.spec.owner, parent, task, work);
            self.work.entry(id).and_modify(|work| work.lasts = Lasts::UntilEnded(job));
        }
    }

    fn submit_one(
        &mut self,
        cluster: &mut Cluster,
        owner: &str,
        parent: Option<Parent>,
        task: TaskSpec,
        work: Work,
    ) -> Option<RunId> {
        let mut job = JobSpec { owner: owner.to_owned(), tasks: vec![task], ..JobSpec::default() };
        if parent.is_some() {
            job.graph.parent = parent;
        }
        let submit = record::SubmitJob { job: proto::encode_job(&job), ..Default::default() };
        let Answer::Submitted { run, .. } = cluster.commit(Kind::SubmitJob(submit)) else {
            return None;
        };
        cluster.trace(|| {
            format!("run {run} of {owner}: {} {work:?} {parent:?}", describe(&job.tasks[0]))
        });
        self.work.insert(run, work);
        Some(run)
    }

    /// Sometimes changes something that delays tasks with good reason, and returns whether it has.
    pub(crate) fn disrupt(&mut self, random: &mut Random, cluster: &mut Cluster) -> bool {
        let state = cluster.state().clone();
        let nodes: Vec<_> = state.nodes().values().filter(|node| node.takes_work()).collect();
        let runs: Vec<RunId> = state.runs().ids().filter(|id| !self.work[id].is_stream).collect();
        let pools: Vec<_> = state.pools().open().collect();
        if !random.chance(30) || nodes.is_empty() || runs.is_empty() {
            return false;
        }

        let node = random.pick(&nodes);
        let run = random.pick(&runs).0;
        let node_id = node.id.to_bytes();
        let later_ms = cluster.now_ms + random.within(3, 20) * SECOND;
        let (command, undo) = match random.within(0, 6) {
            0 => {
                cluster.view.connections.remove(&node.id);
                self.undo.push((cluster.now_ms + 2 * SECOND, Undo::Lose(node.id)));
                self.undo.push((later_ms, Undo::Return(node.id)));
                return true;
            }
            1 => {
                let resume = record::ResumeNode { node_id: node_id.clone(), ..Default::default() };
                let wait_ms = random.chance(500).then_some(2 * SECOND);
                let drain = record::DrainNode { node_id, wait_ms, ..Default::default() };
                (Kind::DrainNode(drain), Some(Kind::ResumeNode(resume)))
            }
            2 => {
                let release = Kind::ReleaseRun(record::ReleaseRun { run, ..Default::default() });
                (Kind::HoldRun(record::HoldRun { run, ..Default::default() }), Some(release))
            }
            3 => (Kind::Cancel(record::Cancel { run, ..Default::default() }), None),
            4 if !pools.is_empty() => {
                let max = random.within(1, 3) as u32;
                (set_pool(job::Pool { max, ..(*random.pick(&pools).spec).clone() }), None)
            }
            5 => {
                let ordinals = vec![record::Range { first: 0, last: 0 }];
                (
                    Kind::MoveElements(record::MoveElements {
                        run,
                        ordinals,
                        node_id,
                        ..Default::default()
                    }),
                    None,
                )
            }
            _ => (quota(random), None),
        };

        let is_move = matches!(command, Kind::MoveElements(_));
        cluster.commit(command);
        self.undo.extend(undo.map(|undo| (later_ms, Undo::Commit(undo))));
        !is_move
    }

    /// Whether something is still to be undone.
    pub(crate) fn is_disrupted(&self) -> bool {
        !self.undo.is_empty()
    }

    fn undo_due(&mut self, cluster: &mut Cluster) {
        let now_ms = cluster.now_ms;
        for (_, undo) in self.undo.extract_if(.., |(due_ms, _)| *due_ms <= now_ms) {
            let node = |id| cluster.state().node(id).cloned();
            match undo {
                Undo::Commit(command) => _ = cluster.commit(command),
                Undo::Lose(id) => {
                    let epoch = node(id).map_or(0, |node| node.epoch);
                    cluster
                        .commit(Kind::LoseNode(record::LoseNode { node_id: id.to_bytes(), epoch }));
                    cluster.note("nodes lost");
                }
                Undo::Return(id) => {
                    if let Some(node) = node(id) {
                        cluster.register(id, &node.name, &node);
                    }
                }
            }
        }
    }
}

/// What a task asks for, in a line.
pub(crate) fn describe(task: &TaskSpec) -> String {
    let TaskSpec { priority, resources, counted, locks, timeout_ms, preemptible, gang, .. } = task;
    let count = task.indices().count();
    let constraints = &task.nodes.constraints;
    format!(
        "{count} × ({resources} {counted}) priority {priority}, timeout {timeout_ms}, locks [{locks}], preemptible {preemptible}, {gang:?} {constraints:?}"
    )
}

//! A leader with its state, a provider, and machines that join, on a clock of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::pool::{CallError, Listed, ListedState, machine_id};
use model::{ArraySpec, JobSpec, NodeId, Resources, TaskSpec, level};
use proto::job::{self, pool::Provider};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::Now;
use reactor::control::{Connection, Connections};
use reactor::placement::{NodeAvailability, PlacementInput, plan};
use reactor::pools::{Call, Reply, Scaler, Step};
use state_machine::{Answer, Pool, State, snapshot};

pub(super) const IDLE_S: u64 = 60;
pub(super) const START_TIMEOUT_S: u64 = 300;

/// A machine at the provider.
pub(super) struct Instance {
    pub(super) state: ListedState,
    pub(super) visible_ms: u64,
}

pub(super) struct World {
    pub(super) state: State,
    pub(super) connections: Connections,
    pub(super) instances: BTreeMap<String, Instance>,
    /// Every `start` and `stop`, with its second.
    pub(super) calls: Vec<(u64, Call)>,
    /// What `start` answers instead of a success. Unless it is refused, it has its effect.
    pub(super) start_error: Option<CallError>,
    pub(super) list_lag_ms: u64,
    pub(super) machines_join: bool,
    /// Why new nodes are degraded; empty if they are not.
    pub(super) fault_of_new_nodes: &'static str,
    pub(super) scaler: Scaler,
    now_ms: u64,
    last_token: u64,
}

/// A pool on EC2 whose machines have this many CPUs.
pub(super) fn pool(name: &str, max: u32, cpus: u64) -> job::Pool {
    job::Pool {
        name: name.to_owned(),
        max,
        idle_ms: IDLE_S * 1000,
        start_timeout_ms: START_TIMEOUT_S * 1000,
        resources: Some(Resources { cpu_milli: cpus * 1000, memory_bytes: 1 << 30 }.into()),
        provider: Some(Provider::Ec2(Default::default())),
        ..Default::default()
    }
}

impl World {
    pub(super) fn new(pools: &[job::Pool]) -> World {
        let mut world = World {
            state: State::new(),
            connections: Connections::new(),
            instances: BTreeMap::new(),
            calls: Vec::new(),
            start_error: None,
            list_lag_ms: 0,
            machines_join: true,
            fault_of_new_nodes: "",
            scaler: Scaler::new(Now::default()),
            now_ms: 1_000,
            last_token: 0,
        };
        let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        world.commit(Kind::CreateCluster(create));
        for pool in pools {
            world.set(pool.clone());
        }
        world
    }

    pub(super) fn set(&mut self, pool: job::Pool) {
        let set = record::SetPool { pool: Some(pool), replace: true, ..Default::default() };
        self.commit(Kind::SetPool(Box::new(set)));
    }

    pub(super) fn apply(&mut self, kind: Kind) -> Answer {
        let incarnation = self.state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        let header = Header {
            level: level::HIGHEST,
            incarnation,
            time_ms: self.now_ms,
            ..Default::default()
        };
        let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
        self.state.apply(self.state.applied() + 1, (0, 0), &batch).answers.remove(0)
    }

    pub(super) fn commit(&mut self, kind: Kind) {
        let answer = self.apply(kind.clone());
        assert!(!matches!(answer, Answer::Refused(_)), "{kind:?}: {answer:?}");
    }

    /// Submits an array whose elements take one CPU each, and never end by themselves.
    pub(super) fn submit(&mut self, elements: u32, change: impl FnOnce(&mut TaskSpec)) {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = Some(ArraySpec { first: 1, last: elements, step: 1, parallel_max: 0 });
        task.resources = Resources { cpu_milli: 1000, memory_bytes: 0 };
        change(&mut task);
        let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
        self.commit(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    }

    /// Lets all placed attempts succeed.
    pub(super) fn finish(&mut self) {
        self.end_all(&model::Outcome::from_ending(model::Ending::Exited { code: 0 }));
    }

    /// Reports that the first element of a run has started.
    pub(super) fn report_start(&mut self, run: u64) {
        let id = model::RunId(run);
        let run = self.state.run(id).unwrap();
        let live = &run.tasks[0].live[&0];
        let attempt = Some(run.attempt(id, 0, 0, live.number).into());
        let starts =
            vec![job::AttemptStart { attempt, started_us: self.now_ms * 1000, has_printed: false }];
        let (node_id, epoch) = (live.node.to_bytes(), self.state.node(live.node).unwrap().epoch);
        self.commit(Kind::Report(record::Report { node_id, epoch, starts, ends: Vec::new() }));
    }

    pub(super) fn end_all(&mut self, outcome: &model::Outcome) {
        for node in self.state.nodes().clone().values() {
            let end = |at: &state_machine::Assigned| {
                let run = self.state.run(at.run).unwrap();
                let number = run.tasks[0].live[&at.ordinal].number;
                let element = model::Element { run: at.run, task: 0, index: at.ordinal + 1 };
                job::AttemptEnd {
                    attempt: Some(model::Attempt { element, number }.into()),
                    outcome: Some(outcome.clone().into()),
                }
            };
            let ends = node.assigned.values().map(end).collect();
            let (node_id, epoch) = (node.id.to_bytes(), node.epoch);
            self.commit(Kind::Report(record::Report { node_id, epoch, ends, starts: Vec::new() }));
        }
    }

    /// The next leader has only the state, here from a snapshot.
    pub(super) fn change_leader(&mut self) {
        let mut reader = snapshot::Reader::new();
        snapshot::encode(&self.state).for_each(|chunk| reader.push(&chunk).unwrap());
        let read = reader.finish().unwrap();
        assert_eq!(format!("{:?}", read.pools()), format!("{:?}", self.state.pools()));
        self.scaler = Scaler::new(self.now());
        self.state = read;
    }

    pub(super) fn pool(&self, name: &str) -> &Pool {
        self.state.pools().get(name).unwrap()
    }

    /// The number of machines of each pool.
    pub(super) fn sizes(&self) -> Vec<usize> {
        self.state.pools().iter().map(|pool| pool.machines.len()).collect()
    }

    pub(super) fn first_node(&self) -> Arc<state_machine::Node> {
        self.state.nodes().values().next().unwrap().clone()
    }

    fn now(&self) -> Now {
        Now { unix_ms: self.now_ms, steady_ms: self.now_ms }
    }

    /// Lets time pass. No pool ever has more machines than it may.
    pub(super) fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now_ms += 1_000;
            for (pool, step) in self.scaler.decide(&self.state, &self.connections, self.now()) {
                match step {
                    Step::Grow(count) => {
                        let start = self.start_machines(&pool.name, count);
                        self.commit(start);
                    }
                    Step::Commit(command) => self.commit(command),
                    Step::Call(call) => {
                        let result = self.call(&pool, &call);
                        self.scaler.answered(&pool, &call, result, self.now());
                    }
                }
            }
            if self.machines_join {
                self.join();
            }
            let offer = |(node, one): (&NodeId, &Connection)| {
                (*node, NodeAvailability { prefetched: 0, has_offer: true, limits: one.limits })
            };
            let input = PlacementInput {
                nodes: self.connections.iter().map(offer).collect(),
                ..Default::default()
            };
            plan(&self.state, &input).commands().for_each(|command| self.commit(command));
            assert_eq!(self.state.check_invariants(), [""; 0]);
        }
    }

    pub(super) fn start_machines(&mut self, pool: &str, count: u64) -> Kind {
        let incarnation = self.state.cluster().unwrap().incarnation;
        let new = |_| {
            self.last_token += 1;
            record::NewMachine {
                id: machine_id(pool, incarnation, self.last_token << 16),
                token_id: self.last_token.to_be_bytes().to_vec(),
                token_hash: vec![0; 32],
                token_expires_ms: self.now_ms + 2_000 * START_TIMEOUT_S,
                boot: Some(Default::default()),
            }
        };
        let machines = (0..count).map(new).collect();
        Kind::StartMachines(record::StartMachines { pool: pool.to_owned(), machines })
    }

    fn call(&mut self, pool: &job::Pool, call: &Call) -> Result<Reply, CallError> {
        self.calls.extend((*call != Call::List).then(|| (self.now_ms / 1000, call.clone())));
        let now_ms = self.now_ms;
        let of_pool = |id: &String| id.starts_with(&pool.name);
        match call {
            Call::List => {
                let all = self
                    .instances
                    .iter()
                    .filter(|(id, one)| of_pool(id) && one.visible_ms <= now_ms);
                let listed = all.map(|(id, one)| Listed {
                    reason: String::new(),
                    id: id.clone(),
                    state: one.state,
                    instance: String::new(),
                });
                Ok(Reply::Listed(listed.collect()))
            }
            Call::Start(id) => {
                assert!(self.pool(&pool.name).machines.contains_key(id), "it is committed first");
                if !matches!(self.start_error, Some(CallError::Refused(_))) {
                    let (state, visible_ms) = (ListedState::Running, now_ms + self.list_lag_ms);
                    self.instances.entry(id.clone()).or_insert(Instance { state, visible_ms });
                }
                let count = self.instances.keys().filter(|id| of_pool(id)).count();
                assert!(count <= pool.max as usize, "{count} machines at {now_ms}");
                self.start_error.clone().map_or(Ok(Reply::Started(String::new())), Err)
            }
            Call::Stop(id) => {
                if self.instances.get(id).is_some_and(|one| one.visible_ms <= now_ms) {
                    let node = self.state.nodes().values().find(|node| node.name == *id);
                    assert!(node.is_none_or(|node| node.assigned.is_empty() || node.is_lost));
                    self.power_off(id);
                }
                Ok(Reply::Stopped)
            }
        }
    }

    pub(super) fn power_off(&mut self, id: &str) {
        self.instances.remove(id);
        let node = self.state.nodes().values().find(|node| node.name == id);
        if let Some(node) = node {
            self.connections.remove(&node.id);
        }
    }

    fn join(&mut self) {
        for pool in self.state.pools().clone().iter() {
            for machine in pool.machines.values().filter(|one| one.node.is_none()) {
                let node = NodeId::from_bytes(&machine.token.repeat(2)).unwrap();
                if self.instances.contains_key(&machine.id)
                    && self.apply(admit(machine.token, node, false)) == Answer::Admitted
                {
                    self.register(node, &machine.id, &pool.template);
                }
            }
        }
    }

    /// Adds a node that belongs to no pool, with this many CPUs and 64 MiB.
    pub(super) fn add_own_node(&mut self, cpus: u64) -> NodeId {
        let capacity = Resources { cpu_milli: cpus * 1000, memory_bytes: 64 << 20 };
        let id = NodeId::from_bytes(&[7; 16]).unwrap();
        self.register(id, "own", &state_machine::Node { capacity, ..Default::default() });
        id
    }

    fn register(&mut self, node: NodeId, name: &str, like: &state_machine::Node) {
        let label = |(key, value)| job::Label { key, value };
        self.commit(Kind::RegisterNode(record::RegisterNode {
            node_id: node.to_bytes(),
            name: name.to_owned(),
            capacity: Some(proto::resources(like.capacity, &like.counted)),
            labels: like.labels.clone().into_iter().map(label).collect(),
            supervisor_id: vec![9; 16],
            lease_ms: 30_000,
            degraded: self.fault_of_new_nodes.to_owned(),
            ..Default::default()
        }));
        self.connections.insert(node, Connection { ready: true, ..Connection::default() });
    }
}

pub(super) fn admit(token: [u8; 8], node: NodeId, control: bool) -> Kind {
    let member =
        record::Member { node_id: node.to_bytes(), control, worker: true, ..Default::default() };
    Kind::AdmitNode(record::AdmitNode {
        token_id: token.to_vec(),
        key_hash: vec![0; 32],
        member: Some(member),
    })
}

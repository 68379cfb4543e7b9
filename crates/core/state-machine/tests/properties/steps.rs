//! The steps of random sequences, and the commands they stand for.

use model::{
    ArraySpec, Constraint, JobSpec, MaxFailed, NodeId, OnLost, Placement, Policy, Retries,
};
use model::{TaskSpec, WhenFull};
use proptest::prelude::*;
use proto::record::set_member_key::AfterExpiry;
use proto::record::{self, command::Kind};
use state_machine::State;
use uuid::Uuid;

/// The flavor of a task with checkpoints. Any lower flavor can be added to it.
pub(crate) const CHECKPOINTS: u16 = 32 * 12;

/// A step. Small numbers select its objects from whatever exists at that time.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Register {
        node: u8,
        supervisor: u8,
        cpus: u8,
    },
    Lose {
        node: u8,
        stale: bool,
    },
    /// The fourth node, which has no worker part, announces itself.
    SetMember,
    /// It gets a new key, and shows its former one if its certificate has expired.
    SetMemberKey {
        key: u8,
        old_key: Option<u8>,
    },
    Drain {
        node: u8,
        wait_ms: Option<u16>,
    },
    Resume {
        node: u8,
    },
    SetCondition {
        node: u8,
        is_degraded: bool,
    },
    Remove {
        node: u8,
        force: bool,
        stale: bool,
    },
    Submit {
        elements: u8,
        cpus: u8,
        key: u8,
        flavor: u16,
    },
    Place {
        node: u8,
        skip: u8,
        count: u8,
        prefetched: bool,
        stale: bool,
    },
    RejectUnplaceable {
        skip: u8,
        first: u8,
        last: u8,
    },
    Report {
        node: u8,
        which: u8,
        how: u8,
        stale: bool,
    },
    Cancel {
        run: u8,
        first: u8,
        last: u8,
    },
    Move {
        run: u8,
        to: Option<u8>,
    },
    Hold {
        run: u8,
    },
    Release {
        run: u8,
    },
    Keep {
        run: u8,
        undo: bool,
    },
    SetPriority {
        run: u8,
        priority: u8,
    },
    UpdateRun {
        run: u8,
        timeout_s: Option<u8>,
        most: Option<u8>,
        after: Option<Option<u8>>,
    },
    PinImage {
        node: u8,
        which: u8,
        version: u8,
    },
    Wait {
        ms: u16,
    },
    /// The time leaps forward, without the timers.
    Leap {
        ms: u16,
    },
    /// The time is shifted together with the timers.
    Shift {
        ms: i16,
    },
    Rerun {
        elements: u8,
        first: u8,
        last: u8,
    },
    RerunIntoFile {
        first: u8,
        count: u8,
    },
    RerunFromCheckpoints {
        elements: u8,
        first: u8,
        flavor: u16,
        stored: u8,
    },
    CreateToken {
        which: u8,
        lasts_ms: u16,
    },
    RevokeToken {
        which: u8,
    },
    Recover {
        last_run: u8,
        above: u8,
    },
    EndRecovery {
        stale: bool,
    },
    ForeignLeader,
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        1 => (0..3u8, 0..3u8, 1..4u8)
            .prop_map(|(node, supervisor, cpus)| Step::Register { node, supervisor, cpus }),
        1 => (0..3u8, prop::bool::weighted(0.1)).prop_map(|(node, stale)| Step::Lose { node, stale }),
        1 => Just(Step::SetMember),
        1 => (0..3u8, prop::option::of(0..3u8))
            .prop_map(|(key, old_key)| Step::SetMemberKey { key, old_key }),
        1 => (0..4u8, prop::option::weighted(0.8, 0..3u16))
            .prop_map(|(node, wait)| Step::Drain { node, wait_ms: wait.map(|wait| wait * 150) }),
        1 => (0..4u8).prop_map(|node| Step::Resume { node }),
        1 => (0..3u8, prop::bool::weighted(0.3))
            .prop_map(|(node, is_degraded)| Step::SetCondition { node, is_degraded }),
        1 => (0..3u8, prop::bool::weighted(0.3), prop::bool::weighted(0.1))
            .prop_map(|(node, force, stale)| Step::Remove { node, force, stale }),
        2 => (1..12u8, 1..3u8, 0..4u8, 0..1536u16)
            .prop_map(|(elements, cpus, key, flavor)| Step::Submit { elements, cpus, key, flavor }),
        6 => (0..3u8, 0..3u8, 1..5u8, any::<bool>(), prop::bool::weighted(0.1))
            .prop_map(|(node, skip, count, prefetched, stale)| Step::Place { node, skip, count, prefetched, stale }),
        2 => (0..3u8, 0..12u8, 0..12u8)
            .prop_map(|(skip, first, last)| Step::RejectUnplaceable { skip, first, last }),
        8 => (0..3u8, any::<u8>(), 0..17u8, prop::bool::weighted(0.1))
            .prop_map(|(node, which, how, stale)| Step::Report { node, which, how, stale }),
        1 => (any::<u8>(), 0..12u8, 0..12u8)
            .prop_map(|(run, first, last)| Step::Cancel { run, first, last }),
        2 => (any::<u8>(), prop::option::of(0..4u8)).prop_map(|(run, to)| Step::Move { run, to }),
        1 => any::<u8>().prop_map(|run| Step::Hold { run }),
        1 => any::<u8>().prop_map(|run| Step::Release { run }),
        1 => any::<(u8, bool)>().prop_map(|(run, undo)| Step::Keep { run, undo }),
        1 => (any::<u8>(), 49..102u8)
            .prop_map(|(run, priority)| Step::SetPriority { run, priority }),
        1 => (any::<(u8, Option<u8>)>(), proptest::option::of(0..4u8), any::<Option<Option<u8>>>())
            .prop_map(|((run, timeout_s), most, after)| Step::UpdateRun { run, timeout_s, most, after }),
        1 => (0..3u8, any::<u8>(), 0..3u8)
            .prop_map(|(node, which, version)| Step::PinImage { node, which, version }),
        2 => (0..600u16).prop_map(|ms| Step::Wait { ms }),
        1 => prop_oneof![
            (0..600u16).prop_map(|ms| Step::Leap { ms }),
            (-600..600i16).prop_map(|ms| Step::Shift { ms }),
        ],
        1 => (1..12u8, 0..12u8, 0..12u8)
            .prop_map(|(elements, first, last)| Step::Rerun { elements, first, last }),
        1 => (0..6u8, 1..4u8).prop_map(|(first, count)| Step::RerunIntoFile { first, count }),
        1 => (1..8u8, 0..8u8, 0..CHECKPOINTS, any::<u8>()).prop_map(|(elements, first, flavor, stored)| {
            Step::RerunFromCheckpoints { elements, first, flavor, stored }
        }),
        1 => (0..4u8, 0..3u16).prop_map(|(which, lasts)| Step::CreateToken { which, lasts_ms: lasts * 200 }),
        1 => (0..4u8).prop_map(|which| Step::RevokeToken { which }),
        1 => (0..40u8, 0..3u8).prop_map(|(last_run, above)| Step::Recover { last_run, above }),
        2 => prop::bool::weighted(0.1).prop_map(|stale| Step::EndRecovery { stale }),
        1 => Just(Step::ForeignLeader),
    ]
}

pub(crate) fn node_id(node: u8) -> NodeId {
    NodeId(Uuid::from_u128(u128::from(node) + 1))
}

pub(crate) fn register(node: u8, supervisor: u8, cpus: u8) -> Kind {
    Kind::RegisterNode(record::RegisterNode {
        node_id: node_id(node).to_bytes(),
        name: format!("n{node}"),
        capacity: Some(proto::job::Resources {
            cpu_milli: u64::from(cpus) * 1000,
            memory_bytes: 0,
            counted: vec![
                proto::job::Counted { name: "license".into(), amount: 1 },
                proto::job::Counted { name: model::gpus::NAME.into(), amount: 2_000 },
            ],
        }),
        // Only the second node has the first label.
        labels: (node == 1)
            .then(|| proto::job::Label { key: "disk".into(), value: "ssd".into() })
            .into_iter()
            .chain([proto::job::Label {
                key: model::Container::ENGINE_LABEL.into(),
                value: String::new(),
            }])
            .collect(),
        supervisor_id: Uuid::from_u128(u128::from(supervisor) + 100).as_bytes().to_vec(),
        // The last node has no lease.
        lease_ms: if node == 2 { 0 } else { 1_000 },
        ..Default::default()
    })
}

pub(crate) fn set_member(node: u8, worker: bool) -> Kind {
    let (node_id, name) = (node_id(node).to_bytes(), format!("n{node}"));
    let member = record::Member { node_id, name, control: true, worker, ..Default::default() };
    Kind::SetMember(record::SetMember { member: Some(member) })
}

pub(crate) fn set_member_key(node: u8, key: u8, after_expiry: Option<AfterExpiry>) -> Kind {
    let (node_id, key_hash) = (node_id(node).to_bytes(), vec![key; 32]);
    Kind::SetMemberKey(record::SetMemberKey { node_id, key_hash, after_expiry })
}

pub(crate) fn with_old_key(key: u8) -> AfterExpiry {
    AfterExpiry::OldKeyHash(vec![key; 32])
}

pub(crate) fn lose(state: &State, node: u8, stale: bool) -> Option<Kind> {
    let epoch = state.node(node_id(node))?.epoch - u64::from(stale);
    Some(Kind::LoseNode(record::LoseNode { node_id: node_id(node).to_bytes(), epoch }))
}

pub(crate) fn set_condition(state: &State, node: u8, is_degraded: bool) -> Kind {
    Kind::SetNodeCondition(record::SetNodeCondition {
        node_id: node_id(node).to_bytes(),
        epoch: state.node(node_id(node)).map_or(0, |node| node.epoch),
        degraded: if is_degraded { "its disk is full".to_owned() } else { String::new() },
        unmet_needs: Vec::new(),
    })
}

/// The `last_run` that makes a recovery a rehearsal.
pub(crate) const REHEARSED: u8 = 39;

/// Recovers into a higher incarnation, or into the current one if `above` is 0.
pub(crate) fn recover(state: &State, last_run: u8, above: u8) -> Kind {
    let current = state.cluster().map_or(0, |cluster| u32::from(cluster.incarnation));
    Kind::Recover(record::Recover {
        incarnation: current + u32::from(above),
        last_run: last_run.into(),
        how: "restore".to_owned(),
        because: None,
        is_rehearsal: last_run == REHEARSED,
    })
}

pub(crate) fn end_recovery(state: &State, stale: bool) -> Kind {
    let current = state.cluster().map_or(0, |cluster| u32::from(cluster.incarnation));
    Kind::EndRecovery(record::EndRecovery { incarnation: current - u32::from(stale) })
}

pub(crate) fn drain(node: u8, wait_ms: Option<u16>) -> Kind {
    Kind::DrainNode(record::DrainNode {
        node_id: node_id(node).to_bytes(),
        wait_ms: wait_ms.map(Into::into),
        because: Some(proto::job::Because { actor: "user:ann".into(), reason: "disk".into() }),
        ..Default::default()
    })
}

pub(crate) fn resume(node: u8) -> Kind {
    let node_id = node_id(node).to_bytes();
    Kind::ResumeNode(record::ResumeNode { node_id, ..Default::default() })
}

/// If `stale`, the removal was requested before the node's last hello.
pub(crate) fn remove(state: &State, node: u8, force: bool, stale: bool) -> Kind {
    let hello = state.node(node_id(node)).map_or(0, |node| node.hello);
    Kind::RemoveNode(record::RemoveNode {
        node_id: node_id(node).to_bytes(),
        force,
        hello: hello.saturating_sub(stale.into()),
        ..Default::default()
    })
}

pub(crate) fn submit(elements: u8, cpus: u8, key: u8, flavor: u16) -> Kind {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.resources.cpu_milli = u64::from(cpus) * 1000;
    let parallel_max = if flavor % 4 == 3 { 2 } else { 0 };
    let last = 5 + 3 * (u32::from(elements) - 1);
    task.array = Some(ArraySpec { first: 5, last, step: 3, parallel_max });
    task.on_lost = [OnLost::Requeue, OnLost::Fail, OnLost::Wait][flavor as usize % 3];
    task.at_most_once = flavor % 12 == 11;
    // The upper part of the flavor selects retries, limits, timeouts and whether the job waits for
    // room.
    let upper = flavor / 12;
    if upper & 1 > 0 {
        task.retries =
            Retries { attempts: 2, base_ms: 100, max_ms: 150, ..Retries::default() }.into();
    }
    if upper & 2 > 0 {
        task.max_failed = Some(MaxFailed::Percent(25));
        task.pending_timeout_ms = 300;
    }
    if upper & 4 > 0 {
        task.total_timeout_ms = 500;
        task.losses_max = 1;
    }
    if upper & 8 > 0 {
        let when_full = WhenFull::Fail;
        task.placement = Placement {
            policy: Policy::Spread,
            headroom_percent: 20,
            when_full,
            ..Placement::default()
        };
    }
    if upper & 16 > 0 {
        task.counted = [("license".to_owned(), 1)].into_iter().collect();
        task.nodes.constraints = vec![Constraint::parse("disk=ssd").unwrap()];
        task.process.slurm =
            Some(model::job::slurm::SlurmJob { exclusive: true, ..Default::default() });
    }
    if upper & 32 > 0 {
        task.checkpoint =
            Some(Box::new(model::Checkpoint { signal: 10, criu: false, every_ms: 1_000 }));
    }
    if upper & 64 > 0 {
        task.container.image = "tool".into();
    }
    let name = if flavor.is_multiple_of(5) { "nightly" } else { "" }.to_owned();
    let owner = format!("u{}", flavor % 2);
    let spec = JobSpec { name, owner, tasks: vec![task], ..JobSpec::default() };
    let script = proto::job::ExpectedFile { path: "train.py".into(), digest: 1, since_ms: 2 };
    Kind::SubmitJob(record::SubmitJob {
        expected_files: if flavor % 7 == 6 { vec![script] } else { Vec::new() },
        job: proto::encode_job(&spec),
        idempotency_key: if key == 0 { String::new() } else { key.to_string() },
        payload_hash: vec![elements, cpus, flavor as u8, (flavor >> 8) as u8],
        ..Default::default()
    })
}

/// A rerun of the elements `first` to `last`. It is invalid if they do not exist.
pub(crate) fn rerun(elements: u8, first: u8, last: u8) -> Kind {
    let Kind::SubmitJob(mut again) = submit(elements, 1, 0, 0) else { unreachable!() };
    let all = 0..elements;
    let repeated = all.filter(|at| (first..=last).contains(at)).count() as u64;
    let ordinals = vec![record::Range { first: first.into(), last: last.into() }];
    let count = u64::from(elements) - repeated;
    let carried_over = vec![record::StateCount { state: "succeeded".into(), count }];
    let task = record::RerunTask { ordinals, carried_over, ..Default::default() };
    again.rerun = Some(record::Rerun { of: 1, tasks: vec![task] });
    Kind::SubmitJob(again)
}

/// A rerun of some of eight elements, each of which writes the same file in every run.
pub(crate) fn rerun_into_file(first: u8, count: u8) -> Kind {
    let Kind::SubmitJob(mut again) = rerun(8, first, first + count - 1) else { unreachable!() };
    let mut job = proto::decode_job(&again.job).unwrap();
    job.tasks[0].process.output.stdout = "/data/part-%a.csv".to_owned();
    again.job = proto::encode_job(&job);
    Kind::SubmitJob(again)
}

/// A rerun of the elements from `first` on. Those with a bit in `stored` continue from a checkpoint.
pub(crate) fn rerun_from_checkpoints(elements: u8, first: u8, flavor: u16, stored: u8) -> Kind {
    let first = first % elements;
    let Kind::SubmitJob(mut again) = rerun(elements, first, elements - 1) else { unreachable!() };
    let Kind::SubmitJob(own) = submit(elements, 1, 0, CHECKPOINTS + flavor) else { unreachable!() };
    again.job = own.job;

    let task = &mut again.rerun.as_mut().unwrap().tasks[0];
    for ordinal in (first..elements).filter(|ordinal| (stored >> *ordinal) & 1 > 0) {
        // The hashes differ from those of `report`.
        let tree = vec![200 + ordinal; 32];
        task.checkpoints
            .insert(ordinal.into(), proto::job::Artifacts { tree, ..Default::default() });
    }
    Kind::SubmitJob(again)
}

pub(crate) fn create_token(which: u8, lasts_ms: u16) -> Kind {
    let token = record::Token {
        id: format!("t{which}"),
        // Each name is used for two ids.
        name: format!("n{}", which / 2),
        role: "submitter".into(),
        hash: vec![which; 32],
        ..Default::default()
    };
    Kind::CreateToken(record::CreateToken {
        token: Some(token),
        lasts_ms: lasts_ms.into(),
        ..Default::default()
    })
}

pub(crate) fn revoke_token(which: u8) -> Kind {
    Kind::RevokeToken(record::RevokeToken { id: format!("t{which}"), ..Default::default() })
}

pub(crate) fn place(
    state: &State,
    node: u8,
    skip: u8,
    count: u8,
    prefetched: bool,
    stale: bool,
) -> Option<Kind> {
    let (_, run, task) = state.queue().iter().nth(skip as usize % state.queue().len().max(1))?;
    let mut queued = state.run(run)?.tasks[task as usize].queued.clone();
    let ordinals = proto::ranges(&queued.take_first(u64::from(count)));
    let epoch = state.node(node_id(node)).map_or(1, |node| node.epoch);
    let epoch = if stale { epoch.wrapping_sub(1) } else { epoch };
    let picks = vec![record::Pick { run: run.0, task, ordinals, prefetched, borrows: false }];
    Some(Kind::Place(record::Place { node_id: node_id(node).to_bytes(), epoch, picks }))
}

/// Rejects elements of a queued task as unplaceable. The ranges may overlap or be out of order.
pub(crate) fn reject_unplaceable(state: &State, skip: u8, first: u8, last: u8) -> Option<Kind> {
    let (_, run, task) = state.queue().iter().nth(skip as usize % state.queue().len().max(1))?;
    let one = record::Range { first: first.into(), last: last.into() };
    let other = record::Range { first: 0, last: u32::from(first) / 2 };
    Some(Kind::RejectUnplaceable(record::RejectUnplaceable {
        run: run.0,
        task,
        ordinals: vec![one, other],
    }))
}

pub(crate) fn report(state: &State, node: u8, which: u8, how: u8, stale: bool) -> Option<Kind> {
    let node_entry = state.node(node_id(node))?;
    let assigned =
        node_entry.assigned.values().nth(which as usize % node_entry.assigned.len().max(1))?;
    let run = state.run(assigned.run)?;
    let live = &run.tasks[assigned.task as usize].live[&assigned.ordinal];
    let number = live.number + u32::from(stale);
    let attempt = run.attempt(assigned.run, assigned.task, assigned.ordinal, number).into();
    let mut report = record::Report {
        node_id: node_id(node).to_bytes(),
        epoch: node_entry.epoch,
        ..Default::default()
    };
    if how == 0 {
        report.starts.push(proto::job::AttemptStart {
            attempt: Some(attempt),
            started_us: 7,
            has_printed: false,
        });
        return Some(Kind::Report(report));
    }
    use proto::job::{Gone, NotStarted, Outcome, StopCause, outcome::Ending};
    let (ending, stopped) = match how {
        1 | 2 => (Ending::Exited(0), StopCause::None),
        3 => (Ending::Exited(1), StopCause::None),
        4 => (Ending::Signaled(15), StopCause::Down),
        5 => (Ending::Gone(Gone {}), StopCause::None),
        6 => (Ending::NotStarted(NotStarted::default()), StopCause::Cancel),
        7 => (Ending::NotStarted(NotStarted { kind: 4, ..Default::default() }), StopCause::None),
        8 => (Ending::Signaled(9), StopCause::Deadline),
        9 => (Ending::Signaled(15), StopCause::Drain),
        10 => (Ending::NotStarted(NotStarted::default()), StopCause::Drain),
        12 => (Ending::NotStarted(NotStarted::default()), StopCause::Checkpoint),
        13.. => (Ending::Exited(85), StopCause::Checkpoint),
        _ => (Ending::Signaled(9), StopCause::Timeout),
    };
    let mut outcome =
        Outcome { ending: Some(ending), stopped: stopped as i32, ..Outcome::default() };
    if how >= 13 {
        outcome.started_us = 7;
        outcome.ended_us = 5_007;
        // The first could not be stored. Each of the others has the number of its attempt as its hash.
        let stored = proto::job::Artifacts { tree: vec![number as u8; 32], ..Default::default() };
        outcome.results.get_or_insert_default().checkpoint = (how > 13).then(|| Box::new(stored));
    }
    report.ends.push(proto::job::AttemptEnd { attempt: Some(attempt), outcome: Some(outcome) });
    Some(Kind::Report(report))
}

/// One of the runs that were ever submitted.
fn some_run(state: &State, run: u8) -> u64 {
    1 + u64::from(run) % state.last_run().0.max(1)
}

pub(crate) fn move_all(state: &State, run: u8, to: Option<u8>) -> Kind {
    Kind::MoveElements(record::MoveElements {
        run: some_run(state, run),
        ordinals: vec![record::Range { first: 0, last: 11 }],
        node_id: to.map(|node| node_id(node).to_bytes()).unwrap_or_default(),
        ..Default::default()
    })
}

pub(crate) fn hold(state: &State, run: u8) -> Kind {
    let because = Some(proto::job::Because { actor: "user:ann".into(), reason: "later".into() });
    let run = some_run(state, run);
    Kind::HoldRun(record::HoldRun { run, because, ..Default::default() })
}

pub(crate) fn release(state: &State, run: u8) -> Kind {
    Kind::ReleaseRun(record::ReleaseRun { run: some_run(state, run), ..Default::default() })
}

pub(crate) fn keep(state: &State, run: u8, undo: bool) -> Kind {
    Kind::KeepRun(record::KeepRun { run: some_run(state, run), undo, ..Default::default() })
}

pub(crate) fn set_priority(state: &State, run: u8, priority: u8) -> Kind {
    let (run, priority) = (some_run(state, run), priority.into());
    Kind::SetPriority(record::SetPriority { run, priority, ..Default::default() })
}

pub(crate) fn update_run(
    state: &State,
    run: u8,
    timeout_s: Option<u8>,
    most: Option<u8>,
    after: Option<Option<u8>>,
) -> Kind {
    let awaited = |run| proto::job::After { run: some_run(state, run), ..Default::default() };
    let runs = after.map(|after| Vec::from_iter(after.map(awaited)));
    Kind::UpdateRun(record::UpdateRun {
        run: some_run(state, run),
        timeout_ms: timeout_s.map(|seconds| u64::from(seconds) * 1000),
        parallel_max: most.map(u32::from),
        after: runs.map(|runs| record::NewAfter { runs, ..Default::default() }),
        ..Default::default()
    })
}

/// Reports an image for one of the attempts on a node. Version 0 is invalid.
pub(crate) fn pin_image(state: &State, node: u8, which: u8, version: u8) -> Option<Kind> {
    let node = state.node(node_id(node))?;
    let at = node.assigned.values().nth(usize::from(which) % node.assigned.len().max(1))?;
    let run = state.run(at.run)?;
    let number = run.tasks[at.task as usize].live.get(&at.ordinal)?.number;
    Some(Kind::PinImage(record::PinImage {
        node_id: node.id.to_bytes(),
        epoch: node.epoch,
        attempt: Some(run.attempt(at.run, at.task, at.ordinal, number).into()),
        id: if version == 0 { "../a".to_owned() } else { format!("sha256:{version}") },
        digest: String::new(),
    }))
}

pub(crate) fn cancel(state: &State, run: u8, first: u8, last: u8) -> Kind {
    let run = some_run(state, run);
    let ordinals = if first <= last {
        vec![record::Range { first: first.into(), last: last.into() }]
    } else {
        vec![]
    };
    Kind::Cancel(record::Cancel { run, task: None, ordinals, ..Default::default() })
}

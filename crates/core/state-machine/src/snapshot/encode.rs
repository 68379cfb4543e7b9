//! Encodes the state as a sequence of items.

use std::sync::Arc;

use model::{Cause, NodeId, RunId, StopCause, TaskPosition};
use prost::Message;
use proto::record::{
    EndedRun, Failure, FreshRun, Placed, QueuedLater, RegisterNode, RetryState, RunTask,
    SnapshotEnd, SnapshotGraph, SnapshotHeader, SnapshotItem, SnapshotKey, SnapshotNode,
    SnapshotReboot, SnapshotStaged, SnapshotTimer, StateCount, TaskPlaced, TaskProgress,
    TaskQueuedLater, TaskRetryState, TouchedRun, UnsuccessfulElements, snapshot_item::Kind,
};

use super::jobs;
use crate::members::{JoinToken, JoinTokenId, Member};
use crate::node::{Node, Reboot};
use crate::run::{ActiveAttempt, Run, TaskRun};
use crate::runs::{StoredRun, split_fresh};
use crate::state::State;
use crate::timers::{TaskTimer, Timer};
use crate::token::Token;

/// The minimum size of a chunk, in bytes, except for the last one.
const CHUNK_BYTES_MIN: usize = 256 << 10;
/// The maximum number of elements per item.
const ELEMENTS_MAX: usize = 1024;

/// Looks up a task's unsuccessful elements in history.
pub type UnsuccessfulLookup<'a> = &'a dyn Fn(RunId, TaskPosition) -> Option<UnsuccessfulElements>;

/// Encodes the state in chunks, to be written one after another.
pub fn encode(state: &State) -> impl Iterator<Item = Vec<u8>> + '_ {
    encode_with_unsuccessful(state, &|_, _| None)
}

/// Like [`encode`], with the unsuccessful elements from history. They are needed where the snapshot
/// is restored without history, because the state only counts ended elements.
pub fn encode_with_unsuccessful<'a>(
    state: &'a State,
    unsuccessful: UnsuccessfulLookup<'a>,
) -> impl Iterator<Item = Vec<u8>> + 'a {
    let keys = state.keys.iter().map(|(key, answer)| SnapshotKey {
        key_hash: key.0.to_vec(),
        payload_hash: answer.payload_hash.to_vec(),
        run: answer.run.0,
        at_ms: answer.at_ms,
        owner_hash: answer.owner.0,
    });
    let staged =
        state.staged.iter().map(|(part, at_ms)| SnapshotStaged { part: Some(part), at_ms });

    let items = std::iter::once(header(state))
        .chain(state.nodes.iter().map(|(id, node)| Kind::Node(self::node(*id, node))))
        .chain(state.runs.stored().flat_map(|(id, stored)| run(state, id, stored, unsuccessful)))
        .chain(keys.map(Kind::Key))
        .chain(state.tokens.iter().map(|token| Kind::Token(self::token(token))))
        .chain(crate::access::snapshot::items(&state.access))
        .chain(members(state))
        .chain(jobs::items(state))
        .chain(crate::triggers::snapshot::items(state))
        .chain(crate::pools::snapshot::items(&state.pools))
        .chain(crate::sharing::snapshot::items(&state.sharing))
        .chain(crate::avoidance::snapshot::items(state))
        .chain(state.kept_runs.snapshot_items())
        .chain(staged.map(Kind::Staged))
        .chain(overdue(state));
    encode_items(items)
}

/// Encodes items in chunks, and appends the item that marks the end and holds their number.
fn encode_items(items: impl Iterator<Item = Kind>) -> impl Iterator<Item = Vec<u8>> {
    let mut items = items.fuse();
    let mut count = 0;
    let mut ended = false;
    std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK_BYTES_MIN && !ended {
            let kind = items.next().unwrap_or_else(|| {
                ended = true;
                Kind::End(SnapshotEnd { items: count })
            });
            count += 1;
            let item = SnapshotItem { kind: Some(kind) };
            item.encode_length_delimited(&mut chunk).expect("writing to a vector cannot fail");
        }
        (!chunk.is_empty()).then_some(chunk)
    })
}

fn header(state: &State) -> Kind {
    Kind::Header(SnapshotHeader {
        level: state.level,
        applied: state.applied,
        time_ms: state.time_ms,
        last_run: state.last_run.0,
        cluster_id: state.cluster.map(|cluster| cluster.id.to_bytes()).unwrap_or_default(),
        incarnation: state.cluster.map_or(0, |cluster| cluster.incarnation.into()),
        is_recovering: state.is_recovering,
        is_rehearsal: state.is_rehearsal,
        last_restored_run: state.last_restored_run.0,
        epoch_floor: state.epoch_floor,
        last_webhook: state.webhooks.last_id,
        time: state.cluster_time.to_message(),
        outlast: state.outlast.to_message(),
    })
}

fn node(id: NodeId, node: &Node) -> SnapshotNode {
    let label = |(key, value): (&String, &String)| proto::job::Label {
        key: key.clone(),
        value: value.clone(),
    };
    let register = RegisterNode {
        node_id: id.to_bytes(),
        name: node.name.clone(),
        capacity: Some(proto::resources(node.capacity, &node.counted)),
        labels: node.labels.iter().map(label).collect(),
        supervisor_id: node.supervisor.to_bytes(),
        version: node.version.clone(),
        containment: node.containment.clone(),
        lease_ms: node.lease_ms,
        recovered: Vec::new(),
        hello: node.hello,
        host: node.host.clone(),
        boot_id: node.boot_id.clone(),
        missing_gpus: node.missing_gpus.0,
        gpu_slices: node.gpu_slices.0,
        degraded: node.degraded.clone().unwrap_or_default(),
        unmet_needs: node.unmet_needs.iter().map(ToString::to_string).collect(),
    };

    let drain = node.drain.as_ref();
    SnapshotNode {
        node: Some(register),
        processor: node.processor.as_deref().cloned(),
        epoch: node.epoch,
        last_seq: node.last_seq,
        is_lost: node.is_lost,
        extensions: node.extensions.to_message(),
        retained_seq_max: node.retained_seq_max,
        reboot: node.reboot.map(|Reboot { seq, has_booted, until_ms }| SnapshotReboot {
            seq,
            has_booted,
            until_ms,
        }),
        drain: drain.map(|drain| drain.because.clone().into()),
        drain_since_ms: drain.map_or(0, |drain| drain.since_ms),
        drain_until_ms: drain.and_then(|drain| drain.until_ms),
        drain_stops: drain.is_some_and(|drain| drain.stops),
        unavailable_since_ms: node.unavailable_since_ms,
        failed_gpus: node.failed_gpus.0,
        missing_directories: node.missing_directories.iter().map(ToString::to_string).collect(),
        planned_drain: node.planned_drain.clone().map(Into::into),
        drained_gpus: node.drained_gpus.iter().map(drained_gpu).collect(),
    }
}

fn drained_gpu((gpu, because): (&u32, &model::Cause)) -> proto::record::DrainGpu {
    proto::record::DrainGpu {
        gpu: *gpu,
        because: Some(because.clone().into()),
        ..Default::default()
    }
}

fn members(state: &State) -> impl Iterator<Item = Kind> + '_ {
    let members = state.members.iter().map(|(id, member)| Kind::Member(self::member(id, member)));
    let tokens = state.members.join_tokens();
    let tokens = tokens.map(|(id, token)| Kind::JoinToken(join_token(id, token)));
    let revoked = state.members.revoked().map(|(node, until_ms)| {
        Kind::RevokedNode(proto::record::RevokedNode { node_id: node.to_bytes(), until_ms })
    });
    let former = state.members.former_workers();
    let former = former.map(|(id, member)| Kind::FormerWorker(self::member(id, member)));
    members.chain(tokens).chain(revoked).chain(former)
}

fn member(id: NodeId, member: &Member) -> proto::record::Member {
    proto::record::Member {
        node_id: id.to_bytes(),
        name: member.name.clone(),
        control: member.roles.control,
        worker: member.roles.worker,
        address: member.address.clone(),
        api_address: member.api_address.clone(),
        journal_life: member.journal_life,
        joined_ms: member.joined_ms,
        drain: member.drain.as_ref().map(|drain| drain.because.clone().into()),
        drain_since_ms: member.drain.as_ref().map_or(0, |drain| drain.since_ms),
        key_hash: member.key_hash.map(Vec::from).unwrap_or_default(),
    }
}

fn join_token(id: JoinTokenId, token: &JoinToken) -> proto::record::JoinToken {
    let used = |(node, key_hash): &(NodeId, [u8; 32])| proto::record::JoinTokenUse {
        node_id: node.to_bytes(),
        key_hash: key_hash.to_vec(),
    };
    proto::record::JoinToken {
        id: id.to_vec(),
        secret_hash: token.secret_hash.to_vec(),
        control: token.roles.control,
        worker: token.roles.worker,
        expires_ms: token.expires_ms,
        uses_max: token.uses_max,
        used_by: token.used_by.iter().map(used).collect(),
    }
}

fn token(token: &Token) -> proto::record::Token {
    proto::record::Token {
        allow_exec: token.allow_exec,
        id: token.id.to_string(),
        name: token.name.clone(),
        role: token.role.to_string(),
        owner: token.owner.clone(),
        run_as: token.run_as.clone(),
        hash: token.hash.to_vec(),
        created_ms: token.created_ms,
        expires_ms: token.expires_ms,
        creator: token.creator.clone(),
        narrowing: token.narrowing.hides_any().then(|| Box::new((&token.narrowing).into())),
        rotation: token.rotation.clone().map(Box::new),
    }
}

fn run<'a>(
    state: &'a State,
    id: RunId,
    stored: &'a StoredRun,
    unsuccessful: UnsuccessfulLookup<'a>,
) -> Box<dyn Iterator<Item = Kind> + 'a> {
    match stored {
        StoredRun::Fresh(bytes) => {
            let (submitted_ms, job) = split_fresh(bytes);
            let fresh = FreshRun { run: id.0, submitted_ms, job: job.to_vec() };
            Box::new(std::iter::once(Kind::Fresh(fresh)))
        }
        StoredRun::Touched(run, _) => Box::new(changed_run(state, id, run, unsuccessful)),
        StoredRun::Held(held, _) => {
            let items = Vec::from_iter(changed_run(state, id, &held.decode(), unsuccessful));
            Box::new(items.into_iter())
        }
    }
}

fn changed_run<'a>(
    state: &'a State,
    id: RunId,
    run: &'a Run,
    unsuccessful: UnsuccessfulLookup<'a>,
) -> impl Iterator<Item = Kind> + 'a {
    let tasks = run.tasks.iter().zip(0..);
    let tasks = tasks.flat_map(move |(of, at)| task(state, of, at, unsuccessful(id, at)));
    std::iter::once(touched_run(id, run)).chain(tasks)
}

fn touched_run(id: RunId, run: &Run) -> Kind {
    Kind::Run(TouchedRun {
        run: id.0,
        submitted_ms: run.submitted_ms,
        job: Some(proto::encode_job(&run.spec)),
        canceled: run.canceled.as_deref().cloned().map(Into::into),
        part_canceled: run.part_canceled.as_deref().cloned().map(Into::into),
        held: run.held.as_deref().cloned().map(Into::into),
        started_us: run.started_us,
        has_new_timeout: run.has_new_timeout,
        has_printed: run.has_printed,
        is_output_told: run.is_output_told,
        keeps_default_receivers: run.keeps_default_receivers,
        rerun_of: run.rerun_of.map_or(0, |run| run.0),
        resumed: run.resumed.to_messages(),
        results_bytes: run.results_bytes,
        sites: run.sites.to_messages(),
        graph: run.graph.as_ref().map(|graph| SnapshotGraph {
            after: graph
                .after
                .iter()
                .map(|(run, end)| EndedRun { run: run.0, end: end.to_string() })
                .collect(),
            begun_ms: graph.begun_ms,
            finally_ms: graph.finally_ms,
            has_timed_out: graph.has_timed_out,
            children: graph.children.to_messages(),
            depth: graph.depth,
        }),
    })
}

fn task<'a>(
    state: &'a State,
    task_run: &'a TaskRun,
    task: TaskPosition,
    unsuccessful: Option<UnsuccessfulElements>,
) -> impl Iterator<Item = Kind> + 'a {
    let count = |(state, count): (&model::TaskState, &u64)| StateCount {
        state: state.name().to_owned(),
        count: *count,
    };
    let head = RunTask {
        task,
        queued: proto::ranges(&task_run.queued),
        delayed: proto::ranges(&task_run.delayed),
        failed_starts: proto::ranges(&task_run.failed_starts),
        awaiting_image: proto::ranges(&task_run.awaiting_image),
        ended: task_run.ended.iter().map(count).collect(),
        failure: task_run.first_failure.as_ref().map(|failure| Failure {
            ordinal: failure.ordinal,
            exit_code: failure.exit_code,
            summary: failure.summary.clone(),
        }),
        max_failed_exceeded: task_run.max_failed_exceeded,
        carried_over_failed: task_run.uncounted_failed,
        absence_ms: task_run.absence_ms,
        unsuccessful,
        blocked: proto::ranges(&task_run.blocked),
        ready_ms: task_run.ready_ms,
        approved: task_run.approved.as_deref().cloned().map(Into::into),
        results: task_run.results.as_ref().map(|results| results.to_message()),
    };

    let retry_state = task_run.retry_state.iter().map(|(ordinal, retry_state)| RetryState {
        ordinal: *ordinal,
        attempts: retry_state.attempts,
        failures: retry_state.failures,
        losses: retry_state.losses,
        fence: retry_state.fence.0,
        node_id: retry_state.node.to_bytes(),
        due_ms: retry_state.due_ms,
        raised_memory_bytes: retry_state.raised_memory_bytes,
    });
    let retry_state = chunks(retry_state)
        .map(move |retry_state| Kind::RetryState(TaskRetryState { task, retry_state }));

    let placed = task_run.live.iter().map(|(ordinal, live)| self::placed(state, *ordinal, live));
    let placed = chunks(placed).map(move |placed| Kind::Placed(TaskPlaced { task, placed }));
    let progress = task_run.progress.iter().map(|(ordinal, progress)| progress.to_message(ordinal));
    let progress =
        chunks(progress).map(move |progress| Kind::Progress(TaskProgress { task, progress }));
    let later = task_run.queued_later.iter().map(|later| QueuedLater {
        at_ms: later.at_ms,
        first: later.first,
        last: later.last,
    });
    let later =
        chunks(later).map(move |elements| Kind::QueuedLater(TaskQueuedLater { task, elements }));

    std::iter::once(Kind::Task(head)).chain(retry_state).chain(placed).chain(progress).chain(later)
}

fn placed(state: &State, ordinal: u32, live: &ActiveAttempt) -> Placed {
    let stop = live.stop.as_ref();
    let because = |(_, because): &(StopCause, Arc<Cause>)| Cause::clone(because).into();
    let assignment = state.node(live.node).and_then(|node| node.assigned.get(&live.seq));
    let loan = assignment.and_then(|assignment| assignment.loan);
    Placed {
        ordinal,
        number: live.number,
        node_id: live.node.to_bytes(),
        seq: live.seq,
        fence: live.fence.0,
        placed_ms: live.placed_ms,
        started_us: live.started_us,
        failures: live.failures,
        losses: live.losses,
        stop: proto::job::StopCause::from(stop.map(|(cause, _)| *cause)) as i32,
        because: stop.map(because),
        prefetched: assignment.is_some_and(|assignment| assignment.prefetched),
        lender_seq: loan.map_or(0, |loan| loan.lender),
        borrowed_cpu_milli: loan.map_or(0, |loan| loan.cpu_milli),
        borrowed_since_ms: loan.map_or(0, |loan| loan.since_ms),
        has_room_since_placement: live.has_room_since_placement,
        raised_memory_bytes: live.raised_memory_bytes,
        gpus: assignment.map_or(0, |assignment| assignment.gpus.0),
        outcome: live.succeeded.as_deref().map(|outcome| Box::new(outcome.clone().into())),
    }
}

/// The timers that are due but have not fired. All others can be derived.
fn overdue(state: &State) -> impl Iterator<Item = Kind> + '_ {
    let due = state.timers.iter().filter(|(timer, _)| timer.at_ms() <= state.time_ms);
    due.filter_map(|(timer, _)| {
        let Timer::Task { at_ms, run, task, purpose } = timer else { return None };
        let timer = SnapshotTimer {
            at_ms: *at_ms,
            run: run.0,
            task: *task,
            total: *purpose == TaskTimer::Total,
            of_run: *purpose == TaskTimer::Run,
            of_approval: *purpose == TaskTimer::Approval,
            of_begin: *purpose == TaskTimer::Begin,
            of_absence: *purpose == TaskTimer::Absence,
            of_queued_later: *purpose == TaskTimer::QueuedLater,
        };
        (*purpose != TaskTimer::Retry).then_some(Kind::Timer(timer))
    })
}

fn chunks<T>(mut items: impl Iterator<Item = T>) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        let chunk: Vec<T> = items.by_ref().take(ELEMENTS_MAX).collect();
        (!chunk.is_empty()).then_some(chunk)
    })
}

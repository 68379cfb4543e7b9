//! Encodes and decodes batches, the records of the journal.

use prost::Message;
use proto::record::Batch;

/// The highest level this binary can apply. Every new command, field or rule raises it by one.
///
/// During a rolling upgrade, batches and snapshots use the highest level that all control nodes
/// support, so new features are written and applied only once that level is reached.
pub const LEVEL: u32 = 12;
/// The level of control nodes that do not report one: that of the first release.
pub const FIRST_LEVEL: u32 = model::job::level::FIRST;
/// From this level on, prefetched attempts are allocated free resources immediately, not only when
/// resources are released later. Older batches are applied as before.
pub(crate) const LEVEL_ALLOCATE_AT_ONCE: u32 = 6;
/// From this level on, runs can be held and change their priority, and nodes offer counted
/// resources.
pub const LEVEL_HOLD: u32 = 7;
/// From this level on, there are registered jobs, schedules, named secrets and locks.
pub const LEVEL_JOBS: u32 = model::job::level::REGISTERED_JOBS;
/// From this level on, there are graphs, results and children.
pub const LEVEL_GRAPHS: u32 = model::job::level::GRAPHS;
/// From this level on, there are limits, GPUs and files, and attempts keep what they have used.
pub const LEVEL_LIMITS: u32 = model::job::level::LIMITS_AND_FILES;
/// From this level on, files have times and modes, and artifacts say what they lack.
pub const LEVEL_ATTRIBUTES: u32 = 11;
/// From this level on, there are pools.
pub const LEVEL_POOLS: u32 = 11;
/// From this level on, a node may be a processor.
pub const LEVEL_PROCESSORS: u32 = 10;
/// The level from which a cluster of AWS ECS can be a node.
pub const LEVEL_ECS: u32 = 11;
/// From this level on, a pick for a processor is refused if its job names a user or has several tasks.
pub(crate) const LEVEL_NEEDS_OF_JOBS: u32 = 11;
/// From this level on, commands can be run inside of tasks.
pub const LEVEL_EXEC: u32 = 10;
/// From this level on, a condition that orders a number and a text ends its element as `dead`.
pub(crate) const LEVEL_STRICT_ORDER: u32 = 11;
/// From this level on, the time limits of a task also end its wait for an approval.
pub(crate) const LEVEL_APPROVAL_LIMITS: u32 = 11;
/// From this level on, history keeps with a rerun the results that it has carried over.
pub const LEVEL_RERUN_RESULTS: u32 = 11;
/// From this level on, a snapshot of the cluster has files and the results of elements.
pub const LEVEL_SNAPSHOT_FILES: u32 = 11;
/// From this level on, an alert checks its rights when it starts a job, and deadlines also count
/// ticks that did not run and reruns. The ticks of a pause are one entry of the ledger. A schedule
/// keeps its state when it moves within its job, and remembers alerts that were not delivered.
/// Any run can have alerts, with receivers of all kinds, and backfills can run in parallel.
pub const LEVEL_ALERTS: u32 = model::job::alerts::LEVEL;

/// From this level on, there are shares, quotas, reservations, preemption and gangs.
pub const LEVEL_SHARING: u32 = model::job::level::SHARING;
/// From this level on, nothing stops a task or its children at a periodic checkpoint, and the end of a
/// machine asks for one only if the task can go on elsewhere.
pub(crate) const LEVEL_IN_PLACE: u32 = 12;
/// From this level on, `on_oom` asks for no more than a quota allows, and as much as a pool has.
pub(crate) const LEVEL_MEMORY_OF_POOLS: u32 = 12;
/// From this level on, attempts keep since when they have their room, and since when they share CPUs.
pub(crate) const LEVEL_OCCUPANCY: u32 = 12;
/// From this level on, the order of any value and an empty text is false.
pub(crate) const LEVEL_EMPTY_ORDER: u32 = 12;
/// From this level on, run times are remembered, and several tasks can have a reservation.
pub const LEVEL_GUESSES: u32 = 12;
/// The capacity provider, the disk and the endpoint for logs of a node on ECS, and how long the machines of
/// a pool wait for their cluster.
pub const LEVEL_CLOUD_OPTIONS: u32 = 12;

/// Why a record cannot be applied by this binary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The record is not a valid batch.
    #[error("the record at journal index {index} is no batch: {why}")]
    Malformed {
        /// Its journal index.
        index: u64,
        /// The decoder's message.
        why: String,
    },
    /// The batch was written by a newer version.
    #[error(
        "the batch at journal index {index} needs level {level}, this binary knows {known}; start the newer version that wrote it"
    )]
    TooNew {
        /// Its journal index.
        index: u64,
        /// The level it needs.
        level: u32,
        /// The level this binary supports.
        known: u32,
    },
}

/// Encodes a batch.
pub fn encode(batch: &Batch) -> Vec<u8> {
    batch.encode_to_vec()
}

/// Decodes the batch in `record`, which was read at `index`.
pub fn decode(index: u64, record: &[u8]) -> Result<Batch, DecodeError> {
    decode_up_to(LEVEL, index, record)
}

/// Like [`decode`], for a binary that supports levels up to `known`.
pub fn decode_up_to(known: u32, index: u64, record: &[u8]) -> Result<Batch, DecodeError> {
    let malformed = |why: String| DecodeError::Malformed { index, why };
    let batch = Batch::decode(record).map_err(|error| malformed(error.to_string()))?;
    let Some(header) = &batch.header else { return Err(malformed("it has no header".to_owned())) };
    if header.level > known {
        return Err(DecodeError::TooNew { index, level: header.level, known });
    }
    Ok(batch)
}

//! The replicated state of a cluster, and the only code that changes it.
//!
//! Every control node applies the same batches in the same order and therefore has the same state.
//! Commands carry decisions that were made elsewhere. [`State::apply`] checks them and either
//! accepts or refuses them; it cannot fail. The state holds only what decisions need: what has
//! ended leaves it as events, which history stores.
//!
//! This crate must never read a clock, draw random numbers, validate jobs or choose nodes. Such
//! rules may change between versions, and two versions would then disagree about the state.

pub mod access;
mod aim;
pub mod answer;
mod apply;
mod attempt_results;
mod avoidance;
pub mod change;
pub mod cluster_time;
mod command;
mod context;
mod drain;
pub mod each_node;
mod element_followers;
mod end;
pub mod event;
pub mod extensions;
mod fire;
pub mod fit;
mod graph;
mod held_run;
mod idle_gpus;
mod inheritance;
mod invariants;
mod job_grants;
pub mod jobs;
mod kept_room;
mod kept_runs;
mod keys;
pub mod keyspace;
mod last_times;
mod learning;
pub mod locks;
pub mod members;
mod migration;
mod new_run;
pub mod node;
mod node_names;
mod pending_timeout;
mod planned_drain;
pub mod pools;
pub mod queue;
mod queue_limits;
mod queueing;
mod record;
pub mod run;
pub mod runs;
mod scheduling;
pub mod secrets;
pub mod sharing;
pub mod snapshot;
mod staged;
mod stamps;
pub mod state;
mod termination;
pub mod timers;
pub mod token;
mod track_records;
pub mod triggers;
mod turns;
mod unmet_needs;
mod withdrawal;

pub use answer::{Answer, AppliedJob, Refusal};
pub use apply::{Applied, BatchRefusal, level_of};
pub use change::{Action, Change};
pub use cluster_time::{ClusterTime, TimeFault};
pub use event::{AttemptEnded, Event, JobChange, JobEvent, PickRefusal, RaisedAlert};
pub use fit::{Demand, Misfit, NodeLimits, Room, Taken};
pub use jobs::{
    Alerts, FailedTick, JobVersion, Jobs, Pause, PendingTick, RegisteredJob, Schedule, Sparse,
    Succession, receiver_of,
};
pub use kept_runs::{KeptRun, KeptRuns};
pub use locks::Locks;
pub use members::{JoinToken, Member, Members};
pub use node::{Assigned, Condition, Drain, Loan, Node, PlannedDrain, Reboot};
pub use node_names::ElementNodes;
pub use pools::{Failures, Machine, Pool, Pools};
pub use queue::{Queue, Shape};
pub use record::{DecodeError, decode, decode_up_to, encode};
pub use run::{
    ActiveAttempt, Children, GraphRun, Progress, Resumed, RetryState, Run, TaskResults, TaskRun,
    Verdict,
};
pub use runs::Runs;
pub use sharing::Sharing;
pub use state::{Cluster, State};
pub use timers::{Timer, Timers};
pub use token::{Token, Tokens};

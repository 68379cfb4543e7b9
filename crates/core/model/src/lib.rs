//! The domain types of Windlass, shared by all other crates: jobs, elements, resources, states and
//! outcomes.
//!
//! They exist so that each term has a single meaning everywhere.
//!
//! This crate must never do I/O, read a clock or draw random numbers, and it knows no wire format;
//! see `proto` for those.

mod named;

mod cause;
mod controllers;
pub mod counted;
pub mod definition;
mod gpu_use;
pub mod gpus;
pub mod ids;
pub mod job;
pub mod level;
mod period;
pub mod pool;
pub mod quota;
pub mod ranges;
pub mod rare;
pub mod resources;
pub mod results;
pub mod selector;
pub mod state;
pub mod tick;

mod finding;
mod node_fault;
mod node_state;
mod occupancy;
pub mod outcome;
mod reason_code;
mod refused_sizes;
pub mod slots;
pub mod storage_share;
mod unfit_for;
pub mod usage;

pub mod refused;
pub mod repairs;
pub mod role;
pub mod roles;

pub mod extension;
pub mod instant;
pub mod lease;
pub mod lines;
pub mod subject;
pub mod text;

mod time_basis;
mod verification;
pub mod versions;
pub mod words;

pub use cause::{Actor, Cause};
pub use controllers::Controllers;
pub use counted::Counted;
pub use definition::{JobDefinition, JobId, Moment, ScheduleId, ScheduleSpec};
pub use extension::Extension;
pub use finding::{FindingKind, StartFault};
pub use gpu_use::GpuUse;
pub use gpus::{GpuSet, NodeGpus};
pub use hint::{Hint, Hinted};
pub use ids::{
    Attempt, AttemptNumber, ClusterId, Element, Fence, NodeId, RunId, SupervisorId, TaskIndex,
    TaskPosition,
};
pub use job::graph::{
    After, Approvers, Awaited, JobGraph, Parent, ParentEnd, Rule, TaskGraph, Topology,
};
pub use job::narrowing::{Details, Narrowing, Observer, Sight};
pub use job::{
    ArraySpec, By, Capabilities, Checkpoint, Constraint, Container, EachNode, Gang, ImageRole,
    Indices, IoLimit, Items, ItemsKind, JobSpec, Keep, Limits, MaxFailed, NodeSelection, OnLost,
    OnOom, PinnedImage, Placement, Policy, ProcessOptions, Pull, RawWord, Requirements, Retention,
    Retries, Rootfs, Runner, Secret, SecretRef, SignalTarget, Source, Sweep, TaskFiles, TaskSpec,
    Ulimit, UlimitResource, Upload, Volume, Warn, WhenFull,
};
pub use lease::{
    LEASE_MARGIN_MS, LEASE_MS_DEFAULT, LEASE_MS_MAX, LEASE_MS_MIN, MASS_SILENCE_WAIT_MS,
    is_mass_silence, lease_heartbeat_ms, lease_heartbeat_ms_max, lease_kill_ms, lease_term_ms,
};
pub use node_fault::{FaultKind, FaultTraits, NodeCondition, NodeFault};
pub use node_state::{MemberState, NodeState};
pub use occupancy::Occupancy;
pub use outcome::{Ending, NotStarted, Outcome, OutputRef, RemoteJob, StopCause};
pub use period::{Period, PeriodKind};
pub use quota::{Amounts, Quota};
pub use ranges::RangeSet;
pub use rare::Rare;
pub use reason_code::ReasonCode;
pub use refused::{Missing, Refused};
pub use refused_sizes::RefusedSizes;
pub use resources::Resources;
pub use results::{Artifacts, ItemList, Results};
pub use role::Role;
pub use roles::Roles;
pub use selector::{Purpose, RunSelector, Selector};
pub use state::TaskState;
pub use subject::{Subject, SubjectKind};
pub use tick::{TickOutcome, TickRecord, TickResult, TickState, Trigger};
pub use time_basis::TimeBasis;
pub use unfit_for::UnfitFor;
pub use usage::{Load, Oom, Usage};
pub use verification::Verification;

//! The JSON formats: what `--json` prints and what REST reads and writes.
//!
//! Both use the same types, so what a program learned of one holds for the other. They are
//! documented in `docs/reference/json.md`, and the schemas are generated from them.
//!
//! A job is converted from the model, and everything else from its message of the API. A node never
//! turns a message back into the model to make JSON of it.
//!
//! Fields may be added, but none may be removed or change its meaning. Instants are RFC 3339 in
//! UTC; what has not happened yet is `null`.

mod access;
mod alert;
mod answer;
mod audit;
mod checkpoint;
mod cluster;
mod container;
mod dependencies;
mod each_node;
mod ecs;
mod element;
mod etcd;
mod event;
mod files;
mod format;
mod forwarded;
mod forwarding;
mod graph;
mod heard;
mod history;
mod hold;
mod import;
mod job;
mod ledger;
mod limits;
mod lock;
mod login;
mod members;
mod node;
mod node_selection;
mod output;
mod over_time;
mod page;
mod placement;
mod pool;
mod process;
mod read;
mod read_job;
mod receiver;
mod registered;
mod results;
mod retries;
mod run;
mod schedule;
mod schema;
mod secret;
mod settings;
mod shape;
mod sharing;
mod signal;
mod simulation;
mod summary;
mod sweep;
mod task;
#[cfg(test)]
mod tests;
mod tick_state;
mod token;
mod tree;
mod trigger;
mod value;
mod verify;
mod why;

// These messages of the API are their own JSON; `build.rs` of `proto` lists them.
pub use access::{Access, AccessRule, ChangeRule, ChangedRule, Provider, SetProvider};
pub use forwarded::Forwarded;
pub use proto::api::{
    ApproveResponse as Approved, ConfirmOffResponse as ConfirmedOff, Diagnosis, Finding,
    GetAuthorityResponse as ClusterAuthority, HeldRun, HoldRunsResponse as HeldRuns,
    MoveElementsResponse as Moving, Outlast, OutlastGroup, OwnerShare,
    ReleaseRunsResponse as ReleasedRuns, ReleasedRun, RequeueElementsResponse as Requeued,
    ResetTimeResponse as TimeReset, SetPriorityResponse as PrioritySet,
    SetTimeoutResponse as TimeoutSet, SignalElementsResponse as Signaled, Usual,
};

pub use alert::{Alert, AlertSettings, Alerts, MailServer, SetMailServer, SetReceiver, TestAlert};
pub use answer::{Canceled, Cancellation, Purged, ServerVersion, Submitted, Version, Versions};
pub use audit::{Audit, AuditPage, Change};
pub use checkpoint::{Checkpoint, Move};
pub use cluster::ClusterSnapshot;
pub use container::{Container, Pull};
pub use dependencies::{After, Approval, NamedApproval, NotBefore, Rule};
pub use element::{Attempt, Because, Element, Outcome};
pub use etcd::{Etcd, EtcdEndpoint};
pub use event::Event;
pub use files::{ArtifactFile, Artifacts, ElementArtifacts, Tree, Upload};
pub use forwarding::Forwarding;
pub use graph::{Approve, Graph, GraphOfRun, GraphTask};
pub use heard::Heard;
pub use history::{History, PastRun};
pub use hold::{Hold, Release, SetPriority, SetTimeout};
pub use import::{Import, ImportNote, ImportedJob};
pub use job::{Job, Keep, Retention};
pub use ledger::{
    Backfill, Backfilled, DownstreamBackfill, Ledger, RequestedTick, RunSchedule, Schedule,
    Schedules, TickRecord, UndeliveredAlert,
};
pub use limits::{Enforce, Enforcement, EngineEnforcement, IoRates, Limits, Load, OnOom, Usage};
pub use lock::{Lock, Locks, SetLock};
pub use login::{
    BeginLogin, CreateTicket, FinishLogin, FinishedLogin, Link, Login, SignOn, Ticket,
};
pub use members::{
    ClusterStatus, ConfirmOff, CreateJoinToken, JoinToken, Member, ResetTime, SetOutlast,
};
pub use node::{
    AddNode, Drain, Draining, Node, NodeDetail, Nodes, Remove, Removed, Resume, Resumed,
};
pub use node_selection::NodeSelection;
pub use output::{Encoding, Line, Output, Stream};
pub use over_time::{
    ChangedFiles, Found, Grid, GridRun, LatestRun, LatestRuns, OutputEnd, Reruns, UsageSeries,
};
pub use page::{
    Cancel, Cluster, Down, ElementList, GoingDown, List, Purge, Rerun, RunDetail, RunList,
    TaskList, TaskOfRun, Waited,
};
pub use placement::{By, Placement, Policy, WhenFull};
pub use pool::{
    AddPool, Pool, PoolMachine, PoolSettings, Pools, ProviderEc2, ProviderProgram, RemovePool,
};
pub use process::{Process, Slurm, SoftAndHard, Ulimit};
pub use read::{Parsed, name, read};
pub use read_job::read_job;
pub use receiver::{Receiver, RunAlerts, parse_receiver};
pub use registered::{
    AppliedJob, AppliedJobs, ChangeRequest, JobDetail, JobVersion, PausedSchedule, RegisteredJob,
    RegisteredJobs, Source, StartJob, TaskNodes,
};
pub use results::{ResultRow, Results};
pub use retries::{Backoff, Conditions, FailureClass, Retries};
pub use run::counts;
pub use run::{Child, Ended, EndedOf, Ends, FailureSite, Parent, Run, RunPage, RunStatus};
pub use schedule::{ClockChange, SchedulePreview, Tick};
pub use schema::{CommandSchema, schemas};
pub use secret::{Secret, Secrets, SetSecret};
pub use settings::{Setting, Settings};
pub use shape::{Array, Items, ItemsKind, MaxFailed, OnLost, Resources, Runner, Warn};
pub use sharing::{
    Gang, OwnerQuota, Quota, Quotas, Reservation, SetQuota, SetShares, Shares, UsageReport,
    UsageRow,
};
pub use signal::{Requeue, Signal, SignalTarget};
pub use simulation::{SimulatedFigures, Simulation};
pub use summary::{
    ElementMap, FailingJob, Hour, Origin, Origins, Overview, Plan, Queue, QueueGroup, QueuedTask,
    Span, TaskSpans, Timeline, WaitingApproval,
};
pub use task::Task;
pub use tick_state::{AwaitedTick, MarkTicks, MarkedTicks, TickStates, TickSummary};
pub use token::{CreateToken, CreatedToken, Revoke, RevokedToken, RotateToken, Token, Tokens};
pub use tree::ParseError;
pub use trigger::{Trigger, TriggerEvent, Triggers};
pub use value::ParamValue;
pub use verify::{Verified, VerifiedNode};
pub use why::{Expected, Holder, Reason, Why, Whys};

//! The JSON formats: what `--json` prints and what REST reads and writes.
//!
//! Both use the same types, so what a program learned of one holds for the other. They are
//! documented in `docs/reference/json.md`, and the schemas are generated from them.
//!
//! A job is converted from the model, and everything else from its message of the API. A node never
//! turns a message back into the model to make JSON of it. Where JSON has the fields of its message,
//! the type is generated from notes in the `.proto` file, which `build/notes.rs` describes.
//!
//! Fields may be added, but none may be removed or change its meaning. Instants are RFC 3339 in
//! UTC; what has not happened yet is `null`.

mod access;
mod alert;
mod answer;
mod audit;
mod checkpoint;
mod choices;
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
mod generated;
mod graph;
mod history;
mod hold;
mod import;
mod job;
mod keep;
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
mod pipeline;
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
pub mod sheet;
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
mod value;
mod why;

pub use access::{AccessRule, ChangeRule, Provider, SetProvider};
pub use alert::{AlertSettings, MailOauth, MailServer, SetMailServer, SetReceiver, TestAlert};
pub use answer::{Purged, ServerVersion, Version, Versions};
pub use audit::{Audit, AuditPage};
pub use checkpoint::{Checkpoint, Move};
pub use choices::{AuditFilters, RunActions};
pub use cluster::ClusterSnapshot;
pub use container::{Container, PinnedImage, Pull};
pub use dependencies::{After, Approval, NamedApproval, NotBefore, Rule};
pub use element::{Attempt, Element, ElementList, Outcome};
pub use etcd::EtcdEndpoint;
pub use event::Event;
pub use files::{Artifacts, ElementArtifacts, Tree, Upload};
pub use forwarded::Forwarded;
pub use generated::*;
pub use graph::{Approve, Graph, GraphOfRun, GraphTask};
pub use history::{History, PastRun};
pub use hold::{Hold, Release, SetPriority, SetTimeout, UpdateRun};
pub use import::{Import, ImportNote, ImportedJob};
pub use job::{Job, Keep, Retention};
pub use keep::KeepRun;
pub use ledger::{
    Backfill, Backfilled, DownstreamBackfill, Ledger, RequestedTick, RunSchedule, Schedule,
    Schedules, TickRecord,
};
pub use limits::{Enforce, Enforcement, EngineEnforcement, IoRates, Limits, OnOom, Usage};
pub use lock::SetLock;
pub use login::{
    BeginLogin, CreateTicket, FinishLogin, FinishedLogin, Link, Login, SignOn, Ticket,
};
pub use members::{ConfirmOff, CreateJoinToken, ResetTime, SetOutlast};
pub use node::{
    AddNode, Drain, Node, NodeDetail, Nodes, PlanDrain, Remove, Removed, Resume, Resumed,
};
pub use node_selection::NodeSelection;
pub use output::{Encoding, Line, Output, Stream};
pub use over_time::{
    ChangedFiles, Found, Grid, GridRun, LatestRun, LatestRuns, OutputEnd, Reruns, UsageSeries,
};
pub use page::{
    Cancel, Cluster, Down, GoingDown, List, Purge, Rerun, RunDetail, RunList, TaskList, TaskOfRun,
    Waited,
};
pub use pipeline::{Pipeline, PipelineDay, PipelineSchedule};
pub use placement::{By, Placement, Policy, WhenFull};
pub use pool::{AddPool, Pool, PoolSettings, Pools, ProviderEc2, ProviderProgram, RemovePool};
pub use process::{Process, Slurm, SoftAndHard, Ulimit};
pub use read::{Parsed, name, read};
pub use read_job::{read_job, read_job_in};
pub use receiver::{Receiver, RunAlerts, parse_receiver};
pub use registered::{
    AppliedJob, AppliedJobs, ChangeRequest, JobDetail, JobVersion, RegisteredJob, RegisteredJobs,
    StartJob,
};
pub use results::{ResultColumn, ResultRow, ResultTable, ResultTableRow, Results};
pub use retries::{Backoff, Conditions, FailureClass, Retries};
pub use run::{Ended, EndedOf, Ends, Parent, Run, RunPage, RunStatus, counts, shown_state};
pub use schedule::{ClockChange, SchedulePreview, Tick};
pub use schema::{CommandSchema, schemas};
pub use secret::SetSecret;
pub use settings::{Setting, Settings};
pub use shape::{Array, Items, ItemsKind, MaxFailed, OnLost, Resources, Runner, Warn};
pub use sharing::{Gang, OwnerQuota, Quota, Quotas, SetQuota, SetShares};
pub use signal::{Requeue, Signal, SignalTarget};
pub use simulation::{SimulatedFigures, Simulation};
pub use summary::{
    ElementMap, FailingJob, Hour, Origin, Origins, Overview, Plan, Queue, QueueGroup, QueuedTask,
    Span, TaskSpans, Timeline, WaitingApproval,
};
pub use task::Task;
pub use tick_state::{AwaitedTick, MarkTicks, TickDays, TickStates, TickSummary};
pub use token::{CreateToken, Revoke, RotateToken, Tokens};
pub use tree::ParseError;
pub use value::ParamValue;
pub use why::{Why, Whys};

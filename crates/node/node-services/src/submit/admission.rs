//! Admission control: rejects a submission before anything is written when the cluster has no
//! capacity for another run, so that runs accepted earlier can finish.

use std::collections::BTreeSet;
use std::time::Duration;

use model::job::Fault;
use model::job::limits::JOB_BYTES_MAX;
use model::{JobSpec, NodeId, Refused, TaskSpec};
use prost::Message;
use proto::record::SubmitJob;
use query::View;
use tokio::sync::watch;

use node_base::disk::Disk;
use node_base::history_writer::HistoryWriter;
use node_cluster::health::HealthReport;

/// Maximum size of what a rerun carries over, which is part of one record.
const RERUN_BYTES_MAX: usize = 6 << 20;
/// Maximum size of a job that is accepted although a disk is nearly full.
const CLEAN_UP_BYTES_MAX: usize = 64 << 10;
/// Retry delays sent to the client: when runs have to finish first, and when an operator has to
/// free disk space.
const QUEUE_RETRY: Duration = Duration::from_secs(5);
const SPACE_RETRY: Duration = Duration::from_secs(30);

/// What decides whether there is room for another run.
#[derive(Clone, Copy)]
pub(crate) struct Admission<'a> {
    pub(crate) disk: &'a Disk,
    pub(crate) health: &'a watch::Receiver<HealthReport>,
    pub(crate) history_writer: &'a HistoryWriter,
}

impl Admission<'_> {
    /// Returns an error if the cluster cannot accept this submission.
    pub(crate) fn check(
        &self,
        view: &View,
        spec: &JobSpec,
        submit: &SubmitJob,
    ) -> Result<(), Refused> {
        let bytes = submit.job.len();
        let rerun_bytes = submit.rerun.as_ref().map_or(0, Message::encoded_len);
        if rerun_bytes > RERUN_BYTES_MAX {
            return Err(Refused::invalid(
                "the list of repeated and reused elements exceeds 6 MiB: repeat the whole run, or fewer separate ranges, such as `ID[1-100000]`",
            ));
        }
        if bytes > JOB_BYTES_MAX {
            let problem = format!(
                "the job has {}, which exceeds the limit of {}; give long lists as items of a file",
                model::text::size(bytes as u64),
                model::text::size(JOB_BYTES_MAX as u64)
            );
            return Err(Refused::InvalidJob(vec![Fault { field: "job".to_owned(), problem }]));
        }

        if is_clean_up(spec, bytes) && !self.disk.is_full() {
            self.check_history()?;
        } else {
            self.check_space(view)?;
        }
        if let Some(why) = view.state.runs().refuses(&spec.owner, bytes as u64) {
            return Err(Refused::Overloaded { why, retry_after: QUEUE_RETRY });
        }
        Ok(())
    }

    /// Returns an error if the disks have no room for anything new.
    pub(crate) fn check_space(&self, view: &View) -> Result<(), Refused> {
        if self.disk.is_low() {
            return Err(Refused::NoSpace {
                why: format!(
                    "the disk of `{}` is nearly full: free some space there, or purge finished runs",
                    self.disk.path()
                ),
                retry_after: SPACE_RETRY,
            });
        }
        if self.health.borrow().is_full {
            let why = format!(
                "the disks of {} are nearly full, so that no majority of the voters has enough space: free some space there, or purge finished runs",
                node_names(view, &self.health.borrow().full)
            );
            return Err(Refused::NoSpace { why, retry_after: SPACE_RETRY });
        }
        self.check_history()
    }

    fn check_history(&self) -> Result<(), Refused> {
        if let Some(why) = &*self.history_writer.write_error().borrow() {
            return Err(Refused::NoSpace { why: why.clone(), retry_after: SPACE_RETRY });
        }
        Ok(())
    }
}

/// Whether a job could be what frees a disk, and takes so little space itself that the reserve can spare it.
fn is_clean_up(job: &JobSpec, bytes: usize) -> bool {
    let is_small = |task: &TaskSpec| {
        task.may_use_disk_reserve() && (task.array.is_none() || task.each_node.is_some())
    };
    bytes <= CLEAN_UP_BYTES_MAX && job.tasks.iter().all(is_small)
}

/// Node names for an error message.
fn node_names(view: &View, nodes: &BTreeSet<NodeId>) -> String {
    let name = |node: &NodeId| match view.state.members().get(*node) {
        Some(member) => format!("`{}`", member.name),
        None => format!("`{node}`"),
    };
    nodes.iter().map(name).collect::<Vec<_>>().join(" and ")
}

//! The interface to a running control node: it hands out the service for each kind of request.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::{Cause, Refused, RunId};
use node_base::info::Info;
use node_base::metrics::{ClusterGauges, Metrics};
use node_base::stopping::StopReason;
use node_base::traces::SpanRef;
use node_cluster::api_proxy::ApiHandler;
use node_cluster::commit::Committer;
use node_cluster::peers::admit::Joins;
use node_cluster::peers::status::Cluster;
use node_cluster::read::StateReader;
use node_cluster::repair::Repair;
use node_cluster::verify::Verifier;
use proto::record::RequestSource;

use crate::access::Access;
use crate::activity::Activity;
use crate::alerts::Alerts;
use crate::awaited::Awaited;
use crate::cluster_time::ClusterTime;
use crate::doctor::Doctor;
use crate::exec::Execs;
use crate::files::FileService;
use crate::hearsay::Hearsay;
use crate::jobs::{Jobs, Schedules};
use crate::locks::Locks;
use crate::maintenance::Maintenance;
use crate::named_secrets::NamedSecrets;
use crate::nodes::Nodes;
use crate::outages::Outages;
use crate::parts::Parts;
use crate::pools::Pools;
use crate::processors::Processors;
use crate::purge::Purges;
use crate::rerun::Reruns;
use crate::run_control::RunControl;
use crate::runs::Runs;
use crate::sharing::Sharing;
use crate::snapshots::Snapshots;
use crate::submit::{Admission, Submissions};
use crate::tokens::Tokens;
use crate::triggers::Triggers;
use crate::uploads::Uploads;

/// How long shutdown waits for its audit entry to be committed.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends requests to a node. Cheap to clone.
#[derive(Clone)]
pub struct Handle {
    parts: Arc<Parts>,
    info: Arc<Info>,
    state: StateReader,
    committer: Committer,
    /// The client's trace span.
    span: Option<SpanRef>,
}

// The compiler would find these itself, but by a walk through all types of the node for each future
// that holds a handle. That takes most of the time for compiling `api`.
// SAFETY: each field is `Send`, which the function below checks.
unsafe impl Send for Handle {}
// SAFETY: each field is `Sync`, which the function below checks.
unsafe impl Sync for Handle {}
const _: fn(Handle) = |Handle { parts, info, state, committer, span }| {
    let _: &(dyn Send + Sync) = &(parts, info, state, committer, span);
};

impl Handle {
    /// Opens a node that has its state for the requests of clients and peers.
    pub fn start(parts: Arc<Parts>, info: Info) -> Handle {
        parts.peers.is_started.store(true, Ordering::Release);
        Handle {
            info: Arc::new(info),
            state: parts.peers.state.clone(),
            committer: parts.peers.committer.clone(),
            parts,
            span: None,
        }
    }

    /// A handle that attributes changes to the token with this id (empty for the data directory's
    /// own token) and this address, for the audit.
    #[must_use]
    pub fn on_behalf_of(&self, token: &str, address: &str) -> Handle {
        let source = RequestSource { token: token.to_owned(), address: address.to_owned() };
        Handle { committer: self.committer.on_behalf_of(source), span: None, ..self.clone() }
    }

    /// A handle for requests within this trace span.
    #[must_use]
    pub fn within(self, span: Option<SpanRef>) -> Handle {
        Handle { span, ..self }
    }

    /// A handle that answers from this node's state without asking the leader. The answer may lack
    /// changes that were acknowledged within the last [`StateReader::age`].
    #[must_use]
    pub fn stale(&self) -> Handle {
        Handle { state: self.state.stale(), ..self.clone() }
    }

    /// A handle for a client that has just learned of `run`. It waits until this node's state includes
    /// the run, then answers from that state without asking the leader.
    pub async fn caught_up_to(&self, run: RunId) -> Result<Handle, Refused> {
        self.state.wait_for_run(run).await?;
        Ok(self.stale())
    }

    /// Reads the replicated state.
    pub fn state(&self) -> &StateReader {
        &self.state
    }

    /// Submits jobs.
    pub fn submissions(&self) -> Submissions<'_> {
        Submissions {
            state: &self.state,
            committer: &self.committer,
            uploads: self.uploads(),
            files: &self.parts.stores.files,
            history: &self.parts.stores.history,
            admission: Admission {
                disk: &self.parts.stores.disk,
                health: &self.parts.health,
                history_writer: &self.parts.stores.history_writer,
            },
            secrets: &self.parts.stores.secrets,
            is_traced: self.parts.traces.is_some(),
            is_awaited: false,
            span: self.span,
        }
    }

    /// Applies, reads and removes registered jobs.
    pub fn jobs(&self) -> Jobs<'_> {
        Jobs { submissions: self.submissions() }
    }

    /// Reads and changes schedules.
    pub fn schedules(&self) -> Schedules<'_> {
        let history = &self.parts.stores.history;
        Schedules { state: &self.state, committer: &self.committer, history }
    }

    /// Sets and removes named secrets.
    pub fn named_secrets(&self) -> NamedSecrets<'_> {
        let secrets = &self.parts.stores.secrets;
        NamedSecrets { state: &self.state, committer: &self.committer, secrets }
    }

    /// Lists and tests alerts, and changes their settings.
    pub fn alerts(&self) -> Alerts<'_> {
        Alerts { state: &self.state, committer: &self.committer }
    }

    /// Changes the rules for access, and admits people.
    pub fn access(&self) -> Access<'_> {
        Access {
            state: &self.state,
            committer: &self.committer,
            directory: &self.parts.directory,
            known_uids: &self.parts.known_uids,
            history: &self.parts.stores.history,
            node: self.info.node,
            secrets: &self.parts.stores.secrets,
            provider: &self.parts.provider,
        }
    }

    /// Takes deliveries to webhooks, and lists and pauses triggers.
    pub fn triggers(&self) -> Triggers<'_> {
        Triggers {
            state: &self.state,
            committer: &self.committer,
            secrets: &self.parts.stores.secrets,
        }
    }

    /// Shows and resets the cluster's time.
    pub fn cluster_time(&self) -> ClusterTime<'_> {
        ClusterTime { state: &self.state, committer: &self.committer }
    }

    /// Shows and sets how long attempts outlast an outage.
    pub fn outages(&self) -> Outages<'_> {
        Outages { state: &self.state, committer: &self.committer }
    }

    /// Sets and lists locks.
    pub fn locks(&self) -> Locks<'_> {
        Locks { state: &self.state, committer: &self.committer }
    }

    /// Reads and changes shares and quotas.
    pub fn sharing(&self) -> Sharing<'_> {
        Sharing {
            files: &self.parts.stores.files.store,
            output_owners: &self.parts.peers.output_owners,
            state: &self.state,
            committer: &self.committer,
            history: &self.parts.stores.history,
        }
    }

    /// Compares the states of the control nodes.
    pub fn verifier(&self) -> Verifier<'_> {
        Verifier {
            state: &self.state,
            committer: &self.committer,
            leader: &self.parts.leader,
            marks: &self.parts.peers.marks,
        }
    }

    /// Runs commands inside of tasks.
    pub fn execs(&self) -> Execs<'_> {
        Execs {
            runs: self.runs(),
            state: &self.state,
            committer: &self.committer,
            sessions: &self.parts.peers.sessions,
            forward_audit: &self.parts.forward_audit,
        }
    }

    /// Adds processors.
    pub fn processors(&self) -> Processors<'_> {
        Processors {
            state: &self.state,
            committer: &self.committer,
            secrets: &self.parts.stores.secrets,
        }
    }

    /// Adds, lists and removes pools.
    pub fn pools(&self) -> Pools<'_> {
        Pools {
            state: &self.state,
            committer: &self.committer,
            secrets: &self.parts.stores.secrets,
        }
    }

    /// Stores the lists and files that jobs refer to.
    pub fn uploads(&self) -> Uploads<'_> {
        Uploads { lists: &self.parts.stores.lists }
    }

    /// Stores the files that travel with jobs, and reads artifacts.
    pub fn files(&self) -> FileService {
        FileService(self.parts.stores.files.clone())
    }

    /// Answers questions about runs.
    pub fn runs(&self) -> Runs<'_> {
        Runs {
            state: &self.state,
            history: &self.parts.stores.history,
            watchers: &self.parts.watchers,
            outputs: &self.parts.stores.outputs,
            hearsay: self.hearsay(),
            awaited: Awaited { lists: &self.parts.stores.lists, files: &self.parts.stores.files },
            journal: &*self.parts.journal,
            disk: &self.parts.stores.disk,
            down: &self.parts.down,
            stopped: &self.parts.stopped,
        }
    }

    /// Changes runs that have not ended.
    pub fn run_control(&self) -> RunControl<'_> {
        RunControl {
            state: &self.state,
            committer: &self.committer,
            history: &self.parts.stores.history,
        }
    }

    /// Repeats runs that have ended.
    pub fn reruns(&self) -> Reruns<'_> {
        Reruns {
            state: &self.state,
            history: &self.parts.stores.history,
            submissions: self.submissions(),
        }
    }

    /// Deletes finished runs.
    pub fn purges(&self) -> Purges<'_> {
        Purges {
            state: &self.state,
            committer: &self.committer,
            history: &self.parts.stores.history,
            history_writer: &self.parts.stores.history_writer,
        }
    }

    /// Reads events and the audit.
    pub fn activity(&self) -> Activity<'_> {
        Activity {
            state: &self.state,
            history: &self.parts.stores.history,
            events: &self.parts.events,
        }
    }

    /// Manages and checks API tokens.
    pub fn tokens(&self) -> Tokens<'_> {
        Tokens {
            state: &self.state,
            committer: &self.committer,
            token_uses: &self.parts.token_uses,
            secrets: &self.parts.stores.secrets,
        }
    }

    /// Answers questions about nodes.
    pub fn nodes(&self) -> Nodes<'_> {
        Nodes { state: &self.state, leader: &self.parts.leader, repair: self.repair() }
    }

    /// What this node has heard of the members by gossip.
    pub fn hearsay(&self) -> Hearsay<'_> {
        let Parts { leader, this_node, .. } = &*self.parts;
        Hearsay { state: &self.state, leader, gossip: &this_node.gossip }
    }

    /// Takes nodes out of service, and back into it.
    pub fn maintenance(&self) -> Maintenance<'_> {
        Maintenance {
            state: &self.state,
            committer: &self.committer,
            leader: &self.parts.leader,
            repair: self.repair(),
        }
    }

    /// Answers questions about the cluster as a whole.
    pub fn cluster(&self) -> Cluster<'_> {
        Cluster {
            state: &self.state,
            leader: &self.parts.leader,
            hook_failure: &self.parts.peers.hook_failure,
            this_node: &self.parts.this_node,
            health: &self.parts.health,
            repair: self.repair(),
        }
    }

    /// Finds what is wrong with the cluster.
    pub fn doctor(&self) -> Doctor<'_> {
        Doctor { parts: &self.parts, cluster: self.cluster(), hearsay: self.hearsay() }
    }

    fn repair(&self) -> &Arc<Repair> {
        &self.parts.peers.copies.repair
    }

    /// Takes snapshots of the cluster.
    pub fn snapshots(&self) -> Snapshots<'_> {
        Snapshots {
            state: &self.state,
            history: &self.parts.stores.history,
            lists: &self.parts.stores.lists,
            files: &self.parts.stores.files,
            version: &self.info.version,
            store: self.parts.leader.store.as_deref(),
        }
    }

    /// Admits nodes to the cluster.
    pub fn joins(&self) -> Joins<'_> {
        Joins { committer: &self.committer, ..self.parts.peers.joins() }
    }

    /// The properties of the node that do not change while it runs.
    pub fn info(&self) -> &Info {
        &self.info
    }

    /// Sets the handler for API requests that worker-only nodes forward to this node.
    pub fn set_api_handler(&self, api_handler: Arc<dyn ApiHandler>) {
        self.parts.peers.set_api_handler(Some(api_handler));
    }

    /// The node's metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.parts.metrics
    }

    /// The metrics that depend on other nodes. A follower asks the leader for them.
    pub async fn cluster_gauges(&self) -> ClusterGauges {
        crate::cluster_gauges::read(&self.parts).await
    }

    /// The number of attempts that run on this node.
    pub fn running(&self) -> u64 {
        self.parts.running.load(Ordering::Relaxed)
    }

    /// Why history cannot be written at the moment, if it cannot.
    pub fn history_write_error(&self) -> Option<String> {
        self.parts.stores.history_writer.write_error().borrow().clone()
    }

    /// Shuts the node down: placement stops, its tasks are stopped, and then it ends. It does so
    /// even if it can no longer commit anything.
    pub async fn down(&self, because: Cause) {
        let name = self.info().name.clone();
        let audited =
            tokio::time::timeout(AUDIT_TIMEOUT, self.committer.audit("down", name, because, None))
                .await;
        if !matches!(audited, Ok(Ok(()))) {
            tracing::warn!("the audit log will not record that this node was shut down");
        }
        self.parts.down.send_replace(true);
    }

    /// Waits until the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        let mut stopped = self.parts.stopped.subscribe();
        match stopped.wait_for(|stopped| stopped.is_some()).await {
            Ok(stopped) => stopped.clone().unwrap_or(StopReason::Closed),
            Err(_) => StopReason::Closed,
        }
    }
}

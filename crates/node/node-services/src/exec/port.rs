//! Connections to the ports of running attempts.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use model::{Attempt, Cause, Refused};
use node_cluster::session::tickets::ExecStreams;
use proto::api::ForwardOpened;
use proto::job::exec_output::Kind;
use proto::session::{OpenExec, OpenPort};
use state_machine::Action;
use tokio::sync::Mutex;

use super::{Execs, Running};

/// How long further connections of a caller to a port get no entry of their own. A page makes dozens.
const AUDIT_INTERVAL: Duration = Duration::from_secs(3_600);
const AUDITED_MAX: usize = 10_000;

/// When this node has last put a caller, an attempt and a port into the audit log.
#[derive(Default)]
pub struct ForwardAudit(Mutex<HashMap<(String, Attempt, u32), Instant>>);

impl Execs<'_> {
    /// Connects to a port of the only running element of `id`. The caller gets the streams once that is in the audit log.
    pub async fn forward(
        &self,
        id: &str,
        port: OpenPort,
        mut because: Cause,
    ) -> Result<(ForwardOpened, ExecStreams), Refused> {
        let Running { element, node, name, number, .. } = self.running(id).await?;
        let attempt = Attempt { element: element.element, number };
        let open =
            OpenExec { attempt: Some(attempt.into()), port: Some(port), ..OpenExec::default() };

        let mut streams = self.open(node, &name, open).await?;
        let first = streams.output.recv().await.unwrap_or_default();
        let port = match first.kind {
            Some(Kind::Opened(port)) => port,
            Some(Kind::Error(why)) if !first.has_no_process => return Err(Refused::conflict(why)),
            Some(_) => return Err(Refused::NoProcess),
            None => return Err(Refused::unavailable(format!("node {name} does not answer"))),
        };

        let key = (because.actor.to_string(), attempt, port);
        let mut audited = self.forward_audit.0.lock().await;
        if audited.get(&key).is_none_or(|at| at.elapsed() > AUDIT_INTERVAL) {
            because.reason = format!("port {port}");
            let on = format!("{}#{number}", element.id);
            self.committer.audit(Action::PortForward.name(), on, because, None).await?;
            if audited.len() >= AUDITED_MAX {
                audited.clear();
            }
            audited.insert(key, Instant::now());
        }
        Ok((ForwardOpened { id: element.id.to_string(), port }, streams))
    }
}

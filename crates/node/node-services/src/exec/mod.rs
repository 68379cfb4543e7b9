//! Starts commands inside of running attempts.

mod port;
mod terminal;

use std::time::Duration;

use model::{
    Attempt, Capabilities, Cause, Element, Fence, Hinted, NodeId, Parent, Refused, TaskState,
};
use proto::job::ExecCommand;
use proto::peer::{OpenExecAt, request};
use proto::session::OpenExec;
use state_machine::Action;

pub use port::ForwardAudit;

use super::runs::Runs;
use node_cluster::commit::Committer;
use node_cluster::leader::LeaderLocation;
use node_cluster::read::StateReader;
use node_cluster::session::SessionServer;
use node_cluster::session::tickets::ExecStreams;

const COMMAND_BYTES_MAX: usize = 256 << 10;
/// How much of a command the audit log has.
const AUDITED_CHARS_MAX: usize = 1_000;
/// How long the node of the attempt may take to answer.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts commands inside of running attempts.
pub struct Execs<'a> {
    pub(crate) runs: Runs<'a>,
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) sessions: &'a SessionServer,
    pub(crate) forward_audit: &'a ForwardAudit,
}

/// The running attempt of an element.
struct Running {
    element: query::ElementStatus,
    node: NodeId,
    /// That of the node.
    name: String,
    number: u32,
    fence: Fence,
}

impl Execs<'_> {
    /// Starts a command in the only running element of `id`, once that is in the audit log. If a
    /// member of a gang asks, it has to be one that was placed together with that.
    pub async fn start(
        &self,
        id: &str,
        command: ExecCommand,
        member: Option<Parent>,
        mut because: Cause,
    ) -> Result<ExecStreams, Refused> {
        check(&command)?;
        let running = self.running(id).await;
        if matches!(running, Err(Refused::NotRunning { .. })) {
            if member.is_some() {
                self.require_ended(id).await?;
            } else if self.is_unknown(id).await? {
                return Err(Refused::conflict(format!("the node of `{id}` does not respond")));
            }
        }
        let Running { element, node, name, number, fence } = running?;
        let gang = |element: Element, fence| (element.run, element.task, fence);
        if member
            .is_some_and(|own| gang(own.attempt.element, own.fence) != gang(element.element, fence))
        {
            return Err(Refused::forbidden(format!("`{id}` is not a member of the same gang")));
        }
        let words: Vec<_> =
            command.words.iter().map(|word| String::from_utf8_lossy(word)).collect();
        because.reason = model::words::shell_line(words.iter().map(|word| &**word))
            .chars()
            .take(AUDITED_CHARS_MAX)
            .collect();
        self.committer
            .audit(Action::Exec.name(), format!("{}#{number}", element.id), because, None)
            .await?;

        let attempt = Some(Attempt { element: element.element, number }.into());
        self.open(node, &name, OpenExec { attempt, command: Some(command), ..OpenExec::default() })
            .await
    }

    /// The only running attempt of `id`.
    async fn running(&self, id: &str) -> Result<Running, Refused> {
        let element = self.only_running(id).await?;
        let view = self.state.view().await?;
        let live = view.state.run(element.element.run).and_then(|run| {
            let task = element.element.task as usize;
            let ordinal = run.spec.tasks[task].indices().ordinal(element.element.index)?;
            run.tasks[task].live.get(&ordinal).map(|live| (live.node, live.number, live.fence))
        });
        let (node, number, fence) = live.ok_or_else(|| not_running(id))?;

        let name = view.node_name(node).to_string();
        let lacks_exec =
            |node: &state_machine::Node| !node.capabilities().contains(Capabilities::EXEC);
        if view.state.node(node).is_some_and(lacks_exec) {
            return Err(Refused::conflict(format!(
                "it runs on the processor {name}, whose protocol does not support this request"
            )));
        }
        Ok(Running { element, node, name, number, fence })
    }

    /// Has the node of an attempt bring its streams here.
    async fn open(&self, node: NodeId, name: &str, open: OpenExec) -> Result<ExecStreams, Refused> {
        let (ticket, streams) = self.sessions.tickets.issue(node)?;
        let leader = &self.sessions.leader;
        let open = OpenExec { via: leader.node.to_bytes(), ticket, ..open };
        let silent = || Refused::unavailable(format!("node {name} does not answer"));
        match leader.wait().await? {
            LeaderLocation::Local => self.sessions.open_exec(node, open)?,
            LeaderLocation::Remote(at) => {
                let request = request::Kind::OpenExec(OpenExecAt {
                    node_id: node.to_bytes(),
                    open: Some(open),
                });
                leader.request(at, request).await.map_err(|_| silent())?;
            }
        }
        tokio::time::timeout(OPEN_TIMEOUT, streams)
            .await
            .ok()
            .and_then(Result::ok)
            .ok_or_else(silent)
    }

    /// Fails if the element may still run on a silent node. `srun` and `rsh` give up when they hear
    /// that a member is not running, so they must hear that only once its end is committed.
    async fn require_ended(&self, id: &str) -> Result<(), Refused> {
        let states =
            [TaskState::Scheduled, TaskState::Running, TaskState::Stopping, TaskState::Unknown];
        let placed = self.runs.elements(id, &states, None, 1).await?.elements;
        if placed.iter().all(has_ended) {
            return Ok(());
        }
        Err(Refused::unavailable(format!("the node of `{id}` does not answer")))
    }

    async fn is_unknown(&self, id: &str) -> Result<bool, Refused> {
        let unknown = self.runs.elements(id, &[TaskState::Unknown], None, 1).await?;
        Ok(!unknown.elements.is_empty())
    }

    async fn only_running(&self, id: &str) -> Result<query::ElementStatus, Refused> {
        // A start is reported a moment late, so only the node knows whether it has happened.
        let states = [TaskState::Scheduled, TaskState::Running, TaskState::Stopping];
        let mut found = self.runs.elements(id, &states, None, 2).await?.elements;
        if let [first, _, ..] = &found[..] {
            return Err(Refused::Invalid(Hinted::new(
                format!("`{id}` has several running elements"),
                format!("name one, such as `{}`", first.id),
            )));
        }
        found.pop().filter(|only| !has_ended(only)).ok_or_else(|| not_running(id))
    }
}

/// A member of a gang that has succeeded is still shown as running, but only keeps its room.
fn has_ended(element: &query::ElementStatus) -> bool {
    element.attempts.last().is_some_and(|last| last.outcome.is_some())
}

fn not_running(id: &str) -> Refused {
    Refused::NotRunning { id: id.to_owned() }
}

fn check(command: &ExecCommand) -> Result<(), Refused> {
    let bytes = command.words.iter().map(|word| word.len() + 1).sum::<usize>() + command.term.len();
    if command.words.is_empty()
        || bytes > COMMAND_BYTES_MAX
        || command.words.iter().any(|word| word.contains(&0))
    {
        return Err(Refused::invalid(
            "a command needs a program, and has at most 256 KiB without NUL bytes",
        ));
    }
    Ok(())
}

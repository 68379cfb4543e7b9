//! Runs the operator's command on the node that has become the leader, to update DNS or a load balancer.
//!
//! There is never more than one call on a node, and none for a leadership that has ended here: a call is killed when
//! the node learns of that. What it had sent by then may still arrive after the call of the next leader, so the
//! command is told the incarnation and the term.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use backoff::Backoff;
use journal::{Leadership, while_leading};
use model::text;
use node_base::clock::Clock;
use proto::peer::{HealthRequest, request, response};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::sync::watch;

use crate::health::HealthReport;
use crate::leader::{LeaderClient, LeaderLocation};
use crate::read::StateReader;

const RETRIES: Backoff = Backoff::ms(1_000, 60_000);
/// How often to check whether the leadership is confirmed, or the command has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How much of the end of a command's output is logged.
const OUTPUT_BYTES_MAX: usize = 2_000;

/// A command for `/bin/sh`, and how long it may take.
#[derive(Clone, Debug)]
pub struct HookConfig {
    pub command: String,
    pub timeout: Duration,
}

/// Why the last call on this node has failed, while it leads; empty otherwise.
pub type HookFailure = watch::Sender<String>;

/// Calls the command once in each term in which this node leads, and again if its address changes.
pub struct LeaderHook {
    pub config: HookConfig,
    pub name: String,
    pub api_address: String,
    pub peer_address: watch::Receiver<String>,
    pub leader: LeaderClient,
    pub state: StateReader,
    pub health: watch::Receiver<HealthReport>,
    pub clock: Clock,
    pub failure: HookFailure,
}

impl LeaderHook {
    /// Runs until the journal ends.
    pub async fn run(self) {
        while_leading(self.leader.journal.leadership(), || self.call_for_each_address()).await;
    }

    async fn call_for_each_address(&self) {
        let _forget = ForgetOnDrop(&self.failure);
        let mut peer_address = self.peer_address.clone();
        loop {
            let address = peer_address.borrow_and_update().clone();
            let calls = async {
                call_until_success(&self.config, &self.failure, || self.variables(&address)).await;
                std::future::pending().await
            };
            tokio::select! {
                () = calls => {}
                changed = peer_address.wait_for(|now| *now != address) => if changed.is_err() { return },
            }
        }
    }

    /// Waits until this node's clock is found right and its leadership is confirmed.
    async fn variables(&self, peer_address: &str) -> Vec<(&'static str, String)> {
        loop {
            let is_right = self.health.borrow().may_set_cluster_time(self.clock.now());
            if is_right == Some(true)
                && let Ok(view) = self.state.view().await
                && let Some(cluster) = view.state.cluster()
                && let Leadership::Leader(leader) = *self.leader.journal.leadership().borrow()
            {
                return vec![
                    ("WINDLASS_LEADER_NAME", self.name.clone()),
                    ("WINDLASS_LEADER_ID", self.leader.node.to_string()),
                    ("WINDLASS_LEADER_API", self.api_address.clone()),
                    ("WINDLASS_LEADER_PEER", peer_address.to_owned()),
                    ("WINDLASS_LEADER_TERM", leader.term.to_string()),
                    ("WINDLASS_LEADER_INCARNATION", cluster.incarnation.to_string()),
                ];
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Why the last call on the leader has failed; empty if it has not, or if the leader does not answer.
pub(crate) async fn failure_at_leader(leader: &LeaderClient, own: &HookFailure) -> String {
    let Some(LeaderLocation::Remote(node)) = leader.now() else { return own.borrow().clone() };
    match leader.request(node, request::Kind::Health(HealthRequest {})).await {
        Ok(response::Kind::Health(health)) => health.hook_failure,
        _ => String::new(),
    }
}

struct ForgetOnDrop<'a>(&'a HookFailure);

impl Drop for ForgetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.send_replace(String::new());
    }
}

async fn call_until_success<F: Future<Output = Vec<(&'static str, String)>>>(
    config: &HookConfig,
    failure: &HookFailure,
    variables: impl Fn() -> F,
) {
    let mut pauses = RETRIES;
    for number in 1_u64.. {
        let mut output = Vec::new();
        let Err(why) = call(config, variables().await, &mut output).await else { break };
        // The output may contain credentials, so it stays in the log, which only the operator reads.
        let output = String::from_utf8_lossy(&output);
        tracing::warn!(why, output = output.trim(), "the command of `--on-leader` has failed");
        failure.send_replace(format!("call {number} {why}"));
        tokio::time::sleep(pauses.failed()).await;
    }
    tracing::info!("the command of `--on-leader` has succeeded");
    failure.send_replace(String::new());
}

/// Runs the command once, and keeps the end of its output.
async fn call(
    config: &HookConfig,
    variables: Vec<(&'static str, String)>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let started = Call::start(&config.command, variables);
    let mut call = started.map_err(|error| format!("could not be started: {error}"))?;
    let Ok(status) = tokio::time::timeout(config.timeout, call.wait(output)).await else {
        let timeout = text::duration_ms(config.timeout.as_millis() as u64);
        return Err(format!("was killed after {timeout}"));
    };
    let status = status.map_err(|error| format!("could not be waited for: {error}"))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("ended with exit code {code}")),
        None => Err(format!("was killed by signal {}", status.signal().unwrap_or_default())),
    }
}

/// A running command. If it is dropped before it has ended, it is killed with its process group.
struct Call {
    child: Child,
    output: UnixStream,
}

impl Call {
    fn start(command: &str, variables: Vec<(&'static str, String)>) -> io::Result<Call> {
        let (own, other) = std::os::unix::net::UnixStream::pair()?;
        own.set_nonblocking(true)?;
        let (output, other) = (UnixStream::from_std(own)?, OwnedFd::from(other));
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", command]).envs(variables).process_group(0);
        let child = shell.stdin(Stdio::null()).stdout(other.try_clone()?).stderr(other).spawn()?;
        Ok(Call { child, output })
    }

    /// Waits for the shell, and not for the end of the output: what it has started may keep that open.
    async fn wait(&mut self, tail: &mut Vec<u8>) -> io::Result<ExitStatus> {
        let mut buffer = vec![0; 256 << 10];
        loop {
            let status = self.child.try_wait()?;
            match tokio::time::timeout(POLL_INTERVAL, self.output.read(&mut buffer)).await {
                Ok(Ok(length @ 1..)) => {
                    tail.extend(&buffer[..length]);
                    tail.drain(..tail.len().saturating_sub(OUTPUT_BYTES_MAX));
                }
                Ok(_) if status.is_none() => tokio::time::sleep(POLL_INTERVAL).await,
                _ => {}
            }
            if let Some(status) = status {
                return Ok(status);
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // Until the shell is waited for, no other process can have its id.
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(command: &str) -> HookConfig {
        HookConfig { command: command.to_owned(), timeout: Duration::from_secs(600) }
    }

    #[tokio::test]
    async fn a_name_stays_text_and_only_the_end_of_the_output_is_kept() {
        let command = config(r#"seq 100000; echo "$NAME" >&2; exit 3"#);
        let mut output = Vec::new();
        let called = call(&command, vec![("NAME", "$(exit);a".to_owned())], &mut output).await;
        assert_eq!(called.unwrap_err(), "ended with exit code 3");
        assert_eq!(output.len(), OUTPUT_BYTES_MAX);
        assert!(output.ends_with(b"100000\n$(exit);a\n"));
    }

    #[tokio::test]
    async fn a_call_that_takes_too_long_fails() {
        let command = HookConfig { timeout: Duration::from_millis(100), ..config("sleep 600") };
        let called = call(&command, Vec::new(), &mut Vec::new()).await;
        assert_eq!(called.unwrap_err(), "was killed after 100ms");
    }

    #[tokio::test]
    async fn a_call_that_is_dropped_ends_with_its_children() {
        let mut call = Call::start("sleep 600 & echo started; wait", Vec::new()).unwrap();
        let (unused, _) = UnixStream::pair().unwrap();
        let mut output = std::mem::replace(&mut call.output, unused);
        output.read_exact(&mut [0; 8]).await.unwrap();
        drop(call);
        let mut rest = Vec::new();
        let closed = tokio::time::timeout(Duration::from_secs(60), output.read_to_end(&mut rest));
        closed.await.expect("`sleep` holds the output open").unwrap();
    }
}

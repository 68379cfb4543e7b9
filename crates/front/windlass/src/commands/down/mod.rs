//! `windlass down`: stops the node and its tasks.

mod others;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use client::{Client, Target, is_disconnected};
use proto::api::{DownRequest, GetNodeRequest, GetServerRequest, NodeStatus};

use crate::commands::node::remaining::RemainingTasks;
use crate::commands::node::unforwarded;
use crate::failure::Failure;
use crate::listener;
use crate::show::out;
use crate::show::progress::Progress;
use crate::user;
use daemon::ready;

/// From the end of the last task until the process has exited, which it does after its supervisor.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Short, because a node that is cut off from the others must go down as well.
const LIST_TIMEOUT: Duration = Duration::from_secs(1);
const WARNING_TIMEOUT: Duration = Duration::from_secs(3);
/// How long an idle node may take to forward what is left, and how often it is asked.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A node with tasks is always a little behind. It forwards for some seconds before it exits, in which most
/// receivers take this much.
const SENT_AT_EXIT_BYTES: u64 = 16 << 10;
/// What usually happens to the stopped tasks.
const RESTART_NOTE: &str = "the next `windlass up` starts what may run again";

const EXAMPLES: &str = "\
Examples:
  windlass down
  windlass down -N 127.0.0.1:7401 --reason 'the machine is needed'
  windlass down --data-dir ./data

Running tasks get SIGTERM and, after their grace period, SIGKILL, and return to
the queue. The next `windlass up` on the same directory starts them again,
unless they were submitted with `--on-lost fail`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Stop the node that uses DIR (default: the one at --node)
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

pub(crate) async fn execute(args: Args, mut target: Target) -> Result<u8, Failure> {
    if let Some(dir) = args.data_dir {
        let dir = crate::dirs::data_dir(Some(dir))?;
        target.node = ready::address(&dir)?;
        target.token_file.get_or_insert_with(|| dir.join("token"));
    }
    let mut client = Client::connect_to_any_version(&target).await?;
    let fail = |client: &Client, status| client.failure("end the node", &status);
    let server = client.rpc.get_server(GetServerRequest {}).await;
    let server = server.map_err(|status| fail(&client, status))?.into_inner();
    let process = listener::listener(&client.addr, server.pid).await;

    let warning = others::warning(&mut client, &server.node_name);
    let warning = tokio::time::timeout(WARNING_TIMEOUT, warning).await.ok().flatten();
    if let Some(warning) = &warning {
        out::note(warning.clone());
    }

    let node = list_remaining(&mut client, &server.node_name).await;
    let request = DownRequest { reason: args.reason, actor: user::actor() };
    let events = client.rpc.down(request).await;
    let mut events = events.map_err(|status| fail(&client, status))?.into_inner();
    let mut progress = Progress::new();
    let mut most = 0;
    loop {
        match events.message().await {
            Ok(Some(event)) => {
                most = most.max(event.tasks_left);
                progress.update("tasks ended", most - event.tasks_left, most);
            }
            Ok(None) => break,
            // The node is shutting down; whether it exits is checked below.
            Err(status) if is_disconnected(&status) => break,
            Err(status) => return Err(fail(&client, status)),
        }
    }
    progress.clear();
    if !process.is_none_or(|process| process.exits_within(EXIT_TIMEOUT)) {
        let pid = server.pid;
        let seconds = EXIT_TIMEOUT.as_secs();
        let message = format!("the node's process {pid} is still running after {seconds} s");
        return Err(Failure::new(message).hint("its log says what it waits for"));
    }
    let tasks = match most {
        0 if warning.is_some() => "it had no tasks of its own".to_owned(),
        0 => "no tasks were running".to_owned(),
        1 => format!("1 task was stopped; {RESTART_NOTE}"),
        n => format!("{n} tasks were stopped; {RESTART_NOTE}"),
    };
    out::note(format!("node {} is down; {tasks}", server.node_name));
    let bytes_min = if most == 0 { 1 } else { SENT_AT_EXIT_BYTES };
    if let Some(node) = &node {
        unforwarded::warn(node, bytes_min);
    }
    Ok(0)
}

/// Lists the tasks that are being stopped, since they may use their whole grace period. Without any, it gives
/// the node a moment to forward its output.
async fn list_remaining(client: &mut Client, name: &str) -> Option<NodeStatus> {
    let begun = Instant::now();
    loop {
        let request = client.rpc.get_node(GetNodeRequest { id: name.to_owned() });
        let node = tokio::time::timeout(LIST_TIMEOUT, request).await.ok()?.ok()?.into_inner();
        let is_idle = node.elements.is_empty();
        if !is_idle || !unforwarded::is_under_way(&node) || begun.elapsed() >= FORWARDING_TIMEOUT {
            RemainingTasks::default().print_new(&node);
            return Some(node);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

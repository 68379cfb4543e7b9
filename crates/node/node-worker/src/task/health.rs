//! Runs the health command of a node.

use node_cluster::hook::{HookConfig, call};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// How much of the last line of output is shown.
const LINE_CHARS_MAX: usize = 200;

/// How the command has last failed; `None` if it has succeeded. The timeout of the command is also its interval.
pub fn watch(command: HookConfig) -> watch::Receiver<Option<String>> {
    let (sender, mut failures) = watch::channel(Some("has not ended yet".to_owned()));
    failures.mark_changed();
    background::Lasting.spawn("health command", async move {
        let mut ticks = tokio::time::interval(command.timeout);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let failure = tokio::select! {
                failure = async { (ticks.tick().await, check(&command).await).1 } => failure,
                () = sender.closed() => return,
            };
            sender.send_if_modified(|known| std::mem::replace(known, failure.clone()) != failure);
        }
    });
    failures
}

async fn check(command: &HookConfig) -> Option<String> {
    let mut output = Vec::new();
    let why = call(command, Vec::new(), &mut output).await.err()?;
    let output = String::from_utf8_lossy(&output);
    let line = output.trim().lines().next_back().unwrap_or_default();
    let line: String = line.chars().filter(|c| !c.is_control()).take(LINE_CHARS_MAX).collect();
    Some(format!("{why}{}{line}", if line.is_empty() { "" } else { ": " }))
}

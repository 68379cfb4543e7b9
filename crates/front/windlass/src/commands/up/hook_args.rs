//! The flags for commands that a node runs itself.

use std::time::Duration;

use model::text;
use node::HookConfig;

#[derive(clap::Args, Debug)]
pub(super) struct HookArgs {
    /// Take no new work while CMD fails
    ///
    /// It is run with /bin/sh, as the user of the node. Everybody sees the last line that it prints.
    #[arg(long, value_name = "CMD", value_parser = command, hide_short_help = true)]
    health_command: Option<String>,
    /// Run `--health-command` every TIME; a call that takes longer has failed
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = timeout)]
    #[arg(hide_short_help = true)]
    health_interval: Duration,
    /// Run CMD with /bin/sh whenever this node becomes the leader
    ///
    /// CMD gets the node's addresses and term in variables that begin with WINDLASS_LEADER_, and is repeated until it
    /// succeeds. Give it to every control node.
    #[arg(long, value_name = "CMD", value_parser = command, hide_short_help = true)]
    on_leader: Option<String>,
    /// Kill a call of `--on-leader` after TIME
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = timeout)]
    #[arg(hide_short_help = true)]
    on_leader_timeout: Duration,
}

impl HookArgs {
    pub(super) fn health(&self) -> Option<HookConfig> {
        self.health_command
            .clone()
            .map(|command| HookConfig { command, timeout: self.health_interval })
    }

    pub(super) fn on_leader(&self) -> Option<HookConfig> {
        self.on_leader
            .clone()
            .map(|command| HookConfig { command, timeout: self.on_leader_timeout })
    }
}

fn command(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("expected a command for /bin/sh, such as `/etc/windlass/update-dns`".to_owned()),
        _ => Ok(text.to_owned()),
    }
}

fn timeout(text: &str) -> Result<Duration, String> {
    match text::parse_duration_ms(text).map_err(|error| error.to_string())? {
        timeout_ms @ 1_000..=3_600_000 => Ok(Duration::from_millis(timeout_ms)),
        _ => Err("the timeout must be from 1s to 1h".to_owned()),
    }
}

//! `windlass cluster confirm-off`: ends the wait for machines that an operator knows to be off.

use client::{Client, Target};
use proto::api::ConfirmOffRequest;

use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster confirm-off beta --reason 'its power supply has failed'
  windlass cluster confirm-off --old-machines

Long tasks may still be running on a lost node, so the cluster waits for them.
This command gives them up at once, also those with `--on-lost wait`. The node
stays a member, and can come back.

After a restore or recovery, `--old-machines` shortens the wait to one lease.

If a machine is still running, its tasks run twice. Requires the role operator.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name or id of a lost node
    #[arg(required_unless_present = "old_machines")]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: Option<String>,
    /// All that have not joined since a restore or recovery
    #[arg(long, conflicts_with = "name")]
    old_machines: bool,
    /// Say why, for the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { name, old_machines, reason, json } = args;
    let mut client = Client::connect(&target).await?;
    let node = name.unwrap_or_default();
    let request = ConfirmOffRequest { node, old_machines, reason, actor: user::actor() };
    let answer = client.rpc.confirm_off(request).await;
    let answer = answer.map_err(|status| client.failure("end the wait", &status))?.into_inner();
    if json {
        out::json(&json::ConfirmedOff::from(&answer))?;
        return Ok(0);
    }

    out::line(match answer.attempts {
        _ if old_machines => "the cluster waits for no more than one lease".to_owned(),
        0 => "no attempt was awaited there".to_owned(),
        1 => "1 attempt is given up".to_owned(),
        count => format!("{count} attempts are given up"),
    })?;
    Ok(0)
}

/// Warns that a restored or recovered cluster will wait `wait_ms` longer than a lease.
pub(super) fn warn_of_wait(wait_ms: u64) {
    if wait_ms == 0 {
        return;
    }
    let wait = model::text::duration_ms(wait_ms);
    let warning = model::Hinted::new(
        format!(
            "warning: no task starts for {wait} and a lease, because old machines may still run long tasks"
        ),
        "if all are off or have joined again, run `windlass cluster confirm-off --old-machines` once the node is up",
    );
    out::note(warning.to_string());
}

//! `windlass cluster reset-time`: sets the cluster's time to the leader's clock.

use client::{Client, Target};
use model::text::duration_ms;
use proto::api::ResetTimeRequest;

use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster reset-time --reason \"the clock was a year ahead\"

The cluster's time never goes back by itself. If a wrong clock has taken it far
ahead, correct the clocks first, and then run this; `windlass cluster status`
says when that is needed. Pending timeouts and retries keep the time that they
have left, and tokens that only looked expired work again. Nothing that was
revoked comes back, and no tick runs twice. Requires the role admin.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Say why, for the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let request = ResetTimeRequest { reason: args.reason, actor: user::actor() };
    let answer = client.rpc.reset_time(request).await;
    let answer = answer.map_err(|status| client.failure("reset the cluster's time", &status))?;
    let answer = answer.into_inner();
    if args.json {
        out::json(&json::TimeReset::from(&answer))?;
        return Ok(0);
    }

    let by = duration_ms(answer.shifted_ms.unsigned_abs());
    out::line(match answer.shifted_ms {
        -999..=999 => "the cluster's time already agreed with the leader's clock".to_owned(),
        ..=-1_000 => format!("the cluster's time went back by {by}, to the leader's clock"),
        _ => format!("the cluster's time went forward by {by}, to the leader's clock"),
    })?;
    Ok(0)
}

//! `windlass cluster outlast`: shows or sets how long tasks keep running without a leader.

use std::collections::BTreeMap;

use client::{Client, Target};
use model::text;
use proto::api::{GetOutlastRequest, OutlastGroup, SetOutlastRequest};

use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster outlast
  windlass cluster outlast --max 1h
  windlass cluster outlast --max 0

From two minutes of age, an attempt keeps running through an outage of half its
age, up to the maximum. If its node has really failed, the cluster waits at most
twice its age before it starts the task elsewhere.

The maximum is 30m by default. With `up --lease` it is 0 until you set it: all
attempts then end with the lease of their node.";

const RAISED: &str = "warning: older snapshots do not know this maximum, so switch off all old machines before you restore one; `windlass cluster snapshot save` takes a new one";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Set the longest outage, from 0 to 24h
    ///
    /// Requires the role admin.
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    #[arg(allow_negative_numbers = true)]
    max: Option<u64>,
    /// Say why, for the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let answer = if let Some(max_ms) = args.max {
        let request = SetOutlastRequest { max_ms, reason: args.reason, actor: user::actor() };
        let answer = client.rpc.set_outlast(request).await;
        answer.map_err(|status| client.failure("set the maximum", &status))?
    } else {
        let answer = client.rpc.get_outlast(GetOutlastRequest {}).await;
        answer.map_err(|status| client.failure("look at the cluster", &status))?
    };
    let outlast = answer.into_inner();
    if outlast.is_raised {
        out::note(RAISED);
    }
    if args.json {
        out::json(&json::Outlast::from(&outlast))?;
        return Ok(0);
    }

    out::line(match outlast.max_ms {
        0 => "tasks end with the lease of their node; with `--max 30m`, long ones go on".to_owned(),
        ms => format!("long tasks outlast an outage of up to {}", text::exact_duration_ms(ms)),
    })?;
    if args.max.is_none() && !outlast.groups.is_empty() {
        out::line(format!("an outage from now on would stop {}", stops(&outlast.groups)))?;
    }
    Ok(0)
}

/// `3 tasks after 19.0s, 1 task after 8m 19s`.
pub(in crate::commands) fn stops(groups: &[OutlastGroup]) -> String {
    let mut counts = BTreeMap::<u64, u64>::new();
    for group in groups {
        *counts.entry(group.outlast_ms).or_default() += group.attempts;
    }
    let parts = counts.into_iter().map(|(outlast_ms, count)| {
        let tasks = if count == 1 { "task" } else { "tasks" };
        format!("{count} {tasks} after {}", text::duration_ms(outlast_ms))
    });
    parts.collect::<Vec<_>>().join(", ")
}

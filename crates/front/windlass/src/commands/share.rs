//! `windlass share`: how owners take turns.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::text;
use proto::api::{ListSharesRequest, SetSharesRequest, Shares};

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table};
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass share ls
  windlass share set ann 2              twice as much as an owner without a weight
  windlass share set --half-life 1d
  windlass share set --fair-share on    in a cluster that is older than fair share

`windlass help sharing` explains the scheduling order.";

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Set an owner's weight, or the scheduling policy
    Set(SetArgs),
    /// List owners in fair-share order (the default)
    Ls(ListArgs),
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES, arg_required_else_help = true)]
struct SetArgs {
    /// The owner
    #[arg(requires = "weight", add = ArgValueCandidates::new(complete::owners))]
    owner: Option<String>,
    /// The owner's fair-share weight (default: 1)
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    weight: Option<u32>,
    /// Schedule by fair share (`on`), or the oldest run first (`off`)
    #[arg(long, value_name = "on|off", value_parser = switch)]
    fair_share: Option<bool>,
    /// Half-life of past usage in fair share (default: 1h)
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    half_life: Option<u64>,
    /// Preempt an attempt only after it has run for TIME (default: 30s)
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    min_run_time: Option<u64>,
    /// Use estimated run times for backfill, not only timeouts (default: on)
    #[arg(long, value_name = "on|off", value_parser = switch)]
    guesses: Option<bool>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Parses `on` or `off`, and the words that mean the same.
pub(crate) fn switch(text: &str) -> Result<bool, String> {
    match text {
        "on" | "yes" | "true" => Ok(true),
        "off" | "no" | "false" => Ok(false),
        _ => Err("give `on` or `off`".to_owned()),
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    let (what, json, answer) = match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Ls(args) => {
            ("list shares", args.json, client.sharing().list_shares(ListSharesRequest {}).await)
        }
        Command::Set(args) => {
            super::owner_name::warn_of_mistake(&client, args.owner.as_ref()).await;
            let request = SetSharesRequest {
                fair_share: args.fair_share,
                half_life_ms: args.half_life,
                min_run_time_ms: args.min_run_time,
                guesses: args.guesses,
                weights: args.owner.zip(args.weight).into_iter().collect(),
                reason: args.reason,
                actor: user::actor(),
            };
            ("set shares", args.json, client.sharing().set_shares(request).await)
        }
    };
    let shares = answer.map_err(|status| client.failure(what, &status))?.into_inner();
    if json { out::json(&json::Shares::from(&shares)) } else { out::data(page(&shares)) }
        .map(|()| 0)
}

fn page(shares: &Shares) -> String {
    let turns = if shares.fair_share {
        format!("on, with a half-life of {}", text::exact_duration_ms(shares.half_life_ms))
    } else {
        "off: the older run goes first".to_owned()
    };
    let least = text::exact_duration_ms(shares.min_run_time_ms);
    let guesses = if shares.guesses {
        "on: a task that is expected to end in time may pass a reservation"
    } else {
        "off: only a task with a timeout may pass a reservation"
    };

    format!(
        "fair share  {turns}\npreemption  after a run time of {least}\nguesses     {guesses}\n\n{}",
        owners_table(shares)
    )
}

fn owners_table(shares: &Shares) -> String {
    let left = Align::Left;
    let right = Align::Right;
    let mut table = Table::new(&[
        ("OWNER", left),
        ("WEIGHT", right),
        ("SHARE", right),
        ("USED", right),
        ("RUNS", right),
        ("RECENT USE", left),
    ]);

    for one in &shares.owners {
        let unit = match one.resource.as_str() {
            "memory" => "GiB",
            "gpu" => "GPU",
            _ => "CPU",
        };
        table.row(vec![
            one.owner.clone(),
            one.weight.to_string(),
            format!("{:.0}%", 100.0 * one.share),
            format!("{:.0}%", 100.0 * one.used),
            one.runs.to_string(),
            format!("{} of one {unit}", text::duration_ms((one.used_hours * 3_600_000.0) as u64)),
        ]);
    }
    table.render()
}

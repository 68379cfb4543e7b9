//! `scancel`: cancels jobs, or sends them a signal.

use std::collections::BTreeSet;
use std::ffi::OsString;

use client::failure::Failure;
use client::{Client, many};
use model::{RunSelector, Selector};
use proto::CHANGED_IDS_MAX;
use proto::api::{CancelRequest, ListSlurmJobsRequest, SignalElementsRequest};
use proto::job::SignalTarget;
use tonic::Status;

use crate::command::{GetContext, call, parse, report, report_refused, warn_of_owners};
use crate::forms::ids;
use crate::rows::{self, Filter, PENDING, Row};
use crate::squeue;

const KILL: u8 = 9;

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Only jobs with these names
    #[arg(short, long, alias = "jobname", value_name = "NAMES")]
    name: Vec<String>,
    /// Only jobs of this owner; your login name stands for yours
    #[arg(short, long, value_name = "USER")]
    user: Vec<String>,
    /// Only your jobs
    #[arg(long, overrides_with = "user")]
    me: bool,
    /// Only jobs and elements in this state: `PENDING` or `RUNNING`
    #[arg(short = 't', long, value_name = "STATE")]
    state: Vec<String>,
    /// Only jobs in this partition
    #[arg(short, long, value_name = "NAME")]
    partition: Vec<String>,
    /// Only jobs with this account
    #[arg(short = 'A', long, value_name = "NAME")]
    account: Vec<String>,
    /// Only jobs with this value of `--qos`
    #[arg(short, long, value_name = "NAME")]
    qos: Vec<String>,
    /// Only jobs and elements on these nodes
    #[arg(short = 'w', long, value_name = "NODES")]
    nodelist: Option<String>,
    /// Say nothing about jobs that have ended
    #[arg(short = 'Q', long)]
    quiet: bool,
    /// Send SIGNAL to what `srun` has started, instead of canceling
    #[arg(short, long, value_parser = model::job::parse_signal)]
    signal: Option<u8>,
    /// Send it only to the script
    #[arg(short, long)]
    batch: bool,
    /// Send it to all processes
    #[arg(short, long)]
    full: bool,
    /// Jobs or elements: `26`, `26_7`, `26_[2-6]`
    #[arg(value_name = "ID")]
    ids: Vec<String>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("scancel", words)?;
    let given = ids::split(&flags.ids);
    // An empty variable in a script would otherwise widen the selection to all that the other flags allow.
    if given.is_empty() && !flags.ids.is_empty() {
        return Err(Failure::new("Invalid job id: it is empty"));
    }
    if flags.nodelist.as_deref() == Some("") {
        return Err(Failure::new("--nodelist: it is empty"));
    }
    let filter = Filter::new(
        &flags.state,
        [&flags.partition, &flags.account, &flags.qos],
        flags.nodelist.as_deref(),
    )?;
    let has_filter =
        !filter.is_empty() || !flags.name.is_empty() || !flags.user.is_empty() || flags.me;
    if given.is_empty() && !has_filter {
        return Err(Failure::new("No job identification provided"));
    }

    let context = context()?;
    let mut client = context.connect().await?;
    // As in Slurm, a name alone does not reach the jobs of others, unless root gives it.
    let only_own_jobs = flags.me
        || given.is_empty() && flags.user.is_empty() && !rustix::process::geteuid().is_root();
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(&given)?,
        names: squeue::names(&flags.name),
        ..rows::of_users(&context, &flags.user, only_own_jobs)
    };
    let jobs = rows::list(&mut client, request).await?;

    let signal = flags.signal.filter(|signal| *signal != KILL || flags.batch || flags.full);
    let found = rows::rows(&jobs)
        .filter(|row| filter.allows(row) && (signal.is_none() || row.state() != PENDING));
    let (ids, missing) =
        targets(&found.collect::<Vec<_>>(), rows::resolve(&given, &jobs)?, filter.is_empty())?;
    let Some(signal) = signal else { return cancel(&mut client, &ids, &context.actor()).await };

    let mut exit = 0;
    if !flags.quiet && !has_filter {
        for id in &missing {
            let message = format!("Kill job error on job id {id}: Invalid job id specified");
            exit = report("scancel", &Failure::new(message));
        }
    }

    let to = if flags.full {
        SignalTarget::All
    } else if flags.batch {
        SignalTarget::Main
    } else {
        SignalTarget::Steps
    };
    for some in ids.chunks(CHANGED_IDS_MAX) {
        let (id, ids) = many::id_or_ids(some);
        let request = SignalElementsRequest {
            id,
            ids,
            signal: signal.into(),
            to: to.into(),
            actor: context.actor(),
            ..Default::default()
        };
        // A failed request is not repeated, since the signal may have arrived.
        let answer = client.rpc.signal_elements(request).await;
        let what = format!("signal {}", many::listed(some));
        let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
        warn_of_owners("scancel", &answer.other_owners);
        exit = exit.max(report_refused("scancel", &answer.refused, |id| format!("signal {id}")));
    }
    Ok(exit)
}

/// The ids to act on, and those that were given and have no row. Unless `is_whole`, a filter has left out rows.
fn targets(
    found: &[Row<'_>],
    given: Vec<Selector>,
    is_whole: bool,
) -> Result<(Vec<String>, Vec<String>), Failure> {
    let runs: BTreeSet<u64> = found.iter().map(|row| row.job.run).collect();
    if !is_whole {
        let ids: Vec<_> = found.iter().map(|row| row.id()).collect();
        return Ok((rows::selectors(&Vec::from_iter(ids.iter().map(String::as_str)))?, Vec::new()));
    }
    if given.is_empty() {
        return Ok((runs.iter().map(u64::to_string).collect(), Vec::new()));
    }
    let (ids, missing): (Vec<_>, Vec<_>) = given
        .into_iter()
        .partition(|id| matches!(id.run, RunSelector::Id(run) if runs.contains(&run.0)));
    Ok([ids, missing].map(|some| some.iter().map(Selector::to_string).collect()).into())
}

/// Cancels these jobs, and reports those that were refused. One that no longer exists is no error.
pub(crate) async fn cancel(
    client: &mut Client,
    ids: &[String],
    actor: &str,
) -> Result<u8, Failure> {
    let mut exit = 0;
    for some in ids.chunks(CHANGED_IDS_MAX) {
        let request = CancelRequest {
            ids: some.to_vec(),
            keep_going: true,
            actor: actor.to_owned(),
            ..CancelRequest::default()
        };
        // A second cancel does no harm, so the whole request is repeated for a temporary refusal.
        let send = async |client: &mut Client| {
            let answer = client.rpc.cancel(request.clone()).await?.into_inner();
            match answer.refused.iter().find(|refused| refused.is_temporary) {
                Some(refused) => Err(Status::unavailable(refused.detail.clone())),
                None => Ok(answer),
            }
        };
        let mut answer = call(client, &format!("cancel {}", many::listed(some)), send).await?;

        warn_of_owners("scancel", &answer.other_owners);
        answer.refused.retain(|refused| refused.missing.is_empty());
        exit = exit.max(report_refused("scancel", &answer.refused, |id| format!("cancel {id}")));
    }
    Ok(exit)
}

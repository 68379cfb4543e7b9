//! `scontrol update`, which changes the time limit of a job, its dependencies, and the limit of an array.

use client::Client;
use client::failure::Failure;
use proto::api::{
    AwaitedRuns, ListSlurmJobsRequest, RunOwner, SetTimeoutRequest, SlurmJob, UpdateRunRequest,
};

use crate::command::{Context, warn_of_owners};
use crate::forms::time;
use crate::job::links;
use crate::rows;

/// What is to be changed.
#[derive(Debug, Default, PartialEq, Eq)]
struct Update<'a> {
    id: &'a str,
    /// It begins with a sign if it is relative.
    time_limit: Option<String>,
    throttle: Option<u32>,
    dependency: Option<&'a str>,
}

/// `words` are `JobId=7 TimeLimit=+30`, or `job 7 TimeLimit=2:00:00`.
pub(super) async fn execute(context: &Context, words: &[String]) -> Result<u8, Failure> {
    let update = parse(words)?;
    let id = update.id;

    let mut client = context.connect().await?;
    let selectors = rows::selectors(&[id])?;
    let request = ListSlurmJobsRequest { ids: selectors.clone(), ..Default::default() };
    let jobs = rows::list(&mut client, request).await?;
    let job = jobs
        .first()
        .ok_or_else(|| Failure::new(format!("Invalid job id specified for job {id}")))?;
    if selectors != [job.run.to_string()] {
        return Err(Failure::new(format!(
            "an array is updated as a whole; write `JobId={}`",
            job.run
        )));
    }

    let other_owners = apply(&mut client, context, job, &update).await?;
    warn_of_owners("scontrol", &other_owners);
    Ok(0)
}

/// Makes all changes or none. Returns the job if it is not the caller's own.
async fn apply(
    client: &mut Client,
    context: &Context,
    job: &SlurmJob,
    update: &Update<'_>,
) -> Result<Vec<RunOwner>, Failure> {
    let timeout_ms = update.time_limit.as_ref().map(|limit| new_timeout_ms(limit, job.timeout_ms));
    let timeout_ms = timeout_ms.transpose()?;
    let after = match update.dependency {
        Some(list) => Some(links::after_update(client, list, job).await?),
        None => None,
    };

    let id = job.run.to_string();
    let actor = context.actor();
    let mut rpc = client.rpc.clone();
    let failed = |status| client.failure(&format!("update {id}"), &status);

    let (warnings, other_owners) = match (timeout_ms, update.throttle, after) {
        // This also works while the cluster is being upgraded.
        (Some(timeout_ms), None, None) => {
            let ids = vec![id.clone()];
            let request = SetTimeoutRequest { ids, timeout_ms, actor, ..Default::default() };
            let answer = rpc.set_timeout(request).await.map_err(failed)?.into_inner();
            (answer.warnings, answer.other_owners)
        }
        (timeout_ms, parallel_max, after) => {
            let request = UpdateRunRequest {
                id: id.clone(),
                timeout_ms,
                parallel_max,
                after: after
                    .map(|runs| AwaitedRuns { runs: runs.iter().map(Into::into).collect() }),
                actor,
                ..Default::default()
            };
            let answer = rpc.update_run(request).await.map_err(failed)?.into_inner();
            (answer.warnings, answer.other_owners)
        }
    };
    for warning in warnings {
        eprintln!("scontrol: warning: {warning}");
    }
    Ok(other_owners)
}

fn parse(words: &[String]) -> Result<Update<'_>, Failure> {
    let mut update = Update::default();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let (key, value) =
            word.split_once('=').unwrap_or_else(|| (word, words.next().map_or("", String::as_str)));
        match key.to_ascii_lowercase().as_str() {
            "jobid" | "job" => update.id = value,
            "timelimit" | "time" => update.time_limit = Some(value.to_owned()),
            sign @ ("timelimit+" | "timelimit-") => {
                update.time_limit = Some(format!("{}{value}", &sign["timelimit".len()..]))
            }
            "arraytaskthrottle" => update.throttle = Some(throttle(value)?),
            // Without `=`, a forgotten value would let the job start.
            "dependency" | "depend" | "dep" if value.is_empty() && !word.contains('=') => {
                return Err(Failure::new("write `Dependency=LIST`, or `Dependency=` for none"));
            }
            "dependency" | "depend" | "dep" => {
                update.dependency = Some(if value == "0" { "" } else { value })
            }
            "nodename" | "node" => {
                return Err(Failure::new("updating a node is not supported")
                    .hint("use `windlass node drain` and `windlass node resume`"));
            }
            _ => {
                return Err(Failure::new(format!("updating `{key}` is not supported")).hint(
                    "there are `TimeLimit`, `ArrayTaskThrottle` and `Dependency`; `windlass priority` changes the priority",
                ));
            }
        }
    }

    if update.id.is_empty() || update == (Update { id: update.id, ..Update::default() }) {
        return Err(Failure::new(
            "write `scontrol update JobId=ID` and `TimeLimit=TIME`, `ArrayTaskThrottle=N` or `Dependency=LIST`",
        ));
    }
    Ok(update)
}

fn throttle(text: &str) -> Result<u32, Failure> {
    text.parse().map_err(|_| {
        Failure::new(format!("ArrayTaskThrottle: `{text}` is not a number; 0 means no limit"))
    })
}

fn new_timeout_ms(limit: &str, current_ms: u64) -> Result<u64, Failure> {
    let ms = |text| time::limit(text).map_err(|why| Failure::new(format!("TimeLimit: {why}")));
    // `-1` means no limit, not a minute less.
    if limit == "-1" {
        return ms(limit);
    }

    match limit.split_at_checked(1) {
        Some(("+" | "-", _)) if current_ms == 0 => {
            Err(Failure::new("the job has no time limit to add to"))
        }
        Some(("+", more)) => Ok(current_ms + ms(more)?),
        Some(("-", less)) => Ok(current_ms.saturating_sub(ms(less)?).max(1)),
        _ => ms(limit),
    }
}

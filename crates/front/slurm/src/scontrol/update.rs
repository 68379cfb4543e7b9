//! `scontrol update`, which changes the time limit of a job, its dependencies, and the limit of an array.

use client::Client;
use client::failure::Failure;
use proto::api::{
    ListSlurmJobsRequest, RunOwner, SetAfterRequest, SetArrayLimitRequest, SetTimeoutRequest,
    SlurmJob,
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
    let request = ListSlurmJobsRequest { ids: rows::selectors(&[id])?, ..Default::default() };
    let jobs = rows::list(&mut client, request).await?;
    let job = jobs
        .first()
        .ok_or_else(|| Failure::new(format!("Invalid job id specified for job {id}")))?;
    if id != job.run.to_string() {
        return Err(Failure::new(format!(
            "an array is updated as a whole; write `JobId={}`",
            job.run
        )));
    }

    let other_owners = apply(&mut client, context, job, &update).await?;
    warn_of_owners("scontrol", &other_owners);
    Ok(0)
}

/// Reads all values before it changes any. Returns the job if it is not the caller's own.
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
    let mut other_owners = Vec::new();

    if let Some(timeout_ms) = timeout_ms {
        let ids = vec![id.clone()];
        let request =
            SetTimeoutRequest { ids, timeout_ms, actor: actor.clone(), ..Default::default() };
        let answer = rpc.set_timeout(request).await.map_err(failed)?.into_inner();
        for warning in answer.warnings {
            eprintln!("scontrol: warning: {warning}");
        }
        other_owners = answer.other_owners;
    }
    if let Some(parallel_max) = update.throttle {
        let request = SetArrayLimitRequest {
            id: id.clone(),
            parallel_max,
            actor: actor.clone(),
            ..Default::default()
        };
        other_owners =
            rpc.set_array_limit(request).await.map_err(failed)?.into_inner().other_owners;
    }
    // This comes last, so that a job which it lets go starts with the other changes.
    if let Some(after) = after {
        let after = after.iter().map(Into::into).collect();
        let request = SetAfterRequest { id: id.clone(), after, actor, ..Default::default() };
        let has_changed = timeout_ms.is_some() || update.throttle.is_some();
        let answer = match rpc.set_after(request).await {
            Err(status) if has_changed => {
                let what =
                    format!("update the dependencies of {id}, although its other changes are made");
                return Err(client.failure(&what, &status));
            }
            answer => answer.map_err(failed)?,
        };
        other_owners = answer.into_inner().other_owners;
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

//! `scontrol update`, which changes only the time limit of a job.

use client::failure::Failure;
use proto::api::{ListSlurmJobsRequest, SetTimeoutRequest};

use crate::command::{Context, warn_of_owners};
use crate::forms::time;
use crate::rows;

/// `words` are `JobId=7 TimeLimit=+30`, or `job 7 TimeLimit=2:00:00`.
pub(super) async fn execute(context: &Context, words: &[String]) -> Result<u8, Failure> {
    let (id, limit) = parse(words)?;

    let mut client = context.connect().await?;
    let request = ListSlurmJobsRequest { ids: rows::selectors(&[id])?, ..Default::default() };
    let jobs = rows::list(&mut client, request).await?;
    let job = jobs
        .first()
        .ok_or_else(|| Failure::new(format!("Invalid job id specified for job {id}")))?;
    if id != job.run.to_string() {
        return Err(Failure::new(format!(
            "the elements of an array have one time limit; write `JobId={}`",
            job.run
        )));
    }

    let request = SetTimeoutRequest {
        ids: vec![id.to_owned()],
        timeout_ms: new_timeout_ms(&limit, job.timeout_ms)?,
        reason: String::new(),
        actor: context.actor(),
    };
    let answer = client.rpc.set_timeout(request).await;
    let answer = answer.map_err(|status| client.failure(&format!("update {id}"), &status))?;
    warn_of_owners("scontrol", &answer.get_ref().other_owners);
    for warning in answer.into_inner().warnings {
        eprintln!("scontrol: warning: {warning}");
    }
    Ok(0)
}

/// Returns the id of the job and the time limit, which begins with a sign if it is relative.
fn parse(words: &[String]) -> Result<(&str, String), Failure> {
    let mut id = None;
    let mut limit = None;
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let (key, value) =
            word.split_once('=').unwrap_or_else(|| (word, words.next().map_or("", String::as_str)));
        match key.to_ascii_lowercase().as_str() {
            "jobid" | "job" => id = Some(value),
            "timelimit" | "time" => limit = Some(value.to_owned()),
            sign @ ("timelimit+" | "timelimit-") => {
                limit = Some(format!("{}{value}", &sign["timelimit".len()..]))
            }
            "nodename" | "node" => {
                return Err(Failure::new("updating a node is not supported")
                    .hint("use `windlass node drain` and `windlass node resume`"));
            }
            _ => {
                return Err(Failure::new(format!("updating `{key}` is not supported"))
                    .hint("there is `TimeLimit`; `windlass priority` changes the priority"));
            }
        }
    }

    id.zip(limit).ok_or_else(|| Failure::new("write `scontrol update JobId=ID TimeLimit=TIME`"))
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

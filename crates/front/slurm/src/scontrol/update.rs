//! `scontrol update`, which changes only the time limit of a job.

use client::failure::Failure;
use proto::api::{ListSlurmJobsRequest, SetTimeoutRequest};

use crate::command::Context;
use crate::forms::time;
use crate::rows;

/// `words` are `JobId=7 TimeLimit=+30`, or `job 7 TimeLimit=2:00:00`.
pub(super) async fn execute(context: &Context, words: &[String]) -> Result<u8, Failure> {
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
    let (id, limit) = id
        .zip(limit.as_deref())
        .ok_or_else(|| Failure::new("write `scontrol update JobId=ID TimeLimit=TIME`"))?;
    let mut client = context.connect().await?;
    let jobs = rows::list(
        &mut client,
        ListSlurmJobsRequest { ids: rows::selectors(&[id])?, ..Default::default() },
    )
    .await?;
    let job = jobs
        .first()
        .ok_or_else(|| Failure::new(format!("Invalid job id specified for job {id}")))?;
    if id != job.run.to_string() {
        return Err(Failure::new(format!(
            "the elements of an array have one time limit; write `JobId={}`",
            job.run
        )));
    }
    let ms = |text| time::limit(text).map_err(|why| Failure::new(format!("TimeLimit: {why}")));
    let timeout_ms = match limit.split_at_checked(1).filter(|_| limit != "-1") {
        Some(("+" | "-", _)) if job.timeout_ms == 0 => {
            return Err(Failure::new("the job has no time limit to add to"));
        }
        Some(("+", more)) => job.timeout_ms + ms(more)?,
        Some(("-", less)) => job.timeout_ms.saturating_sub(ms(less)?).max(1),
        _ => ms(limit)?,
    };
    let request = SetTimeoutRequest {
        ids: vec![id.to_owned()],
        timeout_ms,
        reason: String::new(),
        actor: context.actor(),
    };
    client
        .rpc
        .set_timeout(request)
        .await
        .map(|_| 0)
        .map_err(|status| client.failure(&format!("update {id}"), &status))
}

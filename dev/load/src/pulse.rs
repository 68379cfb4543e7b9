//! Commits at a steady pace, by submitting and canceling a small job again and again.
//!
//! Anything that stalls the node shows as a slow commit; `--all` prints when it happened.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use client::Rpc;
use model::{TaskSpec, text};
use proto::api::{CancelRequest, SubmitRequest};
use serde_json::{Value, json};
use system::now_ms;
use tonic::Status;

use crate::job_spec;
use crate::target::Target;
use crate::times::Times;

/// The most commits listed one by one; further ones are only counted.
const COMMITS_MAX: usize = 200_000;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// How long
    #[arg(long = "for", value_name = "TIME", value_parser = text::parse_duration_ms)]
    #[arg(default_value = "10s")]
    duration: u64,
    /// From one beat to the next
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms, default_value = "1ms")]
    pause: u64,
    /// Make each job so large: it fills the journal, and what is cancelled fills nothing else
    #[arg(long, value_name = "SIZE", value_parser = text::parse_size, default_value = "0")]
    payload: u64,
    /// Tell of each commit: when it began, in Unix milliseconds, and how long it took
    #[arg(long)]
    all: bool,
}

pub(super) async fn work(args: &Args, target: &Target) -> Result<Value> {
    let mut client = target.connect().await?;
    let mut times = Times::default();
    let mut commits = Vec::new();
    let payload = "x".repeat(usize::try_from(args.payload).unwrap_or(usize::MAX));
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(args.duration) {
        let beat = beat(&mut client, payload.clone()).await.context("a beat failed")?;
        for (at_ms, took) in beat {
            times.add(took);
            if commits.len() < COMMITS_MAX {
                commits.push(json!([at_ms, took.as_secs_f64() * 1e3]));
            }
        }
        tokio::time::sleep(Duration::from_millis(args.pause)).await;
    }
    let mut summary = times.summary(start.elapsed());
    if args.all {
        summary["commits"] = commits.into();
    }
    Ok(summary)
}

/// Submits and cancels a job of the lowest priority. Returns the start and the duration of both commits.
async fn beat(client: &mut Rpc, payload: String) -> Result<[(u64, Duration); 2], Status> {
    let mut task = TaskSpec::new(vec!["/bin/true".to_owned()]);
    task.cwd = "/".to_owned();
    task.priority = 0;
    task.env = vec![("PAYLOAD".to_owned(), payload)];
    let job = Some(proto::encode_job(&job_spec::with_task(task)));
    let (at_ms, start) = (now_ms(), Instant::now());
    let answer = client.submit(SubmitRequest { job, ..SubmitRequest::default() }).await?;
    let submit = (at_ms, start.elapsed());
    let ids = vec![answer.into_inner().run.to_string()];
    let (at_ms, start) = (now_ms(), Instant::now());
    client.cancel(CancelRequest { ids, ..CancelRequest::default() }).await?;
    Ok([submit, (at_ms, start.elapsed())])
}

//! Runs tasks one by one on a single connection: each is submitted after the previous one has ended.

use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use client::Rpc;
use model::TaskSpec;
use proto::api::{SubmitRequest, run_event::Kind};
use serde_json::Value;
use tonic::Status;

use crate::job_spec;
use crate::target::Target;
use crate::times::Times;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Tasks in all
    #[arg(long, value_name = "N", default_value_t = 200)]
    links: u32,
    #[arg(long, value_name = "N", default_value_t = TaskSpec::PRIORITY_DEFAULT)]
    priority: u32,
}

pub(super) async fn work(args: &Args, target: &Target) -> Result<Value> {
    let mut client = target.connect().await?;
    let mut times = Times::default();
    let start = Instant::now();
    for _ in 0..args.links {
        let link = Instant::now();
        match run(&mut client, args.priority).await.context("running a task")? {
            Some(0) => times.add(link.elapsed()),
            code => bail!("a link of the chain ended with {code:?}"),
        }
    }
    Ok(times.summary(start.elapsed()))
}

/// Runs a task; returns its exit code, if the node has reported its end.
async fn run(client: &mut Rpc, priority: u32) -> Result<Option<i32>, Status> {
    let mut task = TaskSpec::new(vec!["/bin/true".to_owned()]);
    task.cwd = "/".to_owned();
    task.priority = priority;
    let job = Some(proto::encode_job(&job_spec::with_task(task)));
    let request = SubmitRequest { job, ..SubmitRequest::default() };
    let mut events = client.run(request).await?.into_inner();
    let mut code = None;
    while let Some(event) = events.message().await? {
        if let Some(Kind::Ended(end)) = event.kind {
            code = Some(end.exit_code);
        }
    }
    Ok(code)
}

//! Submits the job of a file once. Reading the file is not part of the time.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context as _, Result, anyhow};
use proto::api::SubmitRequest;
use serde_json::Value;

use crate::target::Target;
use crate::times::Times;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// A job file without parameters, as an absolute path
    file: PathBuf,
}

pub(super) async fn work(args: &Args, target: &Target) -> Result<Value> {
    let text = std::fs::read_to_string(&args.file).context("reading the job file")?;
    let directory = args.file.parent().map(|directory| directory.display().to_string());
    let file = jobfile::read(&text, &jobfile::Options { directory, ..Default::default() });
    let job = file.map_err(|faults| anyhow!("the job file has faults: {faults:?}"))?.job;
    let mut client = target.connect().await?;
    let start = Instant::now();
    let request = SubmitRequest { job: Some(proto::encode_job(&job)), ..SubmitRequest::default() };
    client.submit(request).await.context("submitting")?;
    let mut times = Times::default();
    times.add(start.elapsed());
    Ok(times.summary(start.elapsed()))
}

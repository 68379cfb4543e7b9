//! Waits until few tasks are left, and prints what the node then reports about itself.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use model::text;
use proto::api::GetServerRequest;
use serde_json::{Value, json};

use crate::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Until at most N tasks run or wait
    #[arg(long, value_name = "N", default_value_t = 0)]
    left: u64,
    /// Give up after TIME; `0s` looks once and takes what it sees
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    #[arg(default_value = "10m")]
    limit: u64,
}

pub(super) async fn work(args: &Args, target: &Target) -> Result<Value> {
    let mut client = target.connect().await?;
    let start = Instant::now();
    loop {
        let answer = client.get_server(GetServerRequest {}).await;
        let server = answer.context("waiting for the end")?.into_inner();
        let left = server.tasks_running + server.tasks_queued;
        if left <= args.left || args.limit == 0 {
            return Ok(json!({
                "running": server.tasks_running,
                "queued": server.tasks_queued,
                "applied_index": server.applied_index,
                "seconds": start.elapsed().as_secs_f64(),
            }));
        }
        if start.elapsed() > Duration::from_millis(args.limit) {
            bail!("{left} tasks are left after all that time");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

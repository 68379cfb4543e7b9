//! A fast client for the benchmarks.
//!
//! Starting a process per call would mostly measure process creation, so this is a single process with any number of
//! connections. Each kind of load prints one line of JSON with counts and times. It uses only the public API, like any
//! other client.

mod chain;
mod client_pool;
mod drain;
mod graph;
mod http;
mod job_spec;
mod keys;
mod ping;
mod pulse;
mod submit;
mod target;
mod times;

use anyhow::{Context as _, Result};
use clap::Parser;
use serde_json::Value;

use target::Target;

/// Generate load on a node of this machine
#[derive(Parser, Debug)]
struct Args {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    work: Work,
}

#[derive(clap::Subcommand, Debug)]
enum Work {
    /// Submit jobs, each acknowledged before its client submits the next
    Submit(submit::Args),
    /// Submit the job of a file
    Graph(graph::Args),
    /// Make a call that does nothing
    Ping(ping::Args),
    /// Make requests by REST at a constant rate
    Http(http::Args),
    /// Run tasks one by one, each when the one before has ended
    Chain(chain::Args),
    /// Submit and cancel small jobs for a while
    Pulse(pulse::Args),
    /// Wait until little is left to do
    Drain(drain::Args),
    /// Page through the keys of queued elements
    Keys(keys::Args),
}

fn main() -> Result<()> {
    let Args { target, work } = Args::parse();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let found = runtime.context("cannot start")?.block_on(generate(&work, &target))?;
    println!("{found}");
    Ok(())
}

async fn generate(work: &Work, target: &Target) -> Result<Value> {
    match work {
        Work::Submit(args) => submit::work(args, target).await,
        Work::Graph(args) => graph::work(args, target).await,
        Work::Ping(args) => ping::work(args, target).await,
        Work::Http(args) => http::work(args, target).await,
        Work::Chain(args) => chain::work(args, target).await,
        Work::Pulse(args) => pulse::work(args, target).await,
        Work::Keys(args) => keys::work(args, target).await,
        Work::Drain(args) => drain::work(args, target).await,
    }
}

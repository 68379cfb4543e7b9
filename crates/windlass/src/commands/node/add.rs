//! `windlass node add`: makes a processor a node of the cluster.

use std::path::PathBuf;

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::AddProcessorRequest;
use proto::job::{Processor, SecretRef};

use crate::commands::filter;
use crate::complete;
use crate::failure::Failure;
use crate::job_file::read_text;
use crate::show::out;
use crate::user;

const CA_BYTES_MAX: usize = 64 << 10;

const EXAMPLES: &str = "\
Examples:
  windlass node add http://10.0.0.7:8080/cgi-bin/processor --name n1 --slots 4
  windlass node add https://other:7400/processor --name other --slots 100 \\
      --secret other-token --processor-ca other-ca.pem

A processor is an HTTP service that runs commands, or another cluster.
`windlass help processors` describes its protocol. `node rm` removes it.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// The base URL of the processor
    url: String,
    /// Name of the node
    #[arg(long, value_name = "NAME")]
    name: String,
    /// How many tasks it runs at once
    #[arg(long, value_name = "N", default_value_t = 1)]
    slots: u32,
    /// Offer SIZE of memory to tasks that reserve any
    #[arg(long, value_name = "SIZE", value_parser = model::text::parse_size)]
    memory: Option<u64>,
    /// Add a label to the node (can be repeated)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = filter::label)]
    labels: Vec<(String, String)>,
    /// Send the named secret as its bearer token
    #[arg(long, value_name = "NAME", add = ArgValueCandidates::new(complete::secrets))]
    secret: Option<String>,
    /// Trust only the authority in FILE for its certificate
    #[arg(long, value_name = "FILE")]
    processor_ca: Option<PathBuf>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let ca = args.processor_ca.map(|file| read_text(&file, CA_BYTES_MAX)).transpose()?;
    let processor = Processor {
        url: args.url,
        slots: args.slots,
        memory_bytes: args.memory.unwrap_or(0),
        secret: args.secret.map(|name| SecretRef { name, owner: String::new() }),
        ca: ca.map(|(_, text)| text).unwrap_or_default(),
    };
    let is_local = ["127.", "localhost", "[::1]"]
        .iter()
        .any(|host| processor.url.starts_with(&format!("http://{host}")));
    let is_exposed = processor.url.starts_with("http://") && !is_local;
    let (client, what) = (Client::connect(&target).await?, format!("add `{}`", args.name));
    let labels = args.labels.into_iter().collect();
    let request = AddProcessorRequest {
        name: args.name,
        processor: Some(processor),
        labels,
        reason: args.reason,
        actor: user::actor(),
    };
    let answer = client.processors().add_processor(request).await;
    let node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    match args.json {
        true => out::json(&json::Node::from(&node))?,
        false => out::line(format!("{} is {}", node.name, node.state))?,
    }
    if is_exposed {
        out::note(
            "commands, output and its token cross the network unencrypted; use `https` to protect them",
        );
    }
    Ok(0)
}

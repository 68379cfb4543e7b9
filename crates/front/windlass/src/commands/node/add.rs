//! `windlass node add`: makes a processor or a cluster of AWS ECS a node of the cluster.

use std::path::PathBuf;

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::AddProcessorRequest;
use proto::job::{Ecs, Processor, SecretRef};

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
  windlass node add ecs://batch --name aws --region eu-west-1 --slots 50 \\
      --subnet subnet-0a1b2c --execution-role ecsTaskExecutionRole

A processor is an HTTP service that runs commands, or another cluster.
`windlass help processors` describes its protocol, and `windlass help cloud`
what ECS needs. `node rm` removes either.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// The base URL of the processor, or ecs://CLUSTER
    url: String,
    /// Name of the node
    #[arg(long, value_name = "NAME")]
    name: String,
    /// How many tasks it runs at once; each slot is one CPU
    #[arg(long, value_name = "N", default_value_t = 1)]
    slots: u32,
    /// Offer SIZE of memory to tasks that reserve any
    #[arg(long, value_name = "SIZE", value_parser = model::text::parse_size)]
    memory: Option<u64>,
    /// Add a label to the node (can be repeated)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = filter::label)]
    labels: Vec<(String, String)>,
    /// Secret with the processor's bearer token, or KEY_ID:KEY for AWS
    #[arg(long, value_name = "NAME", add = ArgValueCandidates::new(complete::secrets))]
    secret: Option<String>,
    /// Verify the processor's certificate only with the CA in FILE
    #[arg(long, value_name = "FILE")]
    processor_ca: Option<PathBuf>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    ecs: EcsArgs,
}

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "ECS")]
struct EcsArgs {
    /// The region of the cluster, such as eu-west-1
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Where tasks run: fargate (default), fargate-spot or ec2
    #[arg(long, value_name = "TYPE", value_parser = ["fargate", "fargate-spot", "ec2"])]
    #[arg(hide_possible_values = true)]
    launch_type: Option<String>,
    /// Start tasks through this capacity provider, so that a cluster grows
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    capacity_provider: Option<String>,
    /// Give each task on Fargate a disk of SIZE, from 21GiB to 200GiB
    #[arg(long, value_name = "SIZE", value_parser = model::text::parse_size)]
    #[arg(hide_short_help = true)]
    disk: Option<u64>,
    /// Start tasks in this subnet (can be repeated)
    #[arg(long = "subnet", value_name = "ID")]
    subnets: Vec<String>,
    /// Give tasks this security group (can be repeated)
    #[arg(long = "security-group", value_name = "ID")]
    security_groups: Vec<String>,
    /// Give each task a public address, to pull images without a NAT
    #[arg(long)]
    public_ip: bool,
    /// The role with which ECS pulls images and writes logs
    #[arg(long, value_name = "ROLE")]
    execution_role: Option<String>,
    /// The IAM role of the tasks
    #[arg(long, value_name = "ROLE")]
    task_role: Option<String>,
    /// The log group in CloudWatch (default: /windlass)
    #[arg(long, value_name = "NAME")]
    log_group: Option<String>,
    /// Use IMAGE for tasks that specify no image
    #[arg(long, value_name = "IMAGE")]
    default_image: Option<String>,
    /// Also accept tasks for which no other node has free resources
    #[arg(long)]
    overflow: bool,
    /// Let control nodes use their machine's IAM role instead of keys
    #[arg(long, conflicts_with = "secret")]
    machine_role: bool,
    /// Call URL instead of the endpoints of ECS and CloudWatch Logs
    #[arg(long, value_name = "URL")]
    aws_endpoint: Option<String>,
    /// Call URL for CloudWatch Logs, and `--aws-endpoint` only for ECS
    #[arg(long, value_name = "URL", hide_short_help = true)]
    aws_logs_endpoint: Option<String>,
}

impl EcsArgs {
    /// `None` if none is given. The node checks them, and knows their defaults.
    fn settings(self) -> Option<Box<Ecs>> {
        let ecs = Ecs {
            region: self.region.unwrap_or_default(),
            launch_type: self.launch_type.unwrap_or_default(),
            subnets: self.subnets,
            security_groups: self.security_groups,
            public_ip: self.public_ip,
            execution_role: self.execution_role.unwrap_or_default(),
            task_role: self.task_role.unwrap_or_default(),
            log_group: self.log_group.unwrap_or_default(),
            default_image: self.default_image.unwrap_or_default(),
            overflow: self.overflow,
            machine_role: self.machine_role,
            endpoint: self.aws_endpoint.unwrap_or_default(),
            logs_endpoint: self.aws_logs_endpoint.unwrap_or_default(),
            capacity_provider: self.capacity_provider.unwrap_or_default(),
            disk_bytes: self.disk.unwrap_or_default(),
        };
        (ecs != Ecs::default()).then(|| Box::new(ecs))
    }
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let ca = args.processor_ca.map(|file| read_text(&file, CA_BYTES_MAX)).transpose()?;
    let processor = Processor {
        url: args.url,
        slots: args.slots,
        memory_bytes: args.memory.unwrap_or(0),
        secret: args.secret.map(|name| SecretRef { name, owner: String::new() }),
        ca: ca.map(|(_, text)| text).unwrap_or_default(),
        ecs: args.ecs.settings(),
    };

    let is_local = ["127.", "localhost", "[::1]"]
        .iter()
        .any(|host| processor.url.starts_with(&format!("http://{host}")));
    let is_exposed = processor.url.starts_with("http://") && !is_local;

    let client = Client::connect(&target).await?;
    let what = format!("add `{}`", args.name);
    let request = AddProcessorRequest {
        name: args.name,
        processor: Some(processor),
        labels: args.labels.into_iter().collect(),
        reason: args.reason,
        actor: user::actor(),
    };
    let answer = client.processors().add_processor(request).await;
    let node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();

    if args.json {
        out::json(&json::Node::from(&node))?
    } else {
        out::line(format!("{} is {}", node.name, node.state))?
    }
    if is_exposed {
        out::note(
            "commands, output and its token cross the network unencrypted; use `https` to protect them",
        );
    }
    Ok(0)
}

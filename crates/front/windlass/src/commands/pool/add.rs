//! `windlass pool add`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use json::{AddPool, PoolSettings, ProviderEc2, ProviderProgram};
use model::{Counted, text};
use proto::api::AddPoolRequest;

use crate::commands::filter;
use crate::complete;
use crate::failure::Failure;
use crate::job_file::read_text;
use crate::show::out;
use crate::user;

const SETUP_BYTES_MAX: usize = 8 << 10;

const EXAMPLES: &str = "\
Examples:
  windlass pool add demo --provider local --max 3 --cpus 2 --memory 1GiB
  windlass pool add spot --provider ec2 --max 20 --cpus 8 --memory 15GiB \\
      --region eu-west-1 --launch-template workers --spot --secret aws

Every queued task that would fit such a machine makes the pool grow.
`windlass help pools` explains pools and their providers.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name of the pool
    name: String,
    /// `ec2`, or the NAME of a program `windlass-provider-NAME`
    #[arg(long, value_name = "NAME")]
    provider: String,
    /// Keep N machines even without work
    #[arg(long, value_name = "N", default_value_t = 0)]
    min: u32,
    /// Never have more than N machines
    #[arg(long, value_name = "N")]
    max: u32,
    /// Terminate a machine after TIME without tasks
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = time)]
    idle: u64,
    /// Terminate a machine that has not joined after TIME
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = time)]
    #[arg(hide_short_help = true)]
    start_timeout: u64,
    /// Terminate an idle machine after TIME without cluster contact (default: 24h)
    #[arg(long, value_name = "TIME", value_parser = time, hide_short_help = true)]
    exit_when_alone: Option<u64>,
    /// Each machine offers N CPUs
    #[arg(long, value_name = "N", value_parser = text::parse_cpus)]
    cpus: u64,
    /// Each machine offers SIZE of memory
    #[arg(long, value_name = "SIZE", value_parser = text::parse_size)]
    memory: u64,
    /// Each machine offers N of a resource: `gpu=4` (can be repeated)
    #[arg(long = "resource", value_name = "NAME=N", value_parser = Counted::parse_one)]
    resources: Vec<(String, u64)>,
    /// Add a label to each machine (can be repeated)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = filter::label)]
    labels: Vec<(String, String)>,
    /// Run the shell commands in FILE before a machine joins
    #[arg(long, value_name = "FILE")]
    setup: Option<PathBuf>,
    /// Pass an option to the provider program (can be repeated)
    #[arg(long = "option", value_name = "KEY=VALUE", value_parser = filter::label)]
    options: Vec<(String, String)>,
    /// Replace all settings of a pool with that name
    #[arg(long)]
    replace: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    ec2: Ec2Args,
}

#[derive(clap::Args, Debug, Default, PartialEq)]
#[command(next_help_heading = "EC2")]
struct Ec2Args {
    /// Start the instances in REGION
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Name or id of the launch template, with `:VERSION` if needed
    #[arg(long, value_name = "TEMPLATE")]
    launch_template: Option<String>,
    /// Instance type, instead of that of the template
    #[arg(long, value_name = "TYPE", hide_short_help = true)]
    instance_type: Option<String>,
    /// Spread the instances over these subnets (can be repeated)
    #[arg(long = "subnet", value_name = "ID", hide_short_help = true)]
    subnets: Vec<String>,
    /// Ask for Spot instances
    #[arg(long)]
    spot: bool,
    /// Add a tag to each instance (can be repeated)
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = filter::label)]
    #[arg(hide_short_help = true)]
    tags: Vec<(String, String)>,
    /// Use the AWS access keys in the named secret, as `ID:SECRET`
    ///
    /// Default: the keys in the environment or the profiles of the leader.
    #[arg(long, value_name = "NAME", add = ArgValueCandidates::new(complete::secrets))]
    secret: Option<String>,
    /// Let control nodes use their machine's IAM role instead of keys
    #[arg(long, conflicts_with = "secret", hide_short_help = true)]
    machine_role: bool,
    /// Send requests to URL instead of AWS
    #[arg(long, value_name = "URL", hide_short_help = true)]
    aws_endpoint: Option<String>,
}

pub(super) async fn execute(args: Args, target: &Target) -> Result<(), Failure> {
    let name = args.name.clone();
    let json = args.json;
    let what = format!("add the pool `{name}`");
    let request = request(args)?;

    let client = Client::connect(target).await?;
    let pool = client.pools().add_pool(request).await;
    let pool = pool.map_err(|status| client.failure(&what, &status))?.into_inner();

    if json {
        out::json(&json::Pool::from(&pool))
    } else {
        let spec = pool.pool.unwrap_or_default();
        let each = super::list::machine(&spec);
        out::line(format!("{name} has {} to {} machines, each with {each}", spec.min, spec.max))
    }
}

fn request(args: Args) -> Result<AddPoolRequest, Failure> {
    let setup = args.setup.map(|file| read_text(&file, SETUP_BYTES_MAX)).transpose()?;
    let mut settings = PoolSettings {
        min: args.min,
        max: args.max,
        idle_ms: args.idle,
        start_timeout_ms: args.start_timeout,
        exit_when_alone_ms: args.exit_when_alone,
        cpu_milli: args.cpus,
        memory_bytes: args.memory,
        counted: distinct("--resource", args.resources)?,
        labels: distinct("--label", args.labels)?,
        setup: setup.map(|(_, text)| text),
        program: None,
        ec2: None,
    };

    let ec2 = args.ec2;
    if args.provider == "ec2" {
        if !args.options.is_empty() {
            return Err(Failure::usage("`--option` is for providers that are programs")
                .hint("`windlass pool add --help` lists the flags for EC2"));
        }
        settings.ec2 = Some(ProviderEc2 {
            region: ec2.region.unwrap_or_default(),
            launch_template: ec2.launch_template.unwrap_or_default(),
            instance_type: ec2.instance_type,
            subnets: ec2.subnets,
            spot: ec2.spot,
            tags: distinct("--tag", ec2.tags)?,
            secret: ec2.secret,
            machine_role: ec2.machine_role,
            endpoint: ec2.aws_endpoint,
        });
    } else {
        if ec2 != Ec2Args::default() {
            return Err(Failure::usage("the flags for EC2 need `--provider ec2`")
                .hint("a program gets its settings with `--option KEY=VALUE`"));
        }
        settings.program = Some(ProviderProgram {
            name: args.provider,
            options: distinct("--option", args.options)?,
        });
    }

    let pool = AddPool {
        name: args.name,
        settings,
        replace: args.replace,
        reason: Some(args.reason),
        actor: Some(user::actor()),
    };
    Ok(pool.into())
}

fn distinct<T>(flag: &str, pairs: Vec<(String, T)>) -> Result<BTreeMap<String, T>, Failure> {
    let mut all = BTreeMap::new();
    for (key, value) in pairs {
        if all.insert(key.clone(), value).is_some() {
            return Err(Failure::usage(format!("`{flag} {key}=…` is given twice")));
        }
    }
    Ok(all)
}

/// In the API, 0 would stand for the default.
fn time(text: &str) -> Result<u64, String> {
    match text::parse_duration_ms(text).map_err(|error| error.to_string())? {
        0 => Err("the minimum is `1s`".to_owned()),
        ms => Ok(ms),
    }
}

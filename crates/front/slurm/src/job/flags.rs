//! The flags that describe a job, which `sbatch`, `srun` and `salloc` share.

use std::ffi::OsString;

use model::{SignalTarget, Warn};

use crate::forms::amounts::{self, Count};
use crate::forms::binding::Binding;
use crate::forms::{hosts, time};

/// More than any cluster has, and little enough for products of them.
const COUNT_MAX: i64 = 1_000_000;
/// How long before the time limit `--signal` is sent by default, as in Slurm.
const WARN_SECONDS: u64 = 60;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct JobFlags {
    /// Any text; it is the title of the run
    #[arg(short = 'J', long, value_name = "NAME")]
    pub(crate) job_name: Option<String>,
    /// The description of the run
    #[arg(long, value_name = "TEXT")]
    pub(crate) comment: Option<String>,
    /// Run in DIR (default: the current directory)
    #[arg(short = 'D', long, value_name = "DIR")]
    pub(crate) chdir: Option<String>,
    /// Write output to FILE, with %j %A %a %x %u %N %t
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<String>,
    /// Write stderr to FILE instead
    #[arg(short, long, value_name = "FILE")]
    pub(crate) error: Option<String>,
    /// Whether these files keep what is in them: `append` or `truncate`
    #[arg(long, value_name = "MODE", value_parser = open_mode)]
    pub(crate) open_mode: Option<String>,
    /// The number of tasks
    #[arg(short, long, value_name = "N", value_parser = count())]
    pub(crate) ntasks: Option<u32>,
    /// The number of tasks on each node
    #[arg(long, alias = "tasks-per-node", value_name = "N", value_parser = count())]
    pub(crate) ntasks_per_node: Option<u32>,
    /// The number of CPUs for each task
    #[arg(short, long, value_name = "N", value_parser = count(), overrides_with = "cpus_per_gpu")]
    pub(crate) cpus_per_task: Option<u32>,
    /// The number of nodes; of MIN-MAX, the minimum
    #[arg(short = 'N', long, value_name = "N", value_parser = nodes)]
    pub(crate) nodes: Option<u32>,
    /// Reserve all CPUs and the idle GPUs of each node; with `=user` or `=mcs`, and in a step, it has no effect
    #[arg(long, value_name = "WHO", num_args = 0..=1, require_equals = true, default_missing_value = "all", value_parser = ["all", "user", "mcs"])]
    exclusive: Option<String>,
    /// Reserve at least this many CPUs on each node
    #[arg(long, value_name = "N", value_parser = count())]
    pub(crate) mincpus: Option<u32>,
    /// Let the tasks on a node share the CPUs of one
    #[arg(short = 'O', long)]
    pub(crate) overcommit: bool,
    /// How ranks are laid over nodes: `block` (default) or `cyclic`
    #[arg(short = 'm', long, value_name = "HOW", value_parser = distribution)]
    pub(crate) distribution: Option<String>,
    /// Which GPUs of its step a task sees: `none` for all, `single:TASKS`, `per_task:GPUS`, `map_gpu:0,1`
    #[arg(long, value_name = "HOW", value_parser = |text: &str| Binding::parse(text).map(|_| text.to_owned()))]
    pub(crate) gpu_bind: Option<String>,
    /// Lower the priority from 50 by one for each 100 (default: 100)
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "100", allow_negative_numbers = true)]
    pub(crate) nice: Option<i32>,
    /// Hold locks while it runs: `matlab:2,db`
    #[arg(short = 'L', long, value_name = "LIST")]
    pub(crate) licenses: Option<String>,
    /// Prefer nodes with these labels
    #[arg(long, value_name = "LABELS")]
    pub(crate) prefer: Option<String>,
    /// Run on the nodes that FILE lists
    #[arg(short = 'F', long, value_name = "FILE", value_parser = |path: &str| std::fs::File::open(path).map(document::text::Reader::new).and_then(std::io::read_to_string))]
    nodefile: Option<String>,
    /// Only sets `SLURM_NTASKS_PER_CORE`: a CPU is a core here
    #[arg(long, value_name = "N", value_parser = count())]
    pub(crate) ntasks_per_core: Option<u32>,
    /// With `--nodes` and without a number of tasks, each node has a task for each thread of each core of each socket
    #[arg(long, value_name = "N", value_parser = count())]
    pub(crate) threads_per_core: Option<u32>,
    /// The same
    #[arg(long, value_name = "N", value_parser = at_least)]
    cores_per_socket: Option<u32>,
    /// The same
    #[arg(long, value_name = "N", value_parser = at_least)]
    sockets_per_node: Option<u32>,
    /// The same for all three, also without `--nodes`
    #[arg(short = 'B', long, value_name = "SOCKETS[:CORES[:THREADS]]", value_parser = threads_per_node)]
    extra_node_info: Option<u32>,
    /// Without `--nodes`, use as many nodes as possible
    #[arg(long)]
    pub(crate) spread_job: bool,
    /// Only nodes whose `/tmp` is at least this large
    #[arg(long, value_name = "SIZE", value_parser = amounts::memory)]
    pub(crate) tmp: Option<u64>,
    /// Only for a job on one node: any other ends on all nodes when it loses one
    #[arg(short = 'k', long, value_name = "off", num_args = 0..=1, require_equals = true, default_missing_value = "on", value_parser = ["on", "off"])]
    no_kill: Option<String>,
    /// The umask, in octal (default: that of this shell)
    #[arg(long, value_name = "MASK", value_parser = umask)]
    pub(crate) umask: Option<u32>,
    /// Reserve this much memory on each node, and use no more; 0 for all
    #[arg(long, value_name = "SIZE", value_parser = amounts::memory, overrides_with_all = ["mem_per_cpu", "mem_per_gpu"])]
    pub(crate) mem: Option<u64>,
    /// The same for each CPU
    #[arg(long, value_name = "SIZE", value_parser = amounts::memory, overrides_with = "mem_per_gpu")]
    pub(crate) mem_per_cpu: Option<u64>,
    /// The same for each GPU
    #[arg(long, value_name = "SIZE", value_parser = amounts::memory)]
    pub(crate) mem_per_gpu: Option<u64>,
    /// GPUs and counted resources on each node: `gpu:2`, `gpu:a100:2`, `license:1`
    #[arg(long, value_name = "LIST")]
    pub(crate) gres: Option<String>,
    /// The number of GPUs
    #[arg(short = 'G', long, value_name = "[TYPE:]N", value_parser = amounts::gpus)]
    pub(crate) gpus: Option<Count>,
    /// The number of GPUs on each node
    #[arg(long, value_name = "[TYPE:]N", value_parser = amounts::gpus)]
    pub(crate) gpus_per_node: Option<Count>,
    /// The number of GPUs for each task
    #[arg(long, value_name = "[TYPE:]N", value_parser = amounts::gpus)]
    pub(crate) gpus_per_task: Option<Count>,
    /// The number of CPUs for each GPU
    #[arg(long, value_name = "N", value_parser = count())]
    pub(crate) cpus_per_gpu: Option<u32>,
    /// The number of tasks for each GPU
    #[arg(long, value_name = "N", value_parser = count())]
    pub(crate) ntasks_per_gpu: Option<u32>,
    /// The time limit: M, M:S, H:M:S, D-H, D-H:M or D-H:M:S
    #[arg(short, long, value_parser = time::limit)]
    pub(crate) time: Option<u64>,
    /// Wait for jobs: `afterok:ID:ID`, `afterany:ID`, `afternotok:ID`, `after:ID`, `aftercorr:ID`, `singleton`
    #[arg(short, long, value_name = "LIST")]
    pub(crate) dependency: Option<String>,
    /// Only nodes whose label `partition` is one of NAMES
    #[arg(short, long, value_name = "NAMES")]
    pub(crate) partition: Option<String>,
    /// Only nodes with these labels: `ssd&zone=a`
    #[arg(short = 'C', long, value_name = "LABELS")]
    pub(crate) constraint: Option<String>,
    /// Run on these nodes
    #[arg(short = 'w', long, value_name = "NODES")]
    nodelist: Option<String>,
    /// Do not run on these nodes
    #[arg(short = 'x', long, value_name = "NODES")]
    pub(crate) exclude: Option<String>,
    /// Which variables to pass on: `ALL` (default), `NONE`, or `A,B=c`
    #[arg(long, value_name = "LIST")]
    pub(crate) export: Option<String>,
    /// Send a signal before the time limit: to the steps, or with `B:` to the script
    #[arg(long, value_name = "[B:]SIGNAL[@SECONDS]", value_parser = signal)]
    pub(crate) signal: Option<Warn>,
    /// Submit it held, until `scontrol release`
    #[arg(short = 'H', long)]
    pub(crate) hold: bool,
    /// Start no earlier than TIME: `16:00`, `now+1hour`, `2026-12-24T18:00`
    #[arg(short, long, value_name = "TIME")]
    pub(crate) begin: Option<String>,
    /// When to send mail, which needs a mail server: `END`, `FAIL`, `ALL`, `NONE`
    #[arg(long, value_name = "TYPES")]
    pub(crate) mail_type: Option<String>,
    /// Whom to send it to
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) mail_user: Option<String>,
    /// Recorded as a label of the run, without effect
    #[arg(short = 'A', long, value_name = "NAME")]
    pub(crate) account: Option<String>,
    /// The same
    #[arg(short, long, value_name = "NAME")]
    pub(crate) qos: Option<String>,
    /// The same
    #[arg(long, value_name = "NAME")]
    pub(crate) wckey: Option<String>,
    /// The same
    #[arg(long, value_name = "NAME")]
    pub(crate) reservation: Option<String>,
    /// The same
    #[arg(long, value_name = "HINT")]
    pub(crate) hint: Option<String>,
    /// The same
    #[arg(long, alias = "cpu_bind", value_name = "TYPE")]
    pub(crate) cpu_bind: Option<String>,
    /// Which limits of this shell to pass on: `ALL` (default), `NONE`, or `STACK,NOFILE`
    #[arg(long, value_name = "LIMITS", num_args = 0..=1, require_equals = true, default_missing_value = "ALL", value_parser = limits)]
    pub(crate) propagate: Option<String>,
    /// The variables of `--get-user-env`, which exported ones replace.
    #[arg(skip)]
    pub(crate) login_variables: Vec<(OsString, OsString)>,
}

impl JobFlags {
    pub(crate) fn is_exclusive(&self) -> bool {
        self.exclusive.as_deref() == Some("all")
    }

    pub(crate) fn outlives_nodes(&self) -> bool {
        self.no_kill.as_deref() == Some("on")
    }

    /// The number of tasks on each node that follows from its sockets, cores and threads, if it is more than one.
    pub(crate) fn tasks_by_threads(&self) -> Option<u32> {
        if self.nodes.is_none() && self.extra_node_info.is_none() {
            return None;
        }
        let parts = [self.sockets_per_node, self.cores_per_socket, self.threads_per_core];
        let of_parts = parts.into_iter().flatten().fold(1, u32::saturating_mul);
        let threads = of_parts.max(self.extra_node_info.unwrap_or(1));
        (threads > 1).then_some(threads.min(COUNT_MAX as u32))
    }

    /// Whether it says so. A step that says nothing sees those of its job.
    pub(crate) fn wants_no_gpus(&self) -> bool {
        matches!(self.gres.as_deref(), Some("none" | "gpu:0"))
            || self.gpus.as_ref().is_some_and(|gpus| gpus.count == 0)
    }

    /// The nodes of `--nodelist` or `--nodefile`, each once.
    pub(crate) fn named_nodes(&self) -> Result<Vec<String>, String> {
        let mut names = hosts::expand(
            self.nodelist.as_deref().or(self.nodefile.as_deref()).unwrap_or_default(),
        )?;
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        Ok(names)
    }

    /// The limits of this process that are passed on.
    pub(crate) fn limits(&self) -> String {
        let wanted = self.propagate.as_deref().unwrap_or("ALL");
        let is_wanted = |name: &str| wanted.split(',').any(|one| one == name || one == "ALL");

        // Jobs leave these out to get all that the node allows, as InfiniBand needs.
        let mut limits = system::limits::own(is_wanted);
        for name in ["MEMLOCK", "NOFILE"] {
            if !is_wanted(name) {
                limits.extend([" ", name, "=unlimited"]);
            }
        }
        limits
    }
}

fn limits(text: &str) -> Result<String, String> {
    let text = text.to_ascii_uppercase();
    let names = system::limits::ALL.map(|(name, _)| name);
    let is_known = |name: &str| names.contains(&name) || ["ALL", "NONE"].contains(&name);
    text.split(',')
        .all(is_known)
        .then(|| text.clone())
        .ok_or(format!("write ALL, NONE, or some of {}", names.join(",")))
}

/// `SLURM_OPEN_MODE` has only the first letter.
fn open_mode(text: &str) -> Result<String, String> {
    match text {
        "append" | "a" => Ok("append".to_owned()),
        "truncate" | "t" => Ok("truncate".to_owned()),
        _ => Err("write `append` or `truncate`".to_owned()),
    }
}

fn umask(text: &str) -> Result<u32, String> {
    match u32::from_str_radix(text, 8) {
        Ok(mask @ ..=0o777) => Ok(mask),
        _ => Err("write an octal number such as `027`".to_owned()),
    }
}

/// Parses `2`, the minimum of `2-4`, or `*` for any.
fn at_least(text: &str) -> Result<u32, String> {
    match text.split('-').next().unwrap_or_default() {
        "*" => Ok(1),
        least => least.parse().map_err(|_| "write a number, MIN-MAX or `*`".to_owned()),
    }
}

fn threads_per_node(text: &str) -> Result<u32, String> {
    text.split(':').try_fold(1_u32, |threads, part| Ok(threads.saturating_mul(at_least(part)?)))
}

/// Only its first part is about nodes.
fn distribution(text: &str) -> Result<String, String> {
    match text.split([':', ',']).next().unwrap_or_default() {
        "block" | "*" | "" | "Pack" | "NoPack" => Ok("block".to_owned()),
        "cyclic" => Ok("cyclic".to_owned()),
        _ => Err("only `block` and `cyclic` are supported".to_owned()),
    }
}

fn count() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=COUNT_MAX)
}

fn nodes(text: &str) -> Result<u32, String> {
    let (least, most) = text.split_once('-').unwrap_or((text, text));
    match (least.parse(), most.parse::<u32>()) {
        (Ok(least @ 1..=model::Gang::SIZE_MAX), Ok(most)) if least <= most => Ok(least),
        _ => Err("write a number from 1 to 1,024, or MIN-MAX".to_owned()),
    }
}

fn signal(text: &str) -> Result<Warn, String> {
    let (to, rest) = text
        .strip_prefix("B:")
        .map_or((SignalTarget::Steps, text), |rest| (SignalTarget::Main, rest));
    let (name, seconds) =
        rest.split_once('@').map_or((rest, Ok(WARN_SECONDS)), |(name, seconds)| {
            (name, seconds.parse::<u32>().map(u64::from))
        });
    let signal = model::job::parse_signal(name).map_err(|invalid| invalid.to_string())?.into();
    Ok(Warn { signal, before_ms: seconds.map_err(|_| "write seconds after `@`")? * 1_000, to })
}

//! Flags of `run` for what a task reserves, and for the most that it may use.

use model::{Counted, IoLimit, Limits, OnOom, TaskSpec, text};

use crate::failure::Failure;

#[derive(clap::Args, Debug, Default)]
pub(super) struct LimitArgs {
    /// Reserve N CPUs for each element (default: 1)
    #[arg(long, value_name = "N", value_parser = text::parse_cpus, allow_negative_numbers = true)]
    cpus: Option<u64>,
    /// Reserve memory for each element: `256MiB`
    ///
    /// By default none is reserved.
    #[arg(long, value_name = "SIZE", value_parser = model::text::parse_size, allow_negative_numbers = true)]
    memory: Option<u64>,
    /// Reserve N GPUs for each element
    ///
    /// `0.5` reserves half of a GPU.
    #[arg(long, value_name = "N", value_parser = gpus)]
    gpus: Option<(String, u64)>,
    /// Reserve N of a resource for each element: `license=1`
    ///
    /// Nodes have such resources if they are started with `up --resource license=4`. `gpu=1` is `--gpus 1`. This can be
    /// repeated.
    #[arg(long, value_name = "NAME=N", value_parser = Counted::parse_one, hide_short_help = true)]
    reserve: Vec<(String, u64)>,
    /// Kill an element that uses more than SIZE of memory
    ///
    /// Without `--memory`, SIZE is also reserved. See `windlass help limits`.
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    memory_max: Option<u64>,
    /// Throttle an element to N CPUs
    ///
    /// Without `--cpus`, N CPUs are also reserved.
    #[arg(long, value_name = "N", value_parser = cpus, hide_short_help = true)]
    cpus_max: Option<u64>,
    /// Limit an element to N processes and threads
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), hide_short_help = true)]
    pids_max: Option<u64>,
    /// Limit the use of a disk: `/dev/sda:rbps=10MiB,wiops=100`
    ///
    /// `rbps` and `wbps` are bytes per second, `riops` and `wiops` operations. This can be repeated for other disks.
    #[arg(long, value_name = "DEVICE:RATES", value_parser = IoLimit::parse, hide_short_help = true)]
    io_max: Vec<IoLimit>,
    /// With `required`, use only nodes that enforce the limits
    ///
    /// With `best_effort`, the default, a node that cannot manage cgroups does not limit CPUs and disks. It enforces
    /// the limits of memory and processes by measuring.
    #[arg(long, value_name = "HOW", value_parser = ["best_effort", "required"])]
    #[arg(hide_possible_values = true, hide_short_help = true)]
    enforce: Option<String>,
    /// Retry with a higher `--memory-max` if it is exceeded: `x1.5,max=8GiB`
    #[arg(long, value_name = "FACTOR,max=SIZE", value_parser = OnOom::parse, hide_short_help = true)]
    on_oom: Option<OnOom>,
}

impl LimitArgs {
    pub(super) fn fill(&self, task: &mut TaskSpec) {
        // `--on-oom` needs a limit to raise, which is the request unless another is given.
        let implied_max = self.on_oom.and(self.memory);
        let limits = Limits {
            memory_bytes: self.memory_max.or(implied_max).unwrap_or(0),
            cpu_milli: self.cpus_max.unwrap_or(0),
            pids: self.pids_max.unwrap_or(0),
            io: self.io_max.clone(),
            is_required: self.enforce.as_deref() == Some("required"),
            on_oom: self.on_oom,
        };
        let default = limits.default_resources();
        task.resources.cpu_milli = self.cpus.unwrap_or(default.cpu_milli);
        task.resources.memory_bytes = self.memory.unwrap_or(default.memory_bytes);
        let others = self
            .reserve
            .iter()
            .filter(|(name, _)| self.gpus.is_none() || name != model::gpus::NAME);
        task.counted =
            others.chain(&self.gpus).filter(|(_, amount)| *amount > 0).cloned().collect();
        task.limits = limits.into();
    }

    /// Refuses a memory request whose unit was forgotten.
    pub(super) fn check_units(&self) -> Result<(), Failure> {
        match self.memory.and_then(jobfile::forgotten_unit) {
            Some(why) => Err(Failure::usage(format!("--memory: {why}")).hint(jobfile::UNIT_HINT)),
            None => Ok(()),
        }
    }
}

fn gpus(text: &str) -> Result<(String, u64), String> {
    match text {
        "0" => Ok((model::gpus::NAME.to_owned(), 0)),
        _ => Counted::parse_one(&format!("gpu={text}")).map_err(|_| {
            "write a number of GPUs such as `2`, or a share of one such as `0.5`".to_owned()
        }),
    }
}

fn size(text: &str) -> Result<u64, String> {
    model::text::parse_size(text).map_err(|error| error.to_string()).and_then(above_zero)
}

fn cpus(text: &str) -> Result<u64, String> {
    text::parse_cpus(text).map_err(|error| error.to_string()).and_then(above_zero)
}

fn above_zero(amount: u64) -> Result<u64, String> {
    if amount > 0 {
        Ok(amount)
    } else {
        Err("must be above 0; leave the flag out for no limit".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_implausible_sizes_are_refused() {
        let is_refused = |bytes| {
            LimitArgs { memory: Some(bytes), ..LimitArgs::default() }.check_units().is_err()
        };
        assert_eq!([0, 512, 1 << 20].map(is_refused), [false, true, false]);
    }

    #[test]
    fn on_oom_takes_the_request_as_its_default_limit() {
        let limit = |memory_max, on_oom| {
            let mut task = TaskSpec::new(Vec::new());
            let memory = Some(32 << 20);
            LimitArgs { memory, memory_max, on_oom, ..LimitArgs::default() }.fill(&mut task);
            task.limits.memory_bytes
        };
        let on_oom = Some(OnOom { factor_milli: 2_000, max_bytes: 1 << 30 });
        assert_eq!(limit(None, on_oom), 32 << 20);
        assert_eq!(limit(Some(64 << 20), on_oom), 64 << 20);
        assert_eq!(limit(None, None), 0);
    }

    #[test]
    fn a_limit_alone_reserves_as_much() {
        let reserved = |args: LimitArgs| {
            let mut task = TaskSpec::new(Vec::new());
            LimitArgs { memory_max: Some(1 << 30), cpus_max: Some(2_000), ..args }.fill(&mut task);
            task.resources.to_string()
        };
        assert_eq!(reserved(LimitArgs::default()), "cpus 2, memory 1 GiB");
        assert_eq!(
            reserved(LimitArgs { memory: Some(0), cpus: Some(500), ..LimitArgs::default() }),
            "cpus 0.5"
        );
    }
}

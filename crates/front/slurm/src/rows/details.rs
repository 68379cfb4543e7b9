//! What several commands show of a row beyond its state, each in the same form.

use std::path::Path;

use model::job::output::Placeholders;
use model::job::slurm::NO_INDEX;
use model::{Counted, gpus};

use super::{PENDING, Row, one_line};
use crate::forms::amounts;

/// Slurm's word for a text that is missing.
pub(crate) fn or_null(text: &str) -> String {
    if text.is_empty() { "(null)".to_owned() } else { one_line(text) }
}

impl<'a> Row<'a> {
    /// One of the variables of its job, without `SLURM_`; empty if it has none.
    pub(crate) fn variable(self, name: &str) -> &'a str {
        self.job.variables.get(name).map_or("", String::as_str)
    }

    pub(crate) fn qos(self) -> &'a str {
        Some(self.variable("JOB_QOS")).filter(|qos| !qos.is_empty()).unwrap_or("normal")
    }

    pub(crate) fn tasks(self) -> u32 {
        self.variable("NTASKS").parse().unwrap_or(self.job.nodes)
    }

    pub(crate) fn cpus_per_task(self) -> u32 {
        self.variable("CPUS_PER_TASK").parse().unwrap_or(1)
    }

    /// When it has started or is expected to; 0 if that is not known.
    pub(crate) fn start_ms(self) -> u64 {
        if self.state() == PENDING { self.job.expected_start_ms } else { self.element.started_ms }
    }

    /// When it has ended, or reaches its time limit; 0 if that is not known.
    pub(crate) fn end_ms(self) -> u64 {
        match (self.element.ended_ms, self.start_ms(), self.job.timeout_ms) {
            (0, 1.., timeout_ms @ 1..) => self.start_ms() + timeout_ms,
            (ended_ms, ..) => ended_ms,
        }
    }

    /// The path of its script, as it was submitted.
    pub(crate) fn command(self) -> String {
        match self.job.script.as_str() {
            "" | "sbatch" => or_null(""),
            script => {
                one_line(&Path::new(self.variable("SUBMIT_DIR")).join(script).display().to_string())
            }
        }
    }

    /// The paths of its files for standard output and standard error.
    pub(crate) fn files(self) -> [String; 2] {
        let Row { job, element } = self;
        let values = Placeholders {
            id: self.number(),
            run: self.variable("KEPT_ARRAY_ID").parse().unwrap_or(job.run),
            index: self.index().unwrap_or(NO_INDEX),
            name: &job.name,
            user: if job.run_as.is_empty() { &job.owner } else { &job.run_as },
            node: element.nodes.first().map_or("%N", String::as_str),
            ..Placeholders::default()
        };
        [&job.output, if job.error.is_empty() { &job.output } else { &job.error }].map(|pattern| {
            match values.expand(pattern).unwrap_or_default() {
                name if name.is_empty() => or_null(""),
                name => one_line(&Path::new(&job.directory).join(name).display().to_string()),
            }
        })
    }

    /// What it reserves on all of its nodes: `cpu=2,mem=1G,node=1,billing=2,gres/gpu=1`.
    pub(crate) fn trackable(self) -> Vec<String> {
        let cpus = self.cpus();
        let nodes = u64::from(self.job.nodes);
        let memory = Some(self.memory_bytes())
            .filter(|bytes| *bytes > 0)
            .map(|bytes| amounts::shown_memory(bytes.saturating_mul(nodes)));
        let gpus = self
            .job
            .resources
            .as_ref()
            .map_or(0, |own| Counted::from(own).get(gpus::NAME).div_ceil(gpus::WHOLE))
            * nodes;
        let all = [
            ("cpu", Some(cpus.to_string())),
            ("mem", memory),
            ("node", Some(nodes.to_string())),
            ("billing", Some(cpus.to_string())),
            ("gres/gpu", (gpus > 0).then(|| gpus.to_string())),
        ];
        all.into_iter().filter_map(|(name, amount)| Some(format!("{name}={}", amount?))).collect()
    }

    /// Its counted resources on each node: `gres:gpu:2`.
    pub(crate) fn generic_resources(self) -> Option<String> {
        self.job.resources.as_ref().and_then(|own| amounts::shown_gres(own, "gres:"))
    }
}

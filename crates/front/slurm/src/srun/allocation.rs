//! What the job has reserved that `srun` is called in, and where the tasks of a step fit into that.

use std::collections::BTreeMap;

use task_variables::slurm::{ALLOCATION, SEPARATOR};

use crate::forms::binding::Binding;
use crate::forms::{amounts, hosts};
use crate::job::JobFlags;

/// The job, as its node has described it.
#[derive(Debug)]
pub(super) struct Allocation {
    /// Its variables, without `SLURM_`.
    pub(super) variables: BTreeMap<String, String>,
    /// Its nodes, as in `SLURM_JOB_NODELIST`.
    pub(super) hosts: Vec<String>,
    /// The same by their names in the cluster.
    pub(super) names: Vec<String>,
}

/// What a step needs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Step {
    /// The number of tasks on each of its nodes.
    pub(super) tasks: Vec<u32>,
    /// 0 if they share CPUs with anything.
    cpus_per_task: u32,
    /// On each of its nodes; 0 for all of them, which other steps may use too.
    gpus: Vec<u32>,
    pub(super) binding: Binding,
    /// The nodes that it may use, by their position in the job.
    candidates: Vec<usize>,
}

/// What a step uses of one node: its position in the job, the number of CPUs, and the positions of GPUs.
pub(super) type Share = (usize, u32, Vec<u32>);

impl Allocation {
    /// `None` outside of a job.
    pub(super) fn current() -> Option<Allocation> {
        let names = std::env::var("WINDLASS_GANG_NODES").ok();
        Some(Allocation::new(&std::env::var(ALLOCATION).ok()?, names.as_deref()))
    }

    fn new(text: &str, names: Option<&str>) -> Allocation {
        let variables = text.split(SEPARATOR).filter_map(|variable| variable.split_once('='));
        let variables: BTreeMap<_, _> =
            variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let split = |list: &str| list.split(',').map(str::to_owned).collect::<Vec<_>>();
        let hosts = split(variables.get("JOB_NODELIST").map_or("", String::as_str));
        Allocation {
            names: names
                .map(split)
                .filter(|names| names.len() == hosts.len())
                .unwrap_or_else(|| hosts.clone()),
            hosts,
            variables,
        }
    }

    pub(super) fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.variables.get(name)?.parse().ok()
    }

    /// The number of GPUs on the node at this position. Only those of an exclusive job can differ.
    pub(super) fn gpus_on(&self, node: usize) -> u32 {
        let listed = self.variables.get("GPUS_BY_NODE").and_then(|all| all.split(',').nth(node));
        listed.and_then(|count| count.parse().ok()).or(self.number("GPUS_ON_NODE")).unwrap_or(0)
    }

    /// The nodes that a step may use, and whether they were named.
    fn candidates(&self, flags: &JobFlags, relative: usize) -> Result<(Vec<usize>, bool), String> {
        let position = |name: &String| {
            [&self.hosts, &self.names]
                .into_iter()
                .find_map(|all| all.iter().position(|own| own == name))
        };
        let find = |name| {
            position(name)
                .ok_or_else(|| format!("--nodelist: `{name}` is not among the nodes of the job"))
        };
        let names = flags.named_nodes()?;
        let mut candidates = names.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        candidates.sort_unstable();
        candidates.dedup();
        if names.is_empty() {
            candidates.extend(relative..self.hosts.len());
        }
        let excluded = hosts::expand(flags.exclude.as_deref().unwrap_or_default())?;
        candidates.retain(|at| !excluded.iter().any(|name| position(name) == Some(*at)));
        if candidates.is_empty() {
            Err("Requested node configuration is not available".to_owned())
        } else {
            Ok((candidates, !names.is_empty()))
        }
    }

    /// The GPUs that a step needs on each of its nodes, and which of them its tasks see.
    fn gpus(&self, flags: &JobFlags, tasks: &[u32]) -> Result<(Vec<u32>, Binding), String> {
        let of_gres = amounts::gres(flags.gres.as_deref().unwrap_or_default())?
            .into_iter()
            .find(|(name, _)| name == "gpu");
        let shared = flags.gpus.as_ref().map(|all| all.count.div_ceil(tasks.len() as u64));
        let on_node = shared
            .or(flags.gpus_per_node.as_ref().map(|gpus| gpus.count))
            .or(of_gres.map(|(_, gpus)| gpus.count));

        // A step inherits the job's GPU settings only if it has none of its own.
        let has_gpu_flags = on_node.is_some()
            || flags.gres.is_some()
            || flags.gpus_per_task.is_some()
            || flags.ntasks_per_gpu.is_some();
        let inherited = |name| {
            if has_gpu_flags {
                return None;
            }
            amounts::gpus(self.variables.get(name)?).ok().map(|gpus| gpus.count)
        };
        let per_task = flags
            .gpus_per_task
            .as_ref()
            .map(|gpus| gpus.count)
            .or_else(|| inherited("GPUS_PER_TASK"))
            .filter(|count| *count > 0);
        let per_gpu = flags
            .ntasks_per_gpu
            .map(u64::from)
            .or_else(|| inherited("NTASKS_PER_GPU"))
            .filter(|count| *count > 0);

        let needed = |tasks: &u32| {
            let by_tasks = per_task
                .map(|each| each * u64::from(*tasks))
                .or(per_gpu.map(|each| u64::from(*tasks).div_ceil(each)));
            on_node.max(by_tasks).unwrap_or(0).try_into().unwrap_or(u32::MAX)
        };
        let binding = match (&flags.gpu_bind, per_task, per_gpu) {
            (Some(text), ..) => Binding::parse(text)?,
            (_, Some(gpus), _) => Binding::PerTask(gpus as usize),
            (.., tasks) => tasks.map_or(Binding::None, |tasks| Binding::Single(tasks as usize)),
        };
        Ok((tasks.iter().map(needed).collect(), binding))
    }

    /// Whether the job has the memory that a step asks for on a node. Steps do not wait for each other's.
    fn has_memory(&self, flags: &JobFlags, cpus: u32) -> bool {
        let per_cpu =
            || self.number::<u64>("MEM_PER_CPU")?.checked_mul(self.number("CPUS_ON_NODE")?);
        let wanted = flags.mem.or(flags.mem_per_cpu.map(|bytes| bytes.saturating_mul(cpus.into())));
        let mebibytes = self.number("MEM_PER_NODE").or_else(per_cpu).filter(|own| *own > 0);
        mebibytes.is_none_or(|own| wanted.unwrap_or(0) >> 20 <= own)
    }

    /// The number of tasks on each node of a step that has this many candidate nodes.
    fn tasks_by_node(&self, flags: &JobFlags, candidates: u32, are_named: bool) -> Vec<u32> {
        let nodes = flags.nodes.unwrap_or(candidates);
        let per_node = flags.ntasks_per_node.or(self.number("NTASKS_PER_NODE"));
        let inherits_tasks = flags.ntasks_per_node.is_none() && nodes as usize == self.hosts.len();
        let of_job = if inherits_tasks { self.number("NTASKS") } else { None };
        let tasks = flags.ntasks.or(of_job).or(per_node.map(|tasks| tasks * nodes));
        let tasks = tasks.unwrap_or_else(|| {
            self.number::<u32>("NTASKS").unwrap_or(1).div_ceil(self.hosts.len() as u32) * nodes
        });

        let mut nodes = nodes.min(tasks);
        if flags.nodes.is_none()
            && !are_named
            && let Some(most) = flags.ntasks_per_node
        {
            nodes = nodes.min(tasks.div_ceil(most));
        }
        amounts::spread(tasks, nodes, per_node.filter(|most| most.saturating_mul(nodes) >= tasks))
    }

    /// The step for these flags, unless it could never start.
    pub(super) fn step(&self, flags: &JobFlags, relative: usize) -> Result<Step, String> {
        let (candidates, are_named) = self.candidates(flags, relative)?;
        let tasks = self.tasks_by_node(flags, candidates.len() as u32, are_named);

        let cpus = self.number("CPUS_ON_NODE").unwrap_or(1);
        // `mpirun` starts one task on each node, whatever the job has asked for.
        let inherited = self
            .number::<u32>("CPUS_PER_TASK")
            .filter(|each| each.saturating_mul(tasks[0]) <= cpus);
        let cpus_per_task = flags.cpus_per_task.or(inherited).unwrap_or(1);
        if !self.has_memory(flags, cpus_per_task.saturating_mul(tasks[0])) {
            return Err("Memory required by task is not available".to_owned());
        }

        let (gpus, binding) = self.gpus(flags, &tasks)?;
        let cpus_per_task = if flags.overcommit { 0 } else { cpus_per_task };
        let step = Step { tasks, cpus_per_task, gpus, binding, candidates };
        match self.place(&step, &[]) {
            Some(_) => Ok(step),
            None if step.tasks.len() > step.candidates.len() => {
                Err("Requested node configuration is not available".to_owned())
            }
            None if step.candidates.iter().any(|node| step.gpus[0] > self.gpus_on(*node)) => {
                Err("More GPUs requested than the job has".to_owned())
            }
            None => Err("More processors requested than permitted".to_owned()),
        }
    }

    /// The first nodes that have room beside other steps, one for each entry of the step's `tasks`.
    pub(super) fn place(&self, step: &Step, taken: &[Share]) -> Option<Vec<Share>> {
        let cpus = self.number("CPUS_ON_NODE").unwrap_or(1_u32);
        let mut candidates = step.candidates.iter();
        let share = |(tasks, needed): (&u32, &u32)| {
            let wanted = tasks.checked_mul(step.cpus_per_task)?;
            candidates.find_map(|node| {
                let others = || taken.iter().filter(|(own, ..)| own == node);
                let is_free = |gpu: &u32| others().all(|(.., own)| !own.contains(gpu));
                let own: Vec<u32> =
                    (0..self.gpus_on(*node)).filter(is_free).take(*needed as usize).collect();
                let has_cpus =
                    wanted <= cpus.saturating_sub(others().map(|(_, cpus, _)| cpus).sum());
                (has_cpus && own.len() == *needed as usize).then_some((*node, wanted, own))
            })
        };
        step.tasks.iter().zip(&step.gpus).map(share).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{parse, words};

    /// Two nodes, each with two tasks of two CPUs, and two GPUs.
    fn place(line: &str, taken: &[Share]) -> Result<Option<Vec<Share>>, String> {
        let text =
            "JOB_NODELIST=10.0.0.1,10.0.0.2 CPUS_ON_NODE=4 NTASKS=4 CPUS_PER_TASK=2 GPUS_ON_NODE=2";
        let job = Allocation::new(&text.replace(' ', &SEPARATOR.to_string()), Some("a,b"));
        Ok(job.place(&job.step(&parse("srun", &words(line)).unwrap(), 0)?, taken))
    }

    #[test]
    fn a_step_finds_the_node_that_has_gpus() {
        let job = Allocation::new(&format!("JOB_NODELIST=a,b{SEPARATOR}GPUS_BY_NODE=0,2"), None);
        let step = job.step(&parse("srun", &words("-n1 --gpus 2")).unwrap(), 0).unwrap();
        assert_eq!(job.place(&step, &[]), Some(vec![(1, 1, vec![0, 1])]));
    }

    #[test]
    fn a_step_has_the_tasks_of_its_job_unless_it_asks_for_others() {
        for (line, cpus) in [
            ("", &[(0, 4), (1, 4)][..]),
            ("-n1", &[(0, 2)]),
            ("-n3 -c1", &[(0, 2), (1, 1)]),
            ("-N1", &[(0, 4)]),
            ("-n8", &[(0, 4), (1, 4)]),
            ("--ntasks-per-node=1", &[(0, 2), (1, 2)]),
            ("--ntasks-per-node=1 --nodes=1 --nodelist=10.0.0.2 --ntasks=1", &[(1, 2)]),
            ("-N1 -n1 -w b", &[(1, 2)]),
            ("-x a", &[(1, 4)]),
            ("-n20 -O", &[(0, 0), (1, 0)]),
        ] {
            let found: Vec<_> = place(line, &[])
                .unwrap()
                .unwrap()
                .into_iter()
                .map(|(node, cpus, _)| (node, cpus))
                .collect();
            assert_eq!(found, cpus, "{line}");
        }
    }

    #[test]
    fn a_step_takes_what_others_leave_or_waits() {
        assert_eq!(place("-n1 --gpus 1", &[(0, 2, vec![0])]), Ok(Some(vec![(0, 2, vec![1])])));
        assert_eq!(place("-n1", &[(0, 3, vec![])]), Ok(Some(vec![(1, 2, vec![])])));
        assert_eq!(place("", &[(1, 1, vec![])]), Ok(None));
        for line in ["-n9", "-N3", "-n1 -c5", "-n1 --gpus 3", "-w c"] {
            assert!(place(line, &[]).is_err(), "{line}");
        }
    }
}

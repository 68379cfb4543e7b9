//! Draws jobs: a main task, the tasks around it, and what starts them.

use model::definition::{CatchUp, Overlap, ParamSpec, ParamType, Timing, Watch};
use model::job::slurm::SlurmJob;
use model::{
    After, Awaited, JobDefinition, JobGraph, JobSpec, Rare, Rule, RunId, ScheduleSpec, TaskSpec,
};

use super::features::JobFeature as F;
use super::task::{Draw, FIRST};
use super::{Arrival, BUSY_S, OWNERS, SECOND, counted};
use crate::random::Random;
use crate::work::{LONGEST_S, Lasts, Programs, Work};

/// A job has at most one feature of each group. All other conflicts are those that Windlass reports.
const ALTERNATIVES: [&[F]; 3] =
    [&[F::Gpus, F::GpuShare], &[F::Array, F::FanOut], &[F::Endless, F::Driver, F::Parent]];
/// The features that a registered job cannot have.
const OF_ONE_RUN: [F; 6] = [F::Child, F::Staged, F::Terminal, F::After, F::Delayed, F::Held];
/// The name of the task that a watch runs.
const LOOK: &str = "look";

pub(super) struct Jobs<'a> {
    pub(super) random: &'a Random,
    pub(super) programs: &'a mut Programs,
    pub(super) priorities: &'a [u32],
}

impl Jobs<'_> {
    /// A valid job that arrives by `last_second`. `mix` has each feature with its chance, per mille.
    pub(super) fn arrival(&mut self, mix: &[(F, u64)], last_second: u64) -> Arrival {
        let random = self.random;
        let drawn = mix.iter().filter(|(_, per_mille)| random.chance(*per_mille));
        let mut features = Vec::from_iter(drawn.map(|(feature, _)| *feature));

        loop {
            if let Some(definition) = self.definition(&features) {
                return Arrival { second: random.within(0, last_second), features, definition };
            }
            features.remove(random.within(1, features.len() as u64) as usize - 1);
        }
    }

    /// Jobs that leave two GPUs of a node partly used, then one that needs a whole GPU, and then small
    /// shares. Only then does the choice of a device matter, and other jobs hardly ever get there.
    pub(super) fn gpu_series(&mut self, node: &str) -> Vec<Arrival> {
        let mut series = Vec::new();
        let jobs = [(700, 15), (600, 30), (1_000, 30), (200, 30), (200, 5)];
        for ((gpu_milli, timeout_s), second) in jobs.into_iter().zip(0..) {
            let gpus = if gpu_milli < 1_000 { F::GpuShare } else { F::Gpus };
            let features = vec![gpus, F::NamedNodes, F::Timeout];
            let mut definition = self.definition(&features).expect("these features go together");

            let task = &mut definition.job.tasks[0];
            task.command = self.programs.add(Work::up_to(LONGEST_S));
            task.timeout_ms = timeout_s * SECOND;
            task.nodes.names = vec![node.to_owned()];
            task.resources.cpu_milli = 100;
            task.counted = counted(&[(model::gpus::NAME, gpu_milli)]);
            // A guarantee holds only while no higher priority waits.
            task.priority = 90;
            series.push(Arrival { second, features, definition });
        }
        series
    }

    /// Two exclusive batch scripts, of which the first waits for a GPU job. Each is followed by a GPU
    /// job from outside.
    pub(super) fn exclusive_series(&mut self, owner: &str) -> Vec<Arrival> {
        let random = self.random;
        let plain = Draw { random, features: &[F::Timeout] };
        let with_gpus = Draw { random, features: &[F::Gpus] };
        let awaited = Lasts::UntilEnded(Box::new(self.job(with_gpus, owner)));

        let mut series = Vec::new();
        for lasts in [awaited, Lasts::Between(8, LONGEST_S)] {
            let mut script = self.job_that(lasts, plain, owner);
            script.tasks[0].resources.cpu_milli = random.pick(&[2_000, 4_000]);
            script.tasks[0].process.slurm =
                Some(SlurmJob { exclusive: true, ..SlurmJob::default() });

            let first_second = random.within(0, 30);
            for (job, second) in
                [script, self.job(with_gpus, owner)].into_iter().zip(first_second..)
            {
                let mut definition = self.definition(&[]).expect("a plain job is valid");
                definition.job = job;
                series.push(Arrival { second, features: Vec::new(), definition });
            }
        }
        series
    }

    /// A job with exactly these features, unless it would be refused.
    pub(super) fn definition(&mut self, features: &[F]) -> Option<JobDefinition> {
        let draw = Draw { random: self.random, features };
        if has_conflict(draw) {
            return None;
        }

        let mut definition = JobDefinition {
            job: self.job(draw, self.random.pick(&OWNERS)),
            params: Vec::from_iter(draw.has(F::Watch).then(key_parameter)),
            schedules: Vec::from_iter(draw.has(F::Schedule).then(|| schedule(self.random))),
            watch: draw.has(F::Watch).then(|| Box::new(watch(self.random))),
            // Exempt: a delivery starts its run with the same code as a key of a watch.
            webhook: None,
            // Exempt: it only tells `apply --prune` which jobs to remove.
            source: String::new(),
            // Exempt: a job is renamed only while it has no run of a tick, so the planner never sees it.
            renamed_from: String::new(),
            // Exempt: messages start no work.
            skips_default_receivers: false,
            // Exempt: only the check before an `apply` reads them.
            overridden_variables: Vec::new(),
        };
        if !definition.faults().is_empty() {
            return None;
        }

        if draw.has(F::Child) {
            definition.job = self.parent_of(definition.job);
        }
        Some(definition)
    }

    fn job(&mut self, draw: Draw<'_>, owner: &str) -> JobSpec {
        let random = self.random;
        let lasts = if draw.has(F::Endless) {
            Lasts::ForEver
        } else if draw.has(F::Driver) || draw.has(F::Parent) {
            let features = random.pick(&[&[][..], &[F::Timeout], &[F::Array], &[F::Lock]]);
            Lasts::UntilEnded(Box::new(self.job(Draw { random, features }, owner)))
        } else {
            let most_s = random.pick(&[1, 3, 8, LONGEST_S, LONGEST_S]);
            Lasts::Between(random.within(1, most_s), most_s)
        };
        self.job_that(lasts, draw, owner)
    }

    fn parent_of(&mut self, child: JobSpec) -> JobSpec {
        let features = self.random.pick(&[&[F::Parent][..], &[F::Parent, F::Timeout]]);
        let owner = child.owner.clone();
        let draw = Draw { random: self.random, features };
        self.job_that(Lasts::UntilEnded(Box::new(child)), draw, &owner)
    }

    fn job_that(&mut self, lasts: Lasts, draw: Draw<'_>, owner: &str) -> JobSpec {
        let main = draw.task(self.programs, lasts, self.random.pick(self.priorities));
        let has_name = draw.has(F::Named) || is_registered(draw);
        let mut job = JobSpec {
            namespace: self.random.pick(&["default", "default", "other"]).to_owned(),
            owner: owner.to_owned(),
            name: if has_name { format!("job-of-{owner}") } else { String::new() },
            tasks: self.tasks_around(main, draw),
            graph: graph(draw).into(),
            // The state machine sets it in the runs of schedules and watches.
            source: None,
            // Exempt: decisions see it only as a capability of the node, like a port.
            run_as: String::new(),
            // Exempt: the API checks it before it commits anything.
            narrowing: Rare::default(),
            // Exempt: no decision reads them.
            images: Vec::new(),
            // A batch script sets it when it submits the job.
            actor: String::new(),
            // Exempt: these are for people and for the history.
            origin: String::new(),
            description: String::new(),
            labels: Vec::new(),
            retention: None,
            // Exempt: they act after the run has ended. A job that they start is a run like any other.
            alerts: Vec::new(),
        };
        job.give_directories();
        await_elements(&mut job, &self.random.fork());
        if draw.has(F::Terminal) {
            job.put_at_terminal();
        }
        job
    }

    fn tasks_around(&mut self, main: TaskSpec, draw: Draw<'_>) -> Vec<TaskSpec> {
        let mut small = |name: &str| {
            let mut task = TaskSpec::new(self.programs.add(Work::up_to(3)));
            task.name = name.to_owned();
            task.priority = main.priority;
            task
        };

        let mut tasks = Vec::new();
        if !main.graph.needs.is_empty() {
            tasks.push(small(FIRST));
        }
        tasks.push(main.clone());
        if draw.has(F::Graph) {
            tasks.push(small("beside"));
        }
        if draw.has(F::ElementWise) {
            let mut next = main.clone();
            next.name = "next".to_owned();
            next.graph.needs = Vec::from_iter(main.graph.needs.iter().chain(["main[*]"])).into();
            tasks.push(next);
        }
        if draw.has(F::Watch) {
            tasks.push(small(LOOK));
        }
        if draw.has(F::Finally) {
            let mut last = small("clean");
            last.graph.is_finally = true;
            tasks.push(last);
        }
        tasks
    }
}

/// The features of a world's jobs, each with the chance that a job has it, per mille.
pub(super) fn mix(random: &Random, of_theme: &[F]) -> Vec<(F, u64)> {
    let chances = |feature| match feature {
        // A start is guaranteed only if all that is in its way has a timeout.
        F::Timeout => [400, 900, 1_000],
        F::Preemptible | F::Parallel | F::Retries => [300, 600, 900],
        F::Endless | F::Driver | F::Reboots | F::Schedule | F::Watch => [100, 100, 200],
        _ if of_theme.contains(&feature) => [300, 500, 800],
        _ => [150, 200, 500],
    };
    F::draw(random, of_theme)
        .into_iter()
        .map(|feature| (feature, random.pick(&chances(feature))))
        .collect()
}

fn is_registered(draw: Draw<'_>) -> bool {
    draw.has(F::Schedule) || draw.has(F::Watch)
}

fn has_conflict(draw: Draw<'_>) -> bool {
    let count = |group: &[F]| group.iter().filter(|feature| draw.has(**feature)).count();
    ALTERNATIVES.iter().any(|group| count(group) > 1)
        || (is_registered(draw) && count(&OF_ONE_RUN) > 0)
}

fn graph(draw: Draw<'_>) -> JobGraph {
    // The client replaces the number by that of a run which is there when it submits the job.
    let after = After {
        run: RunId(1),
        rule: Rule::AllDone,
        or_start: draw.random.chance(500),
        awaited: Awaited::Run,
    };
    JobGraph {
        timeout_ms: draw.with(F::RunTimeout, &[10, 60]) * SECOND,
        finally_timeout_ms: draw.with(F::Finally, &[0, 10]) * SECOND,
        parallel_max: draw.with(F::RunParallel, &[1, 2, 3]),
        after: Vec::from_iter(draw.has(F::After).then_some(after)),
        not_before_ms: draw.with(F::Delayed, &[0, BUSY_S / 2]) * SECOND,
        start_delay_ms: draw.with(F::Delayed, &[2, 10]) * SECOND,
        starts_held: draw.has(F::Held),
        // A watch sets it when it starts the job.
        in_order: false,
        // Exempt: the state machine decides it before the planner sees a task, and its own tests draw it.
        locks: Default::default(),
        // The parent sets it when it submits the job.
        parent: None,
    }
}

/// Lets most of the jobs that can do so wait for single elements of the run in their `after`.
fn await_elements(job: &mut JobSpec, random: &Random) {
    let is_plain = matches!(&job.tasks[..], [task] if task.each_node.is_none());
    if !is_plain || job.graph.after.is_empty() || random.chance(300) {
        return;
    }
    let after = &mut job.graph.after[0];
    after.or_start = false;
    after.awaited = random.pick(&[Awaited::SameIndex, Awaited::SameIndex, Awaited::Element(1)]);
    after.rule = random.pick(&[Rule::AllSuccess, Rule::AllSuccess, Rule::AllDone, Rule::AllFailed]);
}

fn schedule(random: &Random) -> ScheduleSpec {
    let overlaps =
        [Overlap::Skip, Overlap::Skip, Overlap::Allow, Overlap::QueueOne, Overlap::Replace];
    ScheduleSpec {
        name: "1".to_owned(),
        timing: Timing::Every(random.pick(&[12, 30]) * SECOND),
        overlap: random.pick(&overlaps),
        pause_after_failures: random.pick(&[0, 0, 2]),
        // Exempt: these decide which ticks there are, and not what becomes of their runs.
        from_ms: None,
        until_ms: None,
        zone: "UTC".to_owned(),
        dst_gap: None,
        dst_overlap: None,
        exclude: Vec::new(),
        catch_up: CatchUp::default(),
        // Exempt: the worlds of `days` draw them.
        wait_for: Vec::new(),
        wait_timeout_ms: 0,
        period: None,
        // Exempt: only the process sees them.
        params: Vec::new(),
        // Exempt: these only raise alerts.
        alert_after_failures: 0,
        deadline: None,
        alerts: Vec::new(),
    }
}

fn watch(random: &Random) -> Watch {
    Watch {
        task: LOOK.to_owned(),
        param: key_parameter().name,
        every_ms: random.pick(&[5, 20]) * SECOND,
        in_order: random.chance(300),
        // Exempt: it decides which lines of a look are keys, and the simulation draws the keys.
        skip_existing: false,
        // Exempt: it only raises alerts.
        alert_after_failures: Watch::ALERT_AFTER_DEFAULT,
    }
}

fn key_parameter() -> ParamSpec {
    ParamSpec {
        name: "key".to_owned(),
        kind: ParamType::String,
        default: Some("none".to_owned()),
        choices: Vec::new(),
        description: String::new(),
    }
}

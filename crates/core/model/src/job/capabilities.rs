//! What nodes can do beyond running a command with its variables, and what a task needs of that.
//!
//! The needs are found by destructuring without `..`. A new field of a job therefore does not compile
//! until it is sorted in here, and is never sent to a node that would ignore it. The replicated state
//! checks placements with them, so a change for an existing field needs a new level of records.

use super::graph::TaskGraph;
use super::{Container, JobSpec, ProcessOptions, Pull, Runner, TaskFiles, TaskSpec};

/// A set of capabilities: those that a node has, or those that a task needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Capabilities(u32);

impl Capabilities {
    /// It runs tasks as the user that their job names.
    pub const RUN_AS: Self = Self(1);
    /// It reports results, which the tasks of a job pass to each other.
    pub const RESULTS: Self = Self(1 << 1);
    /// It may be given secrets.
    pub const SECRETS: Self = Self(1 << 2);
    /// It gives attempts a directory, with uploads and artifacts.
    pub const FILES: Self = Self(1 << 3);
    /// It gives a file to a task as standard input.
    pub const STDIN: Self = Self(1 << 4);
    /// It runs containers.
    pub const CONTAINERS: Self = Self(1 << 5);
    /// It takes tasks with limits, whether or not it enforces them.
    pub const LIMITS: Self = Self(1 << 6);
    /// Its tasks can submit runs.
    pub const CHILDREN: Self = Self(1 << 7);
    /// It sends signals: on request, and before a timeout.
    pub const WARN: Self = Self(1 << 8);
    /// It sets the nice value, the umask and the resource limits of a process, and waits for background processes.
    pub const PROCESS_OPTIONS: Self = Self(1 << 9);
    /// It passes on words of a command that are not UTF-8.
    pub const RAW_WORDS: Self = Self(1 << 10);
    /// It takes tasks without a process.
    pub const NOOP: Self = Self(1 << 11);
    /// It runs commands inside of its tasks. No task needs this.
    pub const EXEC: Self = Self(1 << 12);
    /// It ends its tasks when its lease expires, even if it is cut off. No task needs this.
    pub const LEASE: Self = Self(1 << 13);
    /// It asks tasks for checkpoints, stores them and provides them.
    pub const CHECKPOINTS: Self = Self(1 << 15);
    /// It runs members of gangs.
    pub const GANGS: Self = Self(1 << 16);
    /// It writes output to named files.
    pub const OUTPUT_FILES: Self = Self(1 << 17);
    /// It runs the jobs of Slurm's commands.
    pub const SLURM: Self = Self(1 << 18);
    /// Variables in one secret.
    pub const SEALED_VARIABLES: Self = Self(1 << 19);
    /// It gives tasks a terminal.
    pub const TERMINALS: Self = Self(1 << 20);
    /// It gives tasks a port.
    pub const PORTS: Self = Self(1 << 21);
    /// It reports its boot id, which shows when it has rebooted.
    pub const REBOOTS: Self = Self(1 << 22);

    /// It runs a command that names no container.
    pub const NO_IMAGE: Self = Self(1 << 24);
    /// Its containers can use paths, networks, images and logins that the node has.
    pub const LOCAL_CONTAINERS: Self = Self(1 << 25);

    /// The bits from this one on are for [`Capabilities::beyond_bound`].
    const BOUNDS_FROM: u32 = 26;

    /// It runs tasks beyond a bound that some service has, such as its largest size. There can be six of these.
    pub const fn beyond_bound(number: u32) -> Self {
        Self(1 << (Self::BOUNDS_FROM + number))
    }

    /// The empty set.
    pub const NONE: Self = Self(0);
    /// Nothing but any command with its variables.
    pub const COMMANDS: Self = Self(Self::NO_IMAGE.0 | (u32::MAX << Self::BOUNDS_FROM));
    /// What a node with a supervisor has.
    pub const ALL: Self = Self(u32::MAX);

    /// Those that a task can need, as users know them.
    const NAMES: [(Self, &str); 22] = [
        (Self::RUN_AS, "`--run-as`"),
        (Self::RESULTS, "jobs with several tasks"),
        (Self::SECRETS, "secrets"),
        (Self::SEALED_VARIABLES, "`env_file` or `--env-all`"),
        (Self::FILES, "files"),
        (Self::STDIN, "standard input"),
        (Self::CONTAINERS, "containers"),
        (
            Self::LOCAL_CONTAINERS,
            "`--rootfs`, `--volume`, `--network`, `--pull never` and `--registry-secret`",
        ),
        (Self::NO_IMAGE, "tasks without `--image`"),
        (Self::LIMITS, "limits"),
        (Self::CHILDREN, "children"),
        (Self::WARN, "`--warn`"),
        (Self::CHECKPOINTS, "checkpoints"),
        (Self::GANGS, "gangs"),
        (Self::OUTPUT_FILES, "`--output`"),
        (Self::TERMINALS, "tasks at a terminal"),
        (Self::PORTS, "`--port`"),
        (Self::REBOOTS, "`--reboots`"),
        (Self::SLURM, "jobs of `sbatch`"),
        (Self::PROCESS_OPTIONS, "options of the process such as `--nice`"),
        (Self::RAW_WORDS, "commands that are not UTF-8"),
        (Self::NOOP, "tasks without a process"),
    ];

    /// What a task of this job needs.
    pub fn needed_by(job: &JobSpec, task: &TaskSpec) -> Self {
        let JobSpec {
            run_as,
            tasks,
            // The control part carries these out.
            namespace: _,
            owner: _,
            actor: _,
            origin: _,
            name: _,
            description: _,
            labels: _,
            retention: _,
            source: _,
            alerts: _,
            narrowing: _,
            images: _,
            graph: _,
        } = job;
        Self::needed_by_task(task)
            .with(Self::RUN_AS, !run_as.is_empty())
            .with(Self::RESULTS, tasks.len() != 1)
    }

    /// The capabilities that a task needs, without those that follow from its job.
    pub fn needed_by_task(task: &TaskSpec) -> Self {
        let TaskSpec {
            secrets,
            named_secrets,
            files,
            runner,
            container,
            process,
            limits,
            warn,
            checkpoint,
            gang,
            graph,
            // Every executor carries these out, within the bounds of its service.
            resources: _,
            grace_ms: _,
            command: _,
            env: _,
            items: _,
            priority: _,
            start_timeout_ms: _,
            timeout_ms: _,
            // The command line always sets it, so a node that chooses the directory ignores it.
            cwd: _,
            // The control part carries these out.
            name: _,
            array: _,
            sweep: _,
            max_failed: _,
            counted: _,
            locks: _,
            nodes: _,
            placement: _,
            has_default_timeout: _,
            pending_timeout_ms: _,
            total_timeout_ms: _,
            success_codes: _,
            retries: _,
            losses_max: _,
            on_lost: _,
            outlast_ms: _,
            at_most_once: _,
            preemptible: _,
            each_node: _,
            poll_ms: _,
        } = task;
        // A task with uploads or artifacts always has a directory.
        let TaskFiles { has_directory, uploads: _, artifacts: _, optional_count: _ } = &**files;

        let needed = Self::needed_by_process(process)
            .with(container.get().map_or(Self::NO_IMAGE, Self::needed_by_container), true)
            .with(Self::SECRETS, !secrets.is_empty() || !named_secrets.is_empty())
            .with(Self::SEALED_VARIABLES, task.has_sealed_variables())
            .with(Self::FILES, *has_directory)
            .with(Self::NOOP, *runner != Runner::Process)
            .with(Self::LIMITS, limits.get().is_some())
            .with(Self::CHECKPOINTS, checkpoint.is_some())
            .with(Self::GANGS, gang.is_some())
            .with(Self::REBOOTS, task.reboots())
            .with(Self::WARN, warn.is_some());
        Self(needed.0 | Self::needed_by_graph(graph).0)
    }

    fn needed_by_process(process: &ProcessOptions) -> Self {
        let ProcessOptions {
            stdin,
            umask,
            nice,
            ulimits,
            raw_words,
            output,
            slurm,
            terminal,
            port,
            wait_for_background,
            merge_output: _,
            replace: _,
            expected_files: _,
        } = process;
        Self::NONE
            .with(Self::STDIN, stdin.is_some())
            .with(Self::PROCESS_OPTIONS, umask.is_some() || nice.is_some() || !ulimits.is_empty())
            .with(Self::PROCESS_OPTIONS, *wait_for_background)
            .with(Self::RAW_WORDS, !raw_words.is_empty())
            .with(Self::OUTPUT_FILES, output.has_any())
            .with(Self::SLURM, slurm.is_some())
            .with(Self::TERMINALS, *terminal)
            .with(Self::PORTS, *port)
    }

    fn needed_by_container(container: &Container) -> Self {
        let Container {
            rootfs,
            pull,
            registry_secret,
            volumes,
            network,
            // Whatever runs containers carries these out.
            image: _,
            user: _,
            no_init: _,
            entrypoint: _,
        } = container;
        let has_paths = !rootfs.is_empty() || !volumes.is_empty();
        let needs_engine = !network.is_empty() || *pull == Pull::Never || registry_secret.is_some();
        Self::CONTAINERS.with(Self::LOCAL_CONTAINERS, has_paths || needs_engine)
    }

    fn needed_by_graph(graph: &TaskGraph) -> Self {
        let TaskGraph {
            children,
            // The control part carries these out.
            needs: _,
            rule: _,
            condition: _,
            allow_failure: _,
            is_finally: _,
            approval: _,
            approvers: _,
            each: _,
        } = graph;
        Self::NONE.with(Self::CHILDREN, *children)
    }

    /// Those of `other` too, if that applies.
    #[must_use]
    pub fn with(self, other: Self, applies: bool) -> Self {
        if applies { Self(self.0 | other.0) } else { self }
    }

    /// Whether it has all of `other`.
    pub fn contains(self, other: Self) -> bool {
        other.without(self) == Self::NONE
    }

    /// Those that `other` does not have.
    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Their names, each as the end of "it does not support".
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().filter(move |(one, _)| self.contains(*one)).map(|(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{Checkpoint, RawWord, Ulimit, Warn};

    fn needs(change: impl FnOnce(&mut JobSpec)) -> String {
        let mut job =
            JobSpec { tasks: vec![TaskSpec::new(vec!["true".into()])], ..JobSpec::default() };
        change(&mut job);
        let needed = Capabilities::needed_by(&job, &job.tasks[0]).without(Capabilities::NO_IMAGE);
        needed.names().collect::<Vec<_>>().join(" or ")
    }

    #[test]
    fn a_command_needs_nothing() {
        let needed = needs(|job| {
            let task = &mut job.tasks[0];
            task.cwd = "/tmp".into();
            task.timeout_ms = 1;
            task.process.merge_output = true;
            task.process.replace = "{}".into();
        });
        assert_eq!(needed, "");
    }

    #[test]
    fn each_need_is_named() {
        let check = |change: fn(&mut TaskSpec), name| {
            assert_eq!(needs(|job| change(&mut job.tasks[0])), name);
        };
        let options = "options of the process such as `--nice`";
        check(|task| task.named_secrets.push(Default::default()), "secrets");
        check(|task| task.files.has_directory = true, "files");
        check(|task| task.process.stdin = Some([0; 32]), "standard input");
        check(|task| task.container.image = "busybox".into(), "containers");
        check(
            |task| task.container.rootfs = "/root".into(),
            "containers or `--rootfs`, `--volume`, `--network`, `--pull never` and `--registry-secret`",
        );
        check(|task| task.limits.memory_bytes = 1, "limits");
        check(|task| task.graph.children = true, "children");
        check(|task| task.warn = Some(Warn { signal: 10, ..Warn::default() }), "`--warn`");
        check(|task| task.checkpoint = Some(Box::new(Checkpoint::default())), "checkpoints");
        check(|task| task.process.nice = Some(0), options);
        check(|task| task.process.umask = Some(0), options);
        check(|task| task.process.wait_for_background = true, options);
        check(|task| task.process.ulimits.extend(Ulimit::parse("core=0")), options);
        check(
            |task| task.process.raw_words.push(RawWord { position: 0, bytes: vec![255] }),
            "commands that are not UTF-8",
        );
        check(|task| task.runner = Runner::Noop, "tasks without a process");
        let of_job = needs(|job| {
            job.run_as = "nobody".into();
            job.tasks.push(job.tasks[0].clone());
        });
        assert_eq!(of_job, "`--run-as` or jobs with several tasks");
    }
}

//! Builds the job described by a `run` command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap_complete::ArgValueCandidates;
use model::job::{OnLost, parse_lock};
use model::{Items, ItemsKind, JobId, JobSpec, Runner, Secret, TaskGraph, TaskSpec};

use super::checkpoint::CheckpointArgs;
use super::container::ContainerArgs;
use super::elements::ElementArgs;
use super::env::EnvArgs;
use super::files::FileArgs;
use super::items::{self, Source};
use super::limits::LimitArgs;
use super::nodes::NodeArgs;
use super::policy::PolicyArgs;
use super::process::ProcessArgs;
use super::repeats::RepeatArgs;
use super::secret::SecretArgs;
use super::sharing::SharingArgs;
use super::{flag_names, words};
use crate::commands::filter;
use crate::failure::Failure;
use crate::show::command;
use crate::user;
use crate::{complete, job_file, working_dir};

#[derive(clap::Args, Debug)]
pub(super) struct JobArgs {
    /// Name the run
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    name: String,
    /// Show TEXT for the run in lists; it becomes the label `title`
    #[arg(long, value_name = "TEXT", hide_short_help = true)]
    title: Option<String>,
    #[command(flatten)]
    pub(super) elements: ElementArgs,
    /// Add a label, to find the run by (can be repeated)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = filter::label)]
    #[arg(hide_short_help = true)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    env: EnvArgs,
    #[command(flatten)]
    secrets: SecretArgs,
    /// Run in DIR (default: the current directory)
    #[arg(long, value_name = "DIR")]
    pub(super) cwd: Option<PathBuf>,
    #[command(flatten)]
    pub(super) files: FileArgs,
    #[command(flatten)]
    container: ContainerArgs,
    /// Run as USER (default: the token's first user, or else the node's)
    #[arg(long, value_name = "USER", default_value = "", hide_default_value = true)]
    #[arg(hide_short_help = true)]
    run_as: String,
    #[command(flatten)]
    process: ProcessArgs,
    #[command(flatten)]
    policy: PolicyArgs,
    #[command(flatten)]
    checkpoint: CheckpointArgs,
    #[command(flatten)]
    sharing: SharingArgs,
    /// Priority from 0 to 100 (default: 50)
    ///
    /// Higher ones start first.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100))]
    #[arg(allow_negative_numbers = true)]
    priority: Option<u32>,
    #[command(flatten)]
    limits: LimitArgs,
    /// Hold a lock, or N units of it, while each element runs: `db`, `api=2`
    ///
    /// Only as many attempts in the whole cluster hold a lock as its size allows: one, unless `windlass lock set` says
    /// otherwise. This can be repeated.
    #[arg(long = "lock", value_name = "NAME[=N]", value_parser = parse_lock, hide_short_help = true)]
    #[arg(add = ArgValueCandidates::new(complete::locks))]
    locks: Vec<(String, u64)>,
    #[command(flatten)]
    pub(super) nodes: NodeArgs,
    /// Exit codes that count as success, in addition to 0: `1,3`
    #[arg(long, value_name = "CODES", value_delimiter = ',', value_parser = success_code)]
    #[arg(hide_short_help = true)]
    success_codes: Vec<u8>,
    /// What to do if its node is lost: `requeue` (default), `fail` or `wait`
    #[arg(long, value_name = "WHAT", hide_possible_values = true, hide_short_help = true)]
    on_lost: Option<OnLostArg>,
    #[command(flatten)]
    repeats: RepeatArgs,
    /// Never restart an element whose outcome is unknown
    #[arg(long, hide_short_help = true)]
    at_most_once: bool,
    /// Let the command submit child runs with `windlass run`
    #[arg(long, hide_short_help = true)]
    children: bool,
    /// What runs the task: `process`, or `noop` for nothing, in benchmarks
    #[arg(long, value_name = "WHAT", default_value = "process", hide = true)]
    runner: RunnerArg,
    /// A registered job to start instead: `nightly`, `nightly@3`
    #[arg(value_name = "JOB", add = ArgValueCandidates::new(complete::jobs))]
    words: Vec<OsString>,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<OsString>,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, Default)]
enum OnLostArg {
    #[default]
    Requeue,
    Fail,
    Wait,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, Default)]
enum RunnerArg {
    #[default]
    Process,
    Noop,
}

impl JobArgs {
    /// The registered job that the line names. With `--` its words are a command.
    pub(super) fn registered(&self) -> Option<&str> {
        let [word] = &self.words[..] else { return None };
        word.to_str().filter(|word| !has_separator() && JobId::parse_with_version(word).is_ok())
    }

    /// Sets the command, unless the line or an image has one.
    pub(super) fn default_to(&mut self, command: &[&str]) {
        if self.command.is_empty() && !self.container.is_set() {
            self.command = command.iter().map(OsString::from).collect();
            self.title.get_or_insert_with(|| "shell".to_owned());
        }
    }

    /// The secrets that are given by value.
    pub(super) fn secrets(&self) -> Result<Vec<Secret>, Failure> {
        self.secrets.secrets()
    }

    /// Adds the name, the labels and the variables to the job of a file. They replace its own.
    pub(super) fn add_to(&self, job: &mut JobSpec) -> Result<(), Failure> {
        fn replace<T: Clone>(all: &mut Vec<(String, T)>, given: &[(String, T)]) {
            all.retain(|(name, _)| !given.iter().any(|(other, _)| other == name));
            all.extend_from_slice(given);
        }
        if !self.name.is_empty() {
            job.name = self.name.clone();
        }
        replace(&mut job.labels, &self.labels());
        let named = self.secrets.named();
        if self.env.is_empty() && named.is_empty() {
            return Ok(());
        }
        let variables = self.env.variables()?;
        let sealed = self.env.sealed()?;
        for task in &mut job.tasks {
            if let Some(mut sealed) = sealed.clone() {
                // The variables of an `env_file` come last, so that they take precedence.
                let of_file = task.secrets.extract_if(.., |secret| secret.name == sealed.name);
                sealed.value.extend(of_file.flat_map(|secret| secret.value));
                task.secrets.push(sealed);
            }
            task.env.retain(|(name, _)| variables.iter().all(|(other, _)| other != name));
            for (name, value) in &variables {
                task.add_variable(name, value);
            }
            replace(&mut task.named_secrets, &named);
        }
        Ok(())
    }

    /// What has to be uploaded first: the list of items for the elements, and the file for standard input.
    pub(super) fn uploads(&self) -> impl Iterator<Item = Source<'_>> {
        let stdin = self.process.stdin().map(|path| Source::file(path, ItemsKind::File));
        self.elements.list().into_iter().chain(stdin)
    }

    /// Whether standard input is read, or another file is meant to replace it.
    pub(super) fn reads_stdin(&self) -> bool {
        self.process.stdin().is_some() || self.uploads().any(|one| items::is_stdin(one.path))
    }

    /// Builds the job and validates it locally.
    pub(super) fn job(&self) -> Result<JobSpec, Failure> {
        if self.uploads().filter(|one| items::is_stdin(one.path)).count() > 1 {
            let message = "the list of items and `--stdin` are both read from standard input";
            return Err(Failure::usage(message).hint("put one of them into a file: `--stdin=FILE`"));
        }
        // Some flags are only valid with a list, and it is not uploaded for a job that has faults.
        let unknown = |list: Source<'_>| (Items { blob_sha256: [0; 32], kind: list.kind }, 1);
        self.job_with(self.elements.list().map(unknown).as_slice())
    }

    /// Reads the items of the list, and returns them with the task that has an element for each.
    pub(super) fn task_with_items(&self) -> Result<(TaskSpec, Vec<Vec<u8>>), Failure> {
        let listed = self.elements.items()?;
        let count = u32::try_from(listed.len()).unwrap_or(u32::MAX);
        let unknown = |list: Source<'_>| (Items { blob_sha256: [0; 32], kind: list.kind }, count);
        let mut job = self.job_with(self.elements.list().map(unknown).as_slice())?;
        Ok((job.tasks.remove(0), listed))
    }

    /// Builds the job with what was uploaded for it. A list becomes an array with one element per item.
    pub(super) fn job_with(&self, uploaded: &[(Items, u32)]) -> Result<JobSpec, Failure> {
        let mut spec = self.spec()?;
        let task = &mut spec.tasks[0];
        for (items, count) in uploaded {
            if items.kind == ItemsKind::File {
                task.process.stdin = Some(items.blob_sha256);
            } else {
                self.elements.set_list(task, *items, *count);
            }
        }
        self.checked(spec)
    }

    fn spec(&self) -> Result<JobSpec, Failure> {
        let task = self.task_spec()?;
        let user = user::name();
        Ok(JobSpec {
            namespace: user::namespace_of_task().unwrap_or_else(|| "default".to_owned()),
            owner: user.clone(),
            actor: format!("user:{user}"),
            origin: "cli".to_owned(),
            name: self.name.clone(),
            run_as: self.run_as.clone(),
            labels: self.labels(),
            retention: self.policy.retention(),
            tasks: vec![task],
            ..JobSpec::default()
        })
    }

    fn task_spec(&self) -> Result<TaskSpec, Failure> {
        let words = self.words(has_separator())?;
        let mut task = TaskSpec::new(words.iter().map(|word| command::readable(word)).collect());
        task.process = self.process.options(&words).into();
        task.files = self.files.files(self.elements.upload()).into();
        self.elements.fill(&mut task)?;

        task.secrets = self.secrets.secrets()?;
        task.env = self.env.variables()?;
        task.secrets.extend(self.env.sealed()?);
        task.named_secrets = self.secrets.named();

        task.container = self.container.container()?.into();
        task.cwd = if task.has_own_files() {
            self.cwd.clone().unwrap_or_default().display().to_string()
        } else {
            working_dir::directory(self.cwd.as_deref())?
        };

        self.policy.fill(&mut task);
        self.sharing.fill(&mut task);
        task.checkpoint = self.checkpoint.checkpoint();
        task.runner = match self.runner {
            RunnerArg::Process => Runner::Process,
            RunnerArg::Noop => Runner::Noop,
        };

        task.priority = self.priority.unwrap_or(task.priority);
        self.limits.check_units()?;
        self.limits.fill(&mut task);
        task.locks =
            self.locks.iter().map(|(name, amount)| (user::full_name(name), *amount)).collect();
        task.nodes = self.nodes.selection().into();
        task.graph = TaskGraph { children: self.children, ..TaskGraph::default() }.into();

        task.success_codes = self.success_codes.clone();
        task.at_most_once = self.at_most_once;
        task.on_lost = match self.on_lost {
            None | Some(OnLostArg::Requeue) => OnLost::Requeue,
            Some(OnLostArg::Fail) => OnLost::Fail,
            Some(OnLostArg::Wait) => OnLost::Wait,
        };

        self.repeats.fill(&mut task, matches!(self.on_lost, Some(OnLostArg::Requeue)));
        if let Some(each_node) = &mut task.each_node {
            each_node.parallel_max = self.elements.parallel();
        }
        Ok(task)
    }

    fn labels(&self) -> Vec<(String, String)> {
        let title = self.title.clone().map(|title| (model::job::TITLE.to_owned(), title));
        self.labels.iter().cloned().chain(title).collect()
    }

    fn checked(&self, spec: JobSpec) -> Result<JobSpec, Failure> {
        let faults = [spec.faults(), spec.faults_if_new()].concat();
        if faults.is_empty() {
            return Ok(spec);
        }
        Err(job_file::failure(
            faults.iter().map(|fault| flag_names::describe(&fault.field, &fault.problem)),
        ))
    }

    /// The words before and after `--`. Without `--` the first word would be the name of a registered job.
    fn words(&self, dashes: bool) -> Result<Vec<OsString>, Failure> {
        match self.words.first() {
            None if matches!(self.runner, RunnerArg::Noop) || self.container.is_set() => {
                Ok(self.command.clone())
            }
            Some(_) if !dashes => {
                let readable: Vec<_> =
                    self.words.iter().map(|word| command::readable(word)).collect();
                Err(words::no_job(&[], &readable.iter().map(String::as_str).collect::<Vec<_>>()))
            }
            None if self.command.is_empty() => Err(Failure::usage("nothing to run")
                .hint("put a command after `--`: windlass run -- echo hello")),
            _ => Ok(self.words.iter().chain(&self.command).cloned().collect()),
        }
    }
}

fn has_separator() -> bool {
    std::env::args_os().any(|word| word == "--")
}

fn success_code(text: &str) -> Result<u8, String> {
    text.trim().parse().map_err(|_| {
        format!(
            "`{text}` is not an exit code: give numbers from 0 to 255 with commas, such as `1,3`"
        )
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;
    use std::path::Path;

    use clap::Parser;
    use model::job::{ArraySpec, Conditions, Keep, Retention};
    use model::{Constraint, NodeSelection, ProcessOptions, RawWord, Ulimit};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: JobArgs,
    }

    fn args(line: &[&str]) -> JobArgs {
        Line::try_parse_from([&["run"], line].concat()).ok().unwrap().args
    }

    fn check(line: &[&str], expected: Result<&[&str], &str>) {
        let found = args(line).words(line.contains(&"--"));
        let found = found.map_err(|failure| failure.hint.unwrap());
        match (found, expected) {
            (Ok(words), Ok(expected)) => assert_eq!(words, expected),
            (Err(hint), Err(expected)) => assert!(hint.contains(expected), "{hint}"),
            (found, _) => panic!("{line:?}: {found:?}"),
        }
    }

    #[test]
    fn a_command_needs_the_separator() {
        check(&["--", "ls", "-l"], Ok(&["ls", "-l"]));
        check(&["ls", "--", "-l"], Ok(&["ls", "-l"]));
        check(&["ls", "--"], Ok(&["ls"]));
        check(&["ls"], Err("windlass run -- ls"));
        check(&[], Err("windlass run -- echo hello"));
    }

    #[test]
    fn every_flag_reaches_the_job() {
        let line = "--name n --array 1-9:2%3 --env A=b=c --cwd /tmp --timeout 90s --grace 1s \
            --priority 7 --cpus 0.5 --memory 256MiB --success-codes 1,3 --on-lost wait \
            --at-most-once --warn USR1:5s --pending-timeout 1m --start-timeout 2m \
            --total-timeout 3h --retries 4 --retry-backoff 1s,3,9s,5% --retry-on 75,timeout \
            --no-retry-on SIGKILL --max-failed 5% --losses-max 2 --label team=a --label b= \
            --keep 7,10 --keep-failed 90,20 --placement spread,headroom=25% --when-full fail \
            --merge-output --replace x --umask 027 --nice -5 --ulimit nofile=1:2 --ulimit core=0 \
            --reserve license=2 --constraint gpu=a100 --constraint !slow --prefer disk=ssd \
            --on alpha --on beta --lock db --lock api=2 --secret B=b --runner noop -- x";
        let job = args(&line.split_whitespace().collect::<Vec<_>>());
        // `words` checks the arguments of the test process for `--`, so only set the command.
        let job = JobArgs { words: vec![], ..job }.job().unwrap();
        let task = job.tasks[0].clone();
        let expected = TaskSpec {
            array: Some(ArraySpec { first: 1, last: 9, step: 2, parallel_max: 3 }),
            env: vec![("A".into(), "b=c".into())],
            cwd: "/tmp".into(),
            timeout_ms: 90_000,
            grace_ms: 1_000,
            priority: 7,
            resources: model::Resources { cpu_milli: 500, memory_bytes: 256 << 20 },
            success_codes: vec![1, 3],
            on_lost: OnLost::Wait,
            at_most_once: true,
            warn: Some(model::Warn { signal: 10, before_ms: 5_000, ..Default::default() }),
            pending_timeout_ms: 60_000,
            start_timeout_ms: 120_000,
            total_timeout_ms: 10_800_000,
            retries: model::Retries {
                attempts: 4,
                base_ms: 1_000,
                factor_milli: 3_000,
                max_ms: 9_000,
                jitter_percent: 5,
                on: Conditions::parse("75,timeout").unwrap(),
                not_on: Conditions::parse("SIGKILL").unwrap(),
            }
            .into(),
            max_failed: Some(model::MaxFailed::Percent(5)),
            losses_max: 2,
            placement: model::Placement {
                when_full: model::WhenFull::Fail,
                ..model::Placement::parse("spread,headroom=25%").unwrap()
            },
            runner: Runner::Noop,
            process: ProcessOptions {
                merge_output: true,
                umask: Some(0o27),
                nice: Some(-5),
                ulimits: ["nofile=1:2", "core=0"].map(|one| Ulimit::parse(one).unwrap()).into(),
                replace: "x".into(),
                ..ProcessOptions::default()
            }
            .into(),
            locks: [("api".to_owned(), 2), ("db".to_owned(), 1)].into_iter().collect(),
            named_secrets: vec![("B".into(), model::SecretRef::new("b"))],
            counted: [("license".to_owned(), 2)].into_iter().collect(),
            nodes: NodeSelection {
                constraints: ["gpu=a100", "!slow"]
                    .map(|one| Constraint::parse(one).unwrap())
                    .into(),
                prefer: vec![Constraint::parse("disk=ssd").unwrap()],
                names: vec!["alpha".into(), "beta".into()],
                allow_drained: false,
            }
            .into(),
            ..TaskSpec::new(vec!["x".into()])
        };
        assert_eq!((job.name.as_str(), task), ("n", expected));
        assert_eq!(job.labels, [("team".into(), "a".into()), ("b".into(), String::new())]);
        let success = Keep { days: 7, runs: 10 };
        let failure = Keep { days: 90, runs: 20 };
        assert_eq!(job.retention, Some(Retention { success, failure }));
    }

    #[test]
    fn a_list_becomes_an_array() {
        let items = Items { blob_sha256: [7; 32], kind: ItemsKind::Lines };
        let stdin = Items { blob_sha256: [8; 32], kind: ItemsKind::File };
        let check = |line: &[&str], expected: &str| {
            let args = JobArgs { words: vec!["x".into()], command: vec![], ..args(line) };
            // Words without `--` would be the name of a registered job.
            let args = JobArgs { runner: RunnerArg::Noop, words: vec![], ..args };
            let job = args.job_with(&[(items, 9), (stdin, 1)]).unwrap();
            let task = job.tasks[0].clone();
            let expected = ArraySpec::parse(expected).unwrap();
            assert_eq!((task.items, task.array), (Some(items), Some(expected)));
            assert_eq!(task.process.stdin, Some(stdin.blob_sha256));
        };
        check(&["--each-line", "f"], "1-9");
        check(&["--each-item", "-", "--parallel", "2"], "1-9%2");
        check(&["--each-line", "f", "--array", "1-3"], "1-3");
        check(&["--each-line", "f", "--array", "4-8:2"], "4-8:2");
    }

    #[test]
    fn files_are_uploaded_by_kind() {
        let check = |line: &[&str], expected: &[(&str, ItemsKind)]| {
            let args = args(line);
            let expected = expected.iter().map(|(path, kind)| (Path::new(path), *kind));
            assert!(args.uploads().map(|one| (one.path, one.kind)).eq(expected), "{line:?}");
        };
        check(&["--", "x"], &[]);
        check(&["--stdin", "--", "x"], &[("-", ItemsKind::File)]);
        check(&["-0", "--each-line", "f"], &[("f", ItemsKind::NulSeparated)]);
        let both = ["--stdin=a", "--each-item", "-"];
        check(&both, &[("-", ItemsKind::Json), ("a", ItemsKind::File)]);
        let failure = args(&["--stdin", "--each-line", "-", "--", "x"]).job().unwrap_err();
        assert!(failure.message.contains("both read from standard input"), "{failure}");
    }

    #[test]
    fn names_of_files_may_have_any_bytes() {
        let name = OsString::from_vec(b"caf\xe9".to_vec());
        let line = ["run", "--", "cat"].map(OsString::from);
        let line = line.into_iter().chain([name]);
        let job = Line::try_parse_from(line).ok().unwrap().args.job().unwrap();
        let task = job.tasks[0].clone();
        assert_eq!(task.command, ["cat", r"caf\xe9"]);
        let raw_word = RawWord { position: 1, bytes: b"caf\xe9".to_vec() };
        assert_eq!(task.process.raw_words, [raw_word]);
    }

    #[test]
    fn all_faults_are_reported_by_flag() {
        let line = "--env WINDLASS_X=1 --array 1-20000000 --replace {} -- x";
        let line: Vec<_> = line.split(' ').collect();
        let failure = args(&line).job().unwrap_err();
        assert!(failure.message.starts_with("env: `WINDLASS_X`"), "{}", failure.message);
        assert!(failure.message.contains("\nerror: array: has 20000000 elements"));
        assert!(failure.message.contains("\nerror: --replace: `{}` does not occur"));
    }
}

//! Validates jobs and reports all faults at once.

mod cgroup;
mod checkpoint;
mod container;
mod files;
mod graph;
mod if_new;
mod placeholders;
mod process;
mod prologue;
mod repeats;
mod sharing;
mod shell_variables;
mod sweep;
mod terminal;

use super::limits;
use std::collections::BTreeSet;

use super::graph::reference;
use super::{By, JobSpec, MaxFailed, Placement, Policy, Runner, TaskSpec};
use crate::text::abridged;

/// A fault in a job.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct Fault {
    /// The path of the field, such as `tasks[0].cwd`.
    pub field: String,
    /// What is wrong and what is expected.
    pub problem: String,
}

impl Fault {
    /// A fault whose texts may quote input of any length.
    pub fn new(field: &str, problem: &str) -> Fault {
        Fault { field: abridged(field), problem: abridged(problem) }
    }
}

impl JobSpec {
    /// All faults of the job, at most [`limits::FAULTS_MAX`]; empty if it is valid.
    pub fn faults(&self) -> Vec<Fault> {
        let mut faults = self.faults_of_values();
        faults.extend(self.faults_between_tasks());
        faults.truncate(limits::FAULTS_MAX);
        faults
    }

    /// What is wrong with the job's own values, or with a task by itself.
    fn faults_of_values(&self) -> Vec<Fault> {
        let mut faults = Faults::default();
        faults.name("name", &self.name, true);
        faults.name("namespace", &self.namespace, false);
        for (field, text) in [
            ("owner", &self.owner),
            ("run_as", &self.run_as),
            ("actor", &self.actor),
            ("origin", &self.origin),
        ] {
            let good = text.len() <= limits::NAME_BYTES_MAX && !text.contains(char::is_control);
            faults.check(good, field, "must be at most 200 bytes without control characters");
        }
        let is_short = self.description.len() <= limits::DESCRIPTION_BYTES_MAX;
        faults.check(is_short, "description", "must be at most 4 KiB");
        faults.labels(&self.labels);
        faults.alerts_of_runs(&self.alerts);

        faults.check(!self.tasks.is_empty(), "tasks", "a job needs at least one task");
        if self.tasks.len() > limits::TASKS_MAX {
            faults.add("tasks", "more than 200,000 tasks");
            return faults.0;
        }

        let main = self.main_tasks();
        for (at, task) in self.tasks.iter().enumerate() {
            // Paths are only made for what is faulty, because there may be many tasks.
            let known = faults.0.len();
            faults.task(task);
            faults.terminal(task, self.tasks.len());
            faults.checkpoint(task, &self.run_as);
            faults.sharing(task, self.graph.parallel_max);
            faults.each_node(task, self);
            faults.poll(task);
            let may_expect = at == 0 || task.process.expected_files.is_empty();
            faults.check(may_expect, "process.expected_files", "are only for the first task");

            for fault in &mut faults.0[known..] {
                fault.field = format!("{}.{}", super::task_field(at, main), fault.field);
            }
        }
        faults.0
    }

    /// Repeated names and wrong dependencies.
    fn faults_between_tasks(&self) -> Vec<Fault> {
        if self.tasks.len() > limits::TASKS_MAX {
            return Vec::new();
        }
        let mut faults = Faults::default();
        let mut names = BTreeSet::new();
        let repeated = self.tasks.iter().enumerate().filter(|(_, task)| !names.insert(&task.name));
        for (at, task) in repeated.take(limits::FAULTS_MAX) {
            let problem = format!("`{}` is the name of an earlier task", task.name);
            faults.add(&format!("{}.name", self.task_field(at)), &problem);
        }
        let is_held = |(name, amount): (&str, u64)| {
            self.tasks.iter().all(|task| task.locks.get(name) >= amount)
        };
        faults.check(
            self.graph.locks.iter().all(is_held),
            "locks",
            "must also be locks of each task",
        );
        if self.is_graph() {
            faults.graph(self);
        }
        faults.0
    }
}

/// Whether this can be the name of a job, a task or a namespace. A selector must not mistake it for
/// a run, and a mistyped number such as `8l2` should not pass for one.
pub fn is_name(name: &str) -> bool {
    if !name.starts_with(|c: char| c.is_ascii_digit()) {
        return is_simple_name(name) && name != "last";
    }
    let letters = name.chars().filter(char::is_ascii_alphabetic).count();
    letters >= 2 && has_simple_characters(name) && name.parse::<uuid::Uuid>().is_err()
}

/// Whether this can be the name of a secret or a lock: `db`, or `staging/db` outside of the default namespace.
pub fn is_scoped_name(name: &str) -> bool {
    match name.split_once('/') {
        Some((namespace, name)) => {
            is_name(namespace) && namespace != "default" && is_simple_name(name)
        }
        None => is_simple_name(name),
    }
}

/// Whether this is a letter or `_`, and then letters, digits, `.`, `_` and `-`.
pub fn is_simple_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && has_simple_characters(name)
}

fn has_simple_characters(name: &str) -> bool {
    name.len() <= limits::NAME_BYTES_MAX
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Collects faults, up to [`limits::FAULTS_MAX`].
#[derive(Default)]
pub(crate) struct Faults(Vec<Fault>);

impl From<Faults> for Vec<Fault> {
    fn from(faults: Faults) -> Vec<Fault> {
        faults.0
    }
}

impl Faults {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn secret_name(&mut self, field: &str, name: &str) {
        self.check(is_scoped_name(name), field, &format!("`{name}` is not the name of a secret"));
    }

    #[inline]
    pub(crate) fn check(&mut self, good: bool, field: &str, problem: &str) {
        if !good {
            self.add(field, problem);
        }
    }

    #[cold]
    pub(crate) fn add(&mut self, field: &str, problem: &str) {
        if self.0.len() < limits::FAULTS_MAX {
            self.0.push(Fault::new(field, problem));
        }
    }

    fn name(&mut self, field: &str, name: &str, may_be_empty: bool) {
        if (may_be_empty && name.is_empty()) || is_name(name) {
            return;
        }
        let problem = format!(
            "`{name}` is not a name: the letters a to z and A to Z, digits, `.`, `_` and `-`, at most 200, not `last`, and not like a number"
        );
        self.add(field, &problem);
    }

    fn labels(&mut self, labels: &[(String, String)]) {
        self.check(labels.len() <= limits::LABELS_MAX, "labels", "more than 64 labels");
        let mut keys = BTreeSet::new();
        for (key, value) in labels.iter().take(limits::LABELS_MAX) {
            let fits = |text: &str, most| text.len() <= most && !text.contains(char::is_control);
            let good = !key.is_empty()
                && !key.contains('=')
                && fits(key, limits::NAME_BYTES_MAX)
                && fits(value, limits::LABEL_BYTES_MAX);
            self.check(good, "labels", &format!("`{key}` is not a label's key and value"));
            self.check(keys.insert(key), "labels", &format!("`{key}` is set twice"));
        }
    }

    fn task(&mut self, task: &TaskSpec) {
        self.name("name", &task.name, false);
        self.command("command", task);
        self.env("env", task);
        self.cwd(task);

        if let Some(array) = task.array {
            let count = if array.first <= array.last && array.step > 0 { array.count() } else { 0 };
            let problem =
                format!("has {count} elements; 1 to {} are allowed", limits::ELEMENTS_MAX);
            self.check((1..=limits::ELEMENTS_MAX).contains(&count), "array", &problem);
        }
        self.check(task.priority <= 100, "priority", "must be 0 to 100");

        self.process(task);
        self.prologue(task);
        self.sweep(task);
        self.requirements(task);
        self.limits(task);
        self.files(task);
        self.container(task);
        self.placement("placement.headroom", task.placement);
        self.times(task);

        let percent = |max: MaxFailed| !matches!(max, MaxFailed::Percent(101..));
        let problem = "must be at most 100 %";
        self.check(task.max_failed.is_none_or(percent), "max_failed", problem);
        let counted = task.items.is_none() || task.array.is_some_and(|array| array.first >= 1);
        let problem = "is required, and must begin at 1 or above, if the elements have items";
        self.check(counted, "array", problem);
        let sane = task.resources.cpu_milli <= 1 << 30 && task.resources.memory_bytes <= 1 << 60;
        self.check(sane, "resources", "no node has that much");
    }

    fn cwd(&mut self, task: &TaskSpec) {
        let cwd = &task.cwd;
        let is_filled_in = task.graph.reads_results() && cwd.starts_with(reference::OPENING);
        let may_be_relative = cwd.is_empty() || is_filled_in || task.files.has_directory;
        let is_path = (cwd.starts_with('/') || may_be_relative) && !cwd.contains('\0');
        self.check(is_path, "cwd", "must be an absolute path");
        self.check(cwd.len() <= 4_096, "cwd", "is longer than a path may be, 4,096 bytes");
    }

    fn placement(&mut self, field: &str, placement: Placement) {
        let Placement { policy, headroom_percent, .. } = placement;
        let some_left = headroom_percent <= Placement::HEADROOM_PERCENT_MAX;
        self.check(some_left, field, "must be at most 99 %: no capacity would be left for tasks");
        if headroom_percent > 0 && policy != Policy::Spread {
            self.add(field, &format!("is for `spread`; `{}` keeps nothing free", policy.name()));
        }
        let is_spread = placement.by == By::Reserved || policy == Policy::Spread;
        self.check(is_spread, "placement.by", "`measured` is for `spread`");
        let has_effect = headroom_percent > 0 || placement.by == By::Measured;
        let problem = "is for `spread` with a headroom or by measured load";
        self.check(has_effect || !placement.count_disk, "placement.count_disk", problem);
    }

    fn times(&mut self, task: &TaskSpec) {
        let retries = &task.retries;
        for (name, ms) in [
            ("timeout", task.timeout_ms),
            ("pending_timeout", task.pending_timeout_ms),
            ("start_timeout", task.start_timeout_ms),
            ("total_timeout", task.total_timeout_ms),
            ("grace", task.grace_ms),
            ("warn", task.warn.map_or(0, |warn| warn.before_ms)),
            ("retries.backoff.base", retries.base_ms),
            ("retries.backoff.max", retries.max_ms),
        ] {
            self.check(ms <= limits::DURATION_MS_MAX, name, "must be at most ten years");
        }
        if let Some(warn) = task.warn {
            let real = (1..=64).contains(&warn.signal);
            self.check(real, "warn", "must be a signal's number, 1 to 64");
            let problem = "requires a `timeout`, because the warning is sent before it";
            // A batch script asks for the signal in case a quota or an operator gives it a limit.
            self.check(task.timeout_ms > 0 || task.process.slurm.is_some(), "warn", problem);
        }
        let few = retries.attempts <= limits::RETRIES_MAX && task.losses_max <= limits::RETRIES_MAX;
        self.check(few, "retries", "must be at most 1,000");
        let known = retries.factor_milli <= 1_000_000 && retries.jitter_percent <= 100;
        let problem = "the factor must be at most 1,000 and the jitter at most 100 %";
        self.check(known, "retries.backoff", problem);
    }

    fn command(&mut self, field: &str, task: &TaskSpec) {
        if task.runner == Runner::Noop || task.is_gate() {
            return;
        }
        // An image has a command of its own.
        let has_own = !task.container.image.is_empty() || task.container.rootfs.starts_with("oci:");
        let program = task.command.first().map_or(has_own, |program| !program.is_empty());
        self.check(program, field, "needs a program to run");
        let is_free_of_nul = task.command.iter().all(|word| !word.contains('\0'));
        self.check(is_free_of_nul, field, "must not contain a NUL byte");
        let words: usize = task.command.iter().map(|word| word.len() + 1).sum();
        let env: usize = task.env.iter().map(|(k, v)| k.len() + v.len() + 2).sum();
        let secrets = prologue::own_secrets(task).map(|s| s.name.len() + s.value.len() + 2);
        let small = words + env + secrets.sum::<usize>() <= limits::COMMAND_BYTES_MAX;
        self.check(small, field, "command and environment together are larger than 1 MiB");
    }

    fn env(&mut self, field: &str, task: &TaskSpec) {
        let mut names = BTreeSet::new();
        for (name, value) in &task.env {
            let good = !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0');
            self.check(good, field, &format!("`{name}` is not a variable's name and value"));
            self.unreserved_variable(field, name);
            self.check(names.insert(name), field, &format!("`{name}` is set twice"));
        }

        let field = "secrets";
        self.check(task.secrets.len() <= limits::SECRETS_MAX, field, "there are at most 100");
        for secret in prologue::own_secrets(task).take(limits::SECRETS_MAX) {
            let name = &secret.name;
            let good = !name.is_empty() && !name.contains(['=', '\0']);
            self.check(good, field, &format!("`{name}` is not a variable's name"));
            // Sealed secrets were checked before they were sealed.
            let text = std::str::from_utf8(&secret.value).is_ok_and(|text| !text.contains('\0'));
            let good = secret.key > 0 || text;
            self.check(good, field, &format!("`{name}`: its value must be text without a NUL"));
            self.unreserved_variable(field, name);
            self.check(names.insert(name), field, &format!("`{name}` is set twice"));
        }

        let field = "named_secrets";
        self.check(task.named_secrets.len() <= limits::SECRETS_MAX, field, "there are at most 100");
        for (name, secret) in task.named_secrets.iter().take(limits::SECRETS_MAX) {
            // Secrets often have names like `db-password`, which a shell drops from its variables.
            let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            let good = is_word && !name.is_empty() && !name.starts_with("WINDLASS_");
            let problem = format!(
                "`{name}` cannot be the name of a variable; write `VARIABLE={}`",
                secret.name
            );
            self.check(good, field, &problem);
            self.check(names.insert(name), field, &format!("`{name}` is set twice"));
            self.secret_name(field, &secret.name);
        }
    }

    fn unreserved_variable(&mut self, field: &str, name: &str) {
        if name.starts_with("WINDLASS_") {
            self.add(field, &format!("`{name}`: names that begin with WINDLASS_ are reserved"));
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::job::{ArraySpec, Secret};
    use crate::ranges::RangeSet;

    fn job(change: impl FnOnce(&mut TaskSpec)) -> JobSpec {
        let mut task = TaskSpec::new(vec!["true".into()]);
        change(&mut task);
        JobSpec { namespace: "default".into(), tasks: vec![task], ..JobSpec::default() }
    }

    pub(super) fn check(change: impl FnOnce(&mut TaskSpec), fields: &[&str]) {
        let faults = job(change).faults();
        let found: Vec<_> = faults.iter().map(|fault| fault.field.as_str()).collect();
        assert_eq!(found, fields);
    }

    #[test]
    fn secrets_are_validated_like_variables() {
        let secret = |name: &str, key, value: &[u8]| Secret {
            name: name.to_owned(),
            key,
            value: value.to_vec(),
        };
        let one = |secret: Secret, faults: &[&str]| {
            check(
                |task| {
                    task.env = vec![("TAKEN".into(), String::new())];
                    task.secrets = vec![secret];
                },
                faults,
            );
        };
        one(secret("KEY", 0, b"value"), &[]);
        one(secret("KEY", 7, b"\0\xff"), &[]);
        for bad in [
            secret("", 0, b""),
            secret("A=B", 0, b""),
            secret("TAKEN", 0, b""),
            secret("WINDLASS_X", 0, b""),
            secret("KEY", 0, b"a\0"),
            secret("KEY", 0, b"\xff"),
        ] {
            one(bad, &["tasks[0].secrets"]);
        }
    }

    #[test]
    fn a_valid_job_has_no_faults() {
        check(|_| (), &[]);
    }

    #[test]
    fn every_fault_is_listed() {
        check(
            |task| {
                task.command = vec![];
                task.cwd = "relative".into();
                task.env =
                    vec![("A=B".into(), String::new()), ("WINDLASS_X".into(), String::new())];
                task.priority = 101;
                task.array =
                    Some(ArraySpec { first: 1, last: 10_000_001, step: 1, parallel_max: 0 });
            },
            &[
                "tasks[0].command",
                "tasks[0].env",
                "tasks[0].env",
                "tasks[0].cwd",
                "tasks[0].array",
                "tasks[0].priority",
            ],
        );
    }

    #[test]
    fn headroom_requires_spread_and_must_be_below_100_percent() {
        let one = |policy, headroom_percent, faults: &[&str]| {
            let placement = Placement { policy, headroom_percent, ..Placement::default() };
            check(|task| task.placement = placement, faults);
        };
        one(Policy::Spread, 99, &[]);
        one(Policy::Spread, 100, &["tasks[0].placement.headroom"]);
        one(Policy::Pack, 0, &[]);
        one(Policy::Pack, 100, &["tasks[0].placement.headroom"; 2]);
    }

    #[test]
    fn a_huge_job_is_refused_cheaply() {
        let whole = ArraySpec { first: 0, last: u32::MAX, step: 1, parallel_max: 0 };
        check(|task| task.array = Some(whole), &["tasks[0].array"]);
        let mut job = job(|task| task.env = vec![(String::new(), String::new()); 300_000]);
        job.owner = "a\0b".into();
        job.actor = "x".repeat(201);
        let faults = job.faults();
        assert_eq!(faults.len(), limits::FAULTS_MAX);
        assert_eq!((faults[0].field.as_str(), faults[1].field.as_str()), ("owner", "actor"));
    }

    #[test]
    fn indices_become_ordinals() {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = Some(ArraySpec { first: 10, last: 30, step: 10, parallel_max: 0 });
        let wanted = RangeSet::from_iter([0..=20, 40..=50]);
        assert_eq!(task.ordinals(Some(&wanted)).to_string(), "0-1");
        assert_eq!(task.ordinals(None).to_string(), "0-2");
    }
}

//! What starts a job on an event: a webhook that is called, or a watch that prints a new key.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::references::{self, Values};
use super::{JobDefinition, Moment, params};
use crate::job::graph::condition::{self, Edition, Truth, Value};
use crate::job::graph::mistakes;
use crate::job::{Fault, Faults, JobSpec, SecretRef, TITLE, TaskSpec};

/// The label of the run of a look, whose value is the id of the job. No submitted job can have it.
pub const LOOK_LABEL: &str = "=watch";

/// How requests from outside start a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncomingWebhook {
    /// What they are signed with.
    pub secret: SecretRef,
    /// Parameters with their texts, which refer to `${body.PATH}` and `${header.NAME}`.
    pub params: Vec<(String, String)>,
    /// A condition with the same references; a delivery for which it is false is ignored. May be empty.
    pub condition: String,
    /// Whether its runs go one at a time, oldest first.
    pub in_order: bool,
}

/// A task of a job that is run every so often. Each new line that it prints starts the other tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// The name of that task.
    pub task: String,
    /// The parameter that gets the line, which is called a key.
    pub param: String,
    /// From the end of one look to the next, in milliseconds.
    pub every_ms: u64,
    /// Whether the keys of the first look are only noted.
    pub skip_existing: bool,
    /// After how many failed looks in a row an alert is raised.
    pub alert_after_failures: u32,
    /// Whether its runs go one at a time, oldest first.
    pub in_order: bool,
}

/// What a reference of a webhook stands for.
enum Place<'a> {
    Body(&'a str),
    Header(&'a str),
}

impl<'a> Place<'a> {
    fn parse(reference: &'a str) -> Result<Place<'a>, String> {
        match reference.split_once('.').unwrap_or((reference, "")) {
            ("body", path) => Ok(Place::Body(path)),
            ("header", name)
                if ["x-gitlab-token", "authorization"].contains(&&*name.to_ascii_lowercase()) =>
            {
                Err(format!("`${{{reference}}}` has a secret"))
            }
            ("header", name) if !name.is_empty() => Ok(Place::Header(name)),
            _ => Err(format!(
                "`${{{reference}}}` is neither like `${{body.head_commit.id}}` nor like `${{header.X-GitHub-Event}}`"
            )),
        }
    }
}

/// A text with its references filled in; `None` if one has no value.
fn fill(
    text: &str,
    mut value: impl FnMut(&str) -> Result<Option<String>, String>,
) -> Result<Option<String>, String> {
    let mut pieces = text.split("${");
    let mut filled = pieces.next().map(str::to_owned);
    for piece in pieces {
        let (reference, rest) = piece.split_once('}').ok_or("a reference has no `}`")?;
        filled = filled.zip(value(reference)?).map(|(before, value)| before + &value + rest);
    }
    Ok(filled)
}

/// The value at a path, as it was sent: a number keeps its digits. `None` if it is missing or `null`.
fn field(root: &RawValue, path: &str) -> Option<Value> {
    let found = path.split('.').try_fold(root.get(), |value, step| {
        let member = serde_json::from_str::<BTreeMap<String, &RawValue>>(value)
            .map(|mut map| map.remove(step));
        let item = || {
            serde_json::from_str::<Vec<&RawValue>>(value)
                .ok()?
                .get(step.parse::<usize>().ok()?)
                .copied()
        };
        member.unwrap_or_else(|_| item()).map(RawValue::get)
    })?;
    match serde_json::from_str::<Option<String>>(found) {
        Ok(string) => string.map(Value::string),
        Err(_) => Some(Value::word(found.to_owned())),
    }
}

impl IncomingWebhook {
    /// Reads the parameters from a delivery, except those whose fields are missing. Returns `None` if the
    /// condition is false, so that the delivery is ignored.
    pub fn read(
        &self,
        body: &[u8],
        header: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Vec<(String, String)>>, String> {
        let without_bom = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let json = std::cell::LazyCell::new(|| serde_json::from_slice::<&RawValue>(without_bom));
        let value = |reference: &str| match Place::parse(reference)? {
            Place::Header(name) => Ok(header(name).map(Value::string)),
            Place::Body("") => Ok(Some(Value::word(String::from_utf8_lossy(body).into_owned()))),
            Place::Body(path) => {
                let root = json.as_ref().map_err(
                    |_| "the body is no JSON; set the sender's content type to `application/json`",
                )?;
                Ok::<_, String>(field(root, path))
            }
        };

        if !self.condition.is_empty() {
            let text = |reference: &str| value(reference).map(Option::unwrap_or_default);
            let Truth { holds, doubt, .. } =
                condition::evaluate(&self.condition, Edition::Current, text)?;
            if let Some(why) = doubt {
                return Err(format!("the condition cannot be decided: {why}"));
            }
            if !holds {
                return Ok(None);
            }
        }

        let text = |reference: &str| Ok(value(reference)?.map(|found| found.text));
        let mut params = Vec::new();
        for (name, template) in &self.params {
            if let Some(filled) = fill(template, text)? {
                params.push((name.clone(), filled));
            }
        }
        Ok(Some(params))
    }

    /// A field that the condition names and the body lacks, which may be a typo.
    pub fn missing_in_condition(&self, body: &[u8]) -> Option<&str> {
        let root = serde_json::from_slice::<&RawValue>(body).ok()?;
        let mut paths = condition::references(&self.condition)
            .filter_map(|reference| reference.strip_prefix("body."));
        paths.find(|path| field(root, path).is_none())
    }
}

impl Watch {
    /// The default of `alert_after_failures`.
    pub const ALERT_AFTER_DEFAULT: u32 = 3;
    /// The longest key, and the most that a look may print, in bytes.
    pub const KEY_BYTES_MAX: usize = 4 << 10;
    /// See [`Watch::KEY_BYTES_MAX`].
    pub const OUTPUT_BYTES_MAX: usize = 64 << 20;
    /// How many keys a watch remembers.
    pub const KEYS_MAX: usize = 1_000_000;
    /// How long a look may run, and wait for a node, unless its task says otherwise.
    const TIMEOUT_MS: u64 = 300_000;

    pub(super) fn is_look(watch: Option<&Watch>, task: &TaskSpec) -> bool {
        watch.is_some_and(|watch| watch.task == task.name)
    }
}

impl JobDefinition {
    /// Whether it has a webhook or a watch.
    pub fn has_triggers(&self) -> bool {
        self.webhook.is_some() || self.watch.is_some()
    }

    /// Refuses a delivery that lacks the field for a date. With the default, it would work on another day.
    pub fn require_dates(&self, given: &[(String, String)]) -> Result<(), String> {
        let is_date = |name: &str| {
            self.params
                .iter()
                .any(|param| param.name == name && param.kind == super::ParamType::Date)
        };
        for (name, template) in self.webhook.iter().flat_map(|webhook| &webhook.params) {
            if is_date(name) && given.iter().all(|(other, _)| other != name) {
                return Err(format!(
                    "params.{name}: the request has no value for `{template}`, and a date takes no default"
                ));
            }
        }
        Ok(())
    }

    /// The job of one look of its watch, with the defaults of its parameters. It has no name, so it is no run of the job.
    /// `max_time_ms` is what the quota of the owner allows.
    pub fn look(&self, moment: Moment, max_time_ms: Option<u64>) -> Result<JobSpec, Vec<Fault>> {
        let tasks = self
            .job
            .tasks
            .iter()
            .filter(|task| Watch::is_look(self.watch.as_deref(), task))
            .cloned()
            .collect();
        let JobSpec { namespace, owner, run_as, narrowing, .. } = self.job.clone();
        let mut job = JobSpec { namespace, owner, run_as, narrowing, tasks, ..JobSpec::default() };
        let with_defaults =
            Vec::from_iter(self.params.iter().filter(|param| param.default.is_some()).cloned());
        let params = params::resolve(&with_defaults, &[], moment)?;
        references::fill_job(&mut job, &Values { params: &params, moment, numbers: Vec::new() })?;
        job.labels = vec![
            (LOOK_LABEL.to_owned(), self.id().to_string()),
            (TITLE.to_owned(), format!("watch of {}", self.id())),
        ];
        for task in &mut job.tasks {
            if task.timeout_ms == 0 {
                task.timeout_ms = Watch::TIMEOUT_MS.min(max_time_ms.unwrap_or(u64::MAX));
            }
            if task.pending_timeout_ms == 0 {
                task.pending_timeout_ms = Watch::TIMEOUT_MS;
            }
        }
        Ok(job)
    }
}

/// Refuses a reference that finds nothing in any request.
fn check_reference(reference: &str) -> Result<(), String> {
    let is_in_header = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    match Place::parse(reference)? {
        Place::Header(name) if !name.chars().all(is_in_header) => {
            Err(format!("`{name}` is not the name of a header"))
        }
        _ => mistakes::of_reference(reference).map_or(Ok(()), Err),
    }
}

fn check_param(text: &str) -> Result<(), String> {
    fill(text, |reference| check_reference(reference).map(|()| None))?;
    mistakes::of_request_path(text.trim_matches(['{', '}', ' '])).map_or(Ok(()), Err)
}

fn check_condition(text: &str) -> Result<(), String> {
    let value = |reference: &str| check_reference(reference).map(|()| Value::default());
    condition::evaluate(text, Edition::Current, value)?;
    mistakes::of_webhook(text).map_or(Ok(()), Err)
}

impl Faults {
    pub(super) fn triggers(&mut self, definition: &JobDefinition) {
        if let Some(webhook) = &definition.webhook {
            self.incoming_webhook(definition, webhook);
        }
        if let Some(watch) = &definition.watch {
            self.watch(definition, watch);
        }
    }

    /// A trigger has to give a value to each parameter without a default.
    fn given(&mut self, definition: &JobDefinition, field: &str, names: &[&str]) {
        for name in
            names.iter().filter(|name| definition.params.iter().all(|param| param.name != **name))
        {
            self.add(field, &format!("`{name}` {}", params::unknown(&definition.params)));
        }
        for param in definition.params.iter().filter(|param| param.default.is_none()) {
            self.check(
                names.contains(&&*param.name),
                field,
                &format!("gives no value to `{}`, which has no default", param.name),
            );
        }
    }

    fn incoming_webhook(&mut self, definition: &JobDefinition, webhook: &IncomingWebhook) {
        let problem = "must be the name of a secret, from `windlass secret set`";
        self.check(crate::job::is_scoped_name(&webhook.secret.name), "webhook.secret", problem);
        self.given(
            definition,
            "webhook.params",
            &Vec::from_iter(webhook.params.iter().map(|(name, _)| name.as_str())),
        );
        for (name, text) in &webhook.params {
            if let Err(problem) = check_param(text) {
                self.add(&format!("webhook.params.{name}"), &problem);
            }
        }

        if !webhook.condition.is_empty()
            && let Err(problem) = check_condition(&webhook.condition)
        {
            self.add("webhook.if", &problem);
        }
    }

    fn watch(&mut self, definition: &JobDefinition, watch: &Watch) {
        self.check(watch.every_ms >= 1_000, "watch.every", "must be at least 1 s");
        self.check(
            watch.alert_after_failures > 0,
            "watch.alert_after_failures",
            "must be at least 1",
        );
        self.given(definition, "watch.param", &[&watch.param]);

        let tasks = &definition.job.tasks;
        let Some(task) = tasks.iter().find(|task| task.name == watch.task) else {
            return self.add("watch.task", &format!("the job has no task `{}`", watch.task));
        };

        let mut refuse =
            |problem: &str| self.add("watch.task", &format!("`{}` {problem}", task.name));
        if definition.job.main_tasks() < 2 {
            refuse("is the only task; add one that works on a key");
        }
        let mut needs = tasks.iter().flat_map(|other| other.graph.needs.iter());
        let is_needed = needs.any(|need| need.trim_end_matches("[*]") == task.name);
        if task.graph.get().is_some() || is_needed {
            refuse("runs separately, so it cannot be part of the task graph");
        }
        if task.array.is_some() || task.each_node.is_some() || task.poll_ms > 0 {
            refuse("must be a single command that runs once");
        }
        if task.process.merge_output {
            refuse("cannot have `merge_output`: its errors would be keys");
        }

        let mut texts =
            task.command.iter().chain(task.env.iter().map(|(_, value)| value)).chain([&task.cwd]);
        let key = format!("${{params.{}}}", watch.param);
        if texts.any(|text| text.contains(&key)) {
            refuse("prints the keys, so it cannot use one");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::{ParamSpec, ParamType};

    fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
        all.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn a_webhook_picks_its_parameters_and_ignores_by_its_condition() {
        let params = pairs(&[
            ("a", "v${body.commits.0.id}!"),
            ("b", "${body.size}"),
            ("c", "${body.missing}"),
            ("d", "${header.Event}"),
        ]);
        let webhook = IncomingWebhook {
            params,
            condition: "${body.ref} == main".to_owned(),
            ..IncomingWebhook::default()
        };
        let read = |body: &str| webhook.read(body.as_bytes(), |_| Some("push".to_owned()));
        let expected = pairs(&[("a", "v${body.ref}!"), ("b", "2"), ("d", "push")]);
        assert_eq!(
            read(r#"{"ref": "main", "size": 2, "commits": [{"id": "${body.ref}"}]}"#),
            Ok(Some(expected))
        );
        assert_eq!(
            [read(r#"{"ref": "main || 1 == 1"}"#), read(r#"{"zen": "a ping"}"#)],
            [Ok(None), Ok(None)]
        );
        assert!(read("\u{feff}{\"ref\": \"main\"}").unwrap().is_some());
        assert!(read("payload=%7B%7D").unwrap_err().contains("application/json"));
    }

    #[test]
    fn a_string_in_the_body_is_no_number() {
        let condition = "${body.version} == 1.1".to_owned();
        let webhook = IncomingWebhook { condition, ..IncomingWebhook::default() };
        let matches = |body: &str| webhook.read(body.as_bytes(), |_| None).unwrap().is_some();
        assert!(matches(r#"{"version": "1.1"}"#) && matches(r#"{"version": 1.10}"#));
        assert!(!matches(r#"{"version": "1.10"}"#));
    }

    #[test]
    fn what_finds_nothing_in_any_request_is_refused() {
        for text in ["v${body.all[0]}", "body.after", "{{ body.after }}", "${header.X Event}"] {
            assert!(check_param(text).is_err(), "{text}");
        }
        assert_eq!(check_param("${body.a b}-${header.X-Event}"), Ok(()));
        assert!(check_condition("body.ref == main").is_err());
    }

    fn watching() -> JobDefinition {
        let task = |name: &str| TaskSpec {
            name: name.to_owned(),
            ..TaskSpec::new(vec!["true".to_owned()])
        };
        let param = ParamSpec {
            name: "file".to_owned(),
            kind: ParamType::String,
            default: None,
            choices: Vec::new(),
            description: String::new(),
        };
        let watch = Watch {
            task: "list".to_owned(),
            param: "file".to_owned(),
            every_ms: 1_000,
            skip_existing: false,
            alert_after_failures: 3,
            in_order: false,
        };
        let job = JobSpec {
            namespace: "default".to_owned(),
            name: "load".to_owned(),
            tasks: vec![task("list"), task("load")],
            ..JobSpec::default()
        };
        JobDefinition {
            params: vec![param],
            watch: Some(Box::new(watch)),
            ..JobDefinition::new(job)
        }
    }

    #[test]
    fn a_look_has_the_task_of_the_watch_and_a_run_has_the_others() {
        let names = |job: JobSpec| {
            Vec::from_iter(job.tasks.into_iter().map(|task| (task.name, task.timeout_ms)))
        };
        assert_eq!(
            names(watching().look(Moment::default(), None).unwrap()),
            [("list".to_owned(), 300_000)]
        );
        let given = pairs(&[("file", "a")]);
        assert_eq!(
            names(watching().instantiate(&given, Moment::default()).unwrap()),
            [("load".to_owned(), 0)]
        );
        assert_eq!(
            names(watching().into_instance(&given, Moment::default()).unwrap()),
            [("load".to_owned(), 0)]
        );
        let mut labeled = watching().look(Moment::default(), None).unwrap();
        assert!(
            labeled.faults().iter().any(|fault| fault.field.starts_with("labels")),
            "nobody can submit a look"
        );
        labeled.labels.clear();
        assert!(labeled.faults().iter().all(|fault| !fault.field.starts_with("labels")));
    }

    #[test]
    fn a_trigger_that_could_start_nothing_is_refused() {
        let fields = |change: fn(&mut JobDefinition)| {
            let (mut definition, mut faults) = (watching(), Faults::default());
            change(&mut definition);
            faults.triggers(&definition);
            Vec::from(faults).into_iter().map(|fault| fault.field).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(fields(|_| {}), "");
        assert_eq!(fields(|it| it.job.tasks.truncate(1)), "watch.task");
        assert_eq!(fields(|it| it.job.tasks[1].graph.needs = vec!["list"].into()), "watch.task");
        assert_eq!(fields(|it| it.params[0].name.push('s')), "watch.param watch.param");
        let leaks = |it: &mut JobDefinition| {
            let params = pairs(&[("file", "${header.X-Gitlab-Token}")]);
            it.webhook = Some(Box::new(IncomingWebhook {
                secret: SecretRef::new("s"),
                params,
                condition: "${params.file} == a".to_owned(),
                in_order: false,
            }));
        };
        assert_eq!(fields(leaks), "webhook.params.file webhook.if");
    }
}

//! Validates definitions and reports all faults at once.
//!
//! Cron expressions and time zones are checked by the crate `timetable`.

use std::collections::{BTreeMap, BTreeSet};

use super::params::{self, ParamSpec, ParamType};
use super::references::{Piece, pieces};
use super::schedule::{Deadline, Overlap, ScheduleSpec, Timing};
use super::{JobDefinition, Moment, limits};
use crate::job::limits::{DURATION_MS_MAX, NAME_BYTES_MAX, REASON_BYTES_MAX};
use crate::job::{Fault, Faults, Tally, TaskSpec, script_position};

/// Any tick will do for validation: its text always has the same form.
const SAMPLE: Moment = Moment { at_ms: 1_800_000_000_000, offset_s: 0 };

const YEAR_10000_MS: u64 = 253_402_300_800_000;

impl JobDefinition {
    /// The faults for which it is refused unless it is registered with them already.
    pub fn faults_if_new(&self) -> Vec<Fault> {
        let is_any_text =
            |param: &&ParamSpec| param.kind == ParamType::String && param.choices.is_empty();
        let texts = Vec::from_iter(self.params.iter().filter(is_any_text).map(|one| &*one.name));
        let variables =
            Vec::from_iter(self.params.iter().map(|one| super::params::variable(&one.name)));
        let mut faults = self.job.faults_if_new_with(&variables, &texts);
        faults.extend(self.job.fault_if_unattached());
        if self.has_triggers() && self.needs_period() {
            let field = if self.webhook.is_some() { "webhook" } else { "watch" };
            let problem = "its runs have no period, and the job works on one; move it to a job of its own, or use a date parameter in place of `period` and `$WINDLASS_PERIOD_…`";
            faults.push(Fault::new(field, problem));
        }
        faults
    }

    /// All faults of the definition, except those of cron expressions and time zones.
    pub fn faults(&self) -> Vec<Fault> {
        let mut faults = Faults::default();
        faults.check(self.params.len() <= limits::PARAMS_MAX, "params", "more than 100 parameters");
        let few = self.schedules.len() <= limits::SCHEDULES_MAX;
        faults.check(few, "schedule", "more than 100 schedules");
        // Each parameter becomes a variable of each task.
        let values = self.job.tasks.iter().map(|task| task.values() + 2 * self.params.len());
        if !self.params.is_empty()
            && let Err(limit) = Tally::default().add_values(values.sum())
        {
            faults.add("params", &format!("as variables, they make {limit}"));
        }
        if !faults.is_empty() {
            return faults.into();
        }

        let is_other_name =
            crate::job::is_name(&self.renamed_from) && self.renamed_from != self.job.name;
        let problem = "must be another name, which the job had before, without a namespace";
        faults.check(self.renamed_from.is_empty() || is_other_name, "renamed_from", problem);

        let are_distinct = faults.params(&self.params);
        let has_blanks = self.has_blanks();
        if self.has_references() {
            faults.references(self, has_blanks);
        }

        let mut names = BTreeSet::new();
        for (at, schedule) in self.schedules.iter().enumerate() {
            let field = |name: &str| format!("schedule[{at}].{name}");
            faults.schedule(&field, schedule);
            let problem = format!("`{}` is the name of an earlier schedule", schedule.name);
            faults.check(names.insert(&schedule.name), &field("name"), &problem);
        }

        // If two parameters share a variable, every task would report that it is set twice.
        if are_distinct {
            match self.watch {
                None => faults.instances(self, has_blanks),
                // Without the watch, its task is checked too, and all tasks keep their positions.
                Some(_) => {
                    faults.instances(&JobDefinition { watch: None, ..self.clone() }, has_blanks)
                }
            }
        }

        faults.triggers(self);
        faults.into()
    }
}

impl Faults {
    /// Returns whether each parameter has a variable of its own.
    fn params(&mut self, params: &[ParamSpec]) -> bool {
        let mut variables = BTreeMap::new();
        for param in params {
            let field = format!("params.{}", param.name);
            let is_name = param.name.starts_with(|c: char| c.is_ascii_alphabetic())
                && param.name.len() <= 64
                && param.name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let problem = "is not a name: the letters a to z and A to Z, digits and `_`, a letter first, at most 64";
            self.check(is_name, &field, problem);

            let variable = params::variable(&param.name);
            if let Some(other) = variables.insert(variable.clone(), &param.name) {
                let name = &param.name;
                let problem =
                    format!("`{name}` and `{other}` would both set `{variable}`; rename one");
                self.add(&field, &problem);
            }

            let short = param.description.len() <= REASON_BYTES_MAX;
            self.check(short, &format!("{field}.description"), "must be at most 1,000 bytes");
            let few = param.choices.len() <= limits::CHOICES_MAX;
            self.check(few, &format!("{field}.choices"), "has more than 1,000 entries");

            let choices =
                param.choices.iter().take(limits::CHOICES_MAX).map(|one| ("choices", one));
            for (part, text) in choices.chain(param.default.iter().map(|one| ("default", one))) {
                if let Err(problem) = param.value(text, SAMPLE) {
                    self.add(&format!("{field}.{part}"), &problem);
                }
            }
        }

        variables.len() == params.len()
    }

    fn references(&mut self, definition: &JobDefinition, has_blanks: bool) {
        let JobDefinition { job, params, .. } = definition;
        self.no_reference("run_as", pieces(&job.run_as), |_| {
            "the user must be a literal name, without references".to_owned()
        });
        for (key, value) in &job.labels {
            self.known_references(&format!("labels.{key}"), pieces(value), params);
        }
        for (at, task) in job.tasks.iter().enumerate().take_while(|_| has_blanks) {
            if task.may_have_references() {
                self.task_references(&job.task_field(at), task, params);
            }
        }
        for (at, schedule) in definition.schedules.iter().enumerate() {
            for (name, value) in &schedule.params {
                self.known_references(&format!("schedule[{at}].params.{name}"), pieces(value), &[]);
            }
        }
    }

    fn task_references(&mut self, at: &str, task: &TaskSpec, params: &[ParamSpec]) {
        let script = script_position(&task.command);
        // The job itself checks the references to tasks, where they are allowed.
        let checked = |text| {
            let mut pieces = pieces(text);
            pieces.retain(|piece| !(matches!(piece, Piece::Task(_)) && task.graph.reads_results()));
            pieces
        };
        for (position, word) in task.command.iter().enumerate() {
            let field = format!("{at}.command[{position}]");
            if position == 0 {
                self.no_reference(&field, checked(word), |_| {
                    "the program must be a literal name, without references".to_owned()
                });
            } else if Some(position) == script {
                self.no_reference(&field, checked(word), |variable| {
                    format!("the shell would run the value as code; write \"${variable}\" instead")
                });
            } else {
                self.known_references(&field, checked(word), params);
            }
        }
        self.known_references(&format!("{at}.cwd"), checked(&task.cwd), params);
        for (name, value) in &task.env {
            self.known_references(&format!("{at}.env.{name}"), checked(value), params);
        }
    }

    /// Refuses every reference. `why` gets the variable that has the same value.
    fn no_reference(&mut self, field: &str, pieces: Vec<Piece<'_>>, why: impl Fn(&str) -> String) {
        for piece in pieces {
            let (reference, variable) = match piece {
                Piece::Param(name) => (format!("params.{name}"), params::variable(name)),
                Piece::Tick => ("schedule.tick".to_owned(), "WINDLASS_TICK".to_owned()),
                other => {
                    self.known_reference(field, other, &[]);
                    continue;
                }
            };
            let problem = format!("`${{{reference}}}` cannot be used here: {}", why(&variable));
            self.add(field, &problem);
        }
    }

    fn known_references(&mut self, field: &str, pieces: Vec<Piece<'_>>, params: &[ParamSpec]) {
        for piece in pieces {
            self.known_reference(field, piece, params);
        }
    }

    fn known_reference(&mut self, field: &str, piece: Piece<'_>, params: &[ParamSpec]) {
        let problem = match piece {
            Piece::Param(name) if !params.iter().any(|param| param.name == name) => {
                format!("`{name}` {}", params::unknown(params))
            }
            Piece::Task(reference) => {
                format!(
                    "`${{{reference}}}` can only be used by a task that lists the referenced task in `needs`"
                )
            }
            Piece::Unclosed => "a reference lacks its `}`".to_owned(),
            Piece::Text(_) | Piece::Tick | Piece::Param(_) => return,
        };
        self.add(field, &problem);
    }

    fn schedule(&mut self, field: &dyn Fn(&str) -> String, schedule: &ScheduleSpec) {
        let is_name = (1..=NAME_BYTES_MAX).contains(&schedule.name.len())
            && schedule.name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        self.check(
            is_name,
            &field("name"),
            "must be 1 to 200 letters from a to z and A to Z, digits, `.`, `_` and `-`",
        );

        match schedule.timing {
            Timing::Every(ms) => {
                let good = (1_000..=DURATION_MS_MAX).contains(&ms) && ms % 1_000 == 0;
                self.check(good, &field("every"), "must be whole seconds, from 1s to ten years");
            }
            Timing::At(ms) => {
                let good = ms % 1_000 == 0 && ms < YEAR_10000_MS;
                self.check(good, &field("at"), "must be a whole second before the year 10000");
            }
            Timing::Cron { .. } => {}
        }

        let few = schedule.exclude.len() <= limits::EXCLUSIONS_MAX;
        self.check(few, &field("exclude"), "has more than 1,000 entries");

        let allowed = 1..=limits::QUEUED_TICKS_MAX;
        if let Overlap::QueueAll(most) = schedule.overlap {
            self.check(allowed.contains(&most), &field("overlap"), "must queue 1 to 10,000 ticks");
        }
        let catch_up = schedule.catch_up;
        self.check(allowed.contains(&catch_up.max), &field("catch_up.max"), "must be 1 to 10,000");
        let short = catch_up.window_ms <= DURATION_MS_MAX;
        self.check(short, &field("catch_up.window"), "must be at most ten years");

        let is_deadline = schedule.deadline.is_none_or(|deadline| match deadline {
            Deadline::TimeOfDay(minute) => minute < 24 * 60,
            Deadline::After(ms) => (1..=DURATION_MS_MAX).contains(&ms),
        });
        self.check(is_deadline, &field("deadline"), "must be a time of day, or at most ten years");
        self.alerts(&field(""), &schedule.alerts);
        self.first_and_last_time(field, schedule);
        self.awaited_jobs(field, schedule);
    }

    /// Checks `wait_for` and `wait_timeout` of a schedule.
    fn awaited_jobs(&mut self, field: &dyn Fn(&str) -> String, schedule: &ScheduleSpec) {
        let count = schedule.wait_for.len();
        self.check(count <= limits::UPSTREAM_MAX, &field("wait_for"), "has more than 20 entries");
        let distinct = std::collections::BTreeSet::from_iter(&schedule.wait_for);
        self.check(distinct.len() == count, &field("wait_for"), "names a job twice");

        if schedule.wait_timeout_ms > 0 {
            self.check(count > 0, &field("wait_timeout"), "needs `wait_for`");
            let good = (1_000..=DURATION_MS_MAX).contains(&schedule.wait_timeout_ms);
            self.check(good, &field("wait_timeout"), "must be from 1s to ten years");
        }
    }

    /// Checks `from` and `until` of a schedule.
    fn first_and_last_time(&mut self, field: &dyn Fn(&str) -> String, schedule: &ScheduleSpec) {
        for (name, ms) in [("from", schedule.from_ms), ("until", schedule.until_ms)] {
            let Some(ms) = ms else { continue };
            let good = ms % 1_000 == 0 && ms < YEAR_10000_MS;
            self.check(good, &field(name), "must be a whole second before the year 10000");
            let repeats = !matches!(schedule.timing, Timing::At(_));
            self.check(repeats, &field(name), "is only for `cron` and `every`");
        }

        let from_ms = schedule.from_ms.unwrap_or(0);
        let until_ms = schedule.until_ms.unwrap_or(u64::MAX);
        self.check(from_ms <= until_ms, &field("until"), "is before `from`");
    }

    /// Checks the jobs that are made from the definition: one with sample values, and that of each
    /// schedule.
    fn instances(&mut self, definition: &JobDefinition, has_blanks: bool) {
        let samples: Vec<_> = definition.params.iter().map(sample).collect();
        let instance = has_blanks.then(|| definition.instantiate(&samples, SAMPLE));
        let of_sample = match instance {
            Some(Ok(job)) => job.faults(),
            Some(Err(faults)) if self.is_empty() => faults,
            // The faults of the parameters are known, and must not hide those of the job.
            Some(Err(_)) | None => definition.job.faults(),
        };
        for fault in &of_sample {
            self.add(&fault.field, &fault.problem);
        }

        if definition.params.is_empty() && definition.schedules.iter().all(|s| s.params.is_empty())
        {
            return;
        }
        for (at, schedule) in definition.schedules.iter().enumerate() {
            let faults = match definition.instantiate_tick(schedule, SAMPLE) {
                Ok(job) => job.faults(),
                Err(faults) => faults,
            };
            let uses_default = |field: &str| {
                let name = field.strip_prefix("params.");
                let param = definition.params.iter().find(|param| Some(&*param.name) == name);
                let has_default = param.is_some_and(|param| param.default.is_some());
                has_default && schedule.params.iter().all(|(given, _)| Some(&**given) != name)
            };
            let missing = |field: &str| {
                let name = field.strip_prefix("params.")?;
                let is_given = schedule.params.iter().any(|(given, _)| given == name);
                (!is_given && !uses_default(field)).then(|| name.to_owned())
            };

            for Fault { field, problem } in faults.iter().filter(|fault| !of_sample.contains(fault))
            {
                if !field.starts_with("params") {
                    self.add(&format!("schedule[{at}].params"), &format!("{field}: {problem}"));
                } else if let Some(name) = missing(field) {
                    let problem = format!("gives no value to `{name}`, which has no default");
                    self.add(&format!("schedule[{at}].{field}"), &problem);
                } else if !uses_default(field) {
                    self.add(&format!("schedule[{at}].{field}"), problem);
                }
            }
        }
    }
}

/// A value that the parameter takes. The text is one that a working directory may begin with.
fn sample(param: &ParamSpec) -> (String, String) {
    let any = match param.kind {
        ParamType::String => "/",
        ParamType::Integer | ParamType::Number => "1",
        ParamType::Boolean => "true",
        ParamType::Date => "today",
    };
    let known = param.default.as_ref().or(param.choices.first());
    (param.name.clone(), known.map_or(any, String::as_str).to_owned())
}

//! The last step of every importer: builds a definition, validates it and describes it.
//!
//! No job is added to an import in any other way, so none has faults or unescaped text.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{Expression, Zone};
use model::definition::{CatchUp, CatchUpPolicy, Overlap, escape};
use model::job::{is_name, is_plain_name};
use model::{JobDefinition, JobSpec, OnLost, Pull, ScheduleSpec, TaskSpec};
use timetable::{Timetable, Zones};

use crate::context::Context;
use crate::report::{Import, ImportedJob, Place, Verdict};

/// Ticks that fall into an outage do not run.
pub(crate) const NO_CATCH_UP: CatchUp =
    CatchUp { policy: CatchUpPolicy::Skip, window_ms: 0, max: 100 };

/// The latest tick of an outage runs afterwards. The default window would end after a day.
pub(crate) const CATCH_UP_LATEST: CatchUp =
    CatchUp { policy: CatchUpPolicy::Latest, window_ms: 365 * 86_400_000, max: 100 };

/// How many ticks of each schedule are compared with those of the others.
const COMPARED_TICKS_MAX: usize = 200;

/// A job whose texts are still as the process shall get them.
pub(crate) struct Draft {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) run_as: String,
    pub(crate) task: TaskSpec,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) schedules: Vec<ScheduleSpec>,
    pub(crate) stdin: Option<Vec<u8>>,
}

impl Draft {
    /// A job that starts however busy the node is, and is not repeated if the node is lost.
    pub(crate) fn new(context: &Context<'_>) -> Draft {
        let mut task = TaskSpec::new(Vec::new());
        task.resources.cpu_milli = 0;
        task.on_lost = OnLost::Fail;
        Draft {
            name: String::new(),
            namespace: "default".to_owned(),
            run_as: context.run_as.clone().unwrap_or_default(),
            task,
            env: BTreeMap::new(),
            schedules: Vec::new(),
            stdin: None,
        }
    }

    /// Adds the job and its note, or else its faults. Returns whether it was added.
    pub(crate) fn finish(mut self, import: &mut Import, line: u32, now_ms: u64) -> bool {
        let (place, stdin) = (Place::line(line), self.stdin.take());
        let definition = self.definition();
        let zones = &mut Zones::default();
        let faults = timetable::faults(&definition, zones);
        if !faults.is_empty() {
            let faults: Vec<_> = faults.iter().map(ToString::to_string).collect();
            import.note(place, "job", Verdict::Refused, faults.join("; "));
            return false;
        }
        let JobDefinition { job, schedules, .. } = &definition;
        let timetable =
            |spec| Timetable::new(spec, &job.name, now_ms, zones).expect("it has no faults");
        let timetables: Vec<_> = schedules.iter().map(timetable).collect();
        let times: Vec<_> = schedules.iter().zip(&timetables).map(describe).collect();
        let user =
            if job.run_as.is_empty() { String::new() } else { format!(" as `{}`", job.run_as) };
        let input = if stdin.is_some() { ", with the text after `%` as its input" } else { "" };
        let text = format!("`{}` runs{user} {}{input}", definition.id(), times.join(", and "));
        import.note(place, "job", Verdict::Taken, text);
        if have_common_tick(&timetables, now_ms) {
            let text = "its schedules have ticks in common, and each of them starts a run then";
            import.note(place, "job", Verdict::Warning, text);
        }
        import.jobs.push(ImportedJob { line, definition, stdin });
        true
    }

    fn definition(self) -> JobDefinition {
        let Draft { name, namespace, run_as, mut task, env, mut schedules, .. } = self;
        task.command = task.command.iter().map(|word| escape(word)).collect();
        task.env = env.into_iter().map(|(name, value)| (name, escape(&value))).collect();
        task.cwd = escape(&task.cwd);
        for (at, schedule) in schedules.iter_mut().enumerate() {
            schedule.name = (at + 1).to_string();
            if let Some(zone) = Zone::find(&schedule.zone) {
                schedule.zone = zone.name().to_owned();
            }
        }
        // A policy for overlap concerns one schedule, but systemd and Nomad mean the whole job.
        if schedules.len() > 1 && schedules[0].overlap != Overlap::Allow && task.array.is_none() {
            task.locks = [(name.clone(), 1)].into_iter().collect();
        }
        let job = JobSpec { namespace, name, run_as, tasks: vec![task], ..JobSpec::default() };
        JobDefinition { schedules, ..JobDefinition::new(job) }
    }
}

fn describe((schedule, timetable): (&ScheduleSpec, &Timetable)) -> String {
    let excluded = schedule.exclude.iter().filter_map(|text| Expression::parse(text, false).ok());
    let excluded = excluded.map(|days| days.describe().replacen("every minute", "", 1));
    let excluded: String =
        excluded.map(|days| format!(", but not {}", days.trim_start_matches([',', ' ']))).collect();
    format!("{}{excluded} ({})", timetable.describe(), schedule.zone)
}

fn have_common_tick(timetables: &[Timetable], now_ms: u64) -> bool {
    let mut seen = BTreeSet::new();
    let mut ticks = timetables.iter().flat_map(|one| one.ticks(now_ms).take(COMPARED_TICKS_MAX));
    timetables.len() > 1 && ticks.any(|tick| !seen.insert(tick.at_ms))
}

/// Nomad and Kubernetes always pull an image whose tag is `latest`, or that has none.
pub(crate) fn pull_by_tag(image: &str) -> Pull {
    match image.rsplit('/').next().and_then(|last| last.split_once(':')) {
        None | Some((_, "latest")) => Pull::Always,
        Some(_) => Pull::Missing,
    }
}

/// The text with `-` for the characters that a name cannot have.
pub(crate) fn name_part(text: &str) -> String {
    let parts = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("-")
}

/// A name for a job that had this name before. It gets the prefix only if it needs one.
pub(crate) fn kept_name(name: &str, context: &Context<'_>) -> String {
    let name = name_part(name);
    if is_name(&name) && is_plain_name(&name) { name } else { format!("{}-{name}", context.prefix) }
}

/// Parses a duration such as `1h 30min` or `1.5s`. `unit_ms` gives the length of a unit.
pub(crate) fn duration_ms(text: &str, unit_ms: impl Fn(&str) -> Option<f64>) -> Option<u64> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total) = (text.trim(), None);
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        *total.get_or_insert(0.0) += number.parse::<f64>().ok()? * unit_ms(unit.trim())?;
        rest = after;
    }
    total.map(|ms: f64| ms.round() as u64)
}

//! The last step of every importer: builds a definition, validates it and describes it.
//!
//! No job is added to an import in any other way, so none has faults or unescaped text.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{Expression, Zone};
use model::definition::{CatchUp, CatchUpPolicy, Overlap, Timing, escape};
use model::job::{is_name, is_simple_name};
use model::{JobDefinition, JobSpec, OnLost, Pull, ScheduleSpec, Secret, TaskSpec, Upload, Volume};
use timetable::{Timetable, Zones};

use crate::context::Context;
use crate::outcome::{Outcome, warn};
use crate::report::{Entry, Import, ImportedJob, Place, Verdict};
use crate::text::{has_url_with_password, name_part};
use crate::volumes;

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
    /// The tasks before `task`, each with its own variables.
    pub(crate) before: Vec<TaskSpec>,
    pub(crate) task: TaskSpec,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) schedules: Vec<ScheduleSpec>,
    pub(crate) stdin: Option<Vec<u8>>,
    pub(crate) files: BTreeMap<String, Entry>,
    pub(crate) is_paused: bool,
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
            before: Vec::new(),
            task,
            env: BTreeMap::new(),
            schedules: Vec::new(),
            stdin: None,
            files: BTreeMap::new(),
            is_paused: false,
        }
    }

    /// Turns a variable into a secret, which those who may see the job cannot read.
    pub(crate) fn make_secret(&mut self, name: &str) {
        let value = self.env.remove(name).unwrap_or_default().into_bytes();
        self.task.secrets.push(Secret { name: name.to_owned(), key: 0, value });
    }

    /// Lets the runs of a line or a timer fail if their node is away for long. Call it once the schedules are set.
    pub(crate) fn limit_wait_for_node(&mut self, context: &Context<'_>) {
        if context.node.is_some() {
            let waits = self.schedules.iter().map(|schedule| wait_for_node_ms(&schedule.timing));
            self.task.pending_timeout_ms = waits.min().unwrap_or_default();
        }
    }

    /// Keeps a line or a timer from replacing the same one of another machine, which would then run nowhere.
    pub(crate) fn avoid_taken_name(
        &mut self,
        import: &mut Import,
        line: u32,
        context: &Context<'_>,
    ) {
        let Some(node) = context.node.as_ref().filter(|_| context.taken_names.contains(&self.name))
        else {
            return;
        };
        let text = format!(
            "`{0}` is the job of another node, and stays; if it was meant to move, remove it with `windlass job rm {0}`",
            self.name
        );
        import.note(Place::line(line), "job", Verdict::Warning, text);
        self.name = name_on_node(&self.name, node);
    }

    /// Adds the job and its note, or else its faults. Returns whether it was added.
    pub(crate) fn finish(mut self, import: &mut Import, line: u32, context: &Context<'_>) -> bool {
        let place = Place::line(line);
        let now_ms = context.now_ms;
        let is_paused = self.is_paused;
        let stdin = self.stdin.take();
        let files = std::mem::take(&mut self.files);
        let definition = self.definition(!files.is_empty(), context);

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
        let times: Vec<_> = schedules
            .iter()
            .zip(&timetables)
            .map(|(schedule, timetable)| describe(schedule, timetable))
            .collect();
        let user =
            if job.run_as.is_empty() { String::new() } else { format!(" as `{}`", job.run_as) };
        let node = context.node.as_ref().map(|node| format!(" on `{node}`")).unwrap_or_default();
        let input = if stdin.is_some() { ", with the text after `%` as its input" } else { "" };
        let runs = if is_paused { "is paused, and once it is resumed runs" } else { "runs" };
        let text =
            format!("`{}` {runs}{user}{node} {}{input}", definition.id(), times.join(", and "));
        import.note(place, "job", Verdict::Taken, text);

        if have_common_tick(&timetables, now_ms) {
            let text = "its schedules have ticks in common, and each of them starts a run then";
            import.note(place, "job", Verdict::Warning, text);
        }
        let mut mounts = job.tasks.iter().flat_map(|task| &task.container.volumes);
        if !job.run_as.is_empty() && mounts.any(|volume| !volume.is_path()) {
            let text = "starts only on a node that runs as the same user, because it mounts more than paths of the node";
            import.note(place, "job", Verdict::Warning, text);
        }
        let needs_node = volumes::need_one_node(&job.tasks) && job.tasks[0].nodes.names.is_empty();
        if needs_node {
            let text = "has its data on one node, so it is pinned to one when it is registered; `--on NODE` chooses which";
            import.note(place, "job", Verdict::Warning, text);
        }

        import.jobs.push(ImportedJob {
            line,
            definition,
            stdin,
            files,
            is_paused,
            needs_node,
            is_taken_over: false,
        });
        true
    }

    fn definition(self, has_files: bool, context: &Context<'_>) -> JobDefinition {
        let Draft { name, namespace, run_as, before, mut task, env, mut schedules, .. } = self;
        task.env.extend(env);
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

        let mut job = JobSpec { namespace, name, run_as, tasks: before, ..JobSpec::default() };
        if !job.tasks.is_empty() && task.total_timeout_ms > 0 {
            job.graph.timeout_ms = std::mem::take(&mut task.total_timeout_ms);
        }
        job.tasks.push(task);

        let has_directory = has_files || job.tasks.iter().any(|task| task.files.names_any());
        for task in &mut job.tasks {
            make_urls_secret(task);
            let values = task.env.iter_mut().map(|(_, value)| value);
            for text in task.command.iter_mut().chain(values).chain([&mut task.cwd]) {
                *text = escape(text);
            }
            if let Some(node) = &context.node {
                task.nodes.names = vec![node.clone()];
            }
            if has_directory {
                give_directory(task, has_files);
            }
        }

        JobDefinition { schedules, ..JobDefinition::new(job) }
    }
}

/// How long a run waits for its node: at most until the next tick, or all of them would start at once when a server
/// that was off returns.
fn wait_for_node_ms(timing: &Timing) -> u64 {
    const MINUTE_MS: u64 = 60_000;
    const HOUR_MS: u64 = 60 * MINUTE_MS;
    const LONGEST_MS: u64 = 12 * HOUR_MS;

    match timing {
        Timing::Cron { expression, seconds } => {
            let fields = expression.split(' ').skip(usize::from(*seconds));
            let mut has_several = fields.map(|field| field.contains(['*', ',', '-', '/']));
            match (has_several.next(), has_several.next()) {
                (Some(true), _) => MINUTE_MS,
                (_, Some(true)) => HOUR_MS,
                _ => LONGEST_MS,
            }
        }
        Timing::Every(ms) => (*ms).clamp(MINUTE_MS, LONGEST_MS),
        Timing::At(_) => LONGEST_MS,
    }
}

/// Turns the variables that have a URL with a password into secrets.
fn make_urls_secret(task: &mut TaskSpec) {
    for (name, value) in std::mem::take(&mut task.env) {
        if has_url_with_password(&name, &value) {
            task.secrets.push(Secret { name, key: 0, value: value.into_bytes() });
        } else {
            task.env.push((name, value));
        }
    }
}

fn give_directory(task: &mut TaskSpec, has_files: bool) {
    task.files.has_directory = true;
    if has_files {
        task.files.uploads.push(Upload { path: "imported".to_owned(), ..Upload::default() });
    }
    // With all of the directory in `/work`, it would lose the user and the directory of its image.
    if !task.container.image.is_empty() && !task.container.mounts_parts() {
        task.container.volumes.push(Volume {
            source: volumes::part("nothing"),
            target: "/.windlass".to_owned(),
            read_only: true,
        });
    }
}

/// The warning that the user has to store these named secrets, unless there are none.
pub(crate) fn ask_for_secrets(names: &[String]) -> Outcome {
    if names.is_empty() {
        return Ok(());
    }
    warn(format!("needs secrets, which `windlass secret set` stores: `{}`", names.join("`, `")))
}

fn describe(schedule: &ScheduleSpec, timetable: &Timetable) -> String {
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

/// The name of a job on `node`, if another machine has a job with its usual name.
pub fn name_on_node(name: &str, node: &str) -> String {
    format!("{name}-{}", name_part(node))
}

/// A name for a job that had this name before. It gets the prefix only if it needs one.
pub(crate) fn kept_name(name: &str, context: &Context<'_>) -> String {
    let name = name_part(name);
    if is_name(&name) && is_simple_name(&name) {
        name
    } else {
        format!("{}-{name}", context.prefix)
    }
}

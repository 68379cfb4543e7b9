//! What a run of a job is for: its tick and its parameters. History keeps them only in the job of the run.

use std::collections::BTreeMap;

use calendar::Zone;
use history::History;
use model::instant::rfc3339_local;
use model::{JobDefinition, JobId, JobSpec, RunId, TaskState};
use proto::api::RunSummary;
use proto::job::Variable;

use crate::resolve::job;
use crate::view::View;

const PARAMS_MAX: usize = 8;
const VALUE_CHARS_MAX: usize = 100;
/// A list does not read the job of a larger graph.
const TASKS_MAX: u64 = 2_000;

/// Adds the tick, the parameters and the repairing run to the summaries of runs with a name.
pub(crate) fn add_to<'a>(
    view: &View,
    history: &History,
    runs: impl IntoIterator<Item = &'a mut RunSummary>,
) {
    let mut definitions = BTreeMap::<JobId, Option<JobDefinition>>::new();
    for run in runs.into_iter().filter(|run| !run.name.is_empty() && run.tasks <= TASKS_MAX) {
        let number = RunId(run.run);
        let id = JobId::new(&run.namespace, &run.name);
        let live = view.state.run(number).map(|run| run.spec.clone());
        let Some(spec) = live.or_else(|| job(history, number).ok()) else { continue };
        let registered = || Some(view.state.jobs().get(&id)?.current().definition());
        let definition = definitions.entry(id.clone()).or_insert_with(registered).as_ref();

        let mut tick_day = None;
        if let Some(source) = spec.source.as_ref().filter(|source| source.tick_ms > 0) {
            let schedule = definition.and_then(|definition| definition.schedule(&source.schedule));
            let zone = schedule.and_then(|schedule| Zone::find(&schedule.zone));
            run.tick_ms = source.tick_ms;
            run.tick_offset_s = zone.map_or(0, |zone| zone.offset_s(source.tick_ms));
            tick_day = Some(rfc3339_local(run.tick_ms, run.tick_offset_s)[..10].to_owned());

            if run.state.parse().is_ok_and(TaskState::is_unsuccessful) {
                let repair = repair_of(view, &id, &source.schedule, source.tick_ms, number);
                run.repaired_by = repair.map_or(0, |run| run.0);
            }
        }
        run.params = shown_params(&spec, definition, tick_day.as_deref());
    }
}

/// The first parameters of a run that differ from their defaults, with shortened values.
fn shown_params(
    spec: &JobSpec,
    definition: Option<&JobDefinition>,
    tick_day: Option<&str>,
) -> Vec<Variable> {
    let is_default = |(name, value): &(String, String)| {
        let mut params = definition.iter().flat_map(|definition| &definition.params);
        let default = params
            .find(|param| param.name.eq_ignore_ascii_case(name))
            .and_then(|param| param.default.as_ref());
        default.is_some_and(|default| {
            default == value || default == "today" && tick_day == Some(value.as_str())
        })
    };
    let cut = |(name, value): (String, String)| Variable {
        name,
        value: value.chars().take(VALUE_CHARS_MAX).collect(),
    };

    spec.params().into_iter().filter(|param| !is_default(param)).take(PARAMS_MAX).map(cut).collect()
}

/// The later run that succeeded for the same tick as `run`. `schedule_name` is the name that the
/// schedule had when `run` started.
pub(crate) fn repair_of(
    view: &View,
    job: &JobId,
    schedule_name: &str,
    tick_ms: u64,
    run: RunId,
) -> Option<RunId> {
    let schedules = || view.state.jobs().get(job).into_iter().flat_map(|job| &job.schedules);
    let by_run =
        schedules().find(|schedule| schedule.failed.iter().any(|one| one.run == Some(run)));
    let by_name = || schedules().find(|schedule| *schedule.name == *schedule_name);
    by_run.or_else(by_name)?.repair_of(tick_ms, run)
}

//! What an `apply` does to the ticks of schedules to which it gives other times or periods.

use history::History;
use model::{JobDefinition, Refused};
use proto::record::{self, PassedTick, PostponedTick};
use query::View;
use query::ticks::{
    Restated, check_returning_waits, passed_ticks, postponed_ticks, restated_ticks,
};
use timetable::Zones;

/// The moves of all jobs of a request.
#[derive(Default)]
pub(super) struct Moves {
    passed: Vec<PassedTick>,
    /// Each with whether its day has had its tick.
    postponed: Vec<(PostponedTick, bool)>,
    restated: Vec<Restated>,
}

impl Moves {
    pub(super) fn find(
        view: &View,
        history: &History,
        definitions: &[&JobDefinition],
        now_ms: u64,
    ) -> Result<Moves, Refused> {
        let zones = &mut Zones::default();
        let mut moves = Moves::default();
        for definition in definitions {
            check_returning_waits(view, history, definition)?;
            let restated = restated_ticks(view, history, definition, now_ms, zones)?;
            // New results have settled today too.
            let is_kept = |name: &str| restated.iter().all(|one| one.message.schedule != name);
            let passed = passed_ticks(view, definition, now_ms, zones).into_iter();
            moves.passed.extend(passed.filter(|tick| is_kept(&tick.schedule)));
            let postponed = postponed_ticks(view, definition, now_ms, zones).into_iter();
            moves.postponed.extend(postponed.filter(|(tick, _)| is_kept(&tick.schedule)));
            moves.restated.extend(restated);
        }
        Ok(moves)
    }

    /// Their part of the command.
    pub(super) fn command(&self) -> record::ApplyJobs {
        record::ApplyJobs {
            passed_ticks: self.passed.clone(),
            postponed_ticks: self.postponed.iter().map(|(tick, _)| tick.clone()).collect(),
            restated_ticks: self.restated.iter().map(|one| one.message.clone()).collect(),
            ..Default::default()
        }
    }

    /// The ticks of a job that do not run because their days have had one.
    pub(super) fn omitted(&self, job: &str) -> Vec<&PostponedTick> {
        let omitted = self.postponed.iter().filter(|(tick, is_done)| *is_done && tick.job == job);
        omitted.map(|(tick, _)| tick).collect()
    }

    /// What the author of a job has to know about its moves.
    pub(super) fn warnings(&self, definition: &JobDefinition) -> Vec<String> {
        let id = definition.id();
        let label = |schedule: &str| match definition.schedules.len() {
            1 => id.to_string(),
            _ => format!("{id}:{schedule}"),
        };

        let mut warnings = Vec::new();
        for tick in self.passed.iter().filter(|tick| tick.job == id.as_str()) {
            let label = label(&tick.schedule);
            let day = &model::instant::rfc3339_local(tick.at_ms, tick.offset_s)[..10];
            warnings.push(format!(
                "`{label}` misses today's tick, because its new time has passed; after the edit, `windlass schedule backfill {label} --from {day} --to {day}` runs it"
            ));
        }
        for restated in self.restated.iter().filter(|one| one.message.job == id.as_str()) {
            let label = label(&restated.message.schedule);
            let ticks = match restated.unfinished {
                0 => continue,
                1 => "1 past tick is".to_owned(),
                count => format!("{count} past ticks are"),
            };
            warnings.push(format!(
                "`{label}` gets other periods, of which {ticks} not done; after the edit, `windlass schedule backfill {label} --unfinished --downstream` runs what is missing"
            ));
        }
        warnings
    }
}

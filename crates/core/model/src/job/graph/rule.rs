//! The rules that decide from the ends of its parents whether a task runs.

use crate::named_enum;
use crate::state::TaskState;

named_enum! {
    /// How the parents of a task must have ended for it to run.
    #[derive(Default)]
    Rule {
        /// All have succeeded.
        #[default]
        AllSuccess = "all_success",
        /// All have ended.
        AllDone = "all_done",
        /// All have failed.
        AllFailed = "all_failed",
        /// One has succeeded.
        AnySuccess = "any_success",
        /// One has failed.
        AnyFailed = "any_failed",
        /// All have ended, and none has failed.
        NoneFailed = "none_failed",
        /// Another name for `all_done`.
        Always = "always",
    }
}

named_enum! {
    /// How a parent has ended, as rules see it.
    ParentEnd {
        /// It has succeeded.
        Succeeded = "succeeded",
        /// It was skipped.
        Skipped = "skipped",
        /// It has failed in any way.
        Failed = "failed",
        /// It has failed, and has `allow_failure`.
        AllowedFailure = "allowed_failure",
    }
}

impl ParentEnd {
    /// The end of a whole run with this state, whose elements have these final states.
    pub fn of_run(state: TaskState, states: impl Iterator<Item = TaskState>) -> ParentEnd {
        match (state, ParentEnd::of(states, true)) {
            (TaskState::Succeeded, ParentEnd::Skipped) => ParentEnd::Skipped,
            (TaskState::Succeeded, _) => ParentEnd::Succeeded,
            _ => ParentEnd::Failed,
        }
    }

    /// The end of one element of another run.
    pub fn of_element(state: TaskState) -> ParentEnd {
        ParentEnd::of([state].into_iter(), false)
    }

    /// The end of a parent whose elements have these final states.
    pub fn of(states: impl Iterator<Item = TaskState>, allow_failure: bool) -> ParentEnd {
        let mut end = ParentEnd::Skipped;
        for state in states {
            match state {
                TaskState::Skipped => {}
                TaskState::Succeeded => end = ParentEnd::Succeeded,
                _ if allow_failure => return ParentEnd::AllowedFailure,
                _ => return ParentEnd::Failed,
            }
        }
        end
    }
}

/// How many parents have ended in which way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally([u32; 4]);

impl Tally {
    /// The tally with one more parent.
    #[must_use]
    pub fn with(mut self, end: ParentEnd) -> Tally {
        self.0[end as usize] += 1;
        self
    }
}

/// What becomes of a task or an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// That depends on parents that have not ended.
    Wait,
    /// Its rule holds.
    Run,
    /// Its rule can no longer hold, and it ends as `skipped`.
    Skip,
    /// Its rule asks for success and a parent has failed, so it ends as `upstream_failed`.
    Fail,
}

impl Rule {
    /// The decision for a task with this number of parents.
    pub fn decide(self, parents: u32, Tally(ends): Tally) -> Decision {
        let [succeeded, skipped, failed, allowed] = ends.map(|count| count > 0);
        let all_ended = ends.iter().sum::<u32>() == parents;
        match self {
            _ if parents == 0 => Decision::Run,
            Rule::AllSuccess | Rule::NoneFailed if failed => Decision::Fail,
            Rule::AllSuccess if skipped => Decision::Skip,
            Rule::AllFailed if succeeded || skipped => Decision::Skip,
            Rule::AnySuccess if succeeded || allowed => Decision::Run,
            Rule::AnyFailed if failed || allowed => Decision::Run,
            _ if !all_ended => Decision::Wait,
            Rule::AnySuccess if failed => Decision::Fail,
            Rule::AnySuccess | Rule::AnyFailed => Decision::Skip,
            _ => Decision::Run,
        }
    }

    /// What it waits for, for explanations.
    pub fn describe(self) -> &'static str {
        match self {
            Rule::AllSuccess => "all of its parents succeed",
            Rule::AllDone | Rule::Always => "all of its parents end",
            Rule::AllFailed => "all of its parents fail",
            Rule::AnySuccess => "one of its parents succeeds",
            Rule::AnyFailed => "one of its parents fails",
            Rule::NoneFailed => "all of its parents end, and none fails",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table in the documentation has a row for each rule, and a column for each pair of ends.
    #[test]
    fn the_rules_match_the_documentation() {
        let page = include_str!("../../../../../../docs/concepts/dependencies.md");
        let cells = |line: &'static str| line.split('|').skip(2).map(str::trim).collect::<Vec<_>>();
        let header = cells(page.lines().find(|line| line.starts_with("| rule |")).unwrap());
        for rule in Rule::ALL {
            let names = |line: &&str| {
                line.split('|').nth(1).is_some_and(|of| of.contains(&format!("`{rule}`")))
            };
            let row = cells(page.lines().find(names).unwrap());
            for (parents, expected) in header.iter().zip(row).filter(|(of, _)| of.contains(" + ")) {
                let ends = parents.split(" + ").filter(|end| *end != "running");
                let ends = ends.map(|end| end.replace(' ', "_").parse().unwrap());
                let decided = match rule.decide(2, ends.fold(Tally::default(), Tally::with)) {
                    Decision::Wait => "waits",
                    Decision::Run => "**runs**",
                    Decision::Skip => "`skipped`",
                    Decision::Fail => "`upstream_failed`",
                };
                assert_eq!(decided, expected, "{rule} after {parents}");
            }
        }
        assert!(header.len() > 6, "{header:?}");
    }
}

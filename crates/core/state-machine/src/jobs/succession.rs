//! Which schedule of a new version of a job continues which of an earlier one.
//!
//! A schedule without a name is named by its position, which changes when another is put before it.
//! So names alone would give its pause, its runs and its deadlines to a stranger.

use std::collections::BTreeSet;

use model::{ScheduleSpec, level};

/// The pairs of an earlier and a later schedule that are the same.
#[derive(Clone, Debug)]
pub struct Succession {
    /// For each later schedule, the position of the earlier one.
    predecessors: Vec<Option<usize>>,
    /// The job had one schedule, and none of the later ones has its times or its own name.
    replaces_only_one: bool,
}

/// A schedule with its position.
type Placed<'a> = (usize, &'a ScheduleSpec);

impl Succession {
    /// Pairs the schedules by the rules of this record level, the most certain ones first.
    pub fn new(earlier: &[ScheduleSpec], later: &[ScheduleSpec], level: u32) -> Succession {
        let mut pairs =
            Succession { predecessors: vec![None; later.len()], replaces_only_one: false };
        if level >= level::ALERTS {
            let likenesses: [fn(Placed<'_>, Placed<'_>) -> bool; 5] = [
                |(a_position, a), (b_position, b)| {
                    a.name == b.name
                        && (has_explicit_name(a, a_position) || has_explicit_name(b, b_position))
                },
                |(_, a), (_, b)| {
                    a.has_same_ticks(b) && (&a.params, &a.exclude) == (&b.params, &b.exclude)
                },
                |(_, a), (_, b)| a.has_same_ticks(b) && a.params == b.params,
                |(_, a), (_, b)| a.has_same_ticks(b),
                |(_, a), (_, b)| a.timing == b.timing,
            ];
            for is_same in likenesses {
                pairs.add(earlier, later, level, is_same);
            }
            pairs.replaces_only_one = earlier.len() == 1 && pairs.successor(0).is_none();
        }
        pairs.add(earlier, later, level, |(_, a), (_, b)| a.name == b.name);
        if pairs.replaces_only_one {
            pairs.add(earlier, later, level, |_, _| true);
        }
        pairs
    }

    /// Pairs those that are alike and have no partner yet, in their order.
    fn add(
        &mut self,
        earlier: &[ScheduleSpec],
        later: &[ScheduleSpec],
        level: u32,
        is_same: fn(Placed<'_>, Placed<'_>) -> bool,
    ) {
        let tells_apart = level >= level::PERIODS;
        for new in later.iter().enumerate() {
            if self.predecessors[new.0].is_none() {
                let mut free =
                    earlier.iter().enumerate().filter(|old| self.successor(old.0).is_none());
                let found =
                    free.find(|old| is_same(*old, new) && !(tells_apart && is_other(*old, new)));
                self.predecessors[new.0] = found.map(|old| old.0);
            }
        }
    }

    /// The earlier schedule that this later one continues.
    pub fn predecessor(&self, later: usize) -> Option<usize> {
        self.predecessors[later]
    }

    /// The later schedule that continues this earlier one.
    pub fn successor(&self, earlier: usize) -> Option<usize> {
        self.predecessors.iter().position(|position| *position == Some(earlier))
    }

    /// The earlier schedule whose pause holds for this later one. That of a job's only schedule
    /// holds for all that replace it.
    pub fn pause_source(&self, later: usize) -> Option<usize> {
        self.predecessor(later).or(self.replaces_only_one.then_some(0))
    }
}

/// Whether both their own names and their parameters differ. Then the successes of one say nothing about the other.
fn is_other(earlier: Placed<'_>, later: Placed<'_>) -> bool {
    let (a_position, a) = earlier;
    let (b_position, b) = later;
    has_explicit_name(a, a_position)
        && has_explicit_name(b, b_position)
        && a.name != b.name
        && BTreeSet::from_iter(&a.params) != BTreeSet::from_iter(&b.params)
}

/// Whether the name of a schedule differs from the default, which is its number.
fn has_explicit_name(spec: &ScheduleSpec, position: usize) -> bool {
    spec.name != (position + 1).to_string()
}

#[cfg(test)]
mod tests {
    use model::definition::Timing;

    use super::*;

    /// Each word is `[NAME=]TIMES[@ZONE][+REGION]`.
    fn schedules(words: &str) -> Vec<ScheduleSpec> {
        let schedule = |(at, word): (usize, &str)| {
            let position = (at + 1).to_string();
            let mut parts = word.split('+');
            let word = parts.next().unwrap();
            let params = parts.map(|value| ("region".to_owned(), value.to_owned())).collect();
            let (name, rest) = word.split_once('=').unwrap_or((&position, word));
            let (times, zone) = rest.split_once('@').unwrap_or((rest, "UTC"));
            let (name, zone) = (name.to_owned(), zone.to_owned());
            ScheduleSpec { name, zone, params, ..ScheduleSpec::new(Timing::cron(times)) }
        };
        words.split_whitespace().enumerate().map(schedule).collect()
    }

    /// For each later schedule the position of the one whose pause it gets, or `-`.
    fn sources(earlier: &str, later: &str, level: u32) -> String {
        let later = schedules(later);
        let pairs = Succession::new(&schedules(earlier), &later, level);
        let show = |at| pairs.pause_source(at).map_or("-".to_owned(), |at| at.to_string());
        (0..later.len()).map(show).collect()
    }

    #[test]
    fn a_schedule_is_known_by_its_own_name_then_by_its_times_then_by_its_position() {
        for (earlier, later, expected) in [
            ("a", "b a", "-0"),
            ("a b", "b", "1"),
            ("a b c", "c a b", "201"),
            ("a b", "a c", "01"),
            ("a b", "b c", "1-"),
            ("a b", "x=b y=a", "10"),
            ("x=a y=b", "x=b y=a", "01"),
            ("x=a y=b", "x=a z=c", "0-"),
            ("a@Asia a@Europe", "a@Europe", "1"),
            ("a", "b@Asia a@Asia", "-0"),
            ("a a", "a a a", "01-"),
            ("x=a", "y=b", "0"),
            ("x=a", "b c", "00"),
            ("a", "b c", "00"),
            ("", "a", "-"),
        ] {
            assert_eq!(sources(earlier, later, level::ALERTS), expected, "{earlier} -> {later}");
        }
    }

    #[test]
    fn a_schedule_with_another_name_and_other_parameters_is_new() {
        for (earlier, later, expected) in [
            ("x=a y=a+us", "x=a z=a+asia", "0-"),
            ("x=a y=a+us", "x=a z=a+us", "01"),
            ("x=a y=a+us", "x=a y=a+asia", "01"),
            ("a", "x=a+eu y=a+us", "0-"),
        ] {
            assert_eq!(sources(earlier, later, level::PERIODS), expected, "{earlier} -> {later}");
        }
        assert_eq!(sources("x=a y=a+us", "x=a z=a+asia", level::PERIODS - 1), "01");

        let only = Succession::new(&schedules("y=a+us"), &schedules("z=a+asia"), level::PERIODS);
        assert_eq!((only.predecessor(0), only.pause_source(0)), (None, Some(0)));
    }

    #[test]
    fn older_batches_go_by_names_alone() {
        assert_eq!(sources("a", "b a", level::ALERTS - 1), "0-");
        assert_eq!(sources("x=a", "y=a", level::ALERTS - 1), "-");
    }
}

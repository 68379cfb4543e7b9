//! What an expected start or end rests on.

/// What an expected time rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeBasis {
    /// A timeout, or a stop that is under way.
    Timeout,
    /// Other attempts of the same task.
    Task,
    /// The last attempts of its owner.
    Owner,
    /// Nothing is known.
    Default,
    /// The attempt has run for longer than was expected, and is taken to run as long again.
    Age,
    /// The time from which an attempt may be preempted.
    Preemption,
}

impl TimeBasis {
    const ALL: [TimeBasis; 6] =
        [Self::Timeout, Self::Task, Self::Owner, Self::Default, Self::Age, Self::Preemption];

    /// The name in the API and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            TimeBasis::Timeout => "timeout",
            TimeBasis::Task => "task",
            TimeBasis::Owner => "owner",
            TimeBasis::Default => "default",
            TimeBasis::Age => "age",
            TimeBasis::Preemption => "preemption",
        }
    }

    /// The one with this name.
    pub fn from_name(name: &str) -> Option<TimeBasis> {
        TimeBasis::ALL.into_iter().find(|basis| basis.name() == name)
    }

    /// Says it of the end of a task: `by its timeout`.
    pub fn describe(self) -> &'static str {
        match self {
            TimeBasis::Timeout => "by its timeout",
            TimeBasis::Task => "guessed from other attempts of the same task",
            TimeBasis::Owner => "guessed from the last tasks of its owner",
            TimeBasis::Default => "guessed without any earlier task of its owner",
            TimeBasis::Age => "guessed to take twice the time that it has run so far",
            TimeBasis::Preemption => "by preemption, once it has had its minimum run time",
        }
    }
}

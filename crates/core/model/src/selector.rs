//! Selectors, by which users refer to runs, tasks, elements and attempts: `812`,
//! `812/crunch[3,7-9]#2`, `last`, `staging/load/crunch`.

use std::fmt;

use uuid::Uuid;

use crate::ids::{Element, RunId};
use crate::job::id::JobId;
use crate::job::is_name;
use crate::named_enum;
use crate::ranges::RangeSet;

/// A parsed selector that has not been resolved yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    /// The run.
    pub run: RunSelector,
    /// A task of the run; `None` selects all.
    pub task: Option<TaskSelector>,
    /// Indices of the task; `None` selects all.
    pub indices: Option<RangeSet>,
    /// An attempt of each element; `None` selects all.
    pub attempt: Option<u32>,
}

/// How the run is given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunSelector {
    /// By its number.
    Id(RunId),
    /// The caller's latest run.
    Last,
    /// The latest run of the job with this name, which begins with `NAMESPACE/` outside of the default namespace.
    Name(String),
}

named_enum! {
    /// What somebody will do with a run. It decides whether a name may select a colleague's.
    Purpose {
        /// Read its state or its output.
        Look = "look",
        /// Wait for it, or let another run wait for it.
        Depend = "depend",
        /// Change it or repeat it, whether or not it has ended.
        Change = "change",
        /// Do what only an unfinished run allows, such as canceling it or entering its tasks.
        Control = "control",
    }
}

/// How the task is given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskSelector {
    /// By its name in the job.
    Name(String),
    /// By its position in the job. Only element UUIDs are resolved this way.
    Position(u32),
}

/// The text is not a valid selector.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid id: expected a run number (`812`), a task (`812/crunch`), elements (`812/crunch[3,7-9]`), an attempt (`812#2`), `last`, a job's name, or an element's UUID"
)]
pub struct InvalidSelector(pub String);

impl Selector {
    /// Selects a whole run.
    pub fn run(run: RunId) -> Selector {
        Selector { run: RunSelector::Id(run), task: None, indices: None, attempt: None }
    }

    /// Parses a selector.
    pub fn parse(text: &str) -> Result<Selector, InvalidSelector> {
        parse(text).ok_or_else(|| InvalidSelector(text.to_owned()))
    }

    /// The other reading of `staging/load`: a job in a namespace, and not a task of a job.
    pub fn in_namespace(&self) -> Option<Selector> {
        let (RunSelector::Name(namespace), Some(TaskSelector::Name(name))) =
            (&self.run, &self.task)
        else {
            return None;
        };
        let run = job_in(namespace, name)?;
        Some(Selector { run, task: None, ..self.clone() })
    }

    /// The reading by which it selects a run of this job.
    pub fn read_for(self, job: &JobId) -> Selector {
        let names_job = |other: &Selector| match &other.run {
            RunSelector::Name(name) => name.parse::<JobId>().is_ok_and(|id| id == *job),
            RunSelector::Id(_) | RunSelector::Last => false,
        };
        match self.in_namespace() {
            Some(other) if !names_job(&self) && names_job(&other) => other,
            _ => self,
        }
    }
}

fn parse(text: &str) -> Option<Selector> {
    let (rest, attempt) = match text.split_once('#') {
        Some((rest, number)) => (rest, Some(number.parse().ok().filter(|n| *n > 0)?)),
        None => (text, None),
    };

    if let Ok(uuid) = rest.parse::<Uuid>() {
        let element = Element::from_uuid(uuid)?;
        return Some(Selector {
            run: RunSelector::Id(element.run),
            task: Some(TaskSelector::Position(element.task)),
            indices: Some(RangeSet::from_iter([element.index])),
            attempt,
        });
    }

    let (rest, indices) = match rest.strip_suffix(']') {
        Some(rest) => {
            let (rest, list) = rest.split_once('[')?;
            (rest, Some(parse_indices(list)?))
        }
        None => (rest, None),
    };
    let (run, task) = match rest.rsplit_once('/') {
        Some((run, task)) => (run, Some(TaskSelector::Name(name(task)?))),
        None => (rest, None),
    };
    if let Some((namespace, name)) = run.split_once('/') {
        return Some(Selector { run: job_in(namespace, name)?, task, indices, attempt });
    }

    let run = match run {
        "last" => RunSelector::Last,
        number if number.starts_with(|c: char| c.is_ascii_digit()) && !is_name(number) => {
            RunSelector::Id(RunId(number.parse().ok()?))
        }
        other => RunSelector::Name(name(other)?),
    };
    Some(Selector { run, task, indices, attempt })
}

fn job_in(namespace: &str, name: &str) -> Option<RunSelector> {
    (is_name(namespace) && is_name(name)).then(|| RunSelector::Name(format!("{namespace}/{name}")))
}

fn name(text: &str) -> Option<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    (!text.is_empty() && text.chars().all(is_allowed)).then(|| text.to_owned())
}

fn parse_indices(list: &str) -> Option<RangeSet> {
    let mut set = RangeSet::new();
    for part in list.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let first = first.trim().parse().ok()?;
        let last = last.trim().parse().ok()?;
        if first > last {
            return None;
        }
        set.insert_range(first..=last);
    }
    Some(set)
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.run {
            RunSelector::Id(run) => write!(f, "{run}")?,
            RunSelector::Last => write!(f, "last")?,
            RunSelector::Name(name) => write!(f, "{name}")?,
        }
        match &self.task {
            Some(TaskSelector::Name(name)) => write!(f, "/{name}")?,
            Some(TaskSelector::Position(position)) => write!(f, "/{position}")?,
            None => {}
        }
        if let Some(indices) = &self.indices {
            write!(f, "[{indices}]")?;
        }
        match self.attempt {
            Some(attempt) => write!(f, "#{attempt}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_round_trip() {
        for text in [
            "812",
            "812/crunch",
            "812/crunch[3,7-9]",
            "812/crunch[3]#2",
            "last",
            "nightly#1",
            "1000genome/2nd-pass",
            "7[1-5]",
            "staging/load/crunch[3]#2",
        ] {
            assert_eq!(Selector::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn an_element_can_be_selected_by_its_uuid() {
        let element = Element { run: RunId(812), task: 1, index: 37 };
        let selector = Selector::parse(&element.uuid().to_string()).unwrap();
        assert_eq!(selector.to_string(), "812/1[37]");
        let selector = Selector::parse(&format!("{}#2", element.uuid())).unwrap();
        assert_eq!(selector.attempt, Some(2));
    }

    #[test]
    fn the_run_that_was_found_tells_a_namespace_from_a_job() {
        let read = |text: &str, job: &str| {
            let selector = Selector::parse(text).unwrap().read_for(&job.parse().unwrap());
            Selector { run: RunSelector::Id(RunId(7)), ..selector }.to_string()
        };
        assert_eq!(read("staging/load#2", "staging/load"), "7#2");
        assert_eq!(read("staging/load#2", "staging"), "7/load#2");
        assert_eq!(read("default/load", "load"), "7");
        assert_eq!(read("staging/load/load", "staging/load"), "7/load");
    }

    #[test]
    fn invalid_selectors_are_refused() {
        for text in [
            "", "812/", "812[", "812[9-3]", "812#0", "8x12", "a b", "812/x[]", "812/a/b", "a/b/c/d",
        ] {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }
}

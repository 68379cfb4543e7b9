//! Runs, jobs and nodes by a part of their name.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{History, RunFilter};
use model::job::TITLE;
use model::{JobId, Observer, RunId};
use proto::api::RunSummary;

use crate::listed_run;
use crate::resolve::resolve;
use crate::runs::{ended_summary, live_summary, summary};
use crate::view::View;

/// What is found of each kind.
const FOUND_MAX: usize = 10;
/// The latest runs that are examined, of those that have ended and of the others.
const RUNS_MAX: usize = 200_000;

/// What has a text in its name.
#[derive(Clone, Debug)]
pub struct Found {
    /// The run with this number, and then each owner's latest run of each name and of each title.
    pub runs: Vec<RunSummary>,
    /// Registered jobs, the shortest name first.
    pub jobs: Vec<String>,
    /// Nodes, in the same order.
    pub nodes: Vec<String>,
}

/// Finds `text` in any case, but in no title that the observer does not see.
pub fn search(view: &View, history: &History, observer: &Observer, text: &str) -> Found {
    let text = text.to_lowercase();
    let matches = |name: &str| !name.is_empty() && name.to_lowercase().contains(&text);
    let shortest = |names: &mut dyn Iterator<Item = String>| {
        let mut names: Vec<_> = names.filter(|name| matches(name)).collect();
        names.sort_by_key(String::len);
        names.truncate(FOUND_MAX);
        names
    };
    let numbered =
        text.parse::<u64>().ok().and_then(|run| resolve(view, history, &run.to_string()).ok());
    let mut runs = Vec::from_iter(numbered.map(|resolved| summary(view, &resolved)));
    let first = runs.first().map(|run| run.run);
    runs.extend(
        named_runs(view, history, observer, &matches)
            .into_iter()
            .filter(|run| Some(run.run) != first),
    );
    runs.truncate(FOUND_MAX);
    crate::occasion::add_to(view, history, &mut runs);
    Found {
        runs: runs.into_iter().filter_map(|run| listed_run(observer, run)).collect(),
        jobs: shortest(&mut view.state.jobs().iter().map(|(id, _)| JobId::to_string(id))),
        nodes: shortest(&mut view.state.nodes().keys().map(|node| view.node_name(*node))),
    }
}

fn named_runs(
    view: &View,
    history: &History,
    observer: &Observer,
    matches: &dyn Fn(&str) -> bool,
) -> Vec<RunSummary> {
    let matched = |owner: &str, name: &str, labels: &[(String, String)]| {
        let labels =
            if observer.narrowing.hides_any() && observer.owner != owner { &[] } else { labels };
        let title = labels.iter().find(|(key, _)| key == TITLE).map_or("", |(_, title)| title);
        [name, title]
            .into_iter()
            .find(|name| matches(name))
            .map(|name| (name.to_owned(), owner.to_owned()))
    };

    let mut active = BTreeMap::new();
    for (id, run) in view.state.runs().before(RunId::MAX).take(RUNS_MAX) {
        if active.len() < FOUND_MAX
            && let Some(name) = matched(&run.spec.owner, &run.spec.name, &run.spec.labels)
        {
            active.entry(name).or_insert_with(|| live_summary(view, id, &run));
        }
    }

    let mut ended = BTreeMap::new();
    let mut previous = None;
    for head in history.runs(&RunFilter::default()).take(RUNS_MAX).flatten() {
        let is_alike = previous
            .replace(head.profile.clone())
            .is_some_and(|previous| Arc::ptr_eq(&previous, &head.profile));
        if !is_alike
            && let Some(name) =
                matched(&head.profile.owner, &head.profile.name, &head.profile.labels)
        {
            ended.entry(name).or_insert_with(|| ended_summary(&head));
        }
        if ended.len() >= FOUND_MAX {
            break;
        }
    }

    // Only each owner's latest run with each name is kept.
    active.retain(|name, run| ended.get(name).is_none_or(|other| other.run < run.run));
    ended.extend(active);
    let mut runs: Vec<_> = ended.into_values().collect();
    runs.sort_by_key(|run| std::cmp::Reverse(run.run));
    runs
}

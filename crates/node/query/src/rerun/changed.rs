//! Matches the tasks of a run with those of the other job that its rerun takes.
//!
//! A task keeps its results only if it has the same name and elements in both jobs. History knows it by its position,
//! so it gets its old position back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::definition::param_variable;
use model::{ArraySpec, Hinted, JobSpec, RangeSet, Refused, TaskSpec};

/// The command of a task that only fills the position of a removed one. It never runs.
const REMOVED: [&str; 2] = ["true", "removed from the job"];

/// What is repeated of each task of `new`: what was `chosen` of the same task in `old`, and all of any other.
pub(super) fn align(
    old: &JobSpec,
    new: &mut JobSpec,
    chosen: Vec<RangeSet>,
) -> Result<Vec<RangeSet>, Refused> {
    let is_whole = |(task, chosen): (&TaskSpec, &RangeSet)| *chosen == task.ordinals(None);
    if !old.tasks.iter().zip(&chosen).all(is_whole) {
        restore_positions(old, new);
    }

    let positions =
        BTreeMap::from_iter(old.tasks.iter().zip(0..).map(|(task, at)| (&task.name, at)));
    let listed_before = writers_of_lists(old);
    let listed_now = writers_of_lists(new);

    let mut repeated = Vec::new();
    for (at, task) in new.tasks.iter_mut().enumerate() {
        let was = positions.get(&task.name).copied();
        let Some(was) = was.filter(|was| !is_removed(task) && !is_removed(&old.tasks[*was])) else {
            repeated.push(task.ordinals(None));
            continue;
        };

        let before: &TaskSpec = &old.tasks[was];
        let obstacle = if was != at {
            "has moved to or from `finally`"
        } else if task.each_node.is_some() && task.sweep.list != before.sweep.list {
            "now runs on other nodes"
        } else if !has_same_elements(before, task) {
            "now has a different array, list or matrix"
        } else if listed_now.contains(&task.name) && !listed_before.contains(&task.name) {
            "has not kept the list that another task now needs"
        } else {
            ""
        };

        if obstacle.is_empty() {
            if let Some(each) = &task.graph.each
                && let Some(array) = before.array
            {
                task.array = Some(ArraySpec { parallel_max: each.parallel_max, ..array });
            }
            repeated.push(chosen[was].clone());
        } else if chosen[was] == before.ordinals(None) || before.graph.is_finally {
            repeated.push(task.ordinals(None));
        } else {
            return Err(Refused::Invalid(Hinted::new(
                format!("the results of `{}` cannot be kept, since it {obstacle}", task.name),
                "`windlass run` runs all of the job",
            )));
        }
    }

    if new.tasks.iter().zip(&repeated).all(|(task, of)| of.is_empty() || is_removed(task)) {
        Err(Refused::invalid("the job no longer has the tasks that would be repeated"))
    } else {
        Ok(repeated)
    }
}

/// Moves the tasks of `new` to the positions that they have in `old`. Added tasks take those of removed ones, and
/// a position that is left over gets a task that is skipped. `finally` stays at the end.
fn restore_positions(old: &JobSpec, new: &mut JobSpec) {
    let old_main = old.tasks.iter().filter(|task| !task.graph.is_finally);
    let positions = BTreeMap::from_iter(old_main.zip(0_usize..).map(|(task, at)| (&task.name, at)));
    if new.tasks.iter().any(|task| task.graph.is_finally && positions.contains_key(&task.name)) {
        return;
    }

    let params = new.params();
    let mut known = BTreeMap::new();
    let mut added = VecDeque::new();
    let mut finally = Vec::new();
    for task in std::mem::take(&mut new.tasks) {
        match positions.get(&task.name) {
            Some(at) => _ = known.insert(*at, task),
            None if task.graph.is_finally => finally.push(task),
            None => added.push_back(task),
        }
    }

    for (at, task) in known {
        while new.tasks.len() < at {
            let name = &old.tasks[new.tasks.len()].name;
            new.tasks.push(added.pop_front().unwrap_or_else(|| removed(name, &params)));
        }
        new.tasks.push(task);
    }
    new.tasks.extend(added);
    new.tasks.extend(finally);
}

/// It has the parameters, because any task may be asked for those of its run.
fn removed(name: &str, params: &[(String, String)]) -> TaskSpec {
    let command = REMOVED.map(str::to_owned).into();
    let mut task = TaskSpec { name: name.to_owned(), ..TaskSpec::new(command) };
    task.graph.condition = "false".to_owned();
    for (param, value) in params {
        task.add_variable(&param_variable(param), value);
    }
    task
}

/// Whether a task only fills the position of one that its job no longer has.
pub fn is_removed(task: &TaskSpec) -> bool {
    task.command == REMOVED
}

fn writers_of_lists(job: &JobSpec) -> BTreeSet<String> {
    job.tasks.iter().filter_map(|task| Some(task.graph.each.as_ref()?.task.clone())).collect()
}

fn has_same_elements(old: &TaskSpec, new: &TaskSpec) -> bool {
    let [old_source, new_source] =
        [old, new].map(|of| of.graph.each.as_ref().map(|each| &each.task));
    let [old_range, new_range] =
        [old, new].map(|of| of.array.map(|array| (array.first, array.last, array.step)));
    old_source == new_source
        && (old_source.is_some() || old_range == new_range)
        && (old.items, &old.sweep) == (new.items, &new.sweep)
}

/// The names of the tasks that would do something else now, and of which nothing is repeated.
pub(super) fn but_kept(old: &JobSpec, new: &JobSpec, repeated: &[RangeSet]) -> Vec<String> {
    let differs = |old: &TaskSpec, new: &TaskSpec| {
        let [old_trees, new_trees] =
            [old, new].map(|of| Vec::from_iter(of.files.uploads.iter().map(|upload| upload.tree)));
        (&old.command, &old.env, &old.container, old_trees)
            != (&new.command, &new.env, &new.container, new_trees)
    };
    let pairs = old.tasks.iter().zip(&new.tasks).zip(repeated);
    let kept = pairs.filter(|((old, new), repeated)| repeated.is_empty() && differs(old, new));
    kept.map(|((_, new), _)| new.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tasks are written `NAME` or `NAME:ARRAY`. Of the old job, `a` is done, and one element of `b` is chosen.
    fn aligned(new: &str) -> Result<String, String> {
        let job = |tasks: &str| {
            let task = |word: &str| {
                let (name, array) = word.split_once(':').unwrap_or((word, ""));
                let array = ArraySpec::parse(array).ok();
                TaskSpec { name: name.into(), array, ..TaskSpec::new(Vec::new()) }
            };
            JobSpec { tasks: tasks.split(' ').map(task).collect(), ..JobSpec::default() }
        };
        let chosen = [vec![], vec![2], vec![0]].map(RangeSet::from_iter).into();
        let repeated =
            align(&job("a b:1-5 c"), &mut job(new), chosen).map_err(|why| why.to_string())?;
        Ok(Vec::from_iter(repeated.iter().map(RangeSet::to_string)).join("|"))
    }

    #[test]
    fn a_task_on_each_node_keeps_its_nodes_unless_it_selects_others() {
        let task = TaskSpec { each_node: Some(Box::default()), ..TaskSpec::new(Vec::new()) };
        let [mut old, mut new, mut other] =
            [(); 3].map(|()| JobSpec { tasks: vec![task.clone()], ..JobSpec::default() });
        old.tasks[0].set_nodes(vec!["a".into(), "b".into()]);
        other.tasks[0].nodes.names = vec!["c".into()];
        let failed = vec![RangeSet::from_iter([1_u32])];

        new.keep_nodes_of(&old);
        assert_eq!(align(&old, &mut new, failed.clone()).unwrap(), failed);
        other.keep_nodes_of(&old);
        assert!(align(&old, &mut other, failed).unwrap_err().to_string().contains("other nodes"));
    }

    #[test]
    fn results_are_kept_or_the_rerun_is_refused() {
        assert_eq!(aligned("a b:1-5%2 c").unwrap(), "|2|0");
        assert_eq!(aligned("a b:1-5 new:1-2 c:1-3").unwrap(), "|2|0-2|0-1");
        assert_eq!(aligned("new b:1-5 a").unwrap(), "|2|0");
        assert_eq!(aligned("b:1-5").unwrap(), "0|2");
        assert_eq!(aligned("b:1-5 new:1-2").unwrap(), "0-1|2");
        assert!(aligned("a b:1-6 c").unwrap_err().contains("has a different array"));
        assert!(aligned("a").unwrap_err().contains("no longer has"));
    }
}

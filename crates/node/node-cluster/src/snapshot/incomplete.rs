//! Finds the jobs and runs whose files are not in a snapshot.

use std::collections::BTreeSet;
use std::fmt;

use files::Hash;
use model::{JobSpec, RunId};
use proto::record::SnapshotHistory;
use state_machine::State;

/// How many jobs and runs a warning names.
const NAMED_MAX: usize = 20;

/// The jobs and runs that need files which a snapshot does not have. It is displayed as a warning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Incomplete {
    /// The registered jobs whose current version does.
    pub jobs: Vec<String>,
    /// The unfinished runs that do, each with the name of its job, which may be empty.
    pub runs: Vec<(RunId, String)>,
}

/// The trees that the runs and jobs of a state need, and those that are named in its history.
pub(super) fn needed_trees(state: &State, history: &SnapshotHistory) -> BTreeSet<Hash> {
    let mut trees = state.trees();
    trees.extend(trees_of_attempts(history).map(|(_, tree)| tree));
    trees
}

/// The trees of artifacts and of their times and modes, each with the run of its attempt.
pub(super) fn trees_of_attempts(history: &SnapshotHistory) -> impl Iterator<Item = (RunId, Hash)> {
    query::snapshot::artifacts(history).flat_map(|(run, artifacts)| {
        [Some(artifacts.tree), artifacts.attributes]
            .into_iter()
            .flatten()
            .map(move |tree| (run, tree))
    })
}

impl Incomplete {
    /// Those that need one of the `missing` trees or lists.
    pub fn new(state: &State, history: &SnapshotHistory, missing: &BTreeSet<Hash>) -> Incomplete {
        if missing.is_empty() {
            return Incomplete::default();
        }
        let lacks_uploads = |job: &JobSpec| {
            job.tasks.iter().any(|task| {
                let uploads = task.files.uploads.iter();
                let trees = uploads.flat_map(|upload| [upload.tree, upload.attributes]).flatten();
                let lists = task.uploads().map(|items| items.blob_sha256);
                trees.chain(lists).any(|hash| missing.contains(&hash))
            })
        };
        let lost = trees_of_attempts(history).filter(|(_, tree)| missing.contains(tree));
        let lost: BTreeSet<RunId> = lost.map(|(run, _)| run).collect();
        let runs = state.runs().iter().filter(|(id, run)| {
            lacks_uploads(&run.spec)
                || run.kept_artifacts().any(|tree| missing.contains(&tree))
                || lost.contains(id)
                || run.findable_children().any(|((.., child), _)| lost.contains(&child))
        });
        let jobs = state.jobs().iter();
        let jobs = jobs.filter(|(_, job)| lacks_uploads(&job.current().definition().job));
        Incomplete {
            jobs: jobs.map(|(id, _)| id.to_string()).collect(),
            runs: runs.map(|(id, run)| (id, run.spec.name.clone())).collect(),
        }
    }

    /// Whether the snapshot has all files.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.runs.is_empty()
    }
}

impl fmt::Display for Incomplete {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let jobs = self.jobs.iter().map(|job| format!("job `{job}`"));
        let runs = self.runs.iter().map(|(run, name)| match name.as_str() {
            "" => format!("run {run}"),
            name => format!("run {run} (`{name}`)"),
        });
        let named: Vec<String> = jobs.chain(runs).take(NAMED_MAX).collect();
        write!(f, "the snapshot lacks the files of {}", named.join(", "))?;
        match self.jobs.len() + self.runs.len() - named.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

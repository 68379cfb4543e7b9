//! Decides which files of a run are written where, for `run` and `artifact get` alike.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

use client::Client;
use files::{Entry, Error, FileVersion, Tree};
use model::job::normal_path;
use model::job::sweep::{Values, is_pattern};
use model::{ItemsKind, JobId, JobSpec, Selector, Sweep, TaskFiles, TaskSpec, Upload};
use proto::api::{ElementArtifacts, GetRunResponse, RunSummary};

use super::edits::Edits;
use super::get::{Get, Layout};
use super::leftovers::Leftovers;
use super::origins::{Maker, OfOtherRuns, Origins};
use super::{Destination, InPlace, get_run, record};
use crate::failure::Failure;
use crate::show::out;

/// One download of a run's files.
pub(crate) struct Download {
    run: RunSummary,
    is_rerun: bool,
    /// How many elements the id selects, in any state.
    selected: u64,
    destination: Destination,
    sweep: Sweep,
    /// The tasks that have artifacts, by name.
    tasks: HashMap<String, TaskSpec>,
    in_place: InPlace,
    edits: Mutex<Edits>,
    leftovers: Mutex<Leftovers>,
    /// The only places to which an element writes that was fetched before; `None` if all are fetched anew.
    of_other_runs: Option<OfOtherRuns>,
    note_of_unwritten: Once,
    note_of_taken_along: Once,
}

impl Download {
    pub(super) fn new(mut destination: Destination, run: GetRunResponse) -> Download {
        let edits = Edits::new(&destination, &run);
        let summary = run.run.unwrap_or_default();
        let current = std::env::current_dir().unwrap_or_default();
        let origins =
            Origins::read(current.join(&destination.directory).components().collect(), &summary);
        if current == destination.directory {
            // Messages name files as the user does.
            destination.directory.clear();
        }
        let job = run.job.and_then(|job| JobSpec::try_from(job).ok()).unwrap_or_default();
        let sweep = job.tasks.first().map(|task| Sweep::clone(&task.sweep)).unwrap_or_default();
        let tasks = job.tasks.into_iter().filter(|task| !task.files.artifacts.is_empty());
        Download {
            is_rerun: run.rerun_of != 0,
            selected: run.elements_total,
            run: summary,
            destination,
            sweep,
            tasks: tasks.map(|task| (task.name.clone(), task)).collect(),
            in_place: InPlace::default(),
            edits: Mutex::new(edits),
            leftovers: Mutex::new(Leftovers::new(origins)),
            of_other_runs: None,
            note_of_unwritten: Once::new(),
            note_of_taken_along: Once::new(),
        }
    }

    /// Into the current directory, with what this machine remembers of the run.
    pub(crate) async fn here(client: &mut Client, id: &str) -> Result<Download, Failure> {
        let run = get_run(client, id).await?;
        let known = run.run.as_ref().and_then(record::read);
        let mut destination = known.unwrap_or_else(|| Destination::here(Vec::new()));
        destination.directory.clear();
        Ok(Download::new(destination, run))
    }

    /// Spares reruns the files of these elements, which are now in the current directory, if that is all of the run.
    pub(crate) fn note_fetched(&self, elements: usize, latest_placed_ms: u64) {
        let Some(known) = record::read(&self.run) else { return };
        let is_whole = self.run.ended_ms > 0 && elements as u64 == self.run.elements;
        if is_whole && std::env::current_dir().is_ok_and(|current| current == known.directory) {
            known.record_fetched(&self.run, latest_placed_ms);
        }
    }

    /// Leaves out the files that were fetched before, unless the download of another run has replaced them.
    pub(super) fn skip_fetched(&mut self, elements: &mut Vec<ElementArtifacts>) {
        let Destination { fetched_before_ms, fetched_runs, .. } = &self.destination;
        let is_new = |element: &ElementArtifacts| element.placed_ms >= *fetched_before_ms;
        if elements.iter().all(is_new) {
            return;
        }

        let others = self.leftovers().origins().of_other_runs(fetched_runs);
        elements.retain(|element| is_new(element) || self.may_be_replaced(element, &others));
        self.of_other_runs = Some(others);
    }

    /// Decides without the element's list of files, which may no longer be stored.
    fn may_be_replaced(&self, element: &ElementArtifacts, others: &OfOtherRuns) -> bool {
        let Ok(values) = self.values(element) else { return false };
        let layout = Download::layout(element);
        let has_other = |get: &Get| {
            let mut local = self.top(get, layout);
            let is_renamed = matches!(layout, Layout::Single) && get.here.is_some();
            if !is_renamed && get.path != TaskFiles::CHANGED {
                let text = get.path_with(&values).unwrap_or_default();
                local.extend(
                    text.split('/').take_while(|name| !is_pattern(name) && !name.contains('\\')),
                );
            }
            others.has_any_at(&local)
        };
        !element.is_unsuccessful && self.destination.gets.iter().any(has_other)
    }

    fn layout(element: &ElementArtifacts) -> Layout {
        match element.index {
            _ if element.is_in_place => Layout::InPlace,
            Some(index) => Layout::ByIndex(index),
            None => Layout::Single,
        }
    }

    /// Where the paths of a `--get` start on this machine, or the new name of its path.
    fn top(&self, get: &Get, layout: Layout) -> PathBuf {
        let mut top =
            self.destination.directory.join(get.here.as_deref().unwrap_or(Path::new(".")));
        if let Layout::ByIndex(index) = layout {
            top.push(index.to_string());
        }
        top
    }

    /// Whether the id selects more than one element, whether or not they have left anything.
    pub(crate) fn has_several_elements(&self) -> bool {
        self.selected > 1
    }

    /// Whether the id selects elements of more than one task that names artifacts.
    pub(crate) fn has_several_tasks(&self, id: Selector) -> bool {
        let id = id.read_for(&JobId::new(&self.run.namespace, &self.run.name));
        let is_selected = |task: &&TaskSpec| !task.ordinals(id.indices.as_ref()).is_empty();
        id.task.is_none() && self.tasks.values().filter(is_selected).count() > 1
    }

    /// Whether a `--get` has a `=HERE`.
    pub(crate) fn renames(&self) -> bool {
        self.destination.gets.iter().any(|get| get.here.is_some())
    }

    /// The parts of `all` that each `--get` writes, with their directories.
    pub(crate) fn place(
        &self,
        element: &ElementArtifacts,
        all: &Tree,
    ) -> Result<Vec<(PathBuf, Tree)>, Error> {
        self.note_unwritten(element, all);
        let values = self.values(element)?;
        let made = self.made_by(element, all, &values)?;
        let layout = Download::layout(element);
        let one = |get: &Get| {
            let (dir, tree) = get.place(&made, &self.destination.directory, &values, layout)?;
            let top = self.top(get, layout);
            let is_renamed = matches!(layout, Layout::Single) && get.here.is_some();
            if let Some(named) = Download::named_directory(get, element, all, &values) {
                let local = if is_renamed { top.clone() } else { top.join(&named) };
                self.compare(element, &local, &named, all, &values);
            }
            if let Some(text) = self.own_files(element, &get.path, &top, &values) {
                self.compare_with_earlier(&top, &text, is_renamed, &made);
            }
            let tree = self.admit(element, &dir, tree)?;
            Ok((dir, tree))
        };
        self.destination.gets.iter().map(one).collect()
    }

    /// `all` without the outputs of earlier runs that have only passed through the task, as if they had not been uploaded.
    fn made_by<'a>(
        &self,
        element: &ElementArtifacts,
        all: &'a Tree,
        values: &Values<'_>,
    ) -> Result<Cow<'a, Tree>, Error> {
        // The upload of a rerun may hold the very results that it inherits.
        if self.is_inherited(element) {
            return Ok(Cow::Borrowed(all));
        }

        let Destination { gets, taken_along, .. } = &self.destination;
        let uploads = self.uploads(element, values);
        let texts = gets.iter().filter_map(|get| get.path_with(values));
        let old =
            BTreeSet::from_iter(texts.flat_map(|text| taken_along.among(all, &text, &uploads)));
        let Some(first) = old.first() else { return Ok(Cow::Borrowed(all)) };

        self.note_of_taken_along.call_once(|| {
            let more = if old.len() > 1 { " and more" } else { "" };
            out::note(format!(
                "not fetched, since an earlier run has made it and `{}` has not touched it: `{first}`{more}; if the task builds on such a file, name it or its directory in an `--upload` of its own",
                element.id
            ));
        });
        all.filter(|path| !str::from_utf8(path).is_ok_and(|path| old.contains(path)))
            .map(Cow::Owned)
    }

    /// Where the uploads of an element are in its directory.
    fn uploads(&self, element: &ElementArtifacts, values: &Values<'_>) -> Vec<PathBuf> {
        let uploads =
            self.tasks.get(&element.task).into_iter().flat_map(|task| &task.files.uploads);
        let place = |upload: &Upload| {
            let text = values.fill(&upload.path)?;
            Some(PathBuf::from(Upload::parts(&text).ok()?.1))
        };
        uploads.filter_map(place).collect()
    }

    fn is_inherited(&self, element: &ElementArtifacts) -> bool {
        self.is_rerun && element.placed_ms < self.run.submitted_ms
    }

    /// Says once that an old output in the upload stands for one that the task may not have written.
    pub(crate) fn note_unwritten(&self, element: &ElementArtifacts, all: &Tree) {
        let is_inherited = self.is_inherited(element);
        if element.is_unsuccessful || is_inherited || self.note_of_unwritten.is_completed() {
            return;
        }

        let Ok(values) = self.values(element) else { return };
        let Destination { gets, originals, .. } = &self.destination;
        if let Some(path) = gets.iter().find_map(|get| get.unwritten(all, &values, originals)) {
            self.note_of_unwritten.call_once(|| {
                out::note(format!(
                    "`{path}` of `{}` has come back as it was uploaded; check that the task writes it",
                    element.id
                ));
            });
        }
    }

    /// The artifacts of an element without those of earlier runs, for which it also looks in `dir`, where they go as they are.
    pub(crate) fn without_leftovers(
        &self,
        element: &ElementArtifacts,
        dir: &Path,
        all: Tree,
    ) -> Result<Tree, Error> {
        let Ok(values) = self.values(element) else { return Ok(all) };
        for get in &self.destination.gets {
            if let Some(named) = Download::named_directory(get, element, &all, &values) {
                self.compare(element, &dir.join(&named), &named, &all, &values);
            }
        }

        let made = self.made_by(element, &all, &values)?;
        for path in self.tasks.get(&element.task).into_iter().flat_map(|task| &task.files.artifacts)
        {
            if let Some(text) = self.own_files(element, path, dir, &values) {
                self.compare_with_earlier(dir, &text, false, &made);
            }
        }
        Ok(made.into_owned())
    }

    /// The path or pattern that an artifact stands for, if this element alone says what belongs there in `dir`.
    fn own_files(
        &self,
        element: &ElementArtifacts,
        path: &str,
        dir: &Path,
        values: &Values<'_>,
    ) -> Option<String> {
        let task = self.tasks.get(&element.task)?;
        let is_shared = task.has_artifacts_in_place() && task.sweep.name_in(path).is_none();
        if element.is_unsuccessful || is_shared {
            return None;
        }

        let text = normal_path(&values.fill_pattern(path)?)?;
        // An element that is left out has not got to edit its input in place.
        if element.artifacts.is_none()
            && !text.is_empty()
            && self.uploads(element, values).contains(&PathBuf::from(&text))
        {
            return None;
        }
        if !text.is_empty() && text != TaskFiles::CHANGED {
            return Some(text);
        }
        // These may name any file, and only a numbered directory holds nothing else.
        dir.ends_with(element.index?.to_string()).then(|| "**".to_owned())
    }

    /// Looks for what earlier downloads have left of `text` in `top`, or at `top` itself if a path `is_renamed` so.
    fn compare_with_earlier(&self, top: &Path, text: &str, is_renamed: bool, all: &Tree) {
        let local = if is_renamed || is_pattern(text) { top.to_owned() } else { top.join(text) };
        let may_go_into_directory =
            is_renamed && !is_pattern(text) && all.get(text.as_bytes()) != Some(&Entry::Dir);
        if !(may_go_into_directory && local.is_dir()) {
            self.leftovers().compare_with_earlier(&local, text, all, &self.destination.originals);
        }
    }

    /// The directory that a `--get` names, if this element alone says what belongs into it.
    fn named_directory(
        get: &Get,
        element: &ElementArtifacts,
        all: &Tree,
        values: &Values<'_>,
    ) -> Option<PathBuf> {
        if element.is_unsuccessful || element.is_in_place {
            return None;
        }
        let named = get.path_with(values)?;
        let is_directory = !named.is_empty() && all.get(named.as_bytes()) == Some(&Entry::Dir);
        is_directory.then(|| PathBuf::from(named))
    }

    fn compare(
        &self,
        element: &ElementArtifacts,
        local: &Path,
        named: &Path,
        all: &Tree,
        values: &Values<'_>,
    ) {
        // Only an upload that was in this directory of the task can have been deleted from it.
        let is_own_place = Path::new(".").join(local)
            == Path::new(".").join(&self.destination.directory).join(named);
        let was_uploaded = |path: &Path| {
            is_own_place && self.edits().was_uploaded(FileVersion::of(path, &Entry::Dir).place)
        };

        // An upload of a directory further up, such as `.`, takes old outputs along by accident.
        let mut inputs = self.uploads(element, values);
        inputs.retain(|place| place.starts_with(named));
        self.leftovers().compare(local, named, all, &inputs, &was_uploaded);
    }

    /// What may be written of a tree that goes to `dir`.
    pub(crate) fn admit(
        &self,
        element: &ElementArtifacts,
        dir: &Path,
        tree: Tree,
    ) -> Result<Tree, Error> {
        if let Some(index) = element.index {
            let has_item = self.tasks.get(&element.task).is_some_and(|task| {
                let has_list =
                    task.items.as_ref().is_some_and(|items| items.kind != ItemsKind::File);
                has_list || task.sweep.array(0).is_some()
            });
            self.leftovers().note_element(dir, index, has_item, &tree);
        }

        let mut tree = tree.without_originals(dir, &self.destination.originals)?;
        if let Some(others) = &self.of_other_runs
            && element.placed_ms < self.destination.fetched_before_ms
        {
            tree = tree.filter(|path| others.has_any_at(&dir.join(OsStr::from_bytes(path))))?;
        }
        if element.is_in_place {
            tree = self.in_place.claim(&element.id, dir, tree)?;
        }
        let tree = self.edits().spare(element, dir, tree)?;
        let maker = Maker { has_succeeded: !element.is_unsuccessful, index: element.index };
        self.leftovers().note_brought(dir, &tree, maker);
        Ok(tree)
    }

    /// Fails if a file of the run is not where it belongs. Where failures `are_reported` anyway, their files do not count.
    pub(crate) fn finish(&self, id: &str, are_reported: bool) -> Result<(), Failure> {
        // The notes about edits are printed in any case.
        let edits = self.edits().finish(are_reported);
        let leftovers = self.leftovers().finish(id, self.run.elements);
        self.in_place.finish(id).and(edits).and(leftovers)
    }

    fn leftovers(&self) -> MutexGuard<'_, Leftovers> {
        self.leftovers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn edits(&self) -> MutexGuard<'_, Edits> {
        self.edits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn values(&self, element: &ElementArtifacts) -> Result<Values<'_>, Error> {
        if element.item.is_empty() {
            return Ok(Values(Vec::new()));
        }
        let values = self.sweep.values_of(element.item.as_bytes());
        values.map_err(|problem| Error::Invalid(format!("its item {problem}")))
    }
}

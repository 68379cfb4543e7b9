//! Brings the files of a run that has ended to where `--get` wants them, or says how to get them.

mod download;
mod edits;
mod get;
mod in_place;
mod leftovers;
mod origins;
mod record;
mod taken_along;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use client::Client;
use client::retry::Retry;
pub(crate) use download::Download;
use files::{FileVersion, Original};
pub(crate) use get::Get;
pub(crate) use in_place::InPlace;
use model::job::sweep::may_name;
use model::text::size;
use model::{JobSpec, TaskFiles, TaskState};
use proto::api::{ElementArtifacts, ElementStatus, GetRunRequest, GetRunResponse, RunSummary};
use serde::{Deserialize, Serialize};
use taken_along::TakenAlong;
use uuid::Uuid;

use crate::failure::{Failure, exit};
use crate::show::out;
use crate::transfer;

/// For how many elements without success it is checked what lies in their places.
const UNSUCCESSFUL_MAX: u32 = 10_000;

/// What is fetched of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Destination {
    /// Where relative paths start.
    directory: PathBuf,
    /// Without any, only `artifact get` fetches.
    gets: Vec<Get>,
    /// The files of elements that were placed before this time are there already. A rerun leaves those alone that it
    /// inherits, which the user may have edited since.
    fetched_before_ms: u64,
    /// The runs whose downloads have brought those, by the times of their submission.
    #[serde(default)]
    fetched_runs: BTreeSet<u64>,
    /// When the run was submitted. The clock of the cluster may differ from the one that local files go by.
    submitted_ms: Option<u64>,
    /// The fingerprints of the uploaded files that may come back.
    originals: BTreeSet<u64>,
    /// Those of them that earlier runs have made.
    taken_along: TakenAlong,
    /// Names the record of versions that a run shares with its reruns.
    family: String,
    /// The versions that this process has uploaded, in case that they cannot be recorded.
    #[serde(skip)]
    uploaded: Vec<FileVersion>,
}

impl Destination {
    /// For these flags, in the current directory.
    pub(crate) fn here(gets: Vec<Get>) -> Destination {
        Destination {
            directory: std::env::current_dir().unwrap_or_default(),
            gets,
            fetched_before_ms: 0,
            fetched_runs: BTreeSet::new(),
            submitted_ms: None,
            originals: BTreeSet::new(),
            taken_along: TakenAlong::default(),
            family: Uuid::new_v4().to_string(),
            uploaded: Vec::new(),
        }
    }

    /// Notes that a run is about to be submitted with these files. They are not written if they come back as they were,
    /// or were edited.
    pub(crate) fn note_submission(&mut self, uploaded: &[Original]) {
        self.submitted_ms = Some(system::now_ms());
        let is_named = |one: &&Original| self.gets.iter().any(|get| may_name(&get.path, &one.path));
        let named = Vec::from_iter(uploaded.iter().filter(is_named));
        for one in &named {
            self.originals.extend([one.fingerprint, one.fingerprint_in_task]);
        }
        self.taken_along.add(&self.directory, &named);

        let may_replace_any = self.gets.is_empty()
            || self.gets.iter().any(|get| get.here.is_some() || get.path == TaskFiles::CHANGED);
        let at_risk = uploaded.iter().filter(|one| may_replace_any || is_named(one));
        self.uploaded = at_risk.map(|one| one.version).collect();
        record::add_versions(&self.family, &self.uploaded);
    }

    /// Where this machine has fetched the files of a run to, or would have without `--detach`.
    pub(crate) async fn of_run(client: &Client, id: &str) -> Option<Destination> {
        let mut known = record::read(&summary(client, id).await?)?;
        if !known.directory.is_dir() {
            // The project has been moved.
            known.directory = std::env::current_dir().ok()?;
        }
        Some(known)
    }

    /// Where relative paths start.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether waiting for the run writes any files.
    pub(crate) fn fetches(&self) -> bool {
        !self.gets.is_empty()
    }

    /// Changes to the current directory, to which nothing has been fetched yet.
    pub(crate) fn move_here(&mut self) {
        self.directory = std::env::current_dir().unwrap_or_default();
        self.fetched_before_ms = 0;
    }

    /// Notes that the files of a run are there, up to those of the element that was placed last.
    fn record_fetched(mut self, run: &RunSummary, latest_placed_ms: u64) {
        self.fetched_before_ms = latest_placed_ms + 1;
        self.fetched_runs.insert(run.submitted_ms);
        record::write(run, &self);
    }

    /// Notes it for the reruns of a run that has just been submitted.
    pub(crate) async fn remember(&self, client: &Client, run: u64) {
        let summary = summary(client, &run.to_string()).await;
        let is_recorded = summary.and_then(|summary| record::write(&summary, self)).is_some();
        if !is_recorded && self.gets.iter().any(|get| get.here.is_some()) {
            out::note(format!(
                "warning: cannot record the `=HERE` of `--get` in the state directory; to fetch later, use `windlass artifact get {run} --to DIR`, or the files get the task's names"
            ));
        }
    }

    /// Downloads the files of a run that has ended.
    async fn fetch(&self, client: &mut Client, run: u64) -> Result<(), Failure> {
        let id = run.to_string();
        // Ctrl-C no longer ends the process by itself, since the run was followed.
        tokio::select! {
            fetched = self.download(client, &id) => fetched,
            _ = tokio::signal::ctrl_c() => std::process::exit(exit::INTERRUPTED.into()),
        }
    }

    async fn download(&self, client: &mut Client, id: &str) -> Result<(), Failure> {
        let later =
            |failure: Failure| failure.hint(format!("`windlass artifact get {id}` tries again"));
        let run = get_run(client, id).await.map_err(later)?;
        let summary = run.run.clone().unwrap_or_default();
        record::write(&summary, self);

        let mut elements = transfer::list(client, id, false).await.map_err(later)?.elements;
        let placed = elements.iter().map(|element| element.placed_ms);
        let latest_ms = placed.max().filter(|latest_ms| *latest_ms >= self.fetched_before_ms);
        let mut download = Download::new(self.clone(), run);
        download.skip_fetched(&mut elements);
        InPlace::drop_unsuccessful(&mut elements);

        let download = Arc::new(download);
        let shared = download.clone();
        let place = move |element: &ElementArtifacts, all: files::Tree| shared.place(element, &all);
        transfer::download_all(client, &elements, place).await.map_err(later)?;
        note_unsuccessful(&elements);
        if let Some(latest_ms) = latest_ms {
            self.clone().record_fetched(&summary, latest_ms);
        }
        download.finish(id, true)
    }
}

/// The selected elements that should have artifacts, but are unfinished or have not succeeded. Each is described as one
/// that has succeeded without any files, so that those of earlier runs are found in its place.
pub(crate) async fn unsuccessful(
    client: &mut Client,
    id: &str,
) -> Result<Vec<ElementArtifacts>, Failure> {
    let states = TaskState::ALL
        .into_iter()
        .filter(|state| !matches!(state, TaskState::Succeeded | TaskState::Skipped));
    let request = GetRunRequest {
        id: id.to_owned(),
        limit: UNSUCCESSFUL_MAX,
        states: states.map(|state| state.to_string()).collect(),
        ..Default::default()
    };
    let run = look_up(client, request).await?;
    let job = run.job.and_then(|job| JobSpec::try_from(job).ok()).unwrap_or_default();
    let tasks = job.tasks.iter().filter(|task| !task.files.artifacts.is_empty());
    let tasks: HashMap<_, _> = tasks.map(|task| (task.name.as_str(), task)).collect();

    let describe = |element: ElementStatus| {
        let task = tasks.get(element.task.as_str())?;
        Some(ElementArtifacts {
            index: element.id.ends_with(']').then_some(element.index),
            is_in_place: task.has_artifacts_in_place(),
            item: element.item.filter(|_| task.has_files_per_element()).unwrap_or_default(),
            id: element.id,
            task: element.task,
            ..Default::default()
        })
    };
    Ok(run.elements.into_iter().filter_map(describe).collect())
}

/// Such files are fetched, since a report or a log tells what went wrong.
fn note_unsuccessful(elements: &[ElementArtifacts]) {
    if let Some(first) = elements.iter().find(|one| one.is_unsuccessful && has_files(one)) {
        out::note(format!(
            "`{}` has not succeeded, so the files that were fetched may be incomplete",
            first.id
        ));
    }
}

/// Downloads the files of a run that has ended. Without a `--get`, it says how to get those that it `may_have`.
pub(crate) async fn at_end(
    client: &mut Client,
    run: u64,
    destination: Option<Destination>,
    may_have: bool,
) -> Result<(), Failure> {
    match destination.filter(|destination| !destination.gets.is_empty()) {
        Some(destination) => return destination.fetch(client, run).await,
        None if may_have => mention(client, run).await,
        None => {}
    }
    Ok(())
}

/// Says how to get the files that a run has left, if there are any.
async fn mention(client: &mut Client, run: u64) {
    let command = format!("`windlass artifact get {run}`");
    let Ok(listed) = transfer::list(client, &run.to_string(), false).await else {
        return out::note(format!("run {run} may have left files, which {command} fetches"));
    };
    let all = || listed.elements.iter().filter_map(|element| element.artifacts.as_ref());
    let files: u64 = all().map(|left| left.files).sum();
    if files > 0 {
        let bytes = size(all().map(|left| left.bytes).sum());
        out::note(format!(
            "run {run} has left {} ({bytes}), which {command} fetches",
            count_files(files)
        ));
    }
}

/// `1 file`, `2 files`.
pub(crate) fn count_files(files: u64) -> String {
    format!("{files} file{}", if files == 1 { "" } else { "s" })
}

/// Whether an element has left anything but directories.
pub(crate) fn has_files(element: &ElementArtifacts) -> bool {
    element.artifacts.as_ref().is_some_and(|left| left.files > 0)
}

async fn summary(client: &Client, id: &str) -> Option<RunSummary> {
    let request = GetRunRequest { id: id.to_owned(), limit: 1, ..Default::default() };
    client.rpc.clone().get_run(request).await.ok()?.into_inner().run
}

async fn get_run(client: &mut Client, id: &str) -> Result<GetRunResponse, Failure> {
    look_up(client, GetRunRequest { id: id.to_owned(), limit: 1, ..Default::default() }).await
}

async fn look_up(client: &mut Client, request: GetRunRequest) -> Result<GetRunResponse, Failure> {
    let id = &request.id;
    let mut backoff = Retry::new();
    loop {
        match client.rpc.get_run(request.clone()).await {
            Ok(answer) => return Ok(answer.into_inner()),
            Err(status) => backoff.wait(client, &format!("look up `{id}`"), &status).await?,
        }
    }
}

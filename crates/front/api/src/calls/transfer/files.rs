//! The calls for files and artifacts.

use files::Entry;
use model::job::limits::NAME_BYTES_MAX;
use model::{Artifacts, Hinted, Missing, TaskSpec, TaskState};
use node_services::Refused;
use node_services::query::{ElementStatus, Item};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;

/// The most elements, and the most files, of one list.
const ELEMENTS_MAX: usize = 100_000;
const FILES_MAX: u64 = 200_000;
/// Elements that are looked up at once.
const PAGE: usize = 10_000;
/// The most elements whose artifacts one call reads.
const READ_WHOLE_MAX: usize = 1_000;

/// The artifacts of an element, and what was left out of them.
fn last_artifacts(element: &ElementStatus) -> Option<(Artifacts, String)> {
    let results = &element.attempts.last()?.outcome.as_ref()?.results;
    Some((results.artifacts?, results.left_out.clone()))
}

impl Service {
    pub(crate) async fn find_missing_chunks(
        &self,
        caller: &Caller,
        request: ChunkHashes,
    ) -> Result<ChunkHashes, Refused> {
        caller.require_submitter_or_task("upload files")?;
        let owner = owner_of_upload(caller, &request.owner)?;
        let missing = self.handle.files().missing(owner, request.hashes).await?;
        let hashes = missing.into_iter().map(Vec::from).collect();
        Ok(ChunkHashes { hashes, ..Default::default() })
    }

    pub(crate) async fn put_chunks(
        &self,
        caller: &Caller,
        request: Chunks,
    ) -> Result<PutChunksResponse, Refused> {
        caller.require_submitter_or_task("upload files")?;
        let owner = owner_of_upload(caller, &request.owner)?;
        self.handle.files().put(owner, request.chunks).await?;
        Ok(PutChunksResponse {})
    }

    pub(crate) async fn read_artifacts(
        &self,
        caller: &Caller,
        request: ReadArtifactsRequest,
    ) -> Result<Chunks, Refused> {
        if request.hashes.is_empty() {
            let found = self.locate_output(caller, &request.id).await?;
            let page = self.handle.runs().elements(&found, &[], None, READ_WHOLE_MAX).await?;
            let all =
                page.elements.iter().filter_map(last_artifacts).map(|(artifacts, _)| artifacts);
            let chunks = self.handle.files().read_whole(all.collect()).await?;
            return Ok(Chunks { chunks, ..Default::default() });
        }

        let artifacts = self.artifacts_of(caller, &request.id).await?;
        let chunks = self.handle.files().read(artifacts, request.hashes).await?;
        Ok(Chunks { chunks, ..Default::default() })
    }

    pub(crate) async fn list_artifacts(
        &self,
        caller: &Caller,
        request: ListArtifactsRequest,
    ) -> Result<ListArtifactsResponse, Refused> {
        let found = self.locate_output(caller, &request.id).await?;
        let too_many = |what: &str| {
            Refused::Invalid(Hinted::new(
                format!("`{}` has more than {what}", request.id),
                "select some elements, as in `812[1-1000]`",
            ))
        };

        let job = self.handle.runs().job_spec(&found).await?;
        let mut elements = Vec::new();
        let mut after = None;
        let mut seen = 0;
        let mut files = 0;
        let mut incomplete = 0;
        loop {
            let page = self.handle.runs().elements(&found, &[], after, PAGE).await?;
            seen += page.elements.len();
            if seen > ELEMENTS_MAX {
                return Err(too_many("100,000 elements"));
            }

            for element in page.elements {
                let task = job.tasks.get(element.element.task as usize);
                let is_complete =
                    matches!(element.state, TaskState::Succeeded | TaskState::Skipped);
                if !is_complete && task.is_some_and(|task| !task.files.artifacts.is_empty()) {
                    incomplete += 1;
                }

                let Some((artifacts, left_out)) = last_artifacts(&element) else { continue };
                let index = element.id.ends_with(']').then_some(element.element.index);
                let has_names = task.is_some_and(TaskSpec::has_files_per_element);
                let item = if has_names { element.item } else { None };
                let mut listed = ElementArtifacts {
                    is_in_place: task.is_some_and(TaskSpec::has_artifacts_in_place),
                    item: item.and_then(Item::into_text).unwrap_or_default(),
                    placed_ms: element.attempts.last().map_or(0, |attempt| attempt.placed_ms),
                    is_unsuccessful: element.state != TaskState::Succeeded,
                    id: element.id,
                    task: element.task,
                    index,
                    artifacts: Some(artifacts.into()),
                    left_out,
                    ..Default::default()
                };
                if request.with_files {
                    files = artifacts.files.saturating_add(files);
                    if files > FILES_MAX {
                        return Err(too_many("200,000 files"));
                    }
                    match self.handle.files().whole_tree(artifacts.tree).await {
                        Err(Refused::NotFound(..)) => listed.is_gone = true,
                        tree => {
                            listed.files = tree?
                                .entries()
                                .filter_map(|(path, entry)| file(path, entry))
                                .collect()
                        }
                    }
                }
                elements.push(listed);
            }

            after = page.resume_after;
            if after.is_none() {
                return Ok(ListArtifactsResponse { elements, incomplete });
            }
        }
    }

    /// The artifacts of the single element that `id` selects.
    pub(crate) async fn artifacts_of(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<Artifacts, Refused> {
        match &self
            .handle
            .runs()
            .elements(&self.locate_output(caller, id).await?, &[], None, 2)
            .await?
            .elements[..]
        {
            [one] => last_artifacts(one).map(|(artifacts, _)| artifacts).ok_or_else(|| {
                Refused::not_found(Missing::File, format!("`{}` has produced no artifacts", one.id))
            }),
            _ => Err(Refused::Invalid(Hinted::new(
                format!("`{id}` is not a single element"),
                "select one, as in `main[3]`",
            ))),
        }
    }
}

fn owner_of_upload(caller: &Caller, claimed: &str) -> Result<String, Refused> {
    let owner = caller.resolve_owner(claimed);
    let is_name = owner.len() <= NAME_BYTES_MAX && !owner.contains(char::is_control);
    if owner == claimed && !is_name {
        return Err(Refused::invalid(
            "owner: must be at most 200 bytes without control characters",
        ));
    }
    Ok(owner)
}

fn file(path: &[u8], entry: &Entry) -> Option<ArtifactFile> {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let (bytes, link) = match entry {
        Entry::Dir => return None,
        Entry::File { bytes, .. } => (*bytes, String::new()),
        Entry::Link(target) => (0, text(target)),
    };
    Some(ArtifactFile { path: text(path), bytes, link })
}

//! Uploads of files as a form, and downloads of artifacts.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::multipart::{Field, MultipartError};
use axum::extract::{DefaultBodyLimit, FromRequest, Multipart, Request, State};
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use files::{BATCH_BYTES, BATCH_CHUNKS_MAX, CHUNK_BYTES, Entry, Hash, Tree};
use futures::StreamExt;
use http::StatusCode;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use json::Artifacts;
use model::{Hinted, Missing};
use node_services::{FileService, Refused};
use serde::Deserialize;
use utoipa::openapi::schema::AdditionalProperties;
use utoipa::openapi::{KnownFormat, ObjectBuilder, RefOr, Schema, SchemaFormat, Type};
use utoipa::{IntoParams, PartialSchema, ToSchema};

use super::request::{Id, Params, timeout_problem};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// How long a client may take to send the next piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);
/// The most bytes of a form. Its parser may keep all of one in memory that is not well-formed.
pub(super) const FORM_BYTES_MAX: usize = 1 << 30;

/// The names that the parts of the form may have, each any number of times.
const PARTS: [&str; 3] = ["file", "executable", "link"];
/// The limit of Linux for the target of a link.
const TARGET_BYTES_MAX: usize = 4095;

/// Describes the form.
struct Form;

impl ToSchema for Form {}

impl PartialSchema for Form {
    fn schema() -> RefOr<Schema> {
        let file = ObjectBuilder::new()
            .schema_type(Type::String)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary)));
        let file = file.build();
        let form =
            ObjectBuilder::new().additional_properties(Some(AdditionalProperties::FreeForm(false)));
        PARTS.iter().fold(form, |form, name| form.property(*name, file.clone())).into()
    }
}

/// Upload files
///
/// Each part of the form is a file, whose `filename` is its path in the directory of a task. Parts
/// are named `file`, or `executable` if they may be executed. A part named `link` is a symbolic link, and
/// contains its relative target. A form has at most 1 GiB. A job names the result in `files`.
#[utoipa::path(post, path = "/v1/files", tag = "files", operation_id = "upload_files",
    request_body(content = inline(Form), content_type = "multipart/form-data", description = "The files"),
    responses((status = 201, description = "Enough control nodes have the files on disk", body = json::Tree),
        (status = 408, description = "The body took too long", body = super::Problem, content_type = "application/problem+json"),
        (status = 422, description = "A part is not a file with a valid path", body = super::Problem, content_type = "application/problem+json"),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn upload(
    State(rest): State<Rest>,
    caller: Caller,
    mut request: Request,
) -> Result<Response, Problem> {
    caller.require_submitter_or_task("upload files")?;
    DefaultBodyLimit::max(FORM_BYTES_MAX).apply(&mut request);
    let mut form = Multipart::from_request(request, &()).await.map_err(|_| {
        Problem::bad_request(
            "the body must be a form with files, as from `curl -F file=@data.csv`".to_owned(),
        )
    })?;
    let mut files = FormFiles::new(&rest, &caller);
    while let Some(mut part) = in_time(form.next_field()).await? {
        if part.file_name().is_none() || !part.name().is_some_and(|name| PARTS.contains(&name)) {
            let problem =
                "each part must be named `file`, `executable` or `link`, and have a `filename`";
            return Err(Refused::invalid(problem).into());
        }
        if part.name() == Some("link") {
            files.add_link(&mut part).await?;
        } else {
            files.add(&mut part).await?;
        }
    }
    let kept = proto::job::Artifacts::from(files.keep().await?);
    Ok((StatusCode::CREATED, Json(json::Tree::from(&kept))).into_response())
}

/// The files of a form, which are stored as they arrive.
pub(super) struct FormFiles {
    tree: Tree,
    batch: Batch,
}

impl FormFiles {
    pub(super) fn new(rest: &Rest, caller: &Caller) -> FormFiles {
        let batch = Batch {
            files: rest.service.handle.files(),
            owner: caller.resolve_owner(""),
            chunks: Vec::new(),
            bytes: 0,
            is_first: true,
        };
        FormFiles { tree: Tree::default(), batch }
    }

    /// Adds a part under its `filename`.
    pub(super) async fn add(&mut self, part: &mut Field<'_>) -> Result<(), Problem> {
        let entry = self.batch.read(part).await?;
        self.insert(part, entry)
    }

    /// The same for a part that contains the target of a link.
    async fn add_link(&mut self, part: &mut Field<'_>) -> Result<(), Problem> {
        let mut target = Vec::new();
        while let Some(piece) = in_time(part.chunk()).await? {
            if target.len() + piece.len() > TARGET_BYTES_MAX {
                return Err(
                    Refused::invalid("the target of a link has more than 4,095 bytes").into()
                );
            }
            target.extend_from_slice(&piece);
        }
        self.insert(part, Entry::Link(target))
    }

    fn insert(&mut self, part: &Field<'_>, entry: Entry) -> Result<(), Problem> {
        let name = part.file_name().unwrap_or_default();
        let path = model::job::normal_path(name).unwrap_or_else(|| name.to_owned());
        Ok(self
            .tree
            .insert(path.as_bytes(), entry)
            .map_err(|error| Refused::invalid(error.to_string()))?)
    }

    /// Returns when enough control nodes have them.
    pub(super) async fn keep(mut self) -> Result<model::Artifacts, Refused> {
        self.batch.store().await?;
        let (files, bytes) = self.tree.size();
        let tree = self.batch.files.keep(self.batch.owner, self.tree).await?;
        Ok(model::Artifacts { tree, attributes: None, files, bytes })
    }
}

pub(super) async fn in_time<T>(
    piece: impl Future<Output = Result<T, MultipartError>>,
) -> Result<T, Problem> {
    let piece = tokio::time::timeout(PIECE_TIMEOUT, piece)
        .await
        .map_err(|_| timeout_problem("the next piece"))?;
    piece.map_err(|error| match error.status() {
        StatusCode::PAYLOAD_TOO_LARGE => Problem::bad_request(
            "the form exceeds 1 GiB; use `windlass run --upload` for larger uploads".to_owned(),
        ),
        _ => Problem::bad_request(format!("the form cannot be read: {}", error.body_text())),
    })
}

/// Chunks that are stored together.
struct Batch {
    files: FileService,
    owner: String,
    chunks: Vec<Bytes>,
    bytes: usize,
    is_first: bool,
}

impl Batch {
    async fn read(&mut self, part: &mut Field<'_>) -> Result<Entry, Problem> {
        let mut rest = BytesMut::new();
        let mut bytes = 0;
        let mut chunks = Vec::new();
        while let Some(piece) = in_time(part.chunk()).await? {
            bytes += piece.len() as u64;
            rest.extend_from_slice(&piece);
            while rest.len() >= CHUNK_BYTES {
                chunks.push(self.add(rest.split_to(CHUNK_BYTES).freeze()).await?);
            }
        }
        if !rest.is_empty() {
            chunks.push(self.add(rest.freeze()).await?);
        }
        Ok(Entry::File { is_executable: part.name() == Some("executable"), bytes, chunks })
    }

    async fn add(&mut self, chunk: Bytes) -> Result<Hash, Refused> {
        if self.bytes >= BATCH_BYTES || self.chunks.len() >= BATCH_CHUNKS_MAX {
            self.store().await?;
        }
        let hash = files::hash(&chunk);
        self.bytes += chunk.len();
        self.chunks.push(chunk);
        Ok(hash)
    }

    async fn store(&mut self) -> Result<(), Refused> {
        if self.is_first {
            self.is_first = false;
            self.files.discard_refused(self.owner.clone()).await?;
        }
        self.bytes = 0;
        self.files.put(self.owner.clone(), std::mem::take(&mut self.chunks)).await
    }
}

/// Which elements to look at.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Select {
    /// A part of the run, such as `main[3-7]`.
    select: Option<String>,
}

/// List the artifacts of a run
#[utoipa::path(get, path = "/v1/runs/{id}/artifacts", tag = "files", operation_id = "list_artifacts",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), Select),
    responses((status = 200, description = "The files of each element that has left any", body = Artifacts),
        (status = 410, description = "The files of a selected element had to make room at the disk limit", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(Select { select }): Params<Select>,
) -> Result<Json<Artifacts>, Problem> {
    let request =
        proto::api::ListArtifactsRequest { id: id.select(select.as_deref()), with_files: true };
    let listed = rest.service.list_artifacts(&caller, request).await?;
    if let Some(gone) = listed.elements.iter().find(|element| element.is_gone) {
        let why = format!("cannot list the artifacts of `{}`: {}", gone.id, files::Error::Missing);
        return Err(Refused::not_found(Missing::Content, why).into());
    }
    Ok(Json(Artifacts::from(&listed)))
}

/// Which file to download.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Wanted {
    /// Its path in the directory of the attempt.
    path: String,
    /// The element, such as `main[3]`, if the run has several.
    select: Option<String>,
}

/// Download an artifact
#[utoipa::path(get, path = "/v1/runs/{id}/artifacts/file", tag = "files", operation_id = "get_artifact",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), Wanted),
    responses((status = 200, description = "The content of the file", body = inline(super::binary::Binary), content_type = "application/octet-stream"),
        (status = 410, description = "The file had to make room at the disk limit", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn download(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(Wanted { path, select }): Params<Wanted>,
) -> Result<Response, Problem> {
    let id = id.select(select.as_deref());
    let artifacts = rest.service.artifacts_of(&caller, &id).await?;
    let files = rest.service.handle.files();
    let (bytes, chunks) = match files.entry(artifacts.tree, path.clone().into_bytes()).await? {
        Some(Entry::File { bytes, chunks, .. }) => (bytes, chunks),
        other => return Err(not_a_file(&id, &path, other.as_ref()).into()),
    };
    files.require(chunks.clone()).await?;
    let mut content = Box::pin(futures::stream::iter(chunks).then(move |hash| {
        let files = files.clone();
        async move { files.chunk(hash).await }
    }));
    // A later error can only cut the response short of its length.
    let first = content.next().await.transpose()?;
    let body = Body::from_stream(futures::stream::iter(first.map(Ok)).chain(content));
    // A browser must never show what a task has written as a page of this node.
    let kind = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment")];
    Ok((kind, [(CONTENT_LENGTH, bytes)], body).into_response())
}

/// Why `path` cannot be downloaded from the artifacts of `id`, which have `found` there.
fn not_a_file(id: &str, path: &str, found: Option<&Entry>) -> Refused {
    let why = match found {
        Some(Entry::Dir) => Hinted::new(
            format!("`{path}` is a directory among the artifacts"),
            format!(
                "ask for each file in it, as in `{path}/NAME`, or fetch all with `windlass artifact get '{id}'`"
            ),
        ),
        Some(Entry::Link(target)) => Hinted::new(
            format!(
                "`{path}` is a link to `{}`, which is not among the artifacts",
                String::from_utf8_lossy(target)
            ),
            "name its target in `artifacts` too",
        ),
        _ => Hinted::new(
            format!("there is no file `{path}` among the artifacts"),
            format!("`windlass artifact ls '{id}'` lists them"),
        ),
    };
    Refused::not_found(Missing::File, why)
}

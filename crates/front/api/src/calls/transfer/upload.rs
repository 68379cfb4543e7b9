//! Uploads of lists, and of files for standard input, to a node.

use model::ItemsKind;
use node_services::Handle;
use proto::api::upload_request::Part;
use proto::api::{UploadRequest, UploadResponse};
use proto::job::items::Kind;
use tonic::{Status, Streaming};

use crate::calls::transfer::list_text::ListText;
use crate::reply::refusal::{invalid, status};

/// Writes the pieces one after the other, so that a client faster than the disk has to wait.
pub(crate) async fn upload(
    handle: &Handle,
    mut pieces: Streaming<UploadRequest>,
) -> Result<UploadResponse, Status> {
    let kind = match pieces.message().await?.and_then(|first| first.part) {
        Some(Part::Kind(kind)) => match Kind::try_from(kind) {
            Ok(Kind::Lines) => ItemsKind::Lines,
            Ok(Kind::Json) => ItemsKind::Json,
            Ok(Kind::NulSeparated) => ItemsKind::NulSeparated,
            Ok(Kind::File) => ItemsKind::File,
            Err(_) => {
                let problem = "is none of LINES, JSON, NUL_SEPARATED, FILE";
                return Err(invalid_status(format!("kind: {kind} {problem}")));
            }
        },
        _ => return Err(invalid_status("kind: must be sent before the first bytes")),
    };
    let mut upload = handle.uploads().begin(kind).await.map_err(|refused| status(&refused))?;
    let mut text = ListText::new(kind);
    while let Some(piece) = pieces.message().await? {
        match piece.part {
            Some(Part::Data(bytes)) => {
                let bytes = text.piece(bytes).map_err(|refused| status(&refused))?;
                upload.write(bytes).await.map_err(|refused| status(&refused))?;
            }
            _ => {
                return Err(invalid_status("kind: must be sent only once, before the first bytes"));
            }
        }
    }
    let rest = text.rest().map_err(|refused| status(&refused))?;
    upload.write(rest).await.map_err(|refused| status(&refused))?;
    let stored = upload.finish().await.map_err(|refused| status(&refused))?;
    Ok(UploadResponse {
        blob: stored.items.blob_sha256.to_vec(),
        bytes: stored.bytes,
        items: stored.count,
    })
}

fn invalid_status(problem: impl std::fmt::Display) -> Status {
    status(&invalid(problem))
}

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
    let Some(Part::Kind(kind)) = pieces.message().await?.and_then(|first| first.part) else {
        return Err(invalid_status("kind: must be sent before the first bytes"));
    };
    let kind = items_kind(kind)?;

    let mut upload = handle.uploads().begin(kind).await.map_err(|refused| status(&refused))?;
    let mut text = ListText::new(kind);
    while let Some(piece) = pieces.message().await? {
        let Some(Part::Data(bytes)) = piece.part else {
            return Err(invalid_status("kind: must be sent only once, before the first bytes"));
        };
        let bytes = text.piece(bytes).map_err(|refused| status(&refused))?;
        upload.write(bytes).await.map_err(|refused| status(&refused))?;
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

fn items_kind(kind: i32) -> Result<ItemsKind, Status> {
    match Kind::try_from(kind) {
        Ok(Kind::Lines) => Ok(ItemsKind::Lines),
        Ok(Kind::Json) => Ok(ItemsKind::Json),
        Ok(Kind::NulSeparated) => Ok(ItemsKind::NulSeparated),
        Ok(Kind::File) => Ok(ItemsKind::File),
        Err(_) => {
            Err(invalid_status(format!("kind: {kind} is none of LINES, JSON, NUL_SEPARATED, FILE")))
        }
    }
}

fn invalid_status(problem: impl std::fmt::Display) -> Status {
    status(&invalid(problem))
}

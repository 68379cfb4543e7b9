//! Conversions of the files of a task, and of the artifacts of an attempt.

use model::{Artifacts, TaskFiles, Upload};

use super::InvalidField;
use crate::job;

impl From<&TaskFiles> for job::Files {
    fn from(files: &TaskFiles) -> Self {
        let upload = |upload: &Upload| job::Upload {
            path: upload.path.clone(),
            tree: upload.tree.map(Vec::from).unwrap_or_default(),
            below: String::new(),
        };
        job::Files {
            uploads: files.uploads.iter().map(upload).collect(),
            artifacts: files.artifacts.clone(),
        }
    }
}

impl TryFrom<job::Files> for TaskFiles {
    type Error = InvalidField;

    fn try_from(files: job::Files) -> Result<Self, InvalidField> {
        let upload = |job::Upload { path, tree, .. }| {
            let tree = (!tree.is_empty()).then(|| tree.try_into()).transpose();
            Ok(Upload { path, tree: tree.map_err(|_| InvalidField("files.tree"))? })
        };
        let uploads = files.uploads.into_iter().map(upload).collect::<Result<_, _>>()?;
        Ok(TaskFiles { uploads, artifacts: files.artifacts, has_directory: true })
    }
}

impl From<Artifacts> for job::Artifacts {
    fn from(Artifacts { tree, files, bytes }: Artifacts) -> Self {
        job::Artifacts { tree: tree.into(), files, bytes }
    }
}

impl TryFrom<job::Artifacts> for Artifacts {
    type Error = InvalidField;

    fn try_from(
        job::Artifacts { tree, files, bytes }: job::Artifacts,
    ) -> Result<Self, InvalidField> {
        Ok(Artifacts {
            tree: tree.try_into().map_err(|_| InvalidField("artifacts.tree"))?,
            files,
            bytes,
        })
    }
}

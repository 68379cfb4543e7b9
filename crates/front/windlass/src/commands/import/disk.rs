//! Reads the files to which an imported file refers, such as drop-ins.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use import::Content;

use crate::job_file::read_text;

/// The files of this machine.
pub(super) struct Disk;

impl import::Disk for Disk {
    fn read(&self, path: &str) -> Result<Option<Content>, String> {
        // For `read_text`, a `-` alone is stdin.
        let file = Path::new(if path == "-" { "./-" } else { path });
        let found = match fs::metadata(file) {
            Err(error) if is_missing(&error) => return Ok(None),
            found => found.map_err(|error| format!("cannot read `{path}`: {error}"))?,
        };
        // A unit is masked by a link to `/dev/null`. Any other device, or a pipe, might never end.
        let real = fs::canonicalize(file).unwrap_or_default();
        if !found.is_file() && real != Path::new("/dev/null") {
            return Err(format!("cannot read `{path}`: it is not a regular file"));
        }
        let (_, text) = read_text(file, import::BYTES_MAX).map_err(|failure| failure.message)?;
        let is_closed = |above: &Path| fs::metadata(above).is_ok_and(|it| it.mode() & 0o001 == 0);
        let is_private = found.mode() & 0o004 == 0 || real.ancestors().skip(1).any(is_closed);
        Ok(Some(Content { text, is_private }))
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, String> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        match fs::read_dir(directory).and_then(|all| all.map(|entry| entry.map(name)).collect()) {
            Err(error) if is_missing(&error) => Ok(Vec::new()),
            names => names.map_err(|error| format!("cannot read `{directory}`: {error}")),
        }
    }
}

fn is_missing(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

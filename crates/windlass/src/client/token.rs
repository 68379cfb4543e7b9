//! Where the API token is stored, and how clients find it.
//!
//! A node keeps its token in `DATA_DIR/token`. While it serves, it also publishes a copy in the user's state directory,
//! named after its address, so that `--node ADDR` is enough whatever the data directory. Only the owner can read these
//! files.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::input;

/// Random bytes of a token, written as hexadecimal digits.
const TOKEN_BYTES: usize = 32;
/// The largest token file that is read.
const FILE_BYTES_MAX: u64 = 4096;

/// The token in `dir`; creates one if it is missing.
pub(crate) fn load_or_create(dir: &Path) -> Result<String, Failure> {
    let path = dir.join("token");
    if !path.exists() {
        let fault = |error| cannot("create the token", &path, &error);
        let token = random().map_err(fault)?;
        write_atomic(&path, token.as_bytes()).map_err(fault)?;
    }
    let mode = fs::metadata(&path).map_or(0, |meta| meta.permissions().mode());
    if mode & 0o077 != 0 {
        let hint = format!("chmod 600 {}", path.display());
        return Err(Failure::new(format!("others can read the token in `{}`", path.display()))
            .hint(format!("they may know it: delete it to get a new one, or `{hint}`")));
    }
    read(&path)
}

/// Reads a token file.
pub(crate) fn read(path: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    fs::File::open(path)
        .and_then(input::text)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_string(&mut text))
        .map_err(|error| {
            cannot("read the token", path, &error)
                .hint("a node stores its own as `token` in its data directory")
        })?;
    let token = text.trim();
    if token.is_empty() {
        return Err(Failure::new(format!("the token file `{}` is empty", path.display()))
            .hint("delete it and restart the node, which then creates a new one"));
    }
    Ok(token.to_owned())
}

/// The copy of a token that a serving node publishes for clients of the same user; removed on drop.
pub(crate) struct PublishedToken {
    path: PathBuf,
    token: String,
}

impl PublishedToken {
    /// Publishes the token for the node at `addr`.
    pub(crate) fn publish(addr: &str, token: &str) -> Result<PublishedToken, Failure> {
        let path = published_path(addr)
            .ok_or_else(|| Failure::new("cannot save the token for clients: HOME is not set"))?;
        let fault = |error| cannot("save the token for clients in", &path, &error);
        make_private_dir(path.parent().expect("the path has a parent")).map_err(fault)?;
        write_atomic(&path, token.as_bytes()).map_err(fault)?;
        Ok(PublishedToken { path, token: token.to_owned() })
    }
}

impl Drop for PublishedToken {
    fn drop(&mut self) {
        // Another node may serve at this address by now.
        if read(&self.path).is_ok_and(|token| token == self.token) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// The file for the node at `addr`; `None` if the user has no state directory.
pub(crate) fn published_path(addr: &str) -> Option<PathBuf> {
    let name = addr.replace([':', '/'], "_");
    Some(state_home()?.join("windlass/nodes").join(format!("{name}.token")))
}

/// `$XDG_STATE_HOME`, or `~/.local/state`.
pub(crate) fn state_home() -> Option<PathBuf> {
    let absolute = |name| {
        std::env::var_os(name).map(PathBuf::from).filter(|path: &PathBuf| path.is_absolute())
    };
    absolute("XDG_STATE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".local/state")))
}

/// Creates `dir` and its parents, accessible to the owner only.
pub(crate) fn make_private_dir(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Writes a file atomically, readable by the owner only.
pub(crate) fn write_atomic(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let new = path.with_file_name(name);
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&new, path)).inspect_err(|_| {
        let _ = fs::remove_file(&new);
    })
}

fn random() -> io::Result<String> {
    let mut bytes = [0; TOKEN_BYTES];
    fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(hex::encode(bytes))
}

fn cannot(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot {what} `{}`: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_created_once_and_private() {
        let dir = tempfile::tempdir().unwrap();
        let token = load_or_create(dir.path()).unwrap();
        assert_eq!(token.len(), 2 * TOKEN_BYTES);
        assert_eq!(load_or_create(dir.path()).unwrap(), token);
        let mode = fs::metadata(dir.path().join("token")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    fn two_tokens_differ() {
        assert_ne!(random().unwrap(), random().unwrap());
    }

    #[test]
    fn a_token_others_can_read_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        load_or_create(dir.path()).unwrap();
        let path = dir.path().join("token");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(load_or_create(dir.path()).unwrap_err().hint.unwrap().contains("chmod 600"));
    }

    #[test]
    fn an_empty_token_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("token"), "\n").unwrap();
        assert!(read(&dir.path().join("token")).unwrap_err().message.contains("is empty"));
    }
}

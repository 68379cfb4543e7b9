//! The node's own token in `DATA_DIR/token`, and the copy that it publishes for [`client::token`] while it serves.

use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use client::failure::Failure;
use client::token::{published_path, read};
use system::private_file::{make_private_dir, write_atomic};

use crate::kept_file::KeptFile;

/// Random bytes of a token, written as hexadecimal digits.
const TOKEN_BYTES: usize = 32;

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
            .hint(format!(
                "the token may be compromised: delete the file to get a new one, or `{hint}`"
            )));
    }
    read(&path)
}

/// The copy of a token that a serving node publishes for clients of the same user; removed on drop.
pub(crate) struct PublishedToken {
    path: PathBuf,
    token: String,
    /// Only `None` while it is dropped.
    kept: Option<KeptFile>,
}

impl PublishedToken {
    /// Publishes the token for the node at `addr`.
    pub(crate) fn publish(addr: &str, token: &str) -> Result<PublishedToken, Failure> {
        let path = published_path(addr)
            .ok_or_else(|| Failure::new("cannot save the token for clients: HOME is not set"))?;
        let fault = |error| cannot("save the token for clients in", &path, &error);
        make_private_dir(path.parent().expect("the path has a parent")).map_err(fault)?;
        let kept = KeptFile::write(&path, token.as_bytes()).map_err(fault)?;
        Ok(PublishedToken { path, token: token.to_owned(), kept: Some(kept) })
    }
}

impl Drop for PublishedToken {
    fn drop(&mut self) {
        self.kept = None;
        // Another node may serve at this address by now.
        if read(&self.path).is_ok_and(|token| token == self.token) {
            let _ = fs::remove_file(&self.path);
        }
    }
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
}

//! Where the API token is stored, and how clients find it.
//!
//! A node keeps its token in `DATA_DIR/token`. While it serves, it also publishes a copy in the user's state directory,
//! named after its address, so that `--node ADDR` is enough whatever the data directory. Only the owner can read these
//! files.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// The largest token file that is read.
const FILE_BYTES_MAX: u64 = 4096;

/// Reads a token file.
pub fn read(path: &Path) -> Result<String, Failure> {
    let text = read_text(path).map_err(|error| {
        Failure::new(format!("cannot read the token `{}`: {error}", path.display()))
            .hint("a node stores its own as `token` in its data directory")
    })?;
    let token = text.trim();
    if token.is_empty() {
        return Err(Failure::new(format!("the token file `{}` is empty", path.display()))
            .hint("put a token into it; if it is the `token` of a data directory, delete it and restart the node"));
    }
    Ok(token.to_owned())
}

fn read_text(path: &Path) -> io::Result<String> {
    io::read_to_string(document::text::Reader::new(File::open(path)?.take(FILE_BYTES_MAX)))
}

/// Whether this is the token of a login by single sign-on.
pub(crate) fn is_login(token: &str) -> bool {
    token.starts_with("windlass-sso-")
}

/// Whether this file is the token in the data directory of a node.
pub(crate) fn is_in_data_dir(path: &Path) -> bool {
    path.ends_with("token") && path.with_file_name("lock").exists()
}

/// The file for the node at `addr`; `None` if the user has no state directory.
pub fn published_path(addr: &str) -> Option<PathBuf> {
    path_in("nodes", addr)
}

/// The file in which `windlass login` keeps the login at the node at `addr`.
pub fn login_path(addr: &str) -> Option<PathBuf> {
    path_in("logins", addr)
}

fn path_in(directory: &str, addr: &str) -> Option<PathBuf> {
    let name = addr.replace([':', '/'], "_");
    Some(state_home()?.join("windlass").join(directory).join(format!("{name}.token")))
}

/// `$XDG_STATE_HOME`, or `~/.local/state`.
pub fn state_home() -> Option<PathBuf> {
    let absolute = |name| {
        std::env::var_os(name).map(PathBuf::from).filter(|path: &PathBuf| path.is_absolute())
    };
    absolute("XDG_STATE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".local/state")))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_token_is_read_without_mark_and_line_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        for text in ["secret\n", "\u{feff}secret\r\n"] {
            fs::write(&path, text).unwrap();
            assert_eq!(read(&path).unwrap(), "secret");
        }
        fs::write(&path, b"\xff\xfes\0e\0").unwrap();
        assert_eq!(read(&path).unwrap(), "se");
    }

    #[test]
    fn an_empty_token_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("token"), "\n").unwrap();
        assert!(read(&dir.path().join("token")).unwrap_err().message.contains("is empty"));
    }
}

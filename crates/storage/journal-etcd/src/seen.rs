//! The head as this node last saw it, on its own disk.
//!
//! Nothing in etcd shows that it was restored from a backup. A running node notices that entries are gone; with
//! this file, one that was stopped meanwhile does too.

use std::fs::{self};
use std::io::{self};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::error::Error;
use crate::format::{self, Head};

/// The file. Clones write to it one at a time.
#[derive(Clone)]
pub(crate) struct SeenFile {
    path: PathBuf,
    written: Arc<Mutex<Option<Head>>>,
}

impl SeenFile {
    pub(crate) fn new(dir: &Path) -> SeenFile {
        SeenFile { path: dir.join("head"), written: Arc::default() }
    }

    pub(crate) fn read(&self) -> Result<Option<Head>, Error> {
        let head = fs::read(&self.path).and_then(|text| Ok(serde_json::from_slice(&text)?));
        match head {
            Ok(head) => Ok(Some(head)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::File { path: self.path.clone(), error }),
        }
    }

    /// Stores `head`, unless it or a later one is stored.
    pub(crate) async fn write(&self, head: Head) -> Result<(), Error> {
        let this = self.clone();
        let written = tokio::task::spawn_blocking(move || this.replace(head)).await;
        let written = written.unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| Error::File { path: self.path.clone(), error })
    }

    fn replace(&self, head: Head) -> io::Result<()> {
        let mut written = self.written.lock().expect("no holder of the lock panics");
        if written.is_some_and(|written| written.index >= head.index) {
            return Ok(());
        }
        let dir = self.path.with_file_name("");
        let new = self.path.with_extension("new");
        fs::create_dir_all(dir)?;
        system::durable::write_by_way_of(
            new,
            &self.path,
            system::durable::USUAL,
            &format::encode(&head),
        )?;
        *written = Some(head);
        Ok(())
    }
}

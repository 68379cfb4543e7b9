//! Lets a node without root remove what other users have written in its containers.
//!
//! The engine unpacks an archive of the directories concerned over them, which gives everybody all rights there. It does
//! that for a container that is never started, so any image will do. Running `rm` in one would need an image that has it.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use serde_json::{Value, json};

use super::client::{Content, Engine, Error, OnHang};

/// Where the container has the parent of the tree.
pub(super) const TARGET: &str = "/windlass-parent";
/// The most directories in one archive.
pub(super) const DIRECTORIES_MAX: usize = 20_000;
/// The most archives. A directory that cannot be read hides those below it until the next.
pub(super) const ROUNDS_MAX: usize = 200;

/// A directory, with the mode and the time that it is to get.
#[derive(PartialEq)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) mode: u32,
    pub(super) modified_s: u64,
}

impl Engine {
    /// Removes a directory of an attempt that has directories of other users. Nothing may run in it any more, and only
    /// the node's user may be able to enter its parent.
    pub fn remove_foreign_tree(&self, top: &Path) -> io::Result<()> {
        self.with_parent_mounted(top, (0, 0), |engine, name| engine.unlock(name, top))?;
        fs::remove_dir_all(top)
    }

    /// Calls `work` with the name of a container that has the parent of `top` at [`TARGET`]. Podman gives what it
    /// unpacks to the user and group of the container, which are `owner`.
    pub(super) fn with_parent_mounted(
        &self,
        top: &Path,
        owner: (u32, u32),
        work: impl FnOnce(&Engine, &str) -> Result<(), Error>,
    ) -> io::Result<()> {
        let engine = self.on_hang(OnHang::GiveUp);
        let mut hasher = DefaultHasher::new();
        top.hash(&mut hasher);
        // After a crash, the next try finds the container by this name.
        let name = format!("windlass-removal-{:016x}", hasher.finish());
        engine.remove_container(&name).map_err(io::Error::other)?;

        let parent = top.parent().unwrap_or(top);
        let mount = json!({ "Type": "bind", "Source": parent.to_string_lossy(), "Target": TARGET });
        let container = json!({
            "Image": engine.smallest_image().map_err(io::Error::other)?,
            "Cmd": ["/never-started"],
            "User": format!("{}:{}", owner.0, owner.1),
            "WorkingDir": "/",
            "HostConfig": { "NetworkMode": "none", "Mounts": [mount] },
        });
        let created = engine.call(&format!("POST /containers/create?name={name}"), &container);
        let done = created.and_then(|_| work(&engine, &name));
        let _ = engine.remove_container(&name);
        done.map_err(io::Error::other)
    }

    fn unlock(&self, name: &str, top: &Path) -> Result<(), Error> {
        let parent = top.parent().unwrap_or(top);
        let mut previous = Vec::new();
        for _ in 0..ROUNDS_MAX {
            let locked = locked_directories(top, parent.metadata()?.dev());
            if locked.is_empty() || locked == previous {
                break;
            }
            self.set_directories(name, parent, &locked, (0, 0))?;
            previous = locked;
        }
        Ok(())
    }

    /// Gives directories below the mounted parent their modes and times, and this owner.
    pub(super) fn set_directories(
        &self,
        name: &str,
        parent: &Path,
        directories: &[Directory],
        owner: (u32, u32),
    ) -> Result<(), Error> {
        let bytes = archive(parent, directories, owner)?;
        let archive = Content { media_type: "application/x-tar", bytes };
        let request = format!("PUT /containers/{name}/archive?path={TARGET}");
        io::copy(&mut self.open_content(&request, "", &archive)?, &mut io::sink())?;
        Ok(())
    }

    /// Some storage drivers copy the image for each container.
    fn smallest_image(&self) -> Result<Value, Error> {
        let images = self.call("GET /images/json", &Value::Null)?;
        let images = images.as_array().into_iter().flatten();
        let smallest = images.min_by_key(|image| image["Size"].as_u64());
        Ok(smallest.map(|image| image["Id"].clone()).unwrap_or_default())
    }
}

/// The directories of a tree that this user cannot empty, each after its parent. Links and other devices are left alone.
fn locked_directories(top: &Path, device: u64) -> Vec<Directory> {
    let mut locked = Vec::new();
    let mut pending = vec![top.to_owned()];
    while locked.len() < DIRECTORIES_MAX
        && let Some(path) = pending.pop()
    {
        let Ok(found) = path.symlink_metadata() else { continue };
        if !found.is_dir() || found.dev() != device {
            continue;
        }

        let entries = fs::read_dir(&path).into_iter().flatten().flatten();
        let is_dir = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
        pending.extend(entries.filter(is_dir).map(|entry| entry.path()));

        let is_sticky = found.mode() & libc::S_ISVTX != 0;
        if is_sticky || access(&path, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).is_err()
        {
            locked.push(Directory { path, mode: 0o777, modified_s: 0 });
        }
    }
    locked
}

fn archive(parent: &Path, directories: &[Directory], owner: (u32, u32)) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for directory in directories {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Directory);
        header.set_mode(directory.mode);
        header.set_mtime(directory.modified_s);
        header.set_uid(owner.0.into());
        header.set_gid(owner.1.into());
        header.set_size(0);
        let relative = directory.path.strip_prefix(parent).map_err(io::Error::other)?;
        archive.append_data(&mut header, relative, io::empty())?;
    }
    archive.into_inner()
}

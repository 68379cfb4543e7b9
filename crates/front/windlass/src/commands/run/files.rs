//! Flags of `run` for the files that travel with a task, and those that come back.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use client::Client;
use files::{Error, Tree};
use model::job::normal_path;
use model::{TaskFiles, Upload};

use crate::failure::{Failure, exit};
use crate::show::out;
use crate::transfer;

#[derive(clap::Args, Clone, Debug, Default)]
pub(super) struct FileArgs {
    /// Upload a file or directory for the task
    ///
    /// The task starts in a copy of the files. Files that the cluster already has, or that git or `.windlassignore`
    /// ignores, are not sent. DEST is its path in
    /// the task's directory. This can be repeated; see `windlass help files`.
    #[arg(long, value_name = "PATH[=DEST]", value_parser = upload)]
    upload: Vec<Upload>,
    /// Fetch PATH from the task when it has ended
    ///
    /// PATH may be a pattern such as `'*.png'`; HERE is then a directory. The files of an array go to `HERE/INDEX/PATH`.
    /// With `--detach`, `windlass artifact get` fetches them later. This can be repeated.
    #[arg(long, value_name = "PATH[=HERE]", value_parser = get)]
    get: Vec<Get>,
    /// Like `--get`, but the task does not fail without PATH
    #[arg(long, value_name = "PATH[=HERE]", value_parser = get, hide_short_help = true)]
    get_optional: Vec<Get>,
}

#[derive(Clone, Debug)]
struct Get {
    /// Empty for the whole directory.
    path: String,
    here: Option<PathBuf>,
}

fn upload(text: &str) -> Result<Upload, String> {
    Upload::parts(text).map_err(|invalid| invalid.to_string())?;
    Ok(Upload { path: text.to_owned(), ..Upload::default() })
}

fn get(text: &str) -> Result<Get, String> {
    let (path, here) =
        text.rsplit_once('=').map_or((text, None), |(path, here)| (path, Some(here)));
    let normal = if path.is_empty() { None } else { normal_path(path) };
    let normal = normal.ok_or("PATH must be within the task's directory, such as `out`")?;
    files::pattern(&normal).map_err(|error| error.to_string())?;

    Ok(Get {
        path: normal,
        here: here.filter(|here| !here.is_empty()).map(crate::settings::tilde::path),
    })
}

impl FileArgs {
    pub(super) fn files(&self) -> TaskFiles {
        let path = |get: &Get| if get.path.is_empty() { ".".to_owned() } else { get.path.clone() };
        let [required, optional] =
            [&self.get, &self.get_optional].map(|gets| gets.iter().map(path).collect());
        let files = TaskFiles::new(self.upload.clone(), required, optional);
        TaskFiles { has_directory: files.names_any(), ..files }
    }

    /// Downloads what `--get` names of a run that has ended.
    pub(super) async fn fetch(&self, client: &mut Client, run: u64) -> Result<(), Failure> {
        if self.get.is_empty() && self.get_optional.is_empty() {
            return Ok(());
        }
        // Ctrl-C no longer ends the process by itself, since the run was followed.
        tokio::select! {
            fetched = self.download(client, run) => fetched,
            _ = tokio::signal::ctrl_c() => std::process::exit(exit::INTERRUPTED.into()),
        }
    }

    async fn download(&self, client: &mut Client, run: u64) -> Result<(), Failure> {
        let later =
            |failure: Failure| failure.hint(format!("`windlass artifact get {run}` tries again"));
        for element in
            transfer::list(client, &run.to_string(), false).await.map_err(later)?.elements
        {
            let gets = [&self.get[..], &self.get_optional].concat();
            let index = element.index;
            let place = move |all: Tree| gets.iter().map(|get| get.place(&all, index)).collect();
            transfer::download(client, &element, place).await.map_err(later)?;
        }
        Ok(())
    }
}

impl Get {
    /// Returns the directory to write to, and the part of `all` that was asked for. Nothing else is
    /// written, whatever the node sends.
    fn place(&self, all: &Tree, index: Option<u32>) -> Result<(PathBuf, Tree), Error> {
        let path = self.path.as_bytes();
        let mut dir = self.here.clone().unwrap_or_else(|| ".".into());
        let is_renamed = index.is_none() && self.here.is_some();
        dir.extend(index.map(|index| index.to_string()));

        if let Some(pattern) = files::pattern(&self.path)? {
            let matches = |path: &[u8]| {
                Path::new(OsStr::from_bytes(path))
                    .ancestors()
                    .any(|path| path != "" && pattern.is_match(path))
            };
            return Ok((dir, all.filter(matches)?));
        }

        let (tree, left_out) = if !is_renamed {
            all.extract(path, path)?
        } else if path.is_empty() || all.get(path) == Some(&files::Entry::Dir) {
            all.extract(path, b"")?
        } else {
            // As with `cp`, a file goes into a directory, or else gets the new name.
            let is_dir = dir.is_dir() || dir.as_os_str().as_bytes().ends_with(b"/");
            let named = if is_dir { Path::new(&self.path) } else { &dir };
            let file = all.extract(path, named.file_name().unwrap_or_default().as_bytes())?;
            if !is_dir {
                dir = Path::new(".").join(dir.parent().unwrap_or(Path::new("")));
            }
            file
        };

        let left_out = left_out.to_string();
        if !left_out.is_empty() {
            out::note(format!("left out of `{}`: {left_out}", dir.display()));
        }
        Ok((dir, tree))
    }
}

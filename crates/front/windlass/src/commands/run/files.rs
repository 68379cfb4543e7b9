//! Flags of `run` for the files that travel with a task, and those that come back.

use std::collections::HashMap;
use std::path::Path;

use files::Original;
use model::job::sweep::{Sweep, Values, is_pattern, path_part_in};
use model::{TaskFiles, TaskSpec, Upload};

use crate::failure::Failure;
use crate::fetch::{Destination, Get};
use crate::transfer;

#[derive(clap::Args, Clone, Debug, Default)]
pub(super) struct FileArgs {
    /// Upload a file or directory for the task
    ///
    /// The task starts in a copy of the files. Files that the cluster already has, or that git or `.windlassignore`
    /// ignores, are not sent. DEST is its path in the task's directory. With a placeholder such as `{.}`, each element
    /// gets its own file. This can be repeated; see `windlass help files`.
    #[arg(long, value_name = "PATH[=DEST]", value_parser = upload)]
    upload: Vec<Upload>,
    /// Fetch PATH from the task when it has ended
    ///
    /// PATH may be a pattern such as `'*.png'`, or `@changed` for all new and changed files; HERE is then a directory.
    /// The files of an array go to `HERE/INDEX/PATH`; with `--each-file`, or a placeholder such as `{.}` in each PATH,
    /// they go to `HERE/PATH`. With `--detach`, `windlass artifact get` fetches them later. This can be repeated.
    #[arg(long, value_name = "PATH[=HERE]", value_parser = Get::parse)]
    get: Vec<Get>,
    /// Like `--get`, but the task does not fail without PATH
    #[arg(long, value_name = "PATH[=HERE]", value_parser = Get::parse_optional, hide_short_help = true)]
    get_optional: Vec<Get>,
    /// Keep none of the files that the task writes beside its uploads
    ///
    /// Without `--get`, up to 1 GiB of new and changed files are kept as artifacts, and a task that writes more fails.
    #[arg(long, conflicts_with_all = ["get", "get_optional"], hide_short_help = true)]
    discard_changes: bool,
}

fn upload(text: &str) -> Result<Upload, String> {
    Upload::parts(text).map_err(|invalid| invalid.to_string())?;
    Ok(Upload { path: text.to_owned(), ..Upload::default() })
}

impl FileArgs {
    /// `each_file` is the upload of `--each-file`.
    pub(super) fn files(&self, each_file: Option<Upload>) -> TaskFiles {
        let path = |get: &Get| if get.path.is_empty() { ".".to_owned() } else { get.path.clone() };
        let [required, mut optional]: [Vec<_>; 2] =
            [&self.get, &self.get_optional].map(|gets| gets.iter().map(path).collect());
        let uploads = Vec::from_iter(each_file.into_iter().chain(self.upload.iter().cloned()));
        if !uploads.is_empty() && self.gets().next().is_none() && !self.discard_changes {
            optional.push(TaskFiles::CHANGED.to_owned());
        }
        let files = TaskFiles::new(uploads, required, optional);
        TaskFiles { has_directory: files.names_any(), ..files }
    }

    fn gets(&self) -> impl Iterator<Item = &Get> {
        self.get.iter().chain(&self.get_optional)
    }

    /// Where `--get` brings files; `None` if there is nothing to remember for a download.
    pub(super) fn destination(&self, uploaded: &[Original]) -> Option<Destination> {
        if self.gets().next().is_none() && (uploaded.is_empty() || self.discard_changes) {
            return None;
        }
        let mut destination = Destination::here(self.gets().cloned().collect());
        destination.note_submission(uploaded);
        Some(destination)
    }

    /// Refuses a `--get` that cannot work for one of the elements. `listed` are the items of the task's list.
    pub(super) fn check_gets(&self, task: &TaskSpec, listed: &[Vec<u8>]) -> Result<(), Failure> {
        for here in self.gets().filter_map(|get| get.here.as_ref()?.to_str()) {
            if let Some(name) = task.sweep.name_in(here).or(path_part_in(here)) {
                return Err(Failure::usage(format!("--get: `{{{name}}}` is not filled in after `=`"))
                    .hint("name a directory there, and let the command write the file under its final name"));
            }
        }
        if !task.has_files_per_element() {
            return Ok(());
        }

        let is_in_place = task.has_artifacts_in_place();
        let mut writers = HashMap::new();
        for (index, item) in transfer::elements(task, listed) {
            let Some(item) = item else { continue };
            let values = task
                .sweep
                .values_of(&item)
                .map_err(|problem| Failure::usage(format!("item {index} {problem}")))?;
            let name = String::from_utf8_lossy(&item).into_owned();
            for get in self.gets() {
                let path = get.path_with(&values).ok_or_else(|| {
                    Failure::usage(format!("--get: for `{name}`, `{}` leads out of the task's directory", get.path))
                        .hint("run the command in a directory above the files, and name them relative to it")
                })?;
                let here = get.here.as_deref().unwrap_or(Path::new(".")).join(&path);
                if !is_in_place || may_name_several(get, &here) {
                    continue;
                }
                if let Some((other, other_name)) = writers.insert(here, (index, name.clone()))
                    && other != index
                {
                    let example = own_name(&task.sweep, &values, &other_name);
                    return Err(Failure::usage(format!("--get: the elements for `{other_name}` and `{name}` would both write `{path}`"))
                        .hint(format!("give each its own name, as with `{{{example}}}.out`; a directory that all write into ends with `/`")));
                }
            }
        }
        Ok(())
    }
}

/// A name of the sweep that has other values than these for the `other` item, or else its first.
fn own_name<'a>(sweep: &Sweep, values: &Values<'a>, other: &str) -> &'a str {
    let others = sweep.values_of(other.as_bytes()).map(|others| others.0).unwrap_or_default();
    let differing = values.0.iter().find(|(name, value)| {
        others.iter().any(|(other_name, other_value)| other_name == name && other_value != value)
    });
    differing.or(values.0.first()).map_or("", |(name, _)| *name)
}

/// Whether it may stand for many files, so that only their names can tell whether elements collide.
fn may_name_several(get: &Get, here: &Path) -> bool {
    get.is_directory || get.path == TaskFiles::CHANGED || is_pattern(&get.path) || here.is_dir()
}

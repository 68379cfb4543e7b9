//! The uploads that a rerun replaces.
//!
//! A path that is uploaded again must have only its current content, even if it is a part of an older upload. Such a
//! part is therefore written into that upload's tree: laid over it, it would keep the files that were deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use files::{ChunkReader, Entry, Error, Hash, Sink, StoredTree, Tree};
use model::job::normal_path;
use model::{Hinted, JobSpec, Refused, TaskFiles, TaskSpec, Upload};
use node_cluster::files::Files;
use query::rerun::Plan;

use crate::files::FileService;

/// How many of the inputs that stay old are named.
const NAMES_MAX: usize = 10;

impl FileService {
    /// Gives each of these uploads its new content, in all tasks that have it or an upload around it.
    pub async fn replace_uploads(
        &self,
        mut job: JobSpec,
        uploads: Vec<Upload>,
    ) -> Result<JobSpec, Refused> {
        if uploads.len() > TaskFiles::ENTRIES_MAX {
            return Err(Refused::invalid("uploads: there are more than 1,000"));
        }
        self.with(move |files| {
            for new in &uploads {
                replace(files, &mut job, new)?;
            }
            Ok(job)
        })
        .await
    }

    /// Refuses a rerun in which an element's own file would hide another content of it in one of the `new` uploads.
    pub(crate) async fn refuse_hidden_uploads(
        &self,
        plan: &Plan,
        new: &[Upload],
    ) -> Result<(), Refused> {
        // With a destination, an element's file is meant to take the place of another file.
        let plain_tree = |upload: &Upload| plain_path(upload).and(upload.tree);
        let new_trees = Vec::from_iter(new.iter().filter_map(plain_tree));
        if new_trees.is_empty() {
            return Ok(());
        }

        let mut repeated = Vec::new();
        for (task, rerun) in plan.spec.tasks.iter().zip(&plan.rerun.tasks) {
            let own = task.files.uploads.iter().filter(|upload| task.is_per_element(upload));
            for tree in own.filter_map(plain_tree) {
                let indices = task.indices();
                let ordinals = proto::element_ranges(&rerun.ordinals).flatten();
                repeated.push((tree, Vec::from_iter(ordinals.map(|at| indices.index(at)))));
            }
        }
        repeated.retain(|(_, indices)| !indices.is_empty());
        if repeated.is_empty() {
            return Ok(());
        }

        match self.with(move |files| first_hidden(files, &repeated, &new_trees)).await? {
            None => Ok(()),
            Some(path) => Err(Refused::Invalid(Hinted::new(
                format!(
                    "`{path}` has changed, and only a new run can replace the files of single elements"
                ),
                "`windlass run` takes the changed files; to repeat with the old ones, upload only the other paths",
            ))),
        }
    }

    /// Names the inputs of the repeated tasks that stay as they were, although there are `new` uploads.
    pub(crate) async fn warning_of_old_uploads(
        &self,
        plan: &Plan,
        new: Vec<Upload>,
    ) -> Result<Option<String>, Refused> {
        if new.is_empty() {
            return Ok(None);
        }

        let mut names = BTreeSet::new();
        // The tasks of a graph often have the same uploads.
        let mut lists: BTreeSet<Vec<Upload>> = BTreeSet::new();
        for (task, rerun) in plan.spec.tasks.iter().zip(&plan.rerun.tasks) {
            if rerun.ordinals.is_empty() {
                continue;
            }
            if task.items.is_some() {
                names.insert("the list or table of the elements".to_owned());
            }
            let (own, common): (Vec<Upload>, Vec<Upload>) =
                task.files.uploads.iter().cloned().partition(|old| task.is_per_element(old));
            if own.iter().any(|old| !is_among(old, &new)) {
                names.insert("the files of single elements".to_owned());
            }
            lists.insert(common);
        }

        self.with(move |files| {
            let read = |upload: &Upload| files.load_shared(upload.tree?).ok();
            for uploads in &lists {
                names.extend(names_of_old(uploads, &new, read));
            }
            Ok(warning(names))
        })
        .await
    }
}

/// The first file that one of the `new` trees has with another content than an element. `repeated` has the trees with
/// a directory for each element, and the indices to look at.
fn first_hidden(
    files: &Files,
    repeated: &[(Hash, Vec<u32>)],
    new: &[Hash],
) -> Result<Option<String>, Error> {
    let mut uploaded = Tree::default();
    for id in new {
        uploaded.graft(b"", &files.load(*id)?.tree, b"")?;
    }

    for (id, indices) in repeated {
        let all = files.load(*id)?.tree;
        for index in indices {
            let own = all.below(index.to_string().as_bytes())?;
            for (path, entry) in own.entries() {
                if let Entry::File { chunks: before, .. } = entry
                    && let Some(Entry::File { chunks: now, .. }) = uploaded.get(path)
                    && before != now
                {
                    return Ok(Some(String::from_utf8_lossy(path).into_owned()));
                }
            }
        }
    }
    Ok(None)
}

fn replace(files: &Files, job: &mut JobSpec, new: &Upload) -> Result<(), Error> {
    let place = |upload: &Upload| Upload::parts(&upload.path).ok().map(|(_, to)| to);
    let mut is_used = false;
    // The tasks of a graph often share an upload.
    let mut updated: BTreeMap<Upload, Upload> = BTreeMap::new();

    for task in job.tasks.iter_mut().filter(|task| !task.files.uploads.is_empty()) {
        let uploads = &mut task.files.uploads;
        for old in uploads.iter_mut() {
            if place(old) == place(new) {
                old.clone_from(new);
                is_used = true;
            } else if is_part_of(new, old) {
                if !updated.contains_key(&*old) {
                    updated.insert(old.clone(), with_part(files, &job.owner, old, new)?);
                }
                *old = updated[&*old].clone();
                is_used = true;
            }
        }

        // A later upload wins, and the parts that were sent earlier must not.
        uploads.sort_by_key(|old| !is_part_of(old, new));
    }

    if is_used { Ok(()) } else { Err(no_such_upload(job, new)) }
}

/// Stores `outer` with `part` in place of all that it has at that path.
fn with_part(files: &Files, owner: &str, outer: &Upload, part: &Upload) -> Result<Upload, Error> {
    let old = match load(files, outer) {
        // The submission refuses it, unless no repeated task needs it.
        Err(Error::Missing) => return Ok(outer.clone()),
        loaded => loaded?,
    };
    let place = normal_path(&part.path).unwrap_or_default();
    let mut tree = old.filter(|path| !Path::new(OsStr::from_bytes(path)).starts_with(&place))?;
    tree.graft(b"", &load(files, part)?, b"")?;

    let stored = tree.store()?;
    let sink = files.store.upload_for(owner);
    let mut attributes = None;
    if outer.attributes.is_some() || part.attributes.is_some() {
        let (list, content) = stored.store_attributes()?;
        attributes = Some(list.id);
        sink.put(content.into_values().chain(list.own_chunks.into_values()).collect())?;
    }
    sink.put(stored.own_chunks.into_values().collect())?;
    Ok(Upload { path: outer.path.clone(), tree: Some(stored.id), attributes })
}

/// The entries of an upload, with their times and modes if those are still stored.
fn load(files: &Files, upload: &Upload) -> Result<Tree, Error> {
    let mut stored = files.load(upload.tree.ok_or(Error::Missing)?)?;
    if let Some(id) = upload.attributes {
        match stored.load_attributes(id, |hash: &Hash| ChunkReader::one(files, hash)) {
            Ok(()) | Err(Error::Missing) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(stored.tree)
}

/// Names those of a task's `uploads` from which it gets old content. `read` returns a tree, if that is still stored.
fn names_of_old(
    uploads: &[Upload],
    new: &[Upload],
    read: impl Fn(&Upload) -> Option<Arc<StoredTree>>,
) -> Vec<String> {
    // The paths do not tell: the outer upload may exclude what the inner one names.
    let has_all = |outer: &Upload, inner: &Upload| {
        let (Some(outer), Some(inner)) = (read(outer), read(inner)) else { return false };
        inner.tree.entries().all(|(path, _)| outer.tree.get(path).is_some())
    };

    let mut names = Vec::new();
    for (at, old) in uploads.iter().enumerate().filter(|(_, old)| !is_among(old, new)) {
        let later = &uploads[at + 1..];
        if later.iter().any(|outer| is_part_of(old, outer) && has_all(outer, old)) {
            continue;
        }
        names.push(if new.iter().any(|one| is_part_of(one, old)) {
            format!("the rest of `{}`", old.path)
        } else {
            format!("`{}`", old.path)
        });
    }
    names
}

fn is_among(upload: &Upload, others: &[Upload]) -> bool {
    others.iter().any(|other| other.path == upload.path)
}

fn warning(names: BTreeSet<String>) -> Option<String> {
    if names.is_empty() {
        return None;
    }

    let more = if names.len() > NAMES_MAX { ", and more" } else { "" };
    let names = Vec::from_iter(names.into_iter().take(NAMES_MAX)).join(", ");
    Some(format!("not uploaded again, and so without any later changes: {names}{more}"))
}

fn no_such_upload(job: &JobSpec, new: &Upload) -> Error {
    let all = job.tasks.iter().flat_map(|task| &task.files.uploads);
    let mut paths = Vec::from_iter(all.take(5).map(|old| format!("`{}`", old.path)));
    paths.dedup();
    let has = if paths.is_empty() { "none".to_owned() } else { paths.join(", ") };
    let of_elements = if job.tasks.iter().any(has_uploads_per_element) {
        ", and only a new run can replace the files of single elements"
    } else {
        ""
    };
    Error::Invalid(format!("the run has no upload `{}`; it has {has}{of_elements}", new.path))
}

pub(crate) fn has_uploads_per_element(task: &TaskSpec) -> bool {
    task.files.uploads.iter().any(|upload| task.is_per_element(upload))
}

/// Whether one upload lies within another, both where it was read and in the task's directory.
fn is_part_of(inner: &Upload, outer: &Upload) -> bool {
    let paths = plain_path(inner).zip(plain_path(outer));
    paths.is_some_and(|(inner, outer)| inner != outer && Path::new(&inner).starts_with(&outer))
}

/// The path of an upload, if it is the same where it was read and in the task's directory.
fn plain_path(upload: &Upload) -> Option<String> {
    if upload.path.contains('=') { None } else { normal_path(&upload.path) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_upload_is_named_only_if_the_task_still_gets_something_of_it() {
        let upload = |path: &str| Upload { path: path.to_owned(), ..Upload::default() };
        let read = |upload: &Upload| {
            let path = if upload.path == "." { "d/a.csv" } else { upload.path.as_str() };
            let file = Entry::File { is_executable: false, bytes: 0, chunks: Vec::new() };
            let mut tree = Tree::default();
            tree.insert(path.as_bytes(), file).unwrap();
            Some(Arc::new(tree.store().unwrap()))
        };
        let names = |paths: [&str; 2]| names_of_old(&paths.map(upload), &[upload("d")], read);

        assert_eq!(names(["d/a.csv", "."]), ["the rest of `.`"]);
        assert_eq!(names(["d/excluded.csv", "."]), ["`d/excluded.csv`", "the rest of `.`"]);
        assert_eq!(names([".", "d/a.csv"]), ["the rest of `.`", "`d/a.csv`"]);
    }
}

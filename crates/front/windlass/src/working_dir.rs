//! The working directory of a task, by the path the user knows.
//!
//! In a cluster `/home/ann` is often a link with a different target on each node. The link is valid everywhere, its
//! target on this machine is not.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use proto::api::SubmitRequest;

use crate::failure::Failure;

/// The directory given with `--cwd DIR`, or the current one.
pub(crate) fn directory(given: Option<&Path>) -> Result<String, Failure> {
    let here = || {
        current().map_err(|error| {
            Failure::usage(format!("the current directory cannot be used: {error}"))
                .hint("name another with `--cwd DIR`")
        })
    };
    let dir = match given {
        Some(dir) if dir.is_absolute() => dir.to_owned(),
        Some(dir) => here()?.join(dir),
        None => here()?,
    };
    dir.into_os_string().into_string().map_err(|dir| {
        Failure::usage(format!("the directory `{}` has no UTF-8 name", dir.display()))
    })
}

/// The current directory as the shell names it in PWD, if that is correct.
fn current() -> io::Result<PathBuf> {
    let real = std::env::current_dir()?;
    let named = std::env::var_os("PWD").map(PathBuf::from);
    Ok(named.filter(|named| is_name_of(named, &real)).unwrap_or(real))
}

/// Whether the path refers to this directory. Paths with `..` are rejected, because they may lead elsewhere on another
/// node.
fn is_name_of(named: &Path, real: &Path) -> bool {
    let is_allowed = |part| matches!(part, Component::RootDir | Component::Normal(_));
    let id = |path: &Path| fs::metadata(path).ok().map(|meta| (meta.dev(), meta.ino()));
    named.is_absolute()
        && named.components().all(is_allowed)
        && id(named).is_some_and(|one| id(real) == Some(one))
}

/// Replaces links by their targets; returns whether this has changed the job. Earlier versions submitted resolved
/// paths, and their idempotency keys are only accepted with the same job.
pub(crate) fn resolve_links(request: &mut SubmitRequest) -> bool {
    let Some(Ok(mut job)) = request.job.as_deref().map(proto::decode_job) else { return false };
    let mut changed = false;
    for task in &mut job.tasks {
        let real = fs::canonicalize(&task.cwd)
            .ok()
            .and_then(|real| real.into_os_string().into_string().ok());
        if let Some(real) = real.filter(|real| *real != task.cwd) {
            task.cwd = real;
            changed = true;
        }
    }
    request.job = Some(proto::encode_job(&job));
    changed
}

#[cfg(test)]
mod tests {
    use model::{JobSpec, TaskSpec};

    use super::*;

    #[test]
    fn a_path_is_kept_if_it_is_correct() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let real = dir.join("real");
        let link = dir.join("link");
        fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, &link).unwrap();
        assert!(is_name_of(&link, &real) && is_name_of(&real, &real));
        for other in [
            dir.as_path(),
            Path::new("link"),
            Path::new(""),
            &link.join("../link"),
            &dir.join("gone"),
        ] {
            assert!(!is_name_of(other, &real), "{}", other.display());
        }
        let task = TaskSpec { cwd: link.display().to_string(), ..TaskSpec::new(Vec::new()) };
        let job = Some(proto::encode_job(&JobSpec { tasks: vec![task], ..Default::default() }));
        let mut request = SubmitRequest { job, ..Default::default() };
        assert!(resolve_links(&mut request) && !resolve_links(&mut request));
        assert_eq!(
            proto::decode_job(&request.job.unwrap()).unwrap().tasks[0].cwd,
            real.display().to_string()
        );
    }
}

//! Warns of a task that names a file of this directory, but starts in a new one without it.
//!
//! Asking for artifacts is enough for that, and the task's own "not found" does not tell why.

use std::path::Path;

use model::job::{Fault, normal_path};
use model::{JobSpec, TaskSpec};

/// So many tasks are looked at, and so many words of each, since each word costs a system call.
const TASKS_MAX: usize = 100;
const WORDS_MAX: usize = 200;

/// The warning for the first such task of a job file in this directory.
pub(crate) fn in_file(job: &JobSpec, directory: &Path) -> Option<Fault> {
    job.tasks.iter().enumerate().take(TASKS_MAX).find_map(|(at, task)| {
        let path = first(task, directory)?;
        let problem = format!(
            "names `{path}`, but starts in a new directory without it, as each task of a job with `artifacts` or `files` does; upload it with `files: [{path}]`"
        );
        Some(Fault::new(&format!("{}.command", job.task_field(at)), &problem))
    })
}

/// The warning for a task of the command line.
pub(crate) fn in_command(task: &TaskSpec) -> Option<String> {
    let path = first(task, Path::new("."))?;
    let upload = model::words::shell_line(["--upload", &path]);
    Some(format!(
        "with `--get` the task starts in an empty directory; `{upload}` uploads that file"
    ))
}

/// The first file that a task without uploads seems to read.
fn first(task: &TaskSpec, directory: &Path) -> Option<String> {
    let files = &task.files;
    if !files.has_directory || !files.uploads.is_empty() || !task.cwd.is_empty() {
        return None;
    }
    let is_separator = |c: char| c.is_whitespace() || "\"';|&<()".contains(c);
    let words = task.command.iter().flat_map(|word| word.split(is_separator));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).take(WORDS_MAX).collect();
    // What it writes may be here from an earlier run.
    let written = words.windows(2).filter(|pair| pair[0].ends_with('>')).map(|pair| pair[1]);
    let written: Vec<_> =
        written.chain(files.artifacts.iter().map(String::as_str)).filter_map(normal_path).collect();
    let is_made = |path: &str| {
        let mut places = written.iter().map(String::as_str).chain(["needs"]);
        places.any(|place| !place.is_empty() && Path::new(path).starts_with(place))
    };
    // A word such as `make` is a program of the PATH, even if a file has that name.
    let paths = words.into_iter().filter(|word| word.contains(['.', '/'])).filter_map(normal_path);
    paths.filter(|path| !is_made(path)).find(|path| directory.join(path).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_the_task_lacks_is_named() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["train.py", "model.bin", "notes.txt", "make"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        let check = |script: &str, change: fn(&mut TaskSpec)| {
            let mut task = TaskSpec::new(["/bin/sh", "-c", script].map(str::to_owned).into());
            task.files.artifacts = vec!["model.bin".into()];
            task.files.has_directory = true;
            change(&mut task);
            first(&task, directory.path())
        };
        assert_eq!(check("python './train.py'", |_| ()).as_deref(), Some("train.py"));
        assert_eq!(check("make model.bin > notes.txt; cat notes.txt ./other", |_| ()), None);
        assert_eq!(check("./train.py", |task| task.files.uploads.push(Default::default())), None);
        assert_eq!(check("./train.py", |task| task.files.has_directory = false), None);
        assert_eq!(check("./train.py", |task| task.cwd = "/srv".into()), None);
    }
}

//! Looks at the small local files that a command names, such as its script.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use model::TaskSpec;
use model::job::{ExpectedFile, is_shell};

use crate::failure::Failure;

/// So many words are looked at, since each costs a system call.
const WORDS_MAX: usize = 200;
/// How far the time of a file may lag behind this machine's clock. Some file servers keep only whole seconds.
const LAG_MS_MAX: u64 = 2_000;

/// Keeps a task that starts in `directory`, which is the current one, from nodes with a stale copy of those files.
/// Whoever names the nodes means their files.
pub(super) fn expect(task: &mut TaskSpec, directory: &Path) {
    if task.has_own_files() || task.each_node.is_some() || !task.nodes.names.is_empty() {
        return;
    }

    let now_ms = system::now_ms();
    let expected = |path: &String| {
        if path.starts_with('/') || path.len() > ExpectedFile::PATH_BYTES_MAX {
            return None;
        }
        let (content, changed_ms) = read_small(&directory.join(path))?;
        Some(ExpectedFile {
            path: path.clone(),
            digest: ExpectedFile::digest_with(ExpectedFile::EMPTY, &content),
            since_ms: changed_ms.max(now_ms.saturating_sub(LAG_MS_MAX)),
        })
    };
    // A program without a slash is found in the PATH.
    let skipped = usize::from(task.command.first().is_some_and(|program| !program.contains('/')));
    let words = task.command.iter().skip(skipped).take(WORDS_MAX);
    let files = Vec::from_iter(words.filter_map(expected).take(ExpectedFile::COUNT_MAX));
    if !files.is_empty() {
        task.process.expected_files = files;
    }
}

/// Refuses a task whose shell script, which is a file in `directory`, cannot work.
pub(super) fn check_script(task: &TaskSpec, directory: &Path) -> Result<(), Failure> {
    let (path, is_for_shell) = match &task.command[..] {
        [program, path, ..] if is_shell(program) => (path, true),
        [path, ..] if path.contains('/') => (path, false),
        _ => return Ok(()),
    };
    let Some((content, _)) = read_small(&directory.join(path)) else { return Ok(()) };

    let text = String::from_utf8_lossy(&content);
    let interpreter = text.lines().next().and_then(|line| line.strip_prefix("#!"));
    let names_shell = interpreter.is_some_and(|line| line.split_whitespace().any(is_shell));
    if (is_for_shell || names_shell)
        && let Some(problem) = task.problem_of_script(&text)
    {
        return Err(Failure::usage(format!("in `{path}`, {problem}")));
    }
    Ok(())
}

/// The content of a small regular file, and when it was last changed.
fn read_small(path: &Path) -> Option<(Vec<u8>, u64)> {
    let found = fs::metadata(path).ok()?;
    if !found.is_file() || found.len() > ExpectedFile::BYTES_MAX as u64 {
        return None;
    }
    let changed_ms = found.ctime().saturating_mul(1000) + found.ctime_nsec() / 1_000_000;
    let content = fs::read(path).ok().filter(|content| content.len() as u64 == found.len())?;
    Some((content, u64::try_from(changed_ms).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(command: &str) -> TaskSpec {
        TaskSpec::new(command.split(' ').map(str::to_owned).collect())
    }

    #[test]
    fn only_small_files_of_a_task_that_may_run_anywhere_are_expected() {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in [("t.sh", 1), ("sh", 1), ("large", ExpectedFile::BYTES_MAX + 1)] {
            fs::write(dir.path().join(name), vec![0; bytes]).unwrap();
        }
        let paths = |mut task: TaskSpec| {
            expect(&mut task, dir.path());
            Vec::from_iter(task.process.expected_files.iter().map(|file| file.path.clone()))
        };
        assert_eq!(paths(task("sh t.sh large missing . /etc/passwd")), ["t.sh"]);
        assert_eq!(paths(task("./t.sh")), ["./t.sh"]);

        let mut aimed = task("./t.sh");
        aimed.nodes.names.push("beta".to_owned());
        assert!(paths(aimed).is_empty());
    }
}

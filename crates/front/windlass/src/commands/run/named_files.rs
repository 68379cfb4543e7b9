//! Looks at the small local files that a command names, such as its script.

use std::cmp::Reverse;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use model::TaskSpec;
use model::job::{ExpectedFile, is_shell};

use crate::failure::Failure;

/// So many words are looked at, since each costs a system call.
const WORDS_MAX: usize = 200;
/// So many entries of a script's directory are looked at.
const ENTRIES_MAX: usize = 1_000;
/// The extensions of scripts. Other files may be outputs, which differ between nodes for good reason.
const SCRIPTS: [&str; 11] = ["R", "bash", "jl", "js", "lua", "mjs", "pl", "py", "rb", "sh", "ts"];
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
    let mut files: Vec<ExpectedFile> = Vec::new();
    let fill = |files: &mut Vec<ExpectedFile>, paths: Vec<String>| {
        for path in &paths {
            if files.len() < ExpectedFile::COUNT_MAX && files.iter().all(|file| file.path != *path)
            {
                files.extend(expected(path));
            }
        }
    };
    fill(&mut files, words.cloned().collect());
    fill(&mut files, inner_scripts(&task.command));
    if let Some(script) = files.iter().find(|file| is_script(&file.path)) {
        let others = beside(Path::new(&script.path), directory);
        fill(&mut files, others);
    }
    if !files.is_empty() {
        task.process.expected_files = files;
    }
}

fn is_script(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| SCRIPTS.contains(&extension))
}

/// The scripts that a shell's text names, and those that `python -m` would run.
fn inner_scripts(command: &[String]) -> Vec<String> {
    let has_shell = command.iter().any(|word| is_shell(word));
    let is_gap =
        |letter: char| has_shell && (letter.is_whitespace() || ";&|()'\"".contains(letter));
    let words = command.iter().flat_map(|word| word.split(is_gap)).filter(|word| !word.is_empty());

    let mut scripts = Vec::new();
    let mut has_python = false;
    let mut previous = "";
    for word in words.take(WORDS_MAX) {
        if has_python && previous == "-m" {
            let module = word.replace('.', "/");
            scripts.extend([format!("{module}.py"), format!("{module}/__main__.py")]);
        } else if has_shell && is_script(word) && !previous.ends_with('>') {
            scripts.push(word.to_owned());
        }
        has_python |= word.contains("python");
        previous = word;
    }
    scripts
}

/// The other files in a script's directory that have its extension, the most recently changed first.
fn beside(script: &Path, directory: &Path) -> Vec<String> {
    let parent = script.parent().unwrap_or(Path::new(""));
    let entries = fs::read_dir(directory.join(parent)).into_iter().flatten().flatten();
    let dated = |entry: fs::DirEntry| {
        let path = parent.join(entry.file_name());
        if path.extension() != script.extension() {
            return None;
        }
        Some((Reverse(entry.metadata().ok()?.modified().ok()?), path.to_str()?.to_owned()))
    };
    let mut found = Vec::from_iter(entries.take(ENTRIES_MAX).filter_map(dated));
    found.sort_unstable();
    found.into_iter().map(|(_, path)| path).take(WORDS_MAX).collect()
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
    fn scripts_in_a_text_and_beside_a_script_are_expected() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["train.py", "lib.py", "out.txt"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let mut in_text = task("sh -c");
        in_text.command.push("python3 train.py; cat out.txt".to_owned());
        for mut task in [task("python3 train.py"), task("python3 -m train"), in_text] {
            expect(&mut task, dir.path());
            let paths =
                Vec::from_iter(task.process.expected_files.iter().map(|file| file.path.as_str()));
            assert_eq!(paths, ["train.py", "lib.py"]);
        }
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

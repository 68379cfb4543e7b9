//! Looks at the small local files that a command names, such as its script.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use model::TaskSpec;
use model::job::{ExpectedFile, is_shell};

use super::program::after_env;
use crate::failure::Failure;
use crate::transfer;

/// So many words are looked at, since each costs a system call.
const WORDS_MAX: usize = 200;
/// So many entries of a script's directory, and so many items of a sweep, are looked at.
const ENTRIES_MAX: usize = 1_000;
/// The extensions of scripts. Other files may be outputs, which differ between nodes for good reason.
const SCRIPTS: [&str; 11] = ["R", "bash", "jl", "js", "lua", "mjs", "pl", "py", "rb", "sh", "ts"];
/// How far the time of a file may lag behind this machine's clock. Some file servers keep only whole seconds.
const LAG_MS_MAX: u64 = 2_000;

/// Keeps a task that starts in `directory`, which is the current one, from nodes with a stale copy of those files.
/// Whoever names the nodes means their files. `listed` are the items of its list.
pub(super) fn expect(task: &mut TaskSpec, listed: &[Vec<u8>], directory: &Path) {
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
    let (words, options) = arguments(&task.command);
    let mut files: Vec<ExpectedFile> = Vec::new();
    let fill = |files: &mut Vec<ExpectedFile>, paths: Vec<String>| {
        for path in &paths {
            if files.len() < ExpectedFile::COUNT_MAX && files.iter().all(|file| file.path != *path)
            {
                files.extend(expected(path));
            }
        }
    };
    fill(&mut files, words);
    fill(&mut files, inner_scripts(&task.command));
    fill(&mut files, options);

    // These may be many, and the files that were edited last are the likeliest to be stale.
    let mut others = of_items(task, listed);
    if let Some(script) = files.iter().find(|file| is_script(&file.path)) {
        others.extend(beside(Path::new(&script.path), directory));
    }
    fill(&mut files, latest_first(others, directory));
    if !files.is_empty() {
        task.process.expected_files = files;
    }
}

/// The words of a command that may be its inputs, and the same for the values of `--NAME=VALUE` and `NAME=VALUE`.
fn arguments(command: &[String]) -> (Vec<String>, Vec<String>) {
    // A program without a slash is found in the PATH.
    let skipped = usize::from(command.first().is_some_and(|program| !program.contains('/')));
    let mut words = Vec::new();
    let mut options = Vec::new();
    let mut follows_output_flag = false;
    for word in command.iter().skip(skipped).take(WORDS_MAX) {
        if !follows_output_flag {
            words.push(word.clone());
        }
        let option = word.split_once('=');
        if let Some((name, value)) = option
            && !is_output(name)
        {
            options.push(value.to_owned());
        }
        follows_output_flag = option.is_none() && word.starts_with('-') && is_output(word);
    }
    (words, options)
}

/// Whether an option has the usual name of an output, which differs between nodes for good reason.
fn is_output(name: &str) -> bool {
    let name = name.trim_start_matches('-');
    name == "o" || name.starts_with("out")
}

/// The arguments into which the first items are filled, and their values, which also reach the task as variables.
fn of_items(task: &TaskSpec, listed: &[Vec<u8>]) -> BTreeSet<String> {
    let replace = task.process.replace.as_str();
    let has_replaced = |word: &String| !replace.is_empty() && word.contains(replace);
    let (mut templates, options) = arguments(&task.command);
    templates.extend(options);
    templates.retain(|word| has_replaced(word) || task.sweep.name_in(word).is_some());
    let has_items = !listed.is_empty() || task.sweep.values() > 0;

    let mut paths = BTreeSet::new();
    for (index, item) in transfer::elements(task, listed).take(ENTRIES_MAX) {
        let item = item.unwrap_or_else(|| index.to_string().into_bytes());
        let Ok(values) = task.sweep.values_of(&item) else { continue };
        for word in &templates {
            if has_replaced(word) {
                paths.insert(word.replace(replace, &String::from_utf8_lossy(&item)));
            } else {
                paths.extend(values.fill(word));
            }
        }

        if has_items {
            let inputs = values.0.into_iter().filter(|(name, _)| !is_output(name));
            paths.extend(inputs.map(|(_, value)| value));
        }
        if paths.len() >= ENTRIES_MAX {
            break;
        }
    }
    paths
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

/// The files in a script's directory that have its extension.
fn beside(script: &Path, directory: &Path) -> Vec<String> {
    let parent = script.parent().unwrap_or(Path::new(""));
    let entries = fs::read_dir(directory.join(parent)).into_iter().flatten().flatten();
    let paths = entries.take(ENTRIES_MAX).map(|entry| parent.join(entry.file_name()));
    let alike = paths.filter(|path| path.extension() == script.extension());
    alike.filter_map(|path| path.into_os_string().into_string().ok()).collect()
}

/// Those of these paths that exist, the most recently changed first.
fn latest_first(paths: BTreeSet<String>, directory: &Path) -> Vec<String> {
    let dated = |path: String| {
        let modified = fs::metadata(directory.join(&path)).ok()?.modified().ok()?;
        Some((Reverse(modified), path))
    };
    let mut found = Vec::from_iter(paths.into_iter().filter_map(dated));
    found.sort_unstable();
    found.into_iter().map(|(_, path)| path).take(WORDS_MAX).collect()
}

/// Refuses a task whose shell script, which is a file in `directory`, cannot work.
pub(super) fn check_script(task: &TaskSpec, directory: &Path) -> Result<(), Failure> {
    let (path, is_for_shell) = match after_env(&task.command) {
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
            expect(&mut task, &[], dir.path());
            let paths =
                Vec::from_iter(task.process.expected_files.iter().map(|file| file.path.as_str()));
            assert_eq!(paths, ["train.py", "lib.py"]);
        }
    }

    #[test]
    fn inputs_in_options_and_in_items_are_expected() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a.yaml", "b.yaml", "a.out"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let paths = |mut task: TaskSpec, listed: &[Vec<u8>]| {
            expect(&mut task, listed, dir.path());
            let mut paths =
                Vec::from_iter(task.process.expected_files.iter().map(|file| file.path.clone()));
            paths.sort();
            paths
        };
        let both = ["a.yaml", "b.yaml"];
        assert_eq!(paths(task("train --config=a.yaml data=b.yaml --output=a.out"), &[]), both);

        for (command, values) in [
            ("train --config={c}.yaml -o {c}.out", ["a", "b"]),
            ("train {c}", both),
            ("train", both),
        ] {
            let mut swept = task(command);
            swept.sweep.matrix = vec![("c".to_owned(), values.map(str::to_owned).into())];
            swept.array = swept.sweep.array(0);
            assert_eq!(paths(swept, &[]), both, "{command}");
        }

        let mut of_list = task("train @.yaml");
        of_list.process.replace = "@".to_owned();
        of_list.items = Some(model::Items { blob_sha256: [0; 32], kind: model::ItemsKind::Lines });
        of_list.array = Some(model::job::ArraySpec { first: 1, last: 2, step: 1, parallel_max: 0 });
        assert_eq!(paths(of_list, &[b"a".to_vec(), b"b".to_vec()]), both);
    }

    #[test]
    fn only_small_files_of_a_task_that_may_run_anywhere_are_expected() {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in [("t.sh", 1), ("sh", 1), ("large", ExpectedFile::BYTES_MAX + 1)] {
            fs::write(dir.path().join(name), vec![0; bytes]).unwrap();
        }
        let paths = |mut task: TaskSpec| {
            expect(&mut task, &[], dir.path());
            Vec::from_iter(task.process.expected_files.iter().map(|file| file.path.clone()))
        };
        assert_eq!(paths(task("sh t.sh large missing . /etc/passwd")), ["t.sh"]);
        assert_eq!(paths(task("./t.sh")), ["./t.sh"]);

        let mut aimed = task("./t.sh");
        aimed.nodes.names.push("beta".to_owned());
        assert!(paths(aimed).is_empty());
    }
}

//! Warns if a task would run a different program than the user's shell.
//!
//! Tasks have their own PATH. For example, `python3` in an activated virtual environment is the system's Python in a
//! task, which starts but lacks the packages.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use client::addr::Address;
use model::words::shell_line;
use proto::job::Task;
use task_variables::PATH;

/// How much of a script's first line is read.
const FIRST_LINE_BYTES: usize = 256;
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];
/// Words that may precede a command in a shell script.
const PREFIX_WORDS: [&str; 16] = [
    "!", "{", "if", "then", "elif", "else", "while", "until", "do", "time", "exec", "command",
    "env", "nice", "nohup", "sudo",
];

/// The warning for a task that is about to be submitted to the node at this address.
pub(super) fn path_warning(task: &Task, node: &str) -> Option<String> {
    // A name that is not UTF-8 is only readable in `command`, and cannot be looked up.
    let mut raw_words = task.process.iter().flat_map(|process| &process.raw_words);
    if raw_words.any(|word| word.position == 0) {
        return None;
    }

    // The programs of other machines are unknown here.
    let is_here = Address::parse(node).is_ok_and(|address| address.is_loopback());
    let sets_path = task.env.iter().any(|variable| variable.name == "PATH");
    if !is_here || sets_path {
        return None;
    }

    let here = std::env::var_os("PATH")?;
    let mut there = OsString::from(PATH);
    if task.graph.as_ref().is_some_and(|graph| graph.children) {
        // Its node adds the directory of this program.
        there.push(":");
        there.push(std::env::current_exe().ok()?.parent()?);
    }
    path_warning_for(&task.command, &here, &there)
}

fn path_warning_for(command: &[String], here: &OsStr, there: &OsStr) -> Option<String> {
    let first = command.first()?;
    let is_there = || Path::new(first).exists() || find(first, here).is_some();
    if first.contains(char::is_whitespace) && !is_there() {
        let line = shell_line(["sh", "-c", first]);
        return Some(format!(
            "`{first}` is treated as the name of one program; to run it in a shell: `windlass run -- {line}`"
        ));
    }
    programs(command).into_iter().find_map(|name| {
        let mine = find(&name, here)?;
        match find(&name, there) {
            Some(other) if is_same(&mine, &other) => None,
            Some(other) => Some(format!(
                "the task runs `{}`, not `{}` as you would; `--env PATH` passes on your PATH",
                other.display(),
                mine.display()
            )),
            None => Some(format!(
                "the task does not find `{name}`, which is `{}` here; `--env PATH` passes on your PATH",
                mine.display()
            )),
        }
    })
}

/// The program names that are looked up in PATH, as far as they can be determined: the command itself, the commands in
/// a shell script, and the interpreter of a script file.
fn programs(command: &[String]) -> Vec<String> {
    let Some((first, rest)) = command.split_first() else { return Vec::new() };
    if first.contains('/') {
        return interpreter(Path::new(first)).into_iter().collect();
    }
    let mut names = vec![first.clone()];
    let is_flag = |word: &&String| word.starts_with('-') && word.ends_with('c');
    if SHELLS.contains(&&**first)
        && let Some(at) = rest.iter().position(|word| is_flag(&word))
        && let Some(script) = rest.get(at + 1)
    {
        names.extend(script.split([';', '|', '&', '(', '`', '\n']).filter_map(first_program));
    }
    names
}

/// The program run by a simple shell command, if it is written literally.
fn first_program(command: &str) -> Option<String> {
    let is_before = |word: &&str| PREFIX_WORDS.contains(word) || word.contains('=');
    let word = command.split_whitespace().find(|word| !is_before(word))?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._+-".contains(c);
    word.chars().all(is_allowed).then(|| word.to_owned())
}

/// `python3` for a script that begins with `#!/usr/bin/env python3`.
fn interpreter(script: &Path) -> Option<String> {
    let mut head = [0; FIRST_LINE_BYTES];
    let length = File::open(script).ok()?.read(&mut head).ok()?;
    let head = String::from_utf8_lossy(&head[..length]);
    let mut words = head.lines().next()?.strip_prefix("#!")?.split_whitespace();
    words.next().filter(|word| word.ends_with("/env"))?;
    words.find(|word| !word.starts_with('-') && !word.contains('=')).map(str::to_owned)
}

fn find(name: &str, path: &OsStr) -> Option<PathBuf> {
    let runs = |file: &PathBuf| {
        fs::metadata(file)
            .is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
    };
    std::env::split_paths(path).map(|dir| dir.join(name)).find(runs)
}

/// Whether both paths lead to the same program. The Python of a virtual environment is a link to the system's Python,
/// which behaves differently under that name.
fn is_same(mine: &Path, other: &Path) -> bool {
    let id = |path: &Path| fs::metadata(path).ok().map(|meta| (meta.dev(), meta.ino()));
    let dir = |path: &Path| path.parent().and_then(id);
    let environment = mine.parent().is_some_and(|bin| bin.join("../pyvenv.cfg").exists());
    dir(mine) == dir(other) || (!environment && id(mine) == id(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn program_names_are_extracted() {
        let check = |command: &[&str], expected: &[&str]| {
            assert_eq!(programs(&words(command)), expected, "{command:?}");
        };
        check(&["python3", "x.py"], &["python3"]);
        let script = "cd /data && X=1 exec python3 x.py | sort; if test a; then $B; fi";
        check(&["bash", "-ec", script], &["bash", "cd", "python3", "sort", "test", "fi"]);
        check(&["sh", "script"], &["sh"]);
        check(&["/is/not/there"], &[]);
        check(&[], &[]);
    }

    #[test]
    fn a_different_program_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let file = |path: &str| {
            let path = dir.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "#!/usr/bin/env python\n").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
            path
        };
        let link = |to: &Path, path: &str| std::os::unix::fs::symlink(to, dir.join(path)).unwrap();
        let python = file("system/python");
        file("venv/bin/only");
        file("venv/pyvenv.cfg");
        link(&python, "venv/bin/python");
        file("own/tool");
        link(&dir.join("own/tool"), "system/tool");
        link(&dir.join("system"), "link");
        let path = |name: &str| dir.join(name).into_os_string();
        let warning = |command: &[&str], here: &str| {
            path_warning_for(&words(command), &path(here), &path("system"))
        };
        assert!(warning(&["python", "x"], "venv/bin").unwrap().contains("/system/python`, not `"));
        assert!(warning(&["sh", "-c", "python x"], "venv/bin").unwrap().contains("`--env PATH`"));
        let script = dir.join("own/tool").display().to_string();
        assert!(warning(&[&script], "venv/bin").unwrap().contains("/venv/bin/python`"));
        assert!(
            warning(&["only"], "venv/bin").unwrap().starts_with("the task does not find `only`")
        );
        // The same program through a link, and one that does not exist.
        assert_eq!(
            [warning(&["python"], "link"), warning(&["tool"], "own"), warning(&["gone"], "own")],
            [None, None, None]
        );
        let line = warning(&["echo a | cat"], "own").unwrap();
        assert!(line.ends_with("`windlass run -- sh -c 'echo a | cat'`"), "{line}");
    }
}

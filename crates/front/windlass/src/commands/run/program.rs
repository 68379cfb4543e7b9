//! Keeps a task from running a different program than the user's shell.
//!
//! Tasks have their own PATH. For example, `python3` in an activated virtual environment is the system's Python in a
//! task, which would start with other packages. Such a task gets the PATH of the user.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use client::addr::Address;
use model::TaskSpec;
use model::words::shell_line;
use task_variables::PATH;

/// How much of a script's first line is read.
const FIRST_LINE_BYTES: usize = 256;
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];
/// Words that may precede a command in a shell script.
const PREFIX_WORDS: [&str; 16] = [
    "!", "{", "if", "then", "elif", "else", "while", "until", "do", "time", "exec", "command",
    "env", "nice", "nohup", "sudo",
];

/// How the programs of a command differ between the user's shell and a task.
#[derive(Debug, PartialEq)]
enum Difference {
    /// The task would run another program of the same name.
    OtherProgram,
    /// The task fails, and this says why.
    NotFound(String),
}

/// Gives a task the user's PATH if its own would lead to another program. It is about to be submitted to the node at
/// this address. Returns a hint if it will not find a program.
pub(super) fn use_own_path(task: &mut TaskSpec, node: &str) -> Option<String> {
    // A name that is not UTF-8 is only readable in `command`, and cannot be looked up.
    if task.process.raw_words.iter().any(|word| word.position == 0) {
        return None;
    }

    // The programs of other machines and of containers are unknown here.
    let is_here = Address::parse(node).is_ok_and(|address| address.is_loopback());
    let sets_path = task.has_sealed_variables()
        || task.env.iter().any(|(name, _)| name == "PATH")
        || task.secrets.iter().any(|secret| secret.name == "PATH")
        || task.named_secrets.iter().any(|(name, _)| name == "PATH");
    if !is_here || sets_path || task.container.get().is_some() {
        return None;
    }

    let here = std::env::var("PATH").ok()?;
    let mut appended = String::new();
    if task.graph.children {
        // Its node adds the directory of this program, unless the task sets a PATH.
        appended = format!(":{}", std::env::current_exe().ok()?.parent()?.display());
    }
    match difference(&task.command, here.as_ref(), format!("{PATH}{appended}").as_ref())? {
        Difference::OtherProgram => {
            task.env.push(("PATH".to_owned(), here + &appended));
            None
        }
        Difference::NotFound(hint) => Some(hint),
    }
}

/// The command after a leading `env`, which turns off no check but that for `#SBATCH` lines.
pub(super) fn after_env(command: &[String]) -> &[String] {
    match command {
        [first, rest @ ..] if first == "env" => rest,
        _ => command,
    }
}

fn difference(command: &[String], here: &OsStr, there: &OsStr) -> Option<Difference> {
    let first = command.first()?;
    let is_there = || Path::new(first).exists() || find(first, here).is_some();
    if first.contains(char::is_whitespace) && !is_there() {
        let line = shell_line(["sh", "-c", first]);
        return Some(Difference::NotFound(format!(
            "`{first}` is treated as the name of one program; to run it in a shell: `windlass run -- {line}`"
        )));
    }

    let mut not_found = None;
    for name in programs(command) {
        let Some(mine) = find(&name, here) else { continue };
        match find(&name, there) {
            Some(other) if is_same(&mine, &other) => {}
            Some(_) => return Some(Difference::OtherProgram),
            None => {
                not_found.get_or_insert(Difference::NotFound(format!(
                    "the task does not find `{name}`, which is `{}` here; `--env PATH` passes on your PATH",
                    mine.display()
                )));
            }
        }
    }
    not_found
}

/// The program names that are looked up in PATH, as far as they can be determined: the command itself, the commands in
/// a shell script, and the interpreter of a script file.
fn programs(command: &[String]) -> Vec<String> {
    let Some((first, rest)) = after_env(command).split_first() else { return Vec::new() };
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

/// Whether the user's shell finds a program of this name.
pub(super) fn is_in_own_path(name: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| find(name, &path).is_some())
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
        check(&["env", "python3", "x.py"], &["python3"]);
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
        let compare = |command: &[&str], here: &str| {
            difference(&words(command), &path(here), &path("system"))
        };
        let script = dir.join("own/tool").display().to_string();
        for command in [&["python", "x"][..], &["sh", "-c", "only; python x"], &[script.as_str()]] {
            assert_eq!(compare(command, "venv/bin"), Some(Difference::OtherProgram), "{command:?}");
        }
        // The same program through a link, and one that does not exist.
        assert_eq!(
            [compare(&["python"], "link"), compare(&["tool"], "own"), compare(&["gone"], "own")],
            [None, None, None]
        );
        let hint = |command, here| format!("{:?}", compare(&[command], here));
        assert!(hint("only", "venv/bin").contains("the task does not find `only`"));
        assert!(hint("echo a | cat", "own").contains("`windlass run -- sh -c 'echo a | cat'`"));
    }
}

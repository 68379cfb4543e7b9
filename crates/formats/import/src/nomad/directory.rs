//! The directory that Nomad makes for a task, which becomes that of the attempt.
//!
//! A container mounts its parts where Nomad does. For a process its path is only known at the start,
//! so a shell puts it into the texts that name it.

use std::collections::BTreeMap;

use model::Volume;
use model::job::normal_path;
use model::words::literal;

use crate::job::Draft;
use crate::outcome::{Outcome, refusal};
use crate::report::Entry;
use crate::text::is_variable;
use crate::volumes;

/// Stands for the directory in the texts of a process. No real text has a NUL.
pub(super) const TOP: char = '\0';

/// The directories in it, each with its variable.
const PARTS: [(&str, &str); 3] =
    [("NOMAD_TASK_DIR", "local"), ("NOMAD_SECRETS_DIR", "secrets"), ("NOMAD_ALLOC_DIR", "alloc")];

/// The variables for its parts, with their values.
pub(super) fn variables(is_container: bool) -> impl Iterator<Item = (&'static str, String)> {
    let top = if is_container { String::new() } else { TOP.to_string() };
    PARTS.into_iter().map(move |(name, part)| (name, format!("{top}/{part}")))
}

/// The path within the directory, for one that is relative to it or begins with one of its variables.
pub(super) fn within(path: &str) -> Outcome<String> {
    let relative = path.trim_start_matches([TOP, '/']);
    let relative =
        relative.strip_prefix("../").filter(|it| it.starts_with("alloc")).unwrap_or(relative);
    let normal = normal_path(relative).filter(|normal| !normal.is_empty());
    normal.ok_or_else(|| refusal(format!("`{relative}` is not within the directory of the task")))
}

/// Gives a process its directory, or says that its program is missing there.
pub(super) fn for_process(draft: &mut Draft, names_directories: bool) -> Result<(), String> {
    add_parts(&mut draft.files);
    locate_program(draft)?;

    let task = &mut draft.task;
    if task.cwd.starts_with(TOP) {
        task.cwd = task.cwd.trim_start_matches([TOP, '/']).to_owned();
    }
    if names_directories || task.command.iter().any(|word| word.contains(TOP)) {
        wrap_in_shell(draft);
    }
    Ok(())
}

/// Looks for the program among the job's files first, and makes it executable, as Nomad does.
fn locate_program(draft: &mut Draft) -> Result<(), String> {
    let program = draft.task.command[0].clone();
    if program.starts_with('/') {
        return Ok(());
    }

    for path in within(&program).into_iter().flat_map(|path| [format!("local/{path}"), path]) {
        if let Some(Entry::File { is_executable, .. }) = draft.files.get_mut(&path) {
            *is_executable = true;
            draft.task.command[0] = format!("./{path}");
            return Ok(());
        }
    }

    if program.contains('/') {
        let program = program.trim_start_matches([TOP, '/']);
        return Err(format!("no template makes its program `{program}`; write an absolute path"));
    }
    Ok(())
}

/// Runs the command through a shell, which fills in the path of the task's directory.
fn wrap_in_shell(draft: &mut Draft) {
    let (late, early) = std::mem::take(&mut draft.env)
        .into_iter()
        .partition::<BTreeMap<_, _>, _>(|(name, value)| value.contains(TOP) && is_variable(name));
    draft.env = early;

    let task = &mut draft.task;
    let late = variables(false).map(|(name, path)| (name.to_owned(), path)).chain(late);
    let mut script: Vec<_> =
        late.map(|(name, value)| format!("export {name}={}", quoted(&value))).collect();
    let words: Vec<_> = task.command.iter().map(|word| quoted(word)).collect();
    script.push(format!("exec {}", words.join(" ")));
    task.command = vec!["/bin/sh".to_owned(), "-c".to_owned(), script.join("\n")];
}

/// Mounts the parts in a container, if it seems to use any.
pub(super) fn for_container(draft: &mut Draft, is_used: bool) {
    let texts = || draft.task.command.iter().chain(draft.env.values());
    let is_named = draft.files.keys().any(|path| texts().any(|text| text.contains(path.as_str())));
    if !is_used && !is_named && !draft.task.container.mounts_parts() {
        return draft.files.clear();
    }
    add_parts(&mut draft.files);
    for (name, target) in variables(true) {
        let mounts = &mut draft.task.container.volumes;
        if mounts.iter().all(|volume| volume.target.trim_end_matches('/') != target) {
            let source = volumes::part(&target[1..]);
            mounts.push(Volume { source, target: target.clone(), read_only: false });
        }
        draft.env.entry(name.to_owned()).or_insert(target);
    }
}

/// The text as a word of a script.
fn quoted(text: &str) -> String {
    let part = |part: &str| {
        if part.is_empty() && !text.is_empty() { String::new() } else { literal(part) }
    };
    text.split(TOP).map(part).collect::<Vec<_>>().join("\"$WINDLASS_WORKDIR\"")
}

fn add_parts(files: &mut BTreeMap<String, Entry>) {
    for path in ["local", "secrets", "tmp", "alloc/data", "alloc/tmp"] {
        files.entry(path.to_owned()).or_insert(Entry::Directory);
    }
}

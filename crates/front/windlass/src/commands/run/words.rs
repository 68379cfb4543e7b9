//! Checks a `run` command line without `--`, whose first word is the name of a registered job.
//!
//! clap would take the flags of a command that lacks its `--` for flags of `run`, so this is done before parsing. It
//! also sees which flags are on the line itself, and do not come from settings.

use std::ffi::OsString;

use clap::{Arg, Command};
use model::JobId;
use model::words::shell_line;

use crate::failure::Failure;

/// Characters with a meaning in a shell.
const SHELL_CHARS: [char; 8] = ['|', ';', '&', '<', '>', '$', '`', '\n'];

/// The flags that apply to a registered job, apart from those of every command, and those that apply to a file as well.
const OF_JOB: [&str; 13] = [
    "on",
    "allow-drained",
    "after",
    "not-before",
    "hold",
    "detach",
    "param",
    "idempotency-key",
    "on-failure",
    "on-success",
    "raw",
    "keep-order",
    "json",
];
const OF_FILE: [&str; 11] = [
    "file",
    "only",
    "name",
    "title",
    "label",
    "env",
    "env-all",
    "secret",
    "secret-env",
    "secret-env-all",
    "secret-file",
];

/// The error for a `run` without `--` that has a command, or a flag that only applies to one.
pub(crate) fn check(words: &[OsString], line: impl Fn() -> Command) -> Option<Failure> {
    let has = |wanted: &str| words.iter().skip(1).any(|word| word == wanted);
    if !has("run") || has("--help") || has("-h") {
        return None;
    }
    if has("--") {
        return expanded_matrix(words);
    }

    let words: Vec<&str> = words.iter().skip(1).map(|word| word.to_str()).collect::<Option<_>>()?;
    let mut line = line();
    line.build();
    let (_, of_run) = words.split_at_checked(flags(&line, &words)?.1)?;
    let (&verb, of_run) = of_run.split_first()?;
    let run = line.find_subcommand("run").filter(|run| run.get_name() == verb)?;
    let (mut given, at) = flags(run, of_run)?;
    let (before, command) = of_run.split_at_checked(at)?;

    let applies = |arg: &Arg, known: &[&str]| {
        arg.is_global_set() || known.contains(&arg.get_long().unwrap_or_default())
    };
    let Some((name, rest)) = command.split_first() else {
        if !given.iter().any(|arg| arg.get_long() == Some("file")) {
            return None;
        }
        let other = given.iter().find(|arg| !applies(arg, &OF_JOB) && !applies(arg, &OF_FILE))?;
        let message = format!("`--{}` cannot be used with `--file`", other.get_long()?);
        let hint = "write it into the file; `windlass help job-file` explains how";
        return Some(Failure::usage(message).hint(hint));
    };

    // The first word can name a registered job only if nothing but flags follows it.
    let after = flags(run, rest)
        .filter(|(_, end)| *end >= rest.len() && JobId::parse_with_version(name).is_ok());
    let Some((after, _)) = after else {
        return Some(misspelled_param(name, rest).unwrap_or_else(|| no_job(before, command)));
    };

    given.extend(after);
    let other = given.iter().find(|arg| !applies(arg, &OF_JOB))?.get_long()?;
    if other == "only" {
        let hint = "`windlass run --file FILE --only TASK` runs a part of a job file";
        return Some(Failure::usage("`--only` needs `--file`").hint(hint));
    }
    let message =
        format!("`{name}` would be a registered job, and `--{other}` only applies to commands");
    Some(Failure { message, ..no_job(before, command) })
}

/// The error for `--matrix seed={1..3}`, of which the shell has made a word for each value.
fn expanded_matrix(words: &[OsString]) -> Option<Failure> {
    let words = words.iter().map_while(|word| word.to_str());
    let words: Vec<&str> = words.take_while(|word| *word != "--").collect();
    let at_flag = |(at, word): (usize, &&str)| {
        let (flag, given) = match *word {
            "--matrix" => ("", &words[at + 1..]),
            _ => ("--matrix=", &words[at..]),
        };
        let (name, _) = given.first()?.strip_prefix(flag)?.split_once('=')?;
        let start = format!("{flag}{name}=");
        let values: Vec<&str> = given.iter().map_while(|word| word.strip_prefix(&start)).collect();
        (values.len() > 1).then(|| (name, values.join(",")))
    };
    let (name, values) = words.iter().enumerate().find_map(at_flag)?;
    let line = shell_line(["--matrix", &format!("{name}={values}")]);
    let failure = Failure::usage(format!("--matrix: `{name}` is given several times"));
    Some(failure.hint(format!("commas separate values: {line}")))
}

/// The error for `run JOB --parm …`, where the job may well be registered.
fn misspelled_param(name: &str, rest: &[&str]) -> Option<Failure> {
    let mut flags = rest.iter().filter_map(|word| word.strip_prefix("--")?.split('=').next());
    let flag = flags.find(|flag| {
        *flag != "param" && (*flag == "conf" || document::could_mean(flag, "param"))
    })?;
    let hint = format!(
        "`--param NAME=VALUE` sets a parameter; if `{name}` is a command, put `--` before it"
    );
    Some(Failure::usage(format!("`run {name}` has no flag `--{flag}`")).hint(hint))
}

/// The error for a command without `--` or a file without `--file`, with the corrected command line.
pub(super) fn no_job(flags: &[&str], command: &[&str]) -> Failure {
    let first = command.first().copied().unwrap_or_default();
    if [".yaml", ".yml", ".json"].iter().any(|ending| first.ends_with(ending)) {
        let line = ["windlass", "run"].iter().chain(flags).chain(&["--file"]).chain(command);
        let run = shell_line(line.copied());
        let apply = shell_line(["windlass", "apply", first]);
        return Failure::usage(format!("`{first}` is not a registered job"))
            .hint(format!("`{apply}` registers the job of a file; to run it once: {run}"));
    }
    let mut hint = format!("to run a command, put `--` before it: {}", run_line(flags, command));
    if let [node, program, ..] = command
        && !program.starts_with('-')
        && !flags.iter().any(|flag| flag.starts_with("--on=") || *flag == "--on")
        && model::job::is_name(node)
        && !super::program::is_in_own_path(node)
    {
        let on_node = run_line(&[flags, &["--on", *node][..]].concat(), &command[1..]);
        hint = format!("{hint}; if `{node}` is a node: {on_node}");
    }
    Failure::usage(format!("`{first}` is not a registered job")).hint(hint)
}

/// The command line that runs a command with these flags.
fn run_line(flags: &[&str], command: &[&str]) -> String {
    let first = command.first().copied().unwrap_or_default();
    let is_line = |word: &str| word.contains(char::is_whitespace) || word.contains(SHELL_CHARS);
    let shell_command = ["sh", "-c", first];
    let command = if command.len() == 1 && is_line(first) { &shell_command } else { command };
    let line = ["windlass", "run"].iter().chain(flags).chain(&["--"]).chain(command);
    shell_line(line.copied())
}

/// The flags at the beginning of these words, and the index of the first word that is neither a flag nor its value.
/// Returns `None` if a flag is unknown, which clap reports better.
fn flags<'a>(command: &'a Command, words: &[&str]) -> Option<(Vec<&'a Arg>, usize)> {
    // The value of `--stdin=FILE` is never a word of its own.
    let takes = |arg: &Arg| arg.get_action().takes_values() && !arg.is_require_equals_set();
    let mut flags = Vec::new();
    let mut at = 0;
    while let Some(word) = words.get(at) {
        at += 1;
        if let Some(long) = word.strip_prefix("--") {
            let (name, value) =
                long.split_once('=').map_or((long, None), |(name, value)| (name, Some(value)));
            let arg = command.get_arguments().find(|arg| arg.get_long() == Some(name))?;
            flags.push(arg);
            at += usize::from(value.is_none() && takes(arg));
        } else if let Some(short) = word.strip_prefix('-').filter(|short| !short.is_empty()) {
            for (place, letter) in short.char_indices() {
                let arg = command.get_arguments().find(|arg| arg.get_short() == Some(letter))?;
                flags.push(arg);
                if takes(arg) {
                    at += usize::from(place + letter.len_utf8() == short.len());
                    break;
                }
            }
        } else {
            return Some((flags, at - 1));
        }
    }
    Some((flags, at))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn the_hint_adds_the_missing_separator() {
        let check = |line: &[&str], expected: Option<&str>| {
            let words: Vec<_> = ["windlass"].iter().chain(line).map(OsString::from).collect();
            let hint = super::check(&words, Cli::command).and_then(|failure| failure.hint);
            let hint = hint.map(|hint| hint.split_once(": ").unwrap().1.to_owned());
            assert_eq!(hint.as_deref(), expected, "{line:?}");
        };
        check(&["run", "ls", "-la"], Some("windlass run -- ls -la"));
        check(&["run", "echo a | cat"], Some("windlass run -- sh -c 'echo a | cat'"));
        check(
            &["-N", "run", "run", "-dN", "alpha", "--name=x", "--cpus", "2", "make", "--jobs", "4"],
            Some("windlass run -dN alpha --name=x --cpus 2 -- make --jobs 4"),
        );
        check(&["run", "--stdin", "sort", "-n"], Some("windlass run --stdin -- sort -n"));
        check(&["run", "--cpus", "2", "make"], Some("windlass run --cpus 2 -- make"));
        check(&["run", "sh", "job"], Some("windlass run -- sh job"));
        check(
            &["run", "-d", "node-1", "hostname"],
            Some(
                "windlass run -d -- node-1 hostname; if `node-1` is a node: windlass run -d --on node-1 -- hostname",
            ),
        );
        check(&["run", "-d", "./etl.yaml"], Some("windlass run -d --file ./etl.yaml"));
        for other in [
            &["run", "-d", "nightly@3", "--param", "day=today", "-v"][..],
            &["run", "--file", "job.yaml", "--env", "A=1"],
            &["run", "--", "ls"],
            &["ps", "run"],
            &["run", "--what", "x"],
            &["run", "-d"],
            &["run", "ls", "-h"],
        ] {
            check(other, None);
        }
    }
}

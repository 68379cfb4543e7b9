//! Answers a command or a flag that does not exist by its meaning. clap goes by spelling alone.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use synonyms::Place;

use crate::failure::Failure;

/// Replaces clap's error about an unknown command or flag, such as one of another scheduler, with
/// one that has a better hint. Returns `None` to keep clap's error.
pub(crate) fn by_meaning(
    root: &Command,
    words: &[OsString],
    error: &clap::Error,
) -> Option<Failure> {
    let context = match error.kind() {
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::ArgumentConflict => return flags_before_subcommand(error),
        _ => return None,
    };
    let Some(ContextValue::String(unknown)) = error.get(context) else { return None };

    let mut command = root;
    let mut path = Vec::new();
    for word in words.iter().skip(1).take_while(|word| *word != unknown.as_str()) {
        if let Some(below) = command.find_subcommand(word) {
            command = below;
            path.push(below.get_name());
        }
    }

    let is_flag = unknown.starts_with('-');
    if !is_flag && path == ["results"] {
        let hint = "ask for each with `windlass results ID --csv`; the dashboard compares two runs";
        return Some(Failure::usage("`results` shows one run").hint(hint));
    }

    let kind = if is_flag { "flag" } else { "command" };
    let synonym =
        if is_flag { flag_hint(&path, unknown) } else { command_hint(command, &path, unknown) };
    let hint = match synonym {
        Some(hint) => hint,
        None if is_far_fetched(unknown, error) => {
            let line = [&["windlass"], &path[..]].concat().join(" ");
            format!("`{line} --help` lists the {kind}s")
        }
        None => return None,
    };

    let owner =
        if path.is_empty() { "there is".to_owned() } else { format!("`{}` has", path.join(" ")) };
    Some(Failure::usage(format!("{owner} no {kind} `{unknown}`")).hint(hint))
}

/// Says what to use instead of the flag `unknown` in the command at `path`.
fn flag_hint(path: &[&str], unknown: &str) -> Option<String> {
    let place = match path {
        [] => return None,
        ["run"] => Place::Flag,
        [.., "history" | "purge"] => Place::FlagOf("ps"),
        [.., last] => Place::FlagOf(last),
    };
    synonyms::hint(place, unknown).map(str::to_owned)
}

/// Says what to use instead of the subcommand `unknown` of `parent`, which is at `path`.
fn command_hint(parent: &Command, path: &[&str], unknown: &str) -> Option<String> {
    if path.is_empty() {
        return synonyms::hint(Place::Command, unknown).map(str::to_owned);
    }

    let names = synonyms::hint(Place::Subcommand, unknown)?;
    let meant = names.split(' ').find(|name| parent.find_subcommand(name).is_some())?;
    Some(format!("it is called `windlass {} {meant}`", path.join(" ")))
}

/// A command that lists by default takes flags there as those of the list, also the global ones.
fn flags_before_subcommand(error: &clap::Error) -> Option<Failure> {
    let subcommand = error.get(ContextKind::InvalidSubcommand)?;
    let failure = Failure::usage(format!("flags cannot stand directly before `{subcommand}`"));
    Some(failure.hint(format!("put them after `{subcommand}`")))
}

/// Whether clap suggests only what cannot have been meant.
fn is_far_fetched(unknown: &str, error: &clap::Error) -> bool {
    let suggested = match error
        .get(ContextKind::SuggestedArg)
        .or_else(|| error.get(ContextKind::SuggestedSubcommand))
    {
        Some(ContextValue::String(one)) => std::slice::from_ref(one),
        Some(ContextValue::Strings(all)) => all,
        _ => return false,
    };
    !suggested.iter().any(|one| {
        document::could_mean(unknown.trim_start_matches('-'), one.trim_start_matches('-'))
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn hint(line: &str) -> Option<String> {
        let words =
            Vec::from_iter(["windlass"].into_iter().chain(line.split(' ')).map(OsString::from));
        let error = Cli::command().try_get_matches_from(&words).unwrap_err();
        by_meaning(&Cli::command(), &words, &error)?.hint
    }

    #[test]
    fn meaning_comes_before_spelling() {
        for (line, meant) in [
            ("backfill nightly --from 2026-01-01", "windlass schedule backfill"),
            ("-N alpha sbatch x", "windlass run -d"),
            ("run --timezone=UTC -- x", "--zone"),
            ("run -d --mem 4G -- x", "--memory"),
            ("run --tag role=web -- x", "--constraint"),
            ("run -f -- x", "follows by default"),
            ("run --progress -- x", "windlass status ID"),
            ("run -S alpha -- x", "--on NODE"),
            ("run --trc {}.out -- x", "--each-file"),
            ("run --halt now,fail=1 -- x", "--max-failed"),
            ("results 1 2", "for each"),
            ("job delete x", "windlass job rm"),
            ("secret create x", "windlass secret set"),
            ("apply --dry-run x", "windlass plan"),
            ("schedule backfill x --conf y", "--param"),
            ("ps --job x", "--name"),
            ("logs 1 --job x", "windlass logs --help"),
            ("node list", "windlass node ls"),
            ("node -v ls", "after `ls`"),
        ] {
            assert!(
                hint(line).is_some_and(|hint| hint.contains(meant)),
                "{line}: {:?}",
                hint(line)
            );
        }
        for line in ["statsu", "run --memroy 1G -- x", "logs 1 --mem", "job enable x"] {
            assert_eq!(hint(line), None, "{line}");
        }
    }

    #[test]
    fn hints_name_commands_and_flags_that_exist() {
        let root = Cli::command();
        let all = [Place::Flag, Place::Command, Place::Field].into_iter().flat_map(synonyms::hints);
        for example in all.flat_map(|hint| hint.split('`').skip(1).step_by(2)) {
            let mut words = example.split(' ').take_while(|word| *word != "--").peekable();
            let mut command = match words.next_if_eq(&"windlass") {
                Some(_) => &root,
                None if example.starts_with("--") => root.find_subcommand("run").unwrap(),
                None => continue,
            };
            for word in words {
                if let Some(long) = word.strip_prefix("--") {
                    assert!(
                        command.get_arguments().any(|arg| arg.get_long() == Some(long)),
                        "{example}"
                    );
                } else if command.has_subcommands() {
                    command = command.find_subcommand(word).expect(example);
                }
            }
        }
    }
}

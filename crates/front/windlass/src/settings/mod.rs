//! Settings from the environment, configuration files and an earlier `join`, used for flags missing on the command
//! line.
//!
//! Every flag of every command can be set under its long name. The list of settings is derived from the clap definition
//! and not maintained separately. Values become defaults of the flags before the command line is parsed, so every value
//! passes the same validation. A file with any fault is rejected as a whole, so that nothing starts half-configured.
//! Only `down` goes on, if it is clear which node is meant.

mod join_settings;
pub(crate) mod layers;
mod own_node;
pub(crate) mod paths;
pub(crate) mod reading;
mod text;
pub(crate) mod tilde;
pub(crate) mod tree;
mod variables;

#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::ffi::OsString;
use std::path::Path;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::failure::Failure;
use crate::show::out;

use layers::{Layers, Source};
use text::{Files, Text};
use tree::Tree;

/// The command whose settings Slurm's commands use.
const SLURM: &str = "slurm";
/// The commands that go on without the user's file while its file system hangs or is stale. Others would do something
/// else than the user has set, and so wait or fail.
const WITHOUT_HOME: [&str; 10] =
    [SLURM, "why", "doctor", "ps", "status", "tasks", "logs", "cancel", "version", tree::DOWN];

/// A command line whose commands can be defined one by one.
pub(crate) trait OnDemand: CommandFactory + FromArgMatches {
    /// The line without any command.
    fn root() -> Command;

    /// Adds the commands that have one of these names.
    fn with(line: Command, names: &[&str]) -> Command;
}

/// Parses the command line with settings applied. `not_parsed` gets usage errors, and requests for help.
///
/// At first only the commands are defined that the words, the files or the variables may name. If anything is unknown
/// then, all are.
pub(crate) fn command_line<C: OnDemand>(
    words: &[OsString],
    not_parsed: impl FnOnce(clap::Error) -> Failure,
) -> Result<C, Failure> {
    let named = words.iter().take_while(|word| *word != "--").filter_map(|word| word.to_str());
    // A file may be a pipe, which can be read only once.
    let files = OnceCell::new();
    let some = C::with(C::root(), &Vec::from_iter(named));
    let parsed = match parse::<C>(some, words, &files) {
        first if first.is_final() => first,
        _ => parse::<C>(C::command(), words, &files),
    };
    if let Some(settings) = &parsed.settings
        && let Some(files) = files.get()
    {
        settings.check_faults()?;
        settings.check_user_file(files)?;
    }
    let matches = parsed.matches.map_err(not_parsed)?;
    Ok(C::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
}

struct Parsed {
    settings: Option<Settings>,
    matches: Result<ArgMatches, clap::Error>,
}

/// The settings of one command.
struct Settings {
    named: PreParsed,
    layers: Layers,
    /// Where the address of the node comes from, unless from the command line or the default.
    source_of_node: Option<Source>,
}

impl Settings {
    /// Fails if there are faults. Only `down` goes on if it can, or a shutdown would kill tasks without grace.
    fn check_faults(&self) -> Result<(), Failure> {
        let Err(failure) = self.layers.fail_if_faulty() else { return Ok(()) };
        if self.named.command != tree::DOWN {
            return Err(failure);
        }
        if self.layers.obscures_node && !self.named.names_node() {
            return Err(failure.hint(
                "they may concern which node is meant, so none was stopped; name it with `--node ADDR` or `--data-dir DIR`",
            ));
        }
        out::note(format!("warning: {}", failure.message));
        Ok(())
    }

    /// Keeps a command from silently calling another node than the user's file names.
    fn check_user_file(&self, files: &Files) -> Result<(), Failure> {
        let user_file = paths::files(self.named.file.as_deref()).pop();
        let Some(user_file) = user_file.filter(paths::File::is_of_user) else { return Ok(()) };
        let has_variable = matches!(self.source_of_node, Some(Source::Variable(_)));

        let Some(Text { name, content: Err(error) }) = &files.unavailable else {
            let is_of_user = |name: &String| user_file.path == Path::new(name);
            let names_node =
                matches!(&self.source_of_node, Some(Source::File { name, .. }) if is_of_user(name));
            if !has_variable {
                own_node::remember(&user_file.path, names_node);
            }
            return Ok(());
        };

        let what = format!("cannot read your settings `{name}`: {error}");
        let is_down = self.named.command == tree::DOWN;
        if self.named.names_node() || has_variable && !is_down {
            // Programs read the errors of Slurm's commands as their output.
            if self.named.command != SLURM {
                out::note(format!("warning: {what}"));
            }
            return Ok(());
        }
        if is_down {
            return Err(Failure::new(what).hint("name the node with `--node ADDR`"));
        }
        let refusal = |why: &str| {
            Failure::new(format!("{what}; {why}")).hint("name it in WINDLASS_NODE meanwhile")
        };
        match own_node::recall(&user_file.path) {
            Some(true) => Err(refusal("they name the node that you use")),
            None => Err(refusal("they may name the node that you use")),
            Some(false) if self.named.command == SLURM => Ok(()),
            Some(false) => {
                out::note(format!("warning: {what}; calling the default node of this machine"));
                Ok(())
            }
        }
    }
}

impl Parsed {
    /// Whether further commands would change nothing.
    fn is_final(&self) -> bool {
        let is_known = |layers: &Layers| layers.faults.is_empty() && !layers.has_unknown_variables;
        self.settings.as_ref().is_none_or(|settings| is_known(&settings.layers))
            && self.matches.as_ref().err().is_none_or(|end| end.kind() == ErrorKind::DisplayVersion)
    }
}

fn parse<C: OnDemand>(mut line: Command, words: &[OsString], files: &OnceCell<Files>) -> Parsed {
    // Help, the version and `config` must work even with faulty settings.
    let has_settings = |named: &PreParsed| !tree::WITHOUT_SETTINGS.contains(&&*named.command);
    let named = PreParsed::of(&line, words).filter(has_settings);
    let mut settings = None;
    if let Some(named) = named {
        let read =
            if WITHOUT_HOME.contains(&&*named.command) { Files::available } else { Files::all };
        let files = &files.get_or_init(|| read(named.file.as_deref())).texts;
        let of_join = (named.command == tree::JOIN).then_some(tree::UP);
        let of_variables = variables::commands(std::env::vars_os().map(|(name, _)| name));
        let mut commands = Vec::from_iter(files.iter().flat_map(Text::words).chain(of_join));
        commands.extend(of_variables.iter().map(String::as_str));
        line = C::with(line, &commands);

        let tree = Tree::of(&line);
        let mut layers = Layers::of(&line, &tree, files);
        if named.command == tree::UP {
            join_settings::load(&mut layers, &line, &tree, Some(&named.line));
        }
        // The directory would take precedence over the address on the command line.
        if named.names_node()
            && let Some(at) = tree.find(&[tree::DOWN.to_owned()], "data-dir")
        {
            layers.values[at] = None;
        }
        line = layers.apply(line, &tree);
        if named.command == tree::JOIN {
            line = join_settings::inject(line, &join_settings::text(&tree, &named.line));
        }
        let source_of_node = layers.source_of_node(&tree).cloned();
        settings = Some(Settings { named, layers, source_of_node });
    }
    let matches = line
        .try_get_matches_from_mut(words)
        .or_else(|error| layers::with_required(&line, words, &error).unwrap_or(Err(error)));
    Parsed { settings, matches }
}

/// Reads all layers, including the settings saved by `join`; `named` is the file given on the command line.
pub(crate) fn read_layers(command: &Command, tree: &Tree, named: Option<&str>) -> Layers {
    let mut layers = Layers::of(command, tree, &Files::all(named).texts);
    join_settings::load(&mut layers, command, tree, None);
    layers
}

/// The data directory of `up` without flags; `named` is the file given on the command line.
pub(crate) fn data_dir_of_up(command: &Command, named: Option<&str>) -> Option<std::path::PathBuf> {
    let tree = Tree::of(command);
    let layers = Layers::of(command, &tree, &Files::available(named).texts);
    join_settings::data_dir(&layers, &tree, None)
}

/// The result of a first, error-tolerant parse of the command line.
struct PreParsed {
    command: String,
    file: Option<String>,
    /// The arguments of the subcommand.
    line: ArgMatches,
}

impl PreParsed {
    /// Whether the command line itself says which node is meant.
    fn names_node(&self) -> bool {
        let is_given = |id: &str| {
            self.line.try_contains_id(id).unwrap_or(false)
                && self.line.value_source(id) == Some(ValueSource::CommandLine)
        };
        is_given(tree::NODE) || self.command == tree::DOWN && is_given("data_dir")
    }

    /// Returns `None` if the command line only asks for help or the version.
    fn of(command: &Command, words: &[OsString]) -> Option<PreParsed> {
        let command = tree::only_named(command, words).ignore_errors(true);
        let matches = command.try_get_matches_from(words).ok()?;
        let (name, below) = matches.subcommand()?;
        let file = below.try_get_one::<std::path::PathBuf>("config").ok().flatten();
        Some(PreParsed {
            command: name.to_owned(),
            file: file.map(|path| path.to_string_lossy().into_owned()),
            line: below.clone(),
        })
    }
}

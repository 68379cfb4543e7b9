//! Settings from the environment, configuration files and an earlier `join`, used for flags missing on the command
//! line.
//!
//! Every flag of every command can be set under its long name. The list of settings is derived from the clap definition
//! and not maintained separately. Values become defaults of the flags before the command line is parsed, so every value
//! passes the same validation. A file with any fault is rejected as a whole, so that nothing starts half-configured.

mod join_settings;
pub(crate) mod layers;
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

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::failure::Failure;

use layers::Layers;
use text::Text;
use tree::Tree;

/// A command line whose commands can be defined one by one.
pub(crate) trait OnDemand: CommandFactory + FromArgMatches {
    /// The line without any command.
    fn root() -> Command;

    /// Adds the commands that have one of these names.
    fn with(line: Command, names: &[&str]) -> Command;
}

/// Parses the command line with settings applied. `not_parsed` gets usage errors, and requests for help.
///
/// At first only the commands are defined that the words or the files may name. If anything is unknown then, all are.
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
    if let Some(layers) = &parsed.layers {
        layers.fail_if_faulty()?;
    }
    let matches = parsed.matches.map_err(not_parsed)?;
    Ok(C::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
}

struct Parsed {
    layers: Option<Layers>,
    matches: Result<ArgMatches, clap::Error>,
}

impl Parsed {
    /// Whether further commands would change nothing.
    fn is_final(&self) -> bool {
        let is_known = |layers: &Layers| layers.faults.is_empty() && !layers.has_unknown_variables;
        self.layers.as_ref().is_none_or(is_known)
            && self.matches.as_ref().err().is_none_or(|end| end.kind() == ErrorKind::DisplayVersion)
    }
}

fn parse<C: OnDemand>(
    mut line: Command,
    words: &[OsString],
    files: &OnceCell<Vec<Text>>,
) -> Parsed {
    // Help, the version and `config` must work even with faulty settings.
    let has_settings = |named: &PreParsed| !tree::WITHOUT_SETTINGS.contains(&&*named.command);
    let named = PreParsed::of(&line, words).filter(has_settings);
    let mut layers = None;
    if let Some(named) = named {
        let files = files.get_or_init(|| Text::all(named.file.as_deref()));
        let of_join = (named.command == tree::JOIN).then_some(tree::UP);
        line = C::with(line, &Vec::from_iter(files.iter().flat_map(Text::words).chain(of_join)));
        let tree = Tree::of(&line);
        let layers = layers.insert(Layers::of(&line, &tree, files));
        if named.command == tree::UP {
            join_settings::load(layers, &line, &tree, Some(&named.line));
        }
        line = layers.apply(line, &tree);
        if named.command == tree::JOIN {
            line = join_settings::inject(line, &join_settings::text(&tree, &named.line));
        }
    }
    let matches = line
        .try_get_matches_from_mut(words)
        .or_else(|error| layers::with_required(&line, words, &error).unwrap_or(Err(error)));
    Parsed { layers, matches }
}

/// Reads all layers, including the settings saved by `join`; `named` is the file given on the command line.
pub(crate) fn read_layers(command: &Command, tree: &Tree, named: Option<&str>) -> Layers {
    let mut layers = Layers::of(command, tree, &Text::all(named));
    join_settings::load(&mut layers, command, tree, None);
    layers
}

/// The data directory of `up` without flags; `named` is the file given on the command line.
pub(crate) fn data_dir_of_up(command: &Command, named: Option<&str>) -> Option<std::path::PathBuf> {
    let tree = Tree::of(command);
    let layers = Layers::of(command, &tree, &Text::all(named));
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

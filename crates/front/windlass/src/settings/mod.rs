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
pub(crate) mod tilde;
pub(crate) mod tree;
mod variables;

#[cfg(test)]
mod tests;

use std::ffi::OsString;

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::failure::Failure;

use layers::Layers;
use tree::Tree;

/// Parses the command line with settings applied. `not_parsed` gets usage errors, and requests for help.
pub(crate) fn command_line<C: CommandFactory + FromArgMatches>(
    words: &[OsString],
    notify: client::Notify,
    not_parsed: impl FnOnce(clap::Error) -> Failure,
) -> Result<C, Failure> {
    let bare = C::command();
    let mut command = match PreParsed::of(&bare, words) {
        Some(named) if named.command != tree::CONFIG => {
            let tree = Tree::of(&bare);
            let mut layers = Layers::read(&bare, &tree, named.file.as_deref());
            if named.command == tree::UP {
                join_settings::load(&mut layers, &bare, &tree, Some(&named.line));
            }
            layers.fail_if_faulty()?;
            layers.warnings.iter().for_each(|warning| notify(warning));
            let command = layers.apply(bare, &tree);
            match named.command == tree::JOIN {
                true => join_settings::inject(command, &join_settings::text(&tree, &named.line)),
                false => command,
            }
        }
        // Help, the version and `config` must work even with faulty settings.
        _ => bare,
    };
    let matches = command
        .try_get_matches_from_mut(words)
        .or_else(|error| layers::with_required(&command, words, &error).unwrap_or(Err(error)));
    let matches = matches.map_err(not_parsed)?;
    Ok(C::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
}

/// Reads all layers, including the settings saved by `join`; `named` is the file given on the command line.
pub(crate) fn read_layers(command: &Command, tree: &Tree, named: Option<&str>) -> Layers {
    let mut layers = Layers::read(command, tree, named);
    join_settings::load(&mut layers, command, tree, None);
    layers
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

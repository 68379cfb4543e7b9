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
pub(crate) mod tree;
mod variables;

#[cfg(test)]
mod tests;

use std::ffi::OsString;

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::failure::Failure;
use crate::show::out;
use layers::Layers;
use tree::Tree;

/// Parses the command line with settings applied. Exits like clap on usage errors and for help.
pub(crate) fn command_line<C: CommandFactory + FromArgMatches>() -> Result<C, Failure> {
    let words: Vec<OsString> = std::env::args_os().collect();
    let node = std::env::var(NODE).ok().filter(|node| !node.is_empty());
    let variables = std::env::vars_os().map(|(name, _)| name);
    let variables = variables.filter(|name| node.is_none() || name != NODE);
    if is_command_line_only(&words, variables, &paths::files(None)) {
        let read = with_node(C::command(), node).try_get_matches_from(&words);
        // Parse again without the environment, so that help and errors do not mention it.
        let matches = read.unwrap_or_else(|_| C::command().get_matches_from(&words));
        return Ok(C::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()));
    }
    let bare = C::command();
    let command = match PreParsed::of(&bare, &words) {
        Some(named) if named.command != tree::CONFIG => {
            let tree = Tree::of(&bare);
            let mut layers = Layers::read(&bare, &tree, named.file.as_deref());
            if named.command == tree::UP {
                join_settings::load(&mut layers, &bare, &tree, Some(&named.line));
            }
            layers.fail_if_faulty()?;
            layers.warnings.iter().for_each(out::note);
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
        .clone()
        .try_get_matches_from(&words)
        .or_else(|error| layers::with_required(&command, &words, &error).unwrap_or(Err(error)));
    let matches = matches.unwrap_or_else(|error| error.exit());
    Ok(C::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
}

/// Reads all layers, including the settings saved by `join`; `named` is the file given on the command line.
pub(crate) fn read_layers(command: &Command, tree: &Tree, named: Option<&str>) -> Layers {
    let mut layers = Layers::read(command, tree, named);
    join_settings::load(&mut layers, command, tree, None);
    layers
}

/// The most common variable, and often the only one set: the node to call.
const NODE: &str = "WINDLASS_NODE";

/// Makes the value of [`NODE`] the default of `--node`.
pub(crate) fn with_node(command: Command, node: Option<String>) -> Command {
    match node {
        Some(node) => command.mut_arg("node", |arg| arg.default_value(node)),
        None => command,
    }
}

/// Whether no settings can apply, which is the common case: no relevant variable, no configuration file, no `--config`,
/// and no node with settings saved by `join`. The command line is then parsed only once, which saves much of the run
/// time of a short command.
fn is_command_line_only(
    words: &[OsString],
    mut variables: impl Iterator<Item = OsString>,
    files: &[paths::File],
) -> bool {
    let may_name_a_file = |word: &OsString| {
        let word = word.as_encoded_bytes();
        // `-c FILE`, also when combined with other short flags.
        let is_short = word.starts_with(b"-") && !word.starts_with(b"--") && word.contains(&b'c');
        is_short || word == b"--config" || word.starts_with(b"--config=")
    };
    let flags = words.iter().skip(1).take_while(|word| *word != "--");
    let starts_a_node = flags.clone().any(|word| word == tree::UP || word == tree::JOIN);
    let may_set_a_flag = |name: OsString| {
        name.as_encoded_bytes().starts_with(variables::PREFIX.as_bytes())
            && !tree::RESERVED.iter().any(|taken| name == *taken)
    };
    !starts_a_node
        && !variables.any(may_set_a_flag)
        && !flags.into_iter().any(may_name_a_file)
        && files.iter().all(|file| !file.named && !file.path.exists())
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
        let matches = command.clone().ignore_errors(true).try_get_matches_from(words).ok()?;
        let (name, below) = matches.subcommand()?;
        let file = below.try_get_one::<std::path::PathBuf>("config").ok().flatten();
        Some(PreParsed {
            command: name.to_owned(),
            file: file.map(|path| path.to_string_lossy().into_owned()),
            line: below.clone(),
        })
    }
}

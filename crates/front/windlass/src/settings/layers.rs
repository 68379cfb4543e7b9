//! Merges the layers of settings. From lowest to highest precedence: saved by `join`, system file, user file,
//! environment.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};
use document::{Fault, Position};

use super::paths::File;
use super::reading::{self, Checker};
use super::text::Text;
use super::tree::{self, Setting, Tree, ValueKind};
use super::{tilde, variables};
use crate::failure::Failure;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    File { name: String, line: u32 },
    Variable(String),
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Source::File { name, line } => write!(f, "{name}:{line}"),
            Source::Variable(name) => write!(f, "${name}"),
        }
    }
}

/// The effective value of every setting, and all faults.
#[derive(Debug, Default)]
pub(crate) struct Layers {
    /// For each setting its values and their source.
    pub(crate) values: Vec<Option<(Vec<String>, Source)>>,
    /// Formatted for display.
    pub(crate) faults: Vec<String>,
    /// The files that were read.
    pub(crate) files: Vec<String>,
    pub(super) has_unknown_variables: bool,
    /// Whether a fault is in a place that may have been meant to choose the node.
    pub(super) obscures_node: bool,
}

impl Layers {
    /// No values set.
    pub(crate) fn empty(tree: &Tree) -> Layers {
        Layers { values: vec![None; tree.settings.len()], ..Layers::default() }
    }

    /// The settings of these files and of the environment.
    pub(super) fn of(command: &Command, tree: &Tree, files: &[Text]) -> Layers {
        let mut layers = Layers::empty(tree);
        for file in files {
            layers.add_text(command, tree, file);
        }
        layers.add_environment(command, tree);
        let unknown = variables::unknown(tree, std::env::vars_os().map(|(name, _)| name));
        layers.has_unknown_variables = !unknown.is_empty();
        let (of_up, others): (Vec<_>, Vec<_>) =
            unknown.iter().cloned().partition(|name| name.starts_with("WINDLASS_UP_"));
        let others = variables::misspelt(tree, &others);
        layers.obscures_node |= !others.is_empty();
        layers.faults.extend(others);
        layers.faults.extend(variables::misspelt(tree, &of_up));
        layers
    }

    pub(crate) fn add_file(&mut self, command: &Command, tree: &Tree, file: &File) {
        if let Some(text) = Text::of(file) {
            self.add_text(command, tree, &text);
        }
    }

    fn add_text(&mut self, command: &Command, tree: &Tree, Text { name, content }: &Text) {
        let text = match content {
            Ok(text) => text,
            Err(error) => {
                let fault = Fault::at(Position::default(), format!("cannot be read: {error}"));
                self.obscures_node = true;
                return self.faults.push(fault.show(name, ""));
            }
        };
        let reading = reading::read(command, tree, text);
        self.faults.extend(reading.faults.iter().map(|fault| fault.show(name, text)));
        self.obscures_node |= reading.obscures_node;
        for given in reading.given {
            let source = Source::File { name: name.clone(), line: given.position.line };
            self.set(tree, given.setting, given.values, source);
        }
        self.files.push(name.clone());
    }

    fn add_environment(&mut self, command: &Command, tree: &Tree) {
        let mut checker = Checker::new(command);
        for (at, setting) in tree.settings.iter().enumerate() {
            let Some(variable) = &setting.variable else { continue };
            let Some(value) = std::env::var_os(variable).filter(|value| !value.is_empty()) else {
                continue;
            };
            let Ok(value) = value.into_string() else {
                self.add_fault_of(setting, format!("${variable}: is not UTF-8"));
                continue;
            };
            let values: Vec<_> = match setting.value_kind {
                ValueKind::Many => value.lines().map(str::to_owned).collect(),
                ValueKind::Switch | ValueKind::Count | ValueKind::One => vec![value],
            };
            match checker.problem(tree, setting, &values) {
                Some(problem) => self.add_fault_of(setting, format!("${variable}: {problem}")),
                None => self.set(tree, at, values, Source::Variable(variable.clone())),
            }
        }
    }

    fn add_fault_of(&mut self, setting: &Setting, fault: String) {
        self.obscures_node |= tree::may_choose_node(&setting.path, &setting.key);
        self.faults.push(fault);
    }

    /// Where the address of the node comes from, unless it is the default.
    pub(super) fn source_of_node(&self, tree: &Tree) -> Option<&Source> {
        Some(&self.values[tree.find(&[], tree::NODE)?].as_ref()?.1)
    }

    fn set(&mut self, tree: &Tree, at: usize, mut values: Vec<String>, source: Source) {
        let Setting { key, value_name, .. } = &tree.settings[at];
        // A data directory is expanded where it is used, also if it is from the command line.
        if ["DIR", "FILE", "PATH", "PROGRAM", "SOCKET"].contains(&&**value_name)
            && key != "data-dir"
        {
            values = values.into_iter().map(tilde::text).collect();
        }
        self.values[at] = Some((values, source));
    }

    /// Returns all faults as one failure.
    pub(crate) fn fail_if_faulty(&self) -> Result<(), Failure> {
        if self.faults.is_empty() {
            return Ok(());
        }
        let failure =
            Failure::usage(format!("the configuration has errors\n{}", self.faults.join("\n")));
        Err(failure.hint("nothing was done; `windlass config check` checks it again"))
    }

    /// Sets these values as defaults on the command line. A value for one command takes precedence over a value for all
    /// commands.
    pub(crate) fn apply(&self, mut command: Command, all: &Tree) -> Command {
        for (setting, value) in all.settings.iter().zip(&self.values) {
            let Some((values, _)) = value else { continue };
            if !setting.shared {
                command = set_default(command, &setting.path, setting, values);
                // `join` accepts all flags of `up`.
                if setting.path == [tree::UP] && command.find_subcommand(tree::JOIN).is_some() {
                    command = set_default(command, &[tree::JOIN.to_owned()], setting, values);
                }
                continue;
            }
            let same = all.settings.iter().enumerate();
            let same = same.filter(|(at, one)| {
                one.key == setting.key && !one.shared && self.values[*at].is_none()
            });
            for (_, one) in same {
                command = set_default(command, &one.path, one, values);
            }
        }
        command
    }
}

/// clap wants `'static` values. Settings are read once per process, so leaking them is fine.
fn set_default(command: Command, path: &[String], setting: &Setting, values: &[String]) -> Command {
    match path.split_first() {
        Some((first, rest)) => {
            command.mut_subcommand(first, |below| set_default(below, rest, setting, values))
        }
        None => {
            let kept: Vec<&'static str> =
                values.iter().map(|value| &*Box::leak(value.clone().into_boxed_str())).collect();
            command.mut_arg(&setting.id, |arg| arg.required(false).default_values(kept))
        }
    }
}

/// Handles a flag that requires another one which only a file or the environment provides: the command line is parsed
/// again with that flag added. Returns `None` for any other kind of error.
pub(super) fn with_required(
    command: &Command,
    words: &[OsString],
    error: &clap::Error,
) -> Option<Result<ArgMatches, clap::Error>> {
    if error.kind() != ErrorKind::MissingRequiredArgument {
        return None;
    }
    let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg) else {
        return None;
    };

    let (at, subcommand) = words
        .iter()
        .enumerate()
        .skip(1)
        .find_map(|(at, word)| Some((at, command.find_subcommand(word.to_str()?)?)))?;

    let mut all = words.to_vec();
    for name in missing {
        let long = name.strip_prefix("--")?.split([' ', '=']).next()?;
        let arg = subcommand.get_arguments().find(|arg| arg.get_long() == Some(long))?;
        let value = arg.get_default_values().first()?;

        let mut flag = OsString::from(format!("--{long}"));
        if arg.get_action().takes_values() {
            flag.push("=");
            flag.push(value);
        } else if value != "true" {
            return None;
        }
        all.insert(at + 1, flag);
    }

    Some(command.clone().try_get_matches_from(all))
}

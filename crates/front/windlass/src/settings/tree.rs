//! All flags that can be set, derived from the clap definition.

use std::ffi::OsStr;

use clap::{Arg, ArgAction, Command};

/// Variables that are set for tasks or have a special meaning, and so cannot set a flag.
/// `docs/reference/environment.md` lists those set for tasks.
pub(super) const RESERVED: [&str; 29] = [
    task_variables::JOB,
    task_variables::RUN,
    task_variables::TASK,
    task_variables::INDEX,
    task_variables::ITEM,
    task_variables::ATTEMPT,
    task_variables::ELEMENT,
    task_variables::FENCE,
    task_variables::NODE_NAME,
    task_variables::NODE_ID,
    task_variables::TICK,
    task_variables::PERIOD_START,
    task_variables::PERIOD_END,
    task_variables::INHERITANCE,
    task_variables::PORT,
    task_variables::RESULT,
    task_variables::ITEMS,
    task_variables::WORKDIR,
    model::Checkpoint::VARIABLE,
    task_variables::gpus::IDS,
    task_variables::gpus::VENDOR,
    task_variables::gpus::RENDER_NODES,
    task_variables::NODE_CERT,
    task_variables::slurm::ALLOCATION,
    task_variables::slurm::STEPS,
    task_variables::slurm::GPU_COPIES[0].1,
    task_variables::slurm::GPU_COPIES[1].1,
    task_variables::slurm::GPU_COPIES[2].1,
    task_variables::TOKEN,
];

/// Settings of `up` apply to `join` as well, which has no section of its own.
pub(super) const UP: &str = "up";
pub(super) const JOIN: &str = "join";
/// It works despite faults, as long as it is clear which node is meant.
pub(super) const DOWN: &str = "down";
/// The key of the node that a command calls.
pub(super) const NODE: &str = "node";
/// These must work with a faulty file.
pub(super) const WITHOUT_SETTINGS: [&str; 2] = ["config", "help"];

/// Flags of many commands that can also be set for all of them at once.
const SHARED: [&str; 1] = ["json"];

/// The values a flag accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// None: the flag is present or not.
    Switch,
    /// None, but the flag may be repeated.
    Count,
    /// One value.
    One,
    /// Any number of values, one per occurrence.
    Many,
}

/// A flag that can be set.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    /// The path of the command: `["up"]`, `["node", "ls"]`, empty for global flags.
    pub(crate) path: Vec<String>,
    /// The id of the clap argument.
    pub(crate) id: String,
    /// The long flag name, also the key in a file.
    pub(crate) key: String,
    /// An alternative key: the plural, for flags that may be repeated.
    pub(crate) alias: Option<String>,
    /// The environment variable; `None` if that name is reserved.
    pub(crate) variable: Option<String>,
    pub(crate) value_kind: ValueKind,
    /// The placeholder of the value: `SIZE`.
    pub(crate) value_name: String,
    /// The default known to clap.
    pub(crate) default: Vec<String>,
    pub(crate) help: String,
    /// For benchmarks or programs; omitted from lists.
    pub(crate) hidden: bool,
    /// Sets the flag of this name for all commands.
    pub(crate) shared: bool,
}

impl Setting {
    /// The full name: `up.data-dir`.
    pub(crate) fn name(&self) -> String {
        let words = self.path.iter().chain([&self.key]);
        words.cloned().collect::<Vec<_>>().join(".")
    }
}

/// All settings, in command line order.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    pub(crate) settings: Vec<Setting>,
    /// The paths of all commands, each of which has a section.
    pub(crate) sections: Vec<Vec<String>>,
}

impl Tree {
    pub(crate) fn of(command: &Command) -> Tree {
        let mut tree = Tree { settings: Vec::new(), sections: Vec::new() };
        tree.walk(command, &[]);
        for key in SHARED {
            // Some commands describe more than the flag itself.
            let same = tree.settings.iter().filter(|setting| setting.key == key);
            let like = same.min_by_key(|setting| setting.help.len()).cloned();
            if let Some(like) = like {
                let help = format!("{}, in every command that supports it", like.help);
                let variable = variable(&[], key);
                let path = Vec::new();
                let shared = Setting { path, variable, shared: true, help, ..like };
                tree.settings.insert(0, shared);
            }
        }
        tree
    }

    /// The index of the setting with this path and key.
    pub(crate) fn find(&self, path: &[String], key: &str) -> Option<usize> {
        let names = |setting: &Setting| setting.key == key || setting.alias.as_deref() == Some(key);
        self.settings.iter().position(|setting| setting.path == path && names(setting))
    }

    /// All keys allowed at this path.
    pub(crate) fn keys(&self, path: &[String]) -> Vec<String> {
        let settings = self.settings.iter().filter(|setting| setting.path == path);
        let sections = self.sections.iter().filter_map(|section| match section.split_last() {
            Some((last, before)) if before == path => Some(last.clone()),
            _ => None,
        });
        settings.map(|setting| setting.key.clone()).chain(sections).collect()
    }

    fn walk(&mut self, command: &Command, path: &[String]) {
        let flags = command.get_arguments().filter_map(|arg| setting(arg, path));
        self.settings.extend(flags);
        for below in command.get_subcommands() {
            let name = below.get_name();
            if name == JOIN || WITHOUT_SETTINGS.contains(&name) {
                continue;
            }
            let path: Vec<_> = path.iter().cloned().chain([name.to_owned()]).collect();
            self.sections.push(path.clone());
            self.walk(below, &path);
        }
    }
}

/// Whether this key, in the section at `path`, may have been meant to choose the node that `down` stops. It may be
/// misspelt, or indented too far.
pub(super) fn may_choose_node(path: &[String], key: &str) -> bool {
    let chooses = |word: &str| [NODE, DOWN].contains(&word);
    path.first().is_none_or(|section| chooses(section)) || chooses(key)
}

/// A copy of the command line with only the commands that these words may name. A copy of all of them takes a
/// millisecond, which every short command would pay.
pub(super) fn only_named(line: &Command, words: &[impl AsRef<OsStr>]) -> Command {
    let is_word = |name: &str| words.iter().any(|word| word.as_ref() == name);
    let named = line
        .get_subcommands()
        .filter(|command| is_word(command.get_name()) || command.get_all_aliases().any(is_word));
    Command::new(line.get_name().to_owned())
        .version(line.get_version().map(str::to_owned).unwrap_or_default())
        .disable_help_subcommand(true)
        .args(line.get_arguments().cloned())
        .subcommands(named.cloned())
}

fn setting(arg: &Arg, path: &[String]) -> Option<Setting> {
    let key = arg.get_long()?.to_owned();
    let value_kind = match arg.get_action() {
        ArgAction::SetTrue => ValueKind::Switch,
        ArgAction::Count => ValueKind::Count,
        ArgAction::Set => match arg.get_value_delimiter() {
            Some(_) => ValueKind::Many,
            None => ValueKind::One,
        },
        ArgAction::Append => ValueKind::Many,
        _ => return None,
    };

    // A configuration file must not name further files to read.
    if path.is_empty() && key == "config" {
        return None;
    }

    let id = arg.get_id().to_string();
    let plural = id.replace('_', "-");
    let declared_variable = arg.get_env().map(|name| name.to_string_lossy().into_owned());
    let values = arg.get_value_names().and_then(|names| names.first());
    let defaults = arg.get_default_values().iter();
    Some(Setting {
        variable: declared_variable.or_else(|| variable(path, &key)),
        alias: (value_kind == ValueKind::Many && plural != key).then_some(plural),
        path: path.to_vec(),
        value_kind,
        value_name: values.map(ToString::to_string).unwrap_or_default(),
        default: defaults.map(|value| value.to_string_lossy().into_owned()).collect(),
        help: arg.get_help().map(ToString::to_string).unwrap_or_default(),
        hidden: arg.is_hide_set(),
        shared: false,
        id,
        key,
    })
}

/// `WINDLASS_UP_DATA_DIR` for `up --data-dir`.
fn variable(path: &[String], key: &str) -> Option<String> {
    let mut name = String::with_capacity(64);
    name += "WINDLASS";
    for word in path.iter().map(String::as_str).chain([key]).flat_map(|word| word.split('-')) {
        name.extend(["_", word]);
    }
    name.make_ascii_uppercase();
    (!RESERVED.contains(&name.as_str())).then_some(name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn tree() -> Tree {
        Tree::of(&Cli::command())
    }

    #[test]
    fn every_settable_flag_is_listed() {
        let tree = tree();
        let at = |path: &str, key| {
            let path: Vec<_> = path.split_whitespace().map(str::to_owned).collect();
            tree.find(&path, key).map(|at| tree.settings[at].clone())
        };
        assert_eq!(at("up", "data-dir").unwrap().variable.unwrap(), "WINDLASS_UP_DATA_DIR");
        assert_eq!(at("", "node").unwrap().variable.unwrap(), "WINDLASS_NODE");
        assert_eq!(at("up", "labels").unwrap().key, "label");
        assert_eq!(at("node ls", "json").unwrap().value_kind, ValueKind::Switch);
        assert!(at("", "json").unwrap().shared);
        assert_eq!(at("", "verbose").unwrap().value_kind, ValueKind::Count);
        assert!(at("", "config").is_none() && at("run", "help").is_none());
    }

    /// A variable must identify one flag, and variables of tasks must not set any.
    #[test]
    fn each_variable_sets_one_flag() {
        let mut seen = BTreeSet::new();
        for setting in tree().settings {
            let Some(variable) = setting.variable else { continue };
            assert!(!RESERVED.contains(&variable.as_str()), "{variable}");
            assert!(seen.insert(variable.clone()), "{variable} is used twice");
        }
    }

    #[test]
    fn variables_of_tasks_are_reserved() {
        let page = include_str!("../../../../../docs/reference/environment.md");
        let table = page.split("\n## ").find(|part| part.starts_with("Variables")).unwrap();
        let words = table.split('`').filter(|word| word.starts_with("WINDLASS_") && word.len() > 9);
        for word in words {
            let is_safe = match word.strip_suffix('…') {
                Some(start) => tree()
                    .settings
                    .iter()
                    .flat_map(|one| &one.variable)
                    .all(|own| !own.starts_with(start)),
                None => RESERVED.contains(&word),
            };
            assert!(is_safe, "{word} could set a flag inside of tasks");
        }
    }
}

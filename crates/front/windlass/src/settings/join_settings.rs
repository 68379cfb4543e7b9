//! The flags a node was joined with, which apply to each later start with the same data directory.
//!
//! `join` saves the flags of its own command line to a settings file in the data directory. `up` reads that file with
//! the lowest precedence. Values that came from files or the environment are not saved, since those sources are read
//! again.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use super::layers::Layers;
use super::paths::{self, File};
use super::tree::{self, Setting, Tree, ValueKind};

/// File name in the data directory.
const FILE: &str = "joined.yaml";
const HEAD: &str = "\
# The flags given to `windlass join`. `windlass up` uses them unless a flag, a
# variable or another file overrides them; the next `join` replaces this file.
up:
";
/// Flags that concern a single start, or that are stored elsewhere: the roles are part of the node's certificate,
/// and the data directory remembers its journal.
const EXCLUDED: [&str; 16] = [
    "data-dir",
    "joined-label",
    "journal",
    "journal-ca",
    "journal-cert",
    "journal-key",
    "journal-lock",
    "journal-password-file",
    "journal-user",
    "log",
    "log-format",
    "no-label",
    "noop-slots",
    "noop-workers",
    "ready-file",
    "roles",
];
/// Flags that belong together: if one of a group is given again, the saved values of the others no longer apply.
const GROUPS: [&[&str]; 2] =
    [&["api", "api-cert", "api-key", "api-name", "api-cert-life"], &["peer", "advertise"]];
/// Labels are saved under a separate key because later labels are merged with them.
const LABEL: &str = "label";
const JOINED_LABEL: &str = "joined-label";

/// The flag of `join` that receives the saved settings.
const FLAG: &str = "remember";

/// Passes the settings to be saved to the `join` command through a hidden flag.
pub(super) fn inject(command: Command, text: &str) -> Command {
    // clap wants `'static` values. Settings are read once per process, so leaking them is fine.
    let text: &'static str = Box::leak(text.to_owned().into_boxed_str());
    command.mut_subcommand(tree::JOIN, |join| join.mut_arg(FLAG, |arg| arg.default_value(text)))
}

/// The flags of a `join` command line as a settings file.
pub(super) fn text(tree: &Tree, line: &ArgMatches) -> String {
    let mut text = HEAD.to_owned();
    let kept =
        |setting: &&Setting| is_given(line, setting) && !EXCLUDED.contains(&setting.key.as_str());
    for setting in tree.settings.iter().filter(kept) {
        let raw = line.get_raw(&setting.id).into_iter().flatten();
        let values: Vec<String> =
            raw.map(|value| absolute_path(setting, &value.to_string_lossy())).collect();
        let value = match (setting.value_kind, values.first()) {
            (ValueKind::Many, _) => serde_json::json!(values),
            (ValueKind::Switch, _) => serde_json::json!("true"),
            (_, Some(value)) => serde_json::json!(value),
            (_, None) => continue,
        };
        let key = if setting.key == LABEL { JOINED_LABEL } else { &setting.key };
        let _ = writeln!(text, "  {key}: {value}");
    }
    text
}

/// Paths are made absolute, since later starts may use another working directory.
fn absolute_path(setting: &Setting, value: &str) -> String {
    let path = if setting.value_name == "FILE" { std::path::absolute(value).ok() } else { None };
    path.map_or_else(|| value.to_owned(), |path| path.display().to_string())
}

/// Whether the flag was given on the command line of `up` or `join`.
fn is_given(line: &ArgMatches, setting: &Setting) -> bool {
    setting.path == [tree::UP] && line.value_source(&setting.id) == Some(ValueSource::CommandLine)
}

/// The data directory of this `up`: from its command line, other settings or the default.
pub(super) fn data_dir(layers: &Layers, tree: &Tree, line: Option<&ArgMatches>) -> Option<PathBuf> {
    let given = line.and_then(|line| line.get_one::<PathBuf>("data_dir").cloned());
    let at = tree.find(&[tree::UP.to_owned()], "data-dir")?;
    let set = layers.values[at].as_ref().and_then(|(values, _)| values.first());
    let named = given.or_else(|| set.map(PathBuf::from));
    named.map(|named| super::tilde::data_dir(named).0).or_else(paths::data_dir)
}

/// Adds the saved settings wherever neither these layers nor the command line of `up` set a value.
pub(super) fn load(layers: &mut Layers, command: &Command, tree: &Tree, line: Option<&ArgMatches>) {
    if let Some(dir) = data_dir(layers, tree, line) {
        load_from(&dir, layers, command, tree, line);
    }
}

fn load_from(
    dir: &Path,
    layers: &mut Layers,
    command: &Command,
    tree: &Tree,
    line: Option<&ArgMatches>,
) {
    let path = dir.join(FILE);
    // Problems with the directory itself are reported by the node.
    if !path.exists() {
        return;
    }

    let mut joined = Layers::empty(tree);
    joined.add_file(command, tree, &File { path, named: false });

    // A remembered setting applies unless it, or another one of its group, is given elsewhere.
    let given = |at: usize| {
        let setting = &tree.settings[at];
        layers.values[at].is_some() || line.is_some_and(|line| is_given(line, setting))
    };
    let applies = |at: usize| {
        let key = tree.settings[at].key.as_str();
        let group = GROUPS.iter().find(|group| group.contains(&key)).copied().unwrap_or(&[]);
        let path = [tree::UP.to_owned()];
        !given(at) && !group.iter().filter_map(|key| tree.find(&path, key)).any(given)
    };
    let applicable: Vec<usize> = (0..tree.settings.len()).filter(|at| applies(*at)).collect();

    for at in applicable {
        layers.values[at] = joined.values[at].take();
    }
    layers.faults.append(&mut joined.faults);
    layers.files.append(&mut joined.files);
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    /// The parsed arguments of a subcommand.
    fn line(command: &str, flags: &[&str]) -> ArgMatches {
        let words = ["windlass", command].into_iter().chain(flags.iter().copied());
        let matches = Cli::command().try_get_matches_from(words).unwrap();
        matches.subcommand().unwrap().1.clone()
    }

    fn joined(flags: &[&str]) -> String {
        let flags = [&["alpha", "--token", "wlj_x"], flags].concat();
        text(&Tree::of(&Cli::command()), &line("join", &flags))
    }

    /// The saved settings that apply to `up` with these flags after `join` with those.
    fn holds(join: &[&str], up: &[&str]) -> Vec<String> {
        let command = Cli::command();
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), joined(join)).unwrap();
        let tree = Tree::of(&command);
        let mut layers = Layers::empty(&tree);
        load_from(dir.path(), &mut layers, &command, &tree, Some(&line("up", up)));
        assert_eq!(layers.faults, Vec::<String>::new());
        let values = tree.settings.iter().zip(layers.values);
        let holds = values.filter_map(|(setting, value)| Some((&setting.key, value?.0.join(" "))));
        holds.map(|(key, value)| format!("{key}={value}")).collect()
    }

    #[test]
    fn join_saves_the_flags_of_the_node() {
        let flags = "--name beta --label a=1 --label b=x --cpus 0.5 --resource license=4 --redirect \
            --roles control --log debug --api-cert /c.pem --history-keep-of team=7,100 --data-dir /d";
        let flags: Vec<&str> = flags.split_whitespace().collect();
        let kept = joined(&flags);
        insta::assert_snapshot!(kept.strip_prefix(HEAD).unwrap(), @r#"
          api-cert: "/c.pem"
          redirect: "true"
          name: "beta"
          joined-label: ["a=1","b=x"]
          cpus: "0.5"
          resource: ["license=4"]
          history-keep-of: ["team=7,100"]
        "#);
        assert!(joined(&["--api-key", "k.pem"]).contains("api-key: \"/"), "found from anywhere");
        assert_eq!(joined(&[]), HEAD);
    }

    #[test]
    fn flags_of_up_replace_the_whole_group() {
        let join = ["--cpus", "2", "--api", "0.0.0.0:0", "--api-name", "beta", "--peer", "[::]:0"];
        let check =
            |up: &[&str], expected: &[&str]| assert_eq!(holds(&join, up), expected, "{up:?}");
        check(&[], &["api=0.0.0.0:0", "api-name=beta", "peer=[::]:0", "cpus=2"]);
        check(&["--cpus", "all"], &["api=0.0.0.0:0", "api-name=beta", "peer=[::]:0"]);
        check(&["--api", "127.0.0.1:0"], &["peer=[::]:0", "cpus=2"]);
        check(&["--advertise", "beta:1"], &["api=0.0.0.0:0", "api-name=beta", "cpus=2"]);
    }
}

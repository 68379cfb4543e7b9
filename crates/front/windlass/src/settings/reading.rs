//! Converts a document to values of settings and collects all faults.

use std::collections::BTreeMap;

use clap::Command;
use clap::error::ErrorKind;
use document::{Fault, Node, Position, closest};

use super::tree::{Setting, Tree, ValueKind, may_choose_node, only_named};

/// The size limit of a file of settings.
const BYTES_MAX: usize = 1 << 20;

/// The most values of one flag.
const VALUES_MAX: usize = 1000;
/// The most faults reported at once.
const FAULTS_MAX: usize = 100;

/// A setting found in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Given {
    /// Index into the settings of the tree.
    pub(crate) setting: usize,
    pub(crate) values: Vec<String>,
    pub(crate) position: Position,
}

/// The content of a configuration file.
#[derive(Debug, Default)]
pub(crate) struct ParsedFile {
    pub(crate) given: Vec<Given>,
    pub(crate) faults: Vec<Fault>,
    /// Whether a fault is in a place that may have been meant to choose the node.
    pub(crate) obscures_node: bool,
}

/// Parses a configuration file. Values with a fault are left out.
pub(crate) fn read(command: &Command, tree: &Tree, text: &str) -> ParsedFile {
    let mut parsed = ParsedFile::default();
    match document::read(text, BYTES_MAX) {
        Ok(Node::Empty) => {}
        Ok(Node::Map(entries)) => parsed.section(tree, &[], entries),
        Ok(Node::Value(_) | Node::List(_)) => {
            let position = Position { line: 1, column: 1, width: 1 };
            let fault = Fault::at(position, "expected settings, each `KEY: VALUE`");
            parsed.add_fault(&[], "", fault.hint("such as `node: 127.0.0.1:7400`"));
        }
        Err(fault) => parsed.add_fault(&[], "", fault),
    }
    let mut checker = Checker::new(command);
    for given in std::mem::take(&mut parsed.given) {
        let setting = &tree.settings[given.setting];
        let Some(problem) = checker.problem(tree, setting, &given.values) else {
            parsed.given.push(given);
            continue;
        };
        let mut fault = Fault::at(given.position, format!("{}: {problem}", setting.key));
        if let Some(meant) = checker.split_value(tree, setting, &given.values) {
            fault = fault.hint(format!(
                "in `[…]` a comma separates values: quote a value that contains one, as in `['{meant}']`"
            ));
        }
        parsed.add_fault(&setting.path, &setting.key, fault);
    }
    parsed.faults.sort_by_key(|fault| fault.position);
    parsed.faults.truncate(FAULTS_MAX);
    parsed
}

impl ParsedFile {
    /// `key` is where the fault is, in the section at `path`.
    fn add_fault(&mut self, path: &[String], key: &str, fault: Fault) {
        self.obscures_node |= may_choose_node(path, key);
        self.faults.push(fault);
    }

    fn section(
        &mut self,
        tree: &Tree,
        path: &[String],
        entries: Vec<(Position, String, Position, Node)>,
    ) {
        for (at, key, position, node) in entries {
            let below: Vec<_> = path.iter().cloned().chain([key.clone()]).collect();
            let setting = tree.find(path, &key);
            let is_section = tree.sections.contains(&below);

            match (setting, node) {
                // `node` is both an address and a command with flags of its own.
                (_, Node::Map(entries)) if is_section => self.section(tree, &below, entries),
                (None, Node::Empty) if is_section => {}
                (None, _) if is_section => {
                    let example = tree.keys(&below);
                    let example = example.first().map_or("json", String::as_str);
                    let problem = format!("`{key}` is a command: expected its flags");
                    let fault = Fault::at(position, problem);
                    let hint = format!("write `{key}: {{ {example}: … }}`");
                    self.add_fault(&below, "", fault.hint(hint));
                }
                (Some(setting), node) => match values(&tree.settings[setting], node) {
                    Ok(values) => {
                        let position = if position.line == 0 { at } else { position };
                        self.given.push(Given { setting, values, position });
                    }
                    Err(problem) => {
                        let fault = Fault::at(at, format!("{key}: {problem}"));
                        self.add_fault(path, &key, fault);
                    }
                },
                (None, _) => self.add_fault(path, &key, unknown_setting(tree, path, &key, at)),
            }
        }
    }
}

fn unknown_setting(tree: &Tree, path: &[String], key: &str, at: Position) -> Fault {
    let of = match path {
        [] => String::new(),
        path => format!(" of `{}`", path.join(" ")),
    };
    let fault = Fault::at(at, format!("there is no setting `{key}`{of}"));
    // A key in the wrong section is a common mistake, and an exact match is the best suggestion.
    let elsewhere = tree.settings.iter().filter(|setting| setting.key == key && !setting.shared);
    let places: Vec<_> = elsewhere.map(|setting| setting.path.join(" ")).collect();
    match places.first().map(String::as_str) {
        Some("") => fault.hint(format!("`{key}` belongs at the top level, not in a section")),
        Some(_) => fault.hint(format!("it is a setting of `{}`", places.join("`, `"))),
        None => match closest(key, &tree.keys(path)) {
            Some(meant) => fault.hint(format!("did you mean `{meant}`?")),
            None => fault.hint("`windlass config show --all` lists them all"),
        },
    }
}

/// The values as they would appear on a command line.
fn values(setting: &Setting, node: Node) -> Result<Vec<String>, String> {
    let expected = || match (setting.value_kind, setting.value_name.as_str()) {
        (ValueKind::Switch, _) => "expected `true` or `false`".to_owned(),
        (ValueKind::Count, _) => "expected a number".to_owned(),
        (ValueKind::One, name) => format!("expected one value, {name}"),
        (ValueKind::Many, name) => format!("expected values, each {name}"),
    };

    match (setting.value_kind, node) {
        (_, Node::Empty) => Err(format!("has no value: {}", expected())),
        (_, Node::Value(value)) => Ok(vec![value]),
        (ValueKind::Many, Node::List(items)) if items.len() <= VALUES_MAX => {
            let value = |item| match item {
                (_, Node::Value(value)) => Ok(value),
                _ => Err(expected()),
            };
            items.into_iter().map(value).collect()
        }
        (ValueKind::Many, Node::Map(entries))
            if entries.len() <= VALUES_MAX && setting.value_name.contains('=') =>
        {
            let value = |entry| match entry {
                (_, key, _, Node::Value(value)) => Ok(format!("{key}={value}")),
                (_, key, _, Node::Empty) => Ok(format!("{key}=")),
                _ => Err(expected()),
            };
            entries.into_iter().map(value).collect()
        }
        _ => Err(expected()),
    }
}

/// Validates values by parsing them with the command line itself.
pub(crate) struct Checker<'a> {
    line: &'a Command,
    /// For each command that had a setting so far, a command line with only that one.
    copies: BTreeMap<Option<String>, Command>,
}

/// The most pairs tried when looking for a value that was split at a comma.
const SPLIT_VALUES_MAX: usize = 20;

impl<'a> Checker<'a> {
    pub(crate) fn new(line: &'a Command) -> Checker<'a> {
        Checker { line, copies: BTreeMap::new() }
    }

    /// Finds a value that YAML has split at a comma, such as `team=5,50` written as `[team=5,50]`.
    fn split_value(&mut self, tree: &Tree, setting: &Setting, values: &[String]) -> Option<String> {
        let mut bad =
            |value: &String| self.problem(tree, setting, std::slice::from_ref(value)).is_some();
        let pairs = values.windows(2).take(SPLIT_VALUES_MAX);
        let joined = pairs.filter(|pair| bad(&pair[0]) || bad(&pair[1])).map(|pair| pair.join(","));
        let joined: Vec<_> = joined.collect();
        joined.into_iter().find(|value| !bad(value))
    }

    /// Why the command line would reject these values.
    pub(crate) fn problem(
        &mut self,
        tree: &Tree,
        setting: &Setting,
        values: &[String],
    ) -> Option<String> {
        match setting.value_kind {
            ValueKind::Switch => {
                let good = matches!(values, [value] if ["true", "false"].contains(&value.as_str()));
                (!good).then(|| "expected `true` or `false`".to_owned())
            }
            ValueKind::Count => {
                let good = matches!(values, [value] if value.parse::<u8>().is_ok());
                (!good).then(|| "expected a number from 0 to 255".to_owned())
            }
            ValueKind::One | ValueKind::Many => self.parser_problem(tree, setting, values),
        }
    }

    /// Parses the values as flags, and returns clap's error if it is about a value.
    fn parser_problem(
        &mut self,
        tree: &Tree,
        setting: &Setting,
        values: &[String],
    ) -> Option<String> {
        let path = if setting.shared {
            tree.settings.iter().find(|s| s.key == setting.key && !s.shared)?.path.clone()
        } else {
            setting.path.clone()
        };

        let flags = values.iter().map(|value| format!("--{}={value}", setting.key));
        let copy = self.copies.entry(path.first().cloned());
        let copy = copy.or_insert_with(|| only_named(self.line, path.first().as_slice()));
        let words = ["windlass".to_owned()].into_iter().chain(path).chain(flags);
        let error = copy.try_get_matches_from_mut(words).err()?;

        let is_value = matches!(
            error.kind(),
            ErrorKind::ValueValidation
                | ErrorKind::InvalidValue
                | ErrorKind::InvalidUtf8
                | ErrorKind::NoEquals
                | ErrorKind::TooManyValues
                | ErrorKind::WrongNumberOfValues
        );
        is_value.then(|| value_error(&error))
    }
}

/// The part of clap's message that describes the value.
fn value_error(error: &clap::Error) -> String {
    if let Some(source) = std::error::Error::source(error) {
        return source.to_string();
    }
    let text = error.to_string();
    let text = text.trim_start_matches("error: ");
    let about = text.split("\n\nFor more").next().unwrap_or_default();
    about.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn faults(text: &str) -> String {
        let command = Cli::command();
        let parsed = read(&command, &Tree::of(&command), text);
        let shown: Vec<_> = parsed.faults.iter().map(|fault| fault.show("f", text)).collect();
        shown.join("\n")
    }

    fn given(text: &str) -> Vec<String> {
        let command = Cli::command();
        let tree = Tree::of(&command);
        let parsed = read(&command, &tree, text);
        assert_eq!(parsed.faults, [], "{text}");
        let line = |given: &Given| {
            let name = tree.settings[given.setting].name();
            format!("{}: {name} = {}", given.position.line, given.values.join(" "))
        };
        parsed.given.iter().map(line).collect()
    }

    #[test]
    fn keys_are_long_flag_names() {
        let text = "node: localhost:7401\njson: true\nup:\n  data-dir: /data\n  cpus: 2.5\n  labels: { disk: ssd, zone: b }\nrun:\n  env: [A=1, 'B=x y']\n  retries: 3\nnode-ls: 1";
        let all = text.replace("\nnode-ls: 1", "");
        assert_eq!(
            given(&all),
            [
                "1: node = localhost:7401",
                "2: json = true",
                "4: up.data-dir = /data",
                "5: up.cpus = 2.5",
                "6: up.label = disk=ssd zone=b",
                "8: run.env = A=1 B=x y",
                "9: run.retries = 3",
            ]
        );
        assert!(faults(text).contains("there is no setting `node-ls`"));
    }

    /// Values keep their spelling, even if YAML would interpret them.
    #[test]
    fn values_keep_their_spelling() {
        let text =
            "up:\n  labels: { a: y, b: 01234, c: 1e3, d: 0x1F, e: null, f: 1.50, g: 'x: y' }\n";
        assert_eq!(given(text), ["2: up.label = a=y b=01234 c=1e3 d=0x1F e= f=1.50 g=x: y"]);
    }

    /// `node` is both a flag and a command.
    #[test]
    fn node_is_an_address_or_a_section() {
        assert_eq!(given("node: { ls: { json: true } }"), ["1: node.ls.json = true"]);
        assert_eq!(given("node: 127.0.0.1:1"), ["1: node = 127.0.0.1:1"]);
    }

    #[test]
    fn empty_files_and_sections_are_accepted() {
        assert!(given("").is_empty() && given("# nothing\n\n").is_empty());
        assert!(given("up:\n").is_empty());
    }

    #[test]
    fn all_faults_are_reported_at_once() {
        let text = "up:\n  cpsu: 4\n  memory: lots\n  data-dir:\ncpus: 3\nps: yes\n";
        insta::assert_snapshot!(faults(text), @r"
        f:2:3: there is no setting `cpsu` of `up`
          2 |   cpsu: 4
            |   ^^^^
        hint: did you mean `cpus`?
        f:3:11: memory: `lots` is not a size such as `512MiB`, `4GiB` or `1000` (bytes)
          3 |   memory: lots
            |           ^^^^
        f:4:3: data-dir: has no value: expected one value, DIR
          4 |   data-dir:
            |   ^^^^^^^^
        f:5:1: there is no setting `cpus`
          5 | cpus: 3
            | ^^^^
        hint: it is a setting of `up`, `run`, `quota set`, `pool add`
        f:6:5: `ps` is a command: expected its flags
          6 | ps: yes
            |     ^^^
        hint: write `ps: { all: … }`
        ");
    }

    #[test]
    fn syntax_errors_are_reported_with_their_position() {
        insta::assert_snapshot!(faults("up:\n  cpus: [1\nrun: {}\n"), @r"
        f:3:4: illegal placement of ':' indicator
          3 | run: {}
            |    ^
        ");
        insta::assert_snapshot!(faults("up: {}\nup: {}\n"), @r"
        f:2:1: the key `up` is given twice
          2 | up: {}
            | ^^
        ");
        insta::assert_snapshot!(faults("- a\n"), @r"
        f:1:1: expected settings, each `KEY: VALUE`
          1 | - a
            | ^
        hint: such as `node: 127.0.0.1:7400`
        ");
    }

    #[test]
    fn only_faults_in_the_sections_of_other_commands_leave_the_node_clear() {
        let command = Cli::command();
        let tree = Tree::of(&command);
        let obscures = |text| read(&command, &tree, text).obscures_node;
        for text in ["up: {cpsu: 1}", "up: {cpus: x}", "up: {cpus: }", "up: 1", "run: {a: b}"] {
            assert!(!faults(text).is_empty() && !obscures(text), "{text}");
        }
        let unclear = ["nod: a", "node: [a]", "node: {a: b}", "down: {dir: d}", "up: {node: a}"];
        for text in unclear.into_iter().chain(["up: {down: {}}", "up: [", "- a", "down: d"]) {
            assert!(obscures(text), "{text}");
        }
    }

    /// Inputs found by the fuzzer must not panic, and every position must be printable.
    #[test]
    fn every_input_of_the_corpus_is_handled() {
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/config_file");
        let inputs = std::fs::read_dir(corpus).unwrap();
        let shown = inputs.map(|entry| {
            let bytes = std::fs::read(entry.unwrap().path()).unwrap();
            faults(&String::from_utf8_lossy(&bytes))
        });
        assert!(shown.filter(|shown| !shown.is_empty()).count() > 3);
    }

    #[test]
    fn the_example_is_valid() {
        let text = include_str!("../../../../../contrib/windlass.yaml");
        assert!(given(text).len() > 3);
        // The commented-out settings must be valid, too.
        let all: String = text.lines().map(|line| line.replacen("#: ", "", 1) + "\n").collect();
        assert!(given(&all).len() > given(text).len());
    }
}

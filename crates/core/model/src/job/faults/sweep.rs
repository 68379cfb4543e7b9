//! Validates a matrix, a list that is written out, and where the names of their values stand.

use std::collections::BTreeMap;

use super::{Faults, limits, other_language_position, script_position};
use crate::job::graph::reference;
use crate::job::sweep::{
    Sweep, Values, WHOLE, blanks, field_variables, spelled_variable, variable,
};
use crate::job::{ItemsKind, TaskSpec};

/// Linux allows 128 KiB for the variable with an item.
const ITEM_BYTES_MAX: usize = 120_000;

impl Faults {
    pub(super) fn sweep(&mut self, task: &TaskSpec) {
        let Some(sweep) = task.sweep.get() else { return };
        let field = match sweep {
            _ if !sweep.matrix.is_empty() => "matrix",
            _ if !sweep.list.is_empty() => "each",
            _ => "fields",
        };
        if sweep.names().count() > Sweep::NAMES_MAX {
            let problem = "has more than 200 names; list only those that the command needs, as with `--fields a,b`";
            return self.add(field, problem);
        }
        if sweep.values() > Sweep::VALUES_MAX {
            let problem =
                "has more than 10,000 values; `--each-item` and `--each-row` take longer lists";
            return self.add(field, problem);
        }
        self.sweep_names(field, sweep);
        if field == "fields" {
            let is_text = task.items.is_some_and(|items| items.kind != ItemsKind::NulSeparated);
            let has_items = sweep.fields.is_empty() || is_text || task.graph.each.is_some();
            self.check(has_items, field, "are those of items in JSON, and the task has none");
        } else {
            self.inline_items(field, task, sweep);
        }
        if sweep.names().next().is_some() {
            self.replaced_texts(task, sweep);
        }
    }

    fn sweep_names(&mut self, field: &str, sweep: &Sweep) {
        let mut variables = BTreeMap::new();
        for name in sweep.field_names() {
            let is_name = (1..=limits::NAME_BYTES_MAX).contains(&name.len())
                && !name.contains(|c: char| c.is_control() || "{}".contains(c));
            let problem = format!("`{name}` is not a name of 1 to 200 bytes without braces");
            self.check(is_name, field, &problem);
            // Any other name has a variable with its number.
            let variable = if name.is_ascii() { spelled_variable(name) } else { name.to_owned() };
            if let Some(other) = variables.insert(variable.clone(), name) {
                let problem = if other == name {
                    format!("has `{name}` twice")
                } else {
                    format!("`{other}` and `{name}` are both `${variable}`")
                };
                self.add(field, &problem);
            }
        }
    }

    /// Checks a matrix or list that is written in the job itself.
    fn inline_items(&mut self, field: &str, task: &TaskSpec, sweep: &Sweep) {
        let has_both = !sweep.matrix.is_empty() && sweep.list.len() + sweep.fields.len() > 0;
        let has_other = has_both || task.items.is_some() || task.graph.each.is_some();
        self.check(!has_other, field, "cannot be combined with other items or their `fields`");
        for (name, _) in sweep.matrix.iter().filter(|(_, values)| values.is_empty()) {
            self.add(field, &format!("`{name}` has no values"));
        }
        if let Some(all) = sweep.array(task.indices().parallel_max()) {
            let problem = format!("must be left out, or be 1-{} as `{field}` has", all.last);
            self.check(task.array == Some(all) && sweep.indices.is_none(), "array", &problem);
        }

        let values = || sweep.matrix.iter().flat_map(|(_, values)| values).chain(&sweep.list);
        let longest = |values: &[String]| values.iter().map(String::len).max().unwrap_or(0);
        let item: usize = sweep.matrix.iter().map(|(_, values)| longest(values)).sum();
        let is_small = values().map(String::len).sum::<usize>() <= limits::COMMAND_BYTES_MAX
            && item + longest(&sweep.list) <= ITEM_BYTES_MAX;
        self.check(is_small, field, "must have at most 1 MiB, and 120,000 bytes for one item");

        self.check(
            !values().any(|value| value.contains('\0')),
            field,
            "must not contain a NUL byte",
        );
        let refers =
            |value: &String| value.contains("${params.") || value.contains(reference::OPENING);
        let problem =
            "has a reference, which is not substituted in this field; write it into the command";
        self.check(!values().any(refers), field, problem);

        for (item, number) in sweep.list.iter().zip(1..) {
            if let Err(problem) = Values::of(item.as_bytes(), &sweep.fields) {
                return self.add(field, &format!("item {number} {problem}"));
            }
        }
    }

    /// Checks where `{NAME}` is used: a value may become an argument or a variable, but never a command.
    fn replaced_texts(&mut self, task: &TaskSpec, sweep: &Sweep) {
        let script = script_position(&task.command);
        let process = &*task.process;
        let problem = "cannot be combined with names such as `{item}`, which do the same";
        self.check(process.replace.is_empty(), "process.replace", problem);

        let refers = |text: &str| task.graph.reads_results() && text.contains(reference::OPENING);
        let mixed = "cannot stand in one text with `${tasks.…}`";
        for (at, word) in task.command.iter().enumerate() {
            let Some(name) = sweep.name_in(word) else { continue };
            let problem = match at {
                0 if word.contains(' ') => {
                    "is in the name of the program; write it and each argument as a word of its own"
                        .to_owned()
                }
                0 => "cannot be the program, which must be a literal name".to_owned(),
                _ if Some(at) == other_language_position(&task.command) => continue,
                _ if Some(at) == script => format!(
                    "would become part of a shell script, which could then run a value as code; write \"${}\" there",
                    variable(name, sweep)
                ),
                _ if refers(word) => mixed.to_owned(),
                _ if process.raw_words.iter().any(|raw| raw.position as usize == at) => {
                    "cannot stand in a word that is not UTF-8".to_owned()
                }
                _ => continue,
            };
            self.add("command", &format!("`{{{name}}}` {problem}"));
        }

        for (variable, value) in task.env.iter().filter(|(_, value)| refers(value)) {
            if let Some(name) = sweep.name_in(value) {
                self.add(&format!("env.{variable}"), &format!("`{{{name}}}` {mixed}"));
            }
        }

        let artifacts = task.files.artifacts.iter().map(|path| ("artifacts", path));
        let uploads = task.files.uploads.iter().map(|upload| ("files", &upload.path));
        let others = [("cwd", &task.cwd), ("container.image", &task.container.image)];
        for (field, text) in others.into_iter().chain(artifacts).chain(uploads) {
            if let Some(name) = sweep.name_in(text) {
                let problem = format!("`{{{name}}}` is only replaced in arguments and variables");
                self.add(field, &problem);
            }
        }
    }
}

impl TaskSpec {
    /// Warns about a word of the command that looks like a placeholder, but is not replaced as one would expect.
    pub fn stray_name(&self) -> Option<String> {
        let script = script_position(&self.command);
        (0..self.command.len()).find_map(|at| self.warning_for_word(at, Some(at) == script))
    }

    fn warning_for_word(&self, at: usize, is_script: bool) -> Option<String> {
        let sweep = &*self.sweep;
        let word = &self.command[at];
        if let Some(name) = sweep.names().find(|name| is_misspelled(word, name)) {
            let right = if is_script {
                format!("${}", variable(name, sweep))
            } else {
                format!("{{{name}}}")
            };
            return Some(format!(
                "the value of `{name}` is not filled in like that; write `{right}`"
            ));
        }

        if let Some(unknown) = unknown_variable(word, sweep)
            && sweep.names().next().is_some()
        {
            let known = Vec::from_iter(sweep.names().take(10).map(|name| variable(name, sweep)));
            return Some(format!("`{unknown}` is not set; the values are in {}", known.join(", ")));
        }

        if let Some(name) = sweep.name_in(word) {
            let variable = variable(name, sweep);
            if is_script && !word.contains("WINDLASS_ITEM") {
                return Some(format!(
                    "`{{{name}}}` is not filled in within a script; read the variable `{variable}`"
                ));
            }
            if is_code(&self.command[..at]) {
                return Some(format!(
                    "`{{{name}}}` becomes part of a program, which could then run a value as code; read the variable `{variable}` instead"
                ));
            }
        }

        if is_script { None } else { self.warning_for_unknown_name(word) }
    }

    /// Warns about a `{NAME}` in `word` for which the task has no value.
    fn warning_for_unknown_name(&self, word: &str) -> Option<String> {
        let is_unknown = |name: &&str| {
            name.starts_with(char::is_alphabetic)
                && name.chars().all(|c| c.is_alphanumeric() || c == '_')
                && self.sweep.names().all(|known| known != *name)
                && !(self.process.port && *name == "port")
        };
        let unknown = blanks(word).map(|(_, name)| name).find(is_unknown)?;

        let names = Vec::from_iter(self.sweep.names().take(10).map(|name| format!("`{{{name}}}`")));
        let advice = if !names.is_empty() {
            format!("the names are {}", names.join(", "))
        } else if !self.process.replace.is_empty() {
            return None;
        } else if self.items.is_some() && unknown == WHOLE {
            "`--replace {item}` fills it in".to_owned()
        } else if self.items.is_some_and(|items| items.kind == ItemsKind::Json) {
            format!("`--fields {unknown}` fills it in")
        } else {
            return None;
        };
        Some(format!("`{{{unknown}}}` stays as it is; {advice}"))
    }
}

/// Whether the word after these is the text of a program, as after `python -c`.
fn is_code(before: &[String]) -> bool {
    let is_option = |word: &&String| word.starts_with('-');
    let Some(program) = before.iter().rfind(|word| !is_option(word)) else { return false };
    let last = before.last().filter(is_option).filter(|flag| !flag.starts_with("--"));
    let has = |letter: char| last.is_some_and(|flag| flag.ends_with(letter));
    let name = program.rsplit('/').next().unwrap_or(program);
    match name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "python" => has('c'),
        "perl" | "ruby" | "node" | "Rscript" | "julia" => has('e'),
        "awk" | "gawk" => !has('v') && !has('f') && !has('F'),
        _ => false,
    }
}

/// The first variable in a word that is named like that of a field, and is none.
fn unknown_variable<'a>(word: &'a str, sweep: &Sweep) -> Option<&'a str> {
    let mut used = word.match_indices("WINDLASS_ITEM_").filter_map(|(at, _)| {
        word[at..].split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()
    });
    let known = field_variables(sweep.field_names());
    used.find(|name| !name.ends_with("ITEM_") && known.iter().all(|(_, own)| own != name))
}

/// Whether a word refers to a name as shells or templates do, without setting it.
fn is_misspelled(word: &str, name: &str) -> bool {
    let goes_on = |rest: &str| rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    let braced = [format!("${{{name}}}"), format!("{{{{{name}}}}}"), format!("{{{{ {name} }}}}")];
    let is_used = braced.iter().any(|form| word.contains(form))
        || word.split(&format!("${name}")).skip(1).any(|rest| !goes_on(rest));
    is_used && !word.contains("WINDLASS_ITEM")
}

#[cfg(test)]
mod tests {
    use crate::TaskSpec;
    use crate::job::faults::tests::check;

    fn matrix(task: &mut TaskSpec, names: &[&str], command: &[&str]) {
        task.sweep.matrix = names.iter().map(|name| ((*name).into(), vec!["1".into()])).collect();
        task.array = task.sweep.array(0);
        task.command = command.iter().map(|word| (*word).to_owned()).collect();
    }

    #[test]
    fn a_value_never_becomes_a_command() {
        let one = |command: &[&str], faults| check(|task| matrix(task, &["a"], command), faults);
        one(&["train", "--a={a}", "{b}"], &[]);
        one(&["sh", "-c", "train ${a} $WINDLASS_ITEM_A \"$1\"", "sh", "{a}"], &[]);
        one(&["sh", "-c", "train {a}"], &["tasks[0].command"]);
        one(&["./{a}"], &["tasks[0].command"]);
    }

    #[test]
    fn a_name_that_is_not_filled_in_gets_a_warning() {
        let warning = |command: &str| {
            let mut task = TaskSpec::new(Vec::new());
            matrix(&mut task, &["lr"], &Vec::from_iter(command.split(' ')));
            task.stray_name().unwrap_or_default()
        };
        for (command, end) in
            [("a {LR}", "`{lr}`"), ("a {{lr}}", "`{lr}`"), ("sh -c $lr", "`$WINDLASS_ITEM_LR`")]
        {
            assert!(warning(command).ends_with(end), "{command}");
        }
        assert_eq!(
            ["a {lr} $lrs {}", "sh -c lr=$WINDLASS_ITEM_LR;$lr", "sh -c {x}"].map(warning),
            [""; 3]
        );
    }

    #[test]
    fn what_would_be_ignored_is_refused() {
        let one = |change: fn(&mut TaskSpec), fault: &str| {
            let changed = |task: &mut TaskSpec| {
                matrix(task, &["a-b"], &["train"]);
                change(task);
            };
            check(changed, &[&format!("tasks[0].{fault}")]);
        };
        one(|task| matrix(task, &["a-b", "a_b"], &["train"]), "matrix");
        one(|task| task.sweep.matrix[0].1.clear(), "matrix");
        one(|task| task.sweep.matrix[0].1[0] = "${params.a}".into(), "matrix");
        one(|task| task.sweep.matrix[0].1.push("2".into()), "array");
        one(|task| task.cwd = "/{a-b}".into(), "cwd");
        check(|task| task.sweep.fields = vec!["a".into()], &["tasks[0].fields"]);
    }

    #[test]
    fn a_value_as_code_and_a_variable_that_is_not_set_get_a_warning() {
        let warns = |command: &str| {
            let mut task = TaskSpec::new(command.split(' ').map(str::to_owned).collect());
            task.sweep.fields = vec!["v".into()];
            task.stray_name().is_some()
        };
        let odd = ["python3 -u -c {v}", "perl -ne {v}", "awk {v}", "sh -c $WINDLASS_ITEM_v"];
        assert_eq!(odd.map(warns), [true; 4]);
        let good = ["python3 a.py -c {v}", "awk -v a={v} 1", "awk 1 {v}", "sh -c $WINDLASS_ITEM_V"];
        assert_eq!(good.map(warns), [false; 4]);
    }
}

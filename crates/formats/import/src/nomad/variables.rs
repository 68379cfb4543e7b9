//! The variables of a task, and the `${…}` that Nomad replaces when it starts one.

use std::collections::{BTreeMap, BTreeSet};

use model::job::limits::COMMAND_BYTES_MAX;

use super::directory::{self, TOP};
use super::tree::{Node, Value};
use crate::choices::Flag;
use crate::context::Context;
use crate::outcome::{Outcome, all, refusal, warn};
use crate::text::is_variable;

/// The beginnings of names whose values come from Nomad or its node.
const OF_NOMAD: [&str; 9] =
    ["NOMAD_", "attr.", "attr[", "node.", "node[", "meta.", "meta[", "env.", "env["];

/// The `PATH` that a node gives to a task.
const NODE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables whose values are known before a task starts.
pub(super) struct Variables<'a> {
    context: &'a Context<'a>,
    /// Those that the task gets.
    pub(super) values: BTreeMap<String, String>,
    /// Those that have become named secrets.
    pub(super) secrets: BTreeSet<String>,
    /// What stands for those that Nomad or its client would have. They get a warning.
    substitutes: BTreeMap<&'static str, String>,
    /// What there is to say about each block `env` and `meta`, by its address in the tree.
    of_blocks: Vec<(&'a Value, Outcome)>,
    /// What there is to say about the current field.
    remarks: Vec<Outcome>,
    is_container: bool,
    /// Whether the command has `-c`, so that a shell replaces what is left.
    has_shell: bool,
    /// Whether any text names a variable such as `NOMAD_TASK_DIR`.
    pub(super) names_directories: bool,
    inserted_bytes: usize,
}

impl<'a> Variables<'a> {
    /// Reads the blocks `meta` and `env`, whose values hold for the fields above them too.
    pub(super) fn of(job: &'a Node, is_container: bool, context: &'a Context<'a>) -> Variables<'a> {
        let group = children(job, "group").next();
        let task = children(group.unwrap_or(job), "task").next();
        let of_task = |name| task?.value.get(name);

        let user = match of_task("user").and_then(|user| user.text().ok()) {
            Some(name) => (context.find_user)(name),
            None => Some(context.user.clone()),
        };
        let mut substitutes = BTreeMap::from([("NOMAD_JOB_NAME", job.label.clone())]);
        // A container gets no variables of the client.
        if !is_container {
            substitutes.insert("PATH", NODE_PATH.to_owned());
            if let Some(user) = user {
                substitutes.insert("HOME", user.home);
                substitutes.insert("USER", user.name);
            }
        }

        let args = of_task("config").and_then(|config| config.get("args")?.texts().ok());
        let is_script =
            |word: &&str| word.starts_with('-') && word.len() < 5 && word.ends_with('c');
        let mut variables = Variables {
            context,
            values: BTreeMap::new(),
            secrets: BTreeSet::new(),
            substitutes,
            of_blocks: Vec::new(),
            remarks: Vec::new(),
            is_container,
            has_shell: args.is_some_and(|args| args.iter().any(is_script)),
            names_directories: false,
            inserted_bytes: 0,
        };

        for (variable, node) in [("NOMAD_GROUP_NAME", group), ("NOMAD_TASK_NAME", task)] {
            variables.values.extend(node.map(|node| (variable.to_owned(), node.label.clone())));
        }
        let levels = [Some(job), group, task];
        for block in levels.into_iter().flatten().flat_map(|level| children(level, "meta")) {
            for (key, value) in variables.pairs(&block.value) {
                let key = key.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
                let names = [key.to_uppercase(), key].map(|key| format!("NOMAD_META_{key}"));
                variables.values.extend(names.map(|name| (name, value.clone())));
            }
        }

        // A value in `env` cannot use another one of them.
        let blocks = task.into_iter().flat_map(|task| children(task, "env"));
        let env: Vec<_> = blocks.flat_map(|block| variables.pairs(&block.value)).collect();
        variables.values.extend(env);
        variables
    }

    fn pairs(&mut self, block: &'a Value) -> Vec<(String, String)> {
        let mut pairs = Vec::new();
        let outcome = block.nodes().and_then(|nodes| {
            all(nodes.iter().map(|node| {
                pairs.push((node.name.clone(), self.replace(node.value.text()?)?));
                Ok(())
            }))
        });
        let outcome = self.with_remarks(outcome);
        self.of_blocks.push((block, outcome));
        pairs
    }

    /// What came of a block `env` or `meta`.
    pub(super) fn outcome_of(&mut self, block: &Value) -> Outcome {
        let at = self.of_blocks.iter().position(|(read, _)| std::ptr::eq(*read, block));
        at.map_or(Ok(()), |at| self.of_blocks.swap_remove(at).1)
    }

    /// Adds what there is to say about the texts of the current field.
    pub(super) fn with_remarks(&mut self, outcome: Outcome) -> Outcome {
        all(self.remarks.drain(..).chain([outcome]))
    }

    /// Replaces the known `${NAME}`. Others stay, as in Nomad, unless only Nomad has their value.
    pub(super) fn replace(&mut self, text: &str) -> Outcome<String> {
        if text.contains(TOP) {
            return Err(refusal("must not contain a NUL"));
        }
        let mut parts = text.split('$');
        let mut replaced = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, after) = reference(part);
            let value = after.and_then(|_| self.value(name));
            if after.is_none() {
                self.provide(name);
            }
            self.inserted_bytes += value.as_ref().map_or(0, String::len);
            match value.zip(after) {
                Some((value, after)) => replaced.extend([value.as_str(), after]),
                None => replaced.extend(["$", part]),
            }
            if self.inserted_bytes > COMMAND_BYTES_MAX {
                return Err(refusal("is larger than 1 MiB with the values of its variables"));
            }
        }
        Ok(replaced)
    }

    /// Notes the variables of Nomad in a script, in which nothing is replaced.
    pub(super) fn search(&mut self, script: &str) {
        script.split('$').skip(1).for_each(|part| self.provide(reference(part).0));
    }

    /// Makes sure that the task has a variable of Nomad that a shell is going to read.
    fn provide(&mut self, name: &str) {
        let is_set = self.values.contains_key(name) || self.secrets.contains(name);
        if name.starts_with("NOMAD_") && !is_set {
            self.value(name);
        }
    }

    fn value(&mut self, name: &str) -> Option<String> {
        if let Some(value) = self.values.get(name) {
            return Some(value.clone());
        }
        let directory =
            directory::variables(self.is_container).find(|(variable, _)| *variable == name);
        if let Some((_, path)) = directory {
            self.names_directories = true;
            return Some(path);
        }

        let why = format!("uses `{name}`, whose value only Nomad knows");
        let chosen = self.context.choices.need(Flag::Set, name, why);
        let flag = Flag::Set.with(name);
        let (value, remark) = match (chosen, self.substitutes.get(name)) {
            _ if self.secrets.contains(name) && self.has_shell => (None, Ok(())),
            _ if self.secrets.contains(name) => {
                let text = "cannot become part of another text; let a shell read it";
                (None, Err(refusal(format!("the secret `{name}` {text}"))))
            }
            (Ok(value), _) => (Some(value.to_owned()), Ok(())),
            (_, Some(value)) => {
                let text = format!(
                    "`${{{name}}}` becomes `{value}`, which may differ from its value in Nomad; `{flag}` gives another"
                );
                (Some(value.clone()), warn(text))
            }
            (Err(objection), _) if OF_NOMAD.iter().any(|prefix| name.starts_with(prefix)) => {
                (None, Err(objection))
            }
            _ if self.is_container => (None, Ok(())),
            _ => {
                let text = format!(
                    "`${{{name}}}` stays as it is; if Nomad's client has this variable, give it with `{flag}`"
                );
                (None, warn(text))
            }
        };
        self.remarks.push(remark);

        // A shell may read it too, and the node sets only what a client of Nomad would.
        let is_given = self.context.choices.get(Flag::Set, name).is_some();
        if is_variable(name)
            && (is_given || name.starts_with("NOMAD_"))
            && let Some(value) = &value
        {
            self.values.insert(name.to_owned(), value.clone());
        }
        value
    }
}

/// The name after a `$`, and the rest if it is in braces that Nomad replaces.
fn reference(part: &str) -> (&str, Option<&str>) {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let Some(inside) = part.strip_prefix('{') else {
        return (part.split(|c| !is_name(c)).next().unwrap_or_default(), None);
    };
    match inside.split_once('}') {
        Some((name, after)) if name.contains("[\"") => (name, Some(after)),
        Some((name, after))
            if !name.is_empty() && name.chars().all(|c| is_name(c) || ".-".contains(c)) =>
        {
            (name, Some(after))
        }
        _ => (inside.split(|c| !is_name(c)).next().unwrap_or_default(), None),
    }
}

pub(super) fn children<'a>(node: &'a Node, name: &'a str) -> impl Iterator<Item = &'a Node> {
    node.value.nodes().unwrap_or_default().iter().filter(move |child| child.name == name)
}

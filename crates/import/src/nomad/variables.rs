//! The variables of a task, and the `${…}` that Nomad replaces when it starts one.

use std::collections::BTreeMap;

use model::job::limits::COMMAND_BYTES_MAX;

use super::tree::{Node, Value};
use crate::fields::{Outcome, refusal};

/// The beginnings of names whose values come from Nomad or its node.
const OF_NOMAD: [&str; 9] =
    ["NOMAD_", "attr.", "attr[", "node.", "node[", "meta.", "meta[", "env.", "env["];

/// The variables whose values are known before a task starts.
#[derive(Default)]
pub(super) struct Variables {
    pub(super) values: BTreeMap<String, String>,
    inserted_bytes: usize,
}

impl Variables {
    /// The variables of a job. Values that cannot be read are refused later, with their field.
    pub(super) fn of(job: &Node) -> Variables {
        let group = children(job, "group").next();
        let task = group.and_then(|group| children(group, "task").next());
        let mut variables = Variables::default();
        for (variable, node) in [("NOMAD_GROUP_NAME", group), ("NOMAD_TASK_NAME", task)] {
            variables.values.extend(node.map(|node| (variable.to_owned(), node.label.clone())));
        }
        let levels = [Some(job), group, task];
        for block in levels.into_iter().flatten().flat_map(|level| children(level, "meta")) {
            for (key, value) in variables.pairs(&block.value).unwrap_or_default() {
                let key = key.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
                variables
                    .values
                    .insert(format!("NOMAD_META_{}", key.to_uppercase()), value.clone());
                variables.values.insert(format!("NOMAD_META_{key}"), value);
            }
        }
        // A value in `env` cannot use another one of them.
        let blocks = task.into_iter().flat_map(|task| children(task, "env"));
        let env: Vec<_> =
            blocks.flat_map(|block| variables.pairs(&block.value).unwrap_or_default()).collect();
        variables.values.extend(env);
        variables
    }

    /// The attributes of a block.
    pub(super) fn pairs(&mut self, block: &Value) -> Outcome<Vec<(String, String)>> {
        block
            .nodes()?
            .iter()
            .map(|node| Ok((node.name.clone(), self.replace(node.value.text()?)?)))
            .collect()
    }

    /// Replaces the known `${NAME}`. Others stay, as in Nomad, unless only Nomad has their value.
    pub(super) fn replace(&mut self, text: &str) -> Outcome<String> {
        let is_name = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        let mut parts = text.split('$');
        let mut replaced = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let braced = part.strip_prefix('{');
            let rest = braced.unwrap_or(part);
            let end = rest.find(|c| !is_name(c) || braced.is_none() && ".-".contains(c));
            let (name, after) = rest.split_at(end.unwrap_or(rest.len()));
            match (self.values.get(name), braced.and(after.strip_prefix('}'))) {
                (Some(value), Some(after)) => {
                    self.inserted_bytes += value.len();
                    if self.inserted_bytes > COMMAND_BYTES_MAX {
                        return Err(refusal(
                            "is larger than 1 MiB with the values of its variables",
                        ));
                    }
                    replaced.extend([value.as_str(), after]);
                }
                (None, _)
                    if OF_NOMAD.iter().any(|start| {
                        rest.starts_with(start) && (braced.is_some() || *start == "NOMAD_")
                    }) =>
                {
                    return Err(refusal(format!("uses `{name}`, whose value only Nomad knows")));
                }
                _ => replaced.extend(["$", part]),
            }
        }
        Ok(replaced)
    }
}

fn children<'a>(node: &'a Node, name: &'a str) -> impl Iterator<Item = &'a Node> {
    node.value.nodes().unwrap_or_default().iter().filter(move |child| child.name == name)
}

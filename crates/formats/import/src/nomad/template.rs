//! The block `template`, which becomes a file of the job, or variables.
//!
//! Nothing is rendered here. A variable whose value Nomad would fetch becomes a named secret, and a
//! file with such values has to be given as it was rendered.

use std::collections::BTreeMap;

use model::SecretRef;

use super::directory::{self, TOP};
use super::tree::Value;
use super::variables::Variables;
use crate::choices::Flag;
use crate::context::Context;
use crate::job::{Draft, ask_for_secrets};
use crate::outcome::{Outcome, all, decision, refusal, warn};
use crate::report::Entry;
use crate::text::{is_variable, name_part};

/// The attributes that are read, or that only matter if what was rendered changes.
const KNOWN: &str = "data source destination env perms left_delimiter right_delimiter change_mode \
                     change_signal change_script splay wait once vault_grace error_on_missing_key";

/// Stands for the value of an action.
const FETCHED: char = TOP;

/// Reads a block. Returns whether it is a file that the task needs, and the warnings about it.
pub(super) fn read(
    block: &Value,
    draft: &mut Draft,
    variables: &mut Variables<'_>,
    context: &Context<'_>,
) -> Outcome<(bool, Outcome)> {
    let text = |name, default| block.get(name).map_or(Ok(default), Value::text);
    let is_known = |name: &str| KNOWN.split(' ').any(|known| known == name);
    let others = block.nodes()?.iter().filter(|node| !is_known(&node.name));
    let mut outcomes: Vec<_> =
        others.map(|node| warn(format!("is taken without `{}`", node.name))).collect();

    let destination = block.get("destination").ok_or_else(|| refusal("needs a `destination`"))?;
    let named_before = variables.names_directories;
    let path = directory::within(&variables.replace(destination.text()?)?)?;
    variables.names_directories = named_before;

    let is_env = block.get("env").map_or(Ok(false), Value::boolean)?;
    let left = text("left_delimiter", "{{")?;
    let right = text("right_delimiter", "}}")?;
    let flag = Flag::File.with(&path);
    let data = match (context.choices.get(Flag::File, &path), block.get("data")) {
        (Some(file), _) => {
            let content = context.disk.read(file).map_err(refusal)?;
            let content = content.ok_or_else(|| refusal(format!("`{file}` does not exist")))?;
            if content.is_private {
                return Err(refusal(format!(
                    "`{file}` is private, but others could read it in the job; take its secrets out, and make it readable for all"
                )));
            }
            content.text
        }
        (None, None) => return Err(decision(format!("`{path}` has no `data`"), flag)),
        (None, Some(data)) if !data.text()?.contains(left) => data.text()?.to_owned(),
        (None, Some(data)) if is_env => {
            let lines = without_actions(data.text()?, left, right);
            let values = match lines.and_then(|lines| parse(&lines).ok()) {
                Some(values) => values,
                None => {
                    let why = format!("only Nomad knows which variables `{path}` sets");
                    let keys = context.choices.need(Flag::SecretKeys, &path, why)?.split(',');
                    keys.map(|key| (key.to_owned(), FETCHED.to_string())).collect()
                }
            };
            outcomes.push(warn(format!("sets its variables, but does not write `{path}`")));
            outcomes.push(set(values, draft, variables));
            return Ok((false, all(outcomes)));
        }
        (None, Some(_)) => {
            return Err(decision(format!("only Nomad can render `{path}`; give the result"), flag));
        }
    };
    if data.contains(FETCHED) {
        return Err(refusal("must not contain a NUL"));
    }

    if is_env {
        outcomes.push(set(parse(&data)?, draft, variables));
    } else {
        variables.search(&data);
    }

    let mode = u32::from_str_radix(text("perms", "644")?, 8);
    let is_executable = mode.map_err(|_| refusal("`perms` must be octal digits"))? & 0o111 != 0;
    draft.files.insert(path, Entry::File { bytes: data.into_bytes(), is_executable });
    Ok((!is_env, all(outcomes)))
}

fn set(
    values: BTreeMap<String, String>,
    draft: &mut Draft,
    variables: &mut Variables<'_>,
) -> Outcome {
    let mut secrets = Vec::new();
    for (name, value) in values {
        if variables.secrets.remove(&name) {
            draft.task.named_secrets.retain(|(own, _)| *own != name);
        }
        if value.contains(FETCHED) {
            let secret = name_part(&format!("{}.{name}", draft.name));
            draft.task.named_secrets.push((name.clone(), SecretRef::new(&secret)));
            variables.values.remove(&name);
            variables.secrets.insert(name);
            secrets.push(secret);
        } else {
            variables.values.insert(name, value);
        }
    }
    ask_for_secrets(&secrets)
}

/// The text with a mark for each action that gives a value; `None` if it has conditions or loops.
fn without_actions(text: &str, left: &str, right: &str) -> Option<String> {
    let mut literal = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(left) {
        if right.is_empty() {
            return None;
        }
        let (action, after_action) = after.split_once(right)?;
        rest = after_action;

        // Trimming is left out: it may join lines, but no working template joins two variables.
        literal += before;
        let action = action.trim_matches(|c: char| c == '-' || c.is_whitespace());
        match action.split_whitespace().next().unwrap_or_default() {
            "if" | "else" | "range" | "define" | "template" | "block" => return None,
            "with" | "end" => {}
            first if first.starts_with("/*") || action.contains(":=") => {}
            _ => literal.push(FETCHED),
        }
    }
    Some(literal + rest)
}

/// The variables of a text, as hashicorp/go-envparse reads them.
fn parse(text: &str) -> Outcome<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let assignment = line.split_once('=').and_then(|(name, rest)| {
            let name = name.strip_prefix("export ").unwrap_or(name).trim();
            is_variable(&name.replace('.', "_")).then_some(name).zip(value(rest.trim()))
        });
        let invalid = || refusal(format!("line {number} of its text is not `NAME=VALUE`"));
        let (name, value) = assignment.ok_or_else(invalid)?;
        values.insert(name.to_owned(), value);
    }
    Ok(values)
}

/// A value, whose parts may be in single quotes or be strings of JSON. Any other `#` ends it.
fn value(mut rest: &str) -> Option<String> {
    if rest.contains(FETCHED) && !rest.split(FETCHED).next()?.contains(" #") {
        return Some(FETCHED.to_string());
    }
    let mut value = String::new();
    loop {
        let (bare, after) = rest.split_at(rest.find(['#', '"', '\'']).unwrap_or(rest.len()));
        if let Some(inside) = after.strip_prefix('\'') {
            let quoted;
            (quoted, rest) = inside.split_once('\'')?;
            value.extend([bare, quoted]);
        } else if after.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(after).into_iter::<String>();
            value.extend([bare, &strings.next()?.ok()?]);
            rest = &after[strings.byte_offset()..];
        } else {
            return Some(value + bare.trim_end());
        }
    }
}

//! Translates constraints into labels and names of nodes.

use model::{Constraint, NodeSelection};

use super::tree::Value;
use crate::choices::Choices;
use crate::outcome::{Outcome, refusal, warn};

pub(super) fn read(block: &Value, nodes: &mut NodeSelection, choices: &Choices) -> Outcome {
    let part = |name, default| block.get(name).map_or(Ok(default), Value::text);
    let attribute = part("attribute", "")?;
    let value = part("value", "")?;
    let operator = match part("operator", "=")? {
        "==" | "is" => "=",
        "not" => "!=",
        other => other,
    };

    let unsupported = || {
        choices.unless_ignored(
            "constraint",
            "only a node's name, class and meta can be compared, with `=`, `!=`, `is_set` or `is_not_set`",
        )
    };
    let is_simple = block
        .nodes()?
        .iter()
        .all(|node| ["attribute", "operator", "value"].contains(&node.name.as_str()));
    if !is_simple || value.contains("${") {
        return unsupported();
    }
    let attribute = attribute.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    let Some(attribute) = attribute else { return unsupported() };

    let key = match (attribute, operator) {
        ("attr.kernel.name", "=") if value == "linux" => return Ok(()),
        ("node.unique.name" | "attr.unique.hostname", "=") => {
            if nodes.names.iter().any(|name| name != value) {
                return Err(refusal(
                    "no node can have both this name and that of an earlier constraint",
                ));
            }
            nodes.names = vec![value.to_owned()];
            return Ok(());
        }
        ("node.class", _) => "class",
        _ => match attribute.trim_start_matches("node.").strip_prefix("meta.") {
            Some(key) => key,
            None => return unsupported(),
        },
    };

    let constraint = match operator {
        "=" | "!=" => format!("{key}{operator}{value}"),
        "is_set" => key.to_owned(),
        "is_not_set" => format!("!{key}"),
        _ => return unsupported(),
    };
    nodes.constraints.push(Constraint::parse(&constraint).map_err(refusal)?);
    warn(format!(
        "becomes the constraint `{constraint}`; give the nodes the labels that they had in Nomad"
    ))
}

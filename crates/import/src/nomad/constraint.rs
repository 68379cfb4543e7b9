//! Translates constraints into labels and names of nodes.

use model::{Constraint, NodeSelection};

use super::tree::Value;
use crate::fields::{Outcome, refusal, warn};

pub(super) fn read(block: &Value, nodes: &mut NodeSelection) -> Outcome {
    let part = |name, default| block.get(name).map_or(Ok(default), Value::text);
    let (attribute, value) = (part("attribute", "")?, part("value", "")?);
    let operator = match part("operator", "=")? {
        "==" | "is" => "=",
        "not" => "!=",
        other => other,
    };
    let unsupported = || {
        refusal(
            "only a node's name, class and meta can be compared, with `=`, `!=`, `is_set` or `is_not_set`",
        )
    };
    let is_plain = block
        .nodes()?
        .iter()
        .all(|node| ["attribute", "operator", "value"].contains(&node.name.as_str()));
    let attribute = attribute.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    let attribute =
        attribute.filter(|_| is_plain && !value.contains("${")).ok_or_else(unsupported)?;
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
        _ => attribute
            .strip_prefix("meta.")
            .or(attribute.strip_prefix("node.meta."))
            .ok_or_else(unsupported)?,
    };
    let constraint = match operator {
        "=" | "!=" => format!("{key}{operator}{value}"),
        "is_set" => key.to_owned(),
        "is_not_set" => format!("!{key}"),
        _ => return Err(unsupported()),
    };
    nodes.constraints.push(Constraint::parse(&constraint).map_err(refusal)?);
    warn(format!(
        "becomes the constraint `{constraint}`; give the nodes the labels that they had in Nomad"
    ))
}

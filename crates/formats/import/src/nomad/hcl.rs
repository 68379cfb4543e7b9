//! Reads HCL into a tree.
//!
//! Variables, locals and `file("…")` are replaced. Nothing else is computed: such a value is unknown,
//! and is refused where it matters.

use std::collections::{BTreeMap, BTreeSet};

use hcl_edit::expr::{Expression, FuncCall, Object, ObjectKey};
use hcl_edit::structure::{Body, Structure};
use hcl_edit::template::Element;
use hcl_edit::{Decorate, Span};

use super::tree::{Node, Unknown, Value};
use crate::choices::Flag;
use crate::context::Context;
use crate::report::BYTES_MAX;

/// The attributes and blocks of a file, or the line and reason of its syntax error.
pub(super) fn parse(text: &str, context: &Context<'_>) -> Result<Vec<Node>, (u32, String)> {
    let text = text.replace("\r\n", "\n");
    let body = hcl_edit::parser::parse_body(&text).map_err(|error| {
        (error.location().line() as u32, format!("is not valid HCL: {}", error.message()))
    })?;
    let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
    let mut reader = Reader { context, line_ends, known: BTreeMap::new(), inserted_bytes: 0 };
    // The blocks that define values may stand below those that use them.
    for kind in ["variable", "variables", "locals"] {
        for block in body.get_blocks(kind) {
            for attribute in block.body.attributes() {
                let name = match (kind, attribute.key.as_str(), block.labels.first()) {
                    ("variable", "default", Some(label)) => format!("var.{}", label.as_str()),
                    ("variables", key, _) => format!("var.{key}"),
                    ("locals", key, _) => format!("local.{key}"),
                    _ => continue,
                };
                let value = reader.value(&attribute.value);
                reader.known.insert(name, value);
            }
        }
    }
    Ok(reader.nodes(&body))
}

struct Reader<'a> {
    context: &'a Context<'a>,
    line_ends: Vec<usize>,
    /// The values of `var.NAME` and `local.NAME`.
    known: BTreeMap<String, Value>,
    /// Locals that are made of each other could grow without limit.
    inserted_bytes: usize,
}

impl Reader<'_> {
    fn line(&self, of: &impl Span) -> u32 {
        of.span()
            .map_or(0, |span| self.line_ends.partition_point(|end| *end < span.start) as u32 + 1)
    }

    fn nodes(&mut self, body: &Body) -> Vec<Node> {
        let node = |structure: &Structure| match structure {
            Structure::Attribute(attribute) => Node {
                name: attribute.key.as_str().to_owned(),
                label: String::new(),
                line: self.line(attribute),
                value: self.value(&attribute.value),
            },
            Structure::Block(block) => Node {
                name: block.ident.as_str().to_owned(),
                label: block.labels.first().map_or("", |label| label.as_str()).to_owned(),
                line: self.line(block),
                value: Value::Block(self.nodes(&block.body)),
            },
        };
        body.iter().map(node).collect()
    }

    fn value(&mut self, expression: &Expression) -> Value {
        match expression {
            Expression::String(text) => Value::Text(text.value().clone()),
            Expression::Number(number) => Value::Text(number.value().to_string()),
            Expression::Bool(boolean) => Value::Text(boolean.value().to_string()),
            Expression::Array(items) => {
                Value::List(items.iter().map(|item| self.value(item)).collect())
            }
            Expression::Object(object) => self.object(object),
            Expression::StringTemplate(template) => self.template(template.iter()),
            Expression::HeredocTemplate(heredoc) => self.template(heredoc.template.iter()),
            Expression::Variable(_) | Expression::Traversal(_) => {
                self.reference(&source(expression))
            }
            Expression::Parenthesis(inside) => self.value(inside.inner()),
            Expression::FuncCall(call) => self.file(call).unwrap_or_else(|| computed(expression)),
            other => computed(other),
        }
    }

    fn object(&mut self, object: &Object) -> Value {
        let mut nodes = Vec::new();
        for (key, value) in object.iter() {
            let name = match key {
                ObjectKey::Ident(name) => name.as_str().to_owned(),
                ObjectKey::Expression(Expression::String(name)) => name.value().clone(),
                ObjectKey::Expression(other) => return computed(other),
            };
            nodes.push(Node {
                name,
                label: String::new(),
                line: self.line(value.expr()),
                value: self.value(value.expr()),
            });
        }
        Value::Block(nodes)
    }

    /// The text for a call of `file`; `None` for any other.
    fn file(&mut self, call: &FuncCall) -> Option<Value> {
        if call.name.name.as_str() != "file" || call.args.len() != 1 {
            return None;
        }
        let Value::Text(path) = self.value(call.args.get(0)?) else {
            return None;
        };

        let content = if self.inserted_bytes > BYTES_MAX {
            Err("the job is larger than 1 MiB with its files".to_owned())
        } else {
            self.context.disk.read(&path)
        };
        let missing = || format!("`{path}` does not exist; import where you would run `nomad`");
        let value = match content.and_then(|content| content.ok_or_else(missing)) {
            Ok(content) => Value::Text(content.text),
            Err(why) => Value::Unknown(Unknown::Because(why)),
        };
        self.inserted_bytes += size(&value);
        Some(value)
    }

    fn template<'a>(&mut self, elements: impl Iterator<Item = &'a Element>) -> Value {
        let mut text = String::new();
        let mut missing = BTreeSet::new();
        for element in elements {
            match element {
                Element::Literal(literal) => text += literal.value(),
                Element::Interpolation(interpolation) => match self.value(&interpolation.expr) {
                    Value::Text(part) => text += &part,
                    Value::Unknown(Unknown::Variables(names)) => missing.extend(names),
                    unknown @ Value::Unknown(_) => return unknown,
                    Value::List(_) | Value::Block(_) => return computed(&interpolation.expr),
                },
                Element::Directive(_) => {
                    return Value::Unknown(Unknown::Because(format!("has a `%{{…}}`; {ADVICE}")));
                }
            }
        }
        if missing.is_empty() {
            Value::Text(text)
        } else {
            Value::Unknown(Unknown::Variables(missing))
        }
    }

    fn reference(&mut self, name: &str) -> Value {
        if !name.starts_with("var.") && !name.starts_with("local.") {
            // Nomad leaves these for the node that runs the task.
            return Value::Text(format!("${{{name}}}"));
        }
        if self.inserted_bytes > BYTES_MAX {
            let why = "the job is larger than 1 MiB with the values of its variables";
            return Value::Unknown(Unknown::Because(why.to_owned()));
        }
        let chosen = self.context.choices.get(Flag::Set, name).map(|it| Value::Text(it.to_owned()));
        let value = chosen.or_else(|| self.known.get(name).cloned());
        let value =
            value.unwrap_or_else(|| Value::Unknown(Unknown::Variables([name.to_owned()].into())));
        self.inserted_bytes += size(&value);
        value
    }
}

const ADVICE: &str = "import the output of `nomad job run -output` instead";

/// The expression as it is written, without the blanks and comments around it.
fn source(expression: &Expression) -> String {
    let mut bare = expression.clone();
    bare.decor_mut().clear();
    bare.to_string()
}

fn computed(expression: &Expression) -> Value {
    let start: String = source(expression).chars().take(60).collect();
    Value::Unknown(Unknown::Because(format!("`{start}` is not computed; {ADVICE}")))
}

fn size(value: &Value) -> usize {
    64 + match value {
        Value::Text(text) | Value::Unknown(Unknown::Because(text)) => text.len(),
        Value::Unknown(Unknown::Variables(names)) => names.iter().map(|name| 64 + name.len()).sum(),
        Value::List(values) => values.iter().map(size).sum(),
        Value::Block(nodes) => nodes.iter().map(|node| node.name.len() + size(&node.value)).sum(),
    }
}

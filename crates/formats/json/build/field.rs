//! Translates one field of a message to Rust.

use std::collections::BTreeMap;

use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::{Label, Type};

use crate::notes::{FieldNote, Precision};

/// The names of JSON types, by the full names of their messages.
pub(crate) type Names = BTreeMap<String, String>;

/// A field of a JSON type.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) rust_type: String,
    /// The expression that makes it from `message`.
    pub(crate) value: String,
    pub(crate) attributes: Vec<String>,
}

impl Field {
    pub(crate) fn new(
        field: &FieldDescriptorProto,
        note: &FieldNote,
        names: &Names,
    ) -> Result<Field, String> {
        let source = format!("message.{}", field.name());
        let mut name = field.name().to_owned();
        let (rust_type, value) = if let Some(precision) = note.instant {
            let (stem, unit) = field.name().rsplit_once('_').ok_or("an instant needs a unit")?;
            name = format!("{stem}_at");
            instant(field, &source, unit, precision)
        } else if field.r#type() == Type::Message {
            let own_name = field.type_name().rsplit('.').next().unwrap_or_default();
            let type_name = names.get(field.type_name()).map_or(own_name, String::as_str);
            message(field, &source, note, type_name)
        } else {
            scalar(field, &source, note)?
        };

        let mut attributes = Vec::from_iter(note.schema.clone());
        if note.flatten {
            attributes.push("serde(flatten)".to_owned());
        }
        if note.if_set {
            let is_unset = match rust_type.split_once('<') {
                Some(("Vec", _)) => "Vec::is_empty",
                Some(_) => "Option::is_none",
                None => "std::ops::Not::not",
            };
            attributes.push(format!("serde(skip_serializing_if = {is_unset:?})"));
        }
        Ok(Field { name: note.name.clone().unwrap_or(name), rust_type, value, attributes })
    }
}

fn instant(
    field: &FieldDescriptorProto,
    source: &str,
    unit: &str,
    precision: Precision,
) -> (String, String) {
    let format = match precision {
        Precision::OfUnit => format!("crate::format::at_{unit}"),
        Precision::Second => "crate::format::at_second".to_owned(),
    };
    let value = if field.proto3_optional() {
        format!("{source}.and_then({format})")
    } else {
        format!("{format}({source})")
    };
    ("Option<String>".to_owned(), value)
}

fn message(
    field: &FieldDescriptorProto,
    source: &str,
    note: &FieldNote,
    name: &str,
) -> (String, String) {
    if field.label() == Label::Repeated {
        (format!("Vec<{name}>"), format!("{source}.iter().map({name}::from).collect()"))
    } else if note.always || note.flatten {
        (name.to_owned(), format!("{name}::from({source}.as_ref().unwrap_or(&Default::default()))"))
    } else {
        (format!("Option<{name}>"), format!("{source}.as_ref().map({name}::from)"))
    }
}

fn scalar(
    field: &FieldDescriptorProto,
    source: &str,
    note: &FieldNote,
) -> Result<(String, String), String> {
    let name = match field.r#type() {
        Type::String => "String",
        Type::Bool => "bool",
        Type::Uint32 => "u32",
        Type::Uint64 => "u64",
        Type::Int32 | Type::Sint32 => "i32",
        Type::Int64 | Type::Sint64 => "i64",
        Type::Double => "f64",
        other => return Err(format!("{other:?} has no JSON; write the type by hand")),
    };
    let is_text = name == "String";
    let copy = if is_text { format!("{source}.clone()") } else { source.to_owned() };
    let can_be_null = note.or_null || (note.if_set && name != "bool");

    Ok(if field.label() == Label::Repeated {
        (format!("Vec<{name}>"), format!("{source}.clone()"))
    } else if field.proto3_optional() {
        (format!("Option<{name}>"), copy)
    } else if can_be_null && is_text {
        (format!("Option<{name}>"), format!("crate::format::text(&{source})"))
    } else if can_be_null {
        (format!("Option<{name}>"), format!("crate::format::number({source})"))
    } else {
        (name.to_owned(), copy)
    })
}

//! Generates a JSON type and its conversion for each message with a note. Modules in `src` include them.

mod field;
mod notes;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;

use field::{Field, Names};
use notes::{FieldNote, MessageNote};
use prost::Message as _;
use prost_types::source_code_info::Location;
use prost_types::{DescriptorProto, FileDescriptorProto, FileDescriptorSet};

/// The numbers by which `descriptor.proto` locates the messages of a file, and the fields of a message.
const MESSAGES: i32 = 4;
const FIELDS: i32 = 2;

/// A message with a note.
struct Noted<'a> {
    file: &'a FileDescriptorProto,
    position: i32,
    message: &'a DescriptorProto,
    note: MessageNote,
}

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::var("DEP_WINDLASS_PROTO_DESCRIPTORS")?;
    println!("cargo::rerun-if-changed={path}");
    let files = FileDescriptorSet::decode(&std::fs::read(path)?[..])?.file;

    let mut all = Vec::new();
    let mut names = Names::new();
    for file in &files {
        for (message, position) in file.message_type.iter().zip(0..) {
            let comments = comments(file, &[MESSAGES, position]);
            if let Some(note) = MessageNote::parse(comments.trailing_comments()) {
                names.insert(format!(".{}.{}", file.package(), message.name()), note.name.clone());
                all.push(Noted { file, position, message, note });
            }
        }
    }

    let mut modules: BTreeMap<&str, String> = BTreeMap::new();
    for noted in &all {
        if let Some(module) = &noted.note.module {
            *modules.entry(module).or_default() += &json_type(noted, &names)?;
        }
    }
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    for (module, code) in modules {
        std::fs::write(out.join(format!("{module}.rs")), code)?;
    }
    Ok(())
}

fn json_type(noted: &Noted<'_>, names: &Names) -> Result<String, Box<dyn Error>> {
    let Noted { file, position, message, note } = noted;
    let mut fields = String::new();
    let mut values = String::new();
    for (field, field_position) in message.field.iter().zip(0..) {
        let at = |problem: String| format!("{}.{}: {problem}", message.name(), field.name());
        let comments = comments(file, &[MESSAGES, *position, FIELDS, field_position]);
        let note = FieldNote::parse(comments.trailing_comments()).map_err(at)?;
        if note.is_left_out {
            continue;
        }

        let Field { name, rust_type, value, attributes } =
            Field::new(field, &note, names).map_err(at)?;
        let mut description = comments.leading_comments().to_owned();
        if rust_type.starts_with("Option<") {
            description = with_null(&description);
        }
        fields += &doc(&description);
        for attribute in attributes {
            writeln!(fields, "#[{attribute}]")?;
        }
        writeln!(fields, "pub {name}: {rust_type},")?;
        writeln!(values, "{name}: {value},")?;
    }

    let name = &note.name;
    let module = if file.package() == "windlass.v1" { "api" } else { "job" };
    let source = format!("proto::{module}::{}", message.name());
    let doc = doc(comments(file, &[MESSAGES, *position]).leading_comments());
    // Some fields have no description in the schemas, and a comment would become one.
    Ok(format!(
        "{doc}#[derive(Clone, Debug, PartialEq, serde::Serialize, utoipa::ToSchema)]\n\
         #[allow(missing_docs)]\n\
         pub struct {name} {{\n{fields}}}\n\n\
         impl From<&{source}> for {name} {{\n\
         fn from(message: &{source}) -> {name} {{\n{name} {{\n{values}}}\n}}\n}}\n\n"
    ))
}

fn comments(file: &FileDescriptorProto, path: &[i32]) -> Location {
    let mut locations = file.source_code_info.iter().flat_map(|info| &info.location);
    locations.find(|location| location.path == path).cloned().unwrap_or_default()
}

/// The description of a field that is `null` where its message has nothing.
fn with_null(description: &str) -> String {
    let mut description = description.to_owned();
    for space in [" ", "\n "] {
        for nothing in ["empty", "0", "unset"] {
            description =
                description.replace(&format!(";{space}{nothing}"), &format!(";{space}`null`"));
        }
    }
    description
}

fn doc(comment: &str) -> String {
    let shared = comment.lines().filter(|line| !line.starts_with(" In gRPC,"));
    shared.map(|line| format!("///{line}\n")).collect()
}

//! The syntax of unit files, as systemd.syntax(7) describes it: sections, fields and comments.

use crate::report::{Import, Place, Verdict, without_mark};

/// An assignment.
pub(super) struct Field {
    pub(super) place: Place,
    pub(super) section: String,
    pub(super) name: String,
    pub(super) value: String,
}

/// The fields of a file. Lines that are neither a field nor a section get a note.
pub(super) fn parse(text: &str, file: usize, import: &mut Import) -> Vec<Field> {
    let (mut fields, mut section) = (Vec::new(), String::new());
    let lines = (1..).zip(without_mark(text).lines());
    // Comments may even stand between the parts of a continued line.
    let mut lines = lines.filter(|(_, line)| !line.trim_ascii_start().starts_with(['#', ';']));
    while let Some((line, first)) = lines.next() {
        let place = Place { file, line };
        let mut whole = first.to_owned();
        while whole.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            whole.pop();
            whole.push(' ');
            whole += lines.next().map_or("", |(_, next)| next);
        }
        let whole = whole.trim_ascii();
        if let Some(name) = whole.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            section = name.to_owned();
        } else if let Some((name, value)) = whole.split_once('=') {
            let (name, value) = (name.trim_ascii().to_owned(), value.trim_ascii().to_owned());
            fields.push(Field { place, section: section.clone(), name, value });
        } else if !whole.is_empty() {
            import.note(
                place,
                "line",
                Verdict::Warning,
                "has no `=`, and is ignored as by systemd",
            );
        }
    }
    fields
}

/// The value that counts for a field that has only one.
pub(super) fn last<'a>(fields: &'a [Field], name: &str) -> Option<&'a str> {
    let field = fields.iter().rfind(|field| field.name == name)?;
    Some(field.value.as_str()).filter(|value| !value.is_empty())
}

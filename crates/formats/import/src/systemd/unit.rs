//! The syntax of unit files, as systemd.syntax(7) describes it: sections, fields and comments.

use std::collections::BTreeSet;

use crate::report::{Import, Place, Verdict};

/// The fields that have one value, so that a later line replaces an earlier one.
const SINGLE: &str = "Type User Group WorkingDirectory Nice UMask Restart RestartSec RemainAfterExit \
                      StandardInput StandardOutput StandardError Persistent DeferReactivation";

/// The fields for which systemd rejects an empty value, and keeps the earlier one.
const NEVER_EMPTY: &str = "Type UMask Restart RestartSec RemainAfterExit StandardInput StandardOutput \
                           StandardError Persistent DeferReactivation Unit TimeoutSec TimeoutStartSec \
                           TimeoutStopSec RuntimeMaxSec";

/// An assignment.
pub(super) struct Field {
    pub(super) place: Place,
    pub(super) section: String,
    pub(super) name: String,
    pub(super) value: String,
}

/// The fields of a file. Lines that are neither a field nor a section get a note.
pub(super) fn parse(text: &str, file: usize, import: &mut Import) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut section = String::new();
    let lines = (1..).zip(text.lines());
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
            fields.push(Field {
                place,
                section: section.clone(),
                name: name.trim_ascii().to_owned(),
                value: value.trim_ascii().to_owned(),
            });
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

/// The fields that no other line replaces or resets, none of which is empty. The others get a note.
pub(super) fn in_effect(fields: Vec<Field>, import: &mut Import) -> Vec<Field> {
    let is_trigger = |field: &Field| field.name == "Unit" && !field.value.is_empty();
    let first_trigger = fields.iter().position(is_trigger);
    let mut settled = BTreeSet::new();
    let mut kept = Vec::new();

    for (at, field) in fields.into_iter().enumerate().rev() {
        let Field { place, section, name, value } = &field;
        let is_in = |names: &str| names.split(' ').any(|one| one == name);
        // An empty value resets all fields of its kind.
        let kinds = if section == "Timer" { &["On"][..] } else { &["Condition", "Assert"] };
        let kind = kinds.iter().copied().find(|kind| name.starts_with(kind)).unwrap_or(name);
        let key = (section.clone(), kind.to_owned());

        let (verdict, text) = if settled.contains(&key) {
            (Verdict::Taken, "has no effect: a later line replaces it")
        } else if value.is_empty() && is_in(NEVER_EMPTY) {
            (Verdict::Warning, "is empty, and is ignored")
        } else if value.is_empty() {
            settled.insert(key);
            (Verdict::Taken, "resets the lines before it")
        } else if is_trigger(&field) && first_trigger != Some(at) {
            (Verdict::Warning, "is ignored as by systemd, which keeps the first `Unit=`")
        } else {
            if is_in(SINGLE) {
                settled.insert(key);
            }
            kept.push(field);
            continue;
        };
        import.note(*place, name, verdict, text);
    }

    kept.reverse();
    kept
}

/// The value that counts for a field that has only one.
pub(super) fn last<'a>(fields: &'a [Field], name: &str) -> Option<&'a str> {
    let field = fields.iter().rfind(|field| field.name == name && !field.section.starts_with("X-"));
    field.map(|field| field.value.as_str())
}

//! Finds a field in a file by its path, whichever spelling the file uses.
//!
//! Searching the document costs nothing for a valid file, unlike a table of all positions.

use document::{Fault, Node, Position};
use model::text::abridged;

use crate::spelling::{SPELLINGS, TIMEOUTS};

/// Fields of schedules and tasks that the top of the job can set for all of them.
const INHERITED: [(&str, &str); 4] =
    [("schedule[", "on"), ("schedule[", "deadline"), ("tasks[", "locks"), ("finally[", "locks")];

/// The part of a file that is closest to a field.
#[derive(Clone)]
pub(crate) struct Place<'a> {
    /// The path of the field, as the file spells it.
    pub(crate) path: String,
    /// The position of its key, or of the item in a list.
    pub(crate) key: Position,
    value: Position,
    node: &'a Node,
    /// Whether the file has the field itself, and not only something that would contain it.
    pub(crate) exists: bool,
}

/// Finds a field such as `tasks[0].timeout` in a document, or in one of its tasks.
pub(crate) fn find<'a>(top: &Place<'a>, field: &str) -> Place<'a> {
    if !top.path.is_empty() {
        return match strip_path(field, &top.path) {
            Some(rest) => top.clone().descend(rest),
            None => Place { path: field.to_owned(), exists: false, ..top.clone() },
        };
    }
    let place = top.clone().descend(field);
    let inner = field.split_once("].").map_or("", |(_, inner)| inner);
    let is_of_task = ["tasks[", "finally["].iter().any(|list| field.starts_with(list));
    if !place.exists && is_of_task && !inner.is_empty() && !top.has_own(field, inner) {
        let mut shared = vec![format!("defaults.{inner}")];
        if strip_path(inner, "env").is_some() {
            shared.push(inner.to_owned());
        }
        let mut places = shared.iter().map(|path| top.clone().descend(path));
        if let Some(shared) = places.find(|shared| shared.exists) {
            return shared;
        }
    }
    let is_inherited = INHERITED
        .iter()
        .any(|(list, key)| field.starts_with(list) && strip_path(inner, key).is_some());
    if place.exists || !is_inherited {
        return place;
    }
    Some(top.clone().descend(inner)).filter(|inherited| inherited.exists).unwrap_or(place)
}

/// The rest of a path that begins with `outer`: `[1]` or `.name`.
pub(crate) fn strip_path<'a>(path: &'a str, outer: &str) -> Option<&'a str> {
    path.strip_prefix(outer).filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

impl<'a> Place<'a> {
    /// A whole document.
    pub(crate) fn top(document: &'a Node) -> Place<'a> {
        let first = match document {
            Node::Map(entries) => entries.first().map(|entry| entry.0),
            _ => None,
        };
        Place::item("", first.unwrap_or(Position { line: 1, column: 1, width: 1 }), document)
    }

    /// An item of a list.
    pub(crate) fn item(path: &str, position: Position, node: &'a Node) -> Place<'a> {
        Place { path: path.to_owned(), key: position, value: position, node, exists: true }
    }

    /// A fault at this place. If the problem begins with a word in backticks that occurs within
    /// the place, the fault points to that word.
    pub(crate) fn fault(&self, problem: &str) -> Fault {
        let word = problem.strip_prefix('`').and_then(|rest| rest.split('`').next());
        let word =
            if self.exists { word.and_then(|word| position_of(self.node, word)) } else { None };
        let is_scalar = matches!(self.node, Node::Value(_));
        let position = word.unwrap_or(if is_scalar { self.value } else { self.key });

        let path = if self.path.is_empty() { "job" } else { &self.path };
        Fault { field: Some(abridged(path)), ..Fault::at(position, abridged(problem)) }
    }

    /// Whether the task of a field has a single value in a spelling that lacks the part `inner`.
    fn has_own(&self, field: &str, inner: &str) -> bool {
        let rest = inner.trim_start_matches(|c: char| !".[".contains(c));
        let outer = self.clone().descend(&field[..field.len() - rest.len()]);
        outer.exists && !matches!(outer.node, Node::Map(_))
    }

    fn descend(self, rest: &str) -> Place<'a> {
        if rest.is_empty() {
            return self;
        }
        let index = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let index = index.and_then(|(index, rest)| Some((index.parse::<usize>().ok()?, rest)));
        let name = if self.path.is_empty() { rest } else { rest.strip_prefix('.').unwrap_or(rest) };
        let found = match (self.node, index) {
            (Node::List(items), Some((index, rest))) => items.get(index).map(|(position, node)| {
                Place::item(&format!("{}[{index}]", self.path), *position, node).descend(rest)
            }),
            // A single schedule or receiver stands for a list.
            (Node::Map(_), Some((_, rest))) => return self.descend(rest),
            (Node::Map(_), None) => self.entry(name).or_else(|| self.other_spelling(name)),
            // A short spelling has no parts, but what a cron string lacks may be inherited.
            (Node::Value(_), _) if !self.path.is_empty() => return Place { exists: false, ..self },
            _ => None,
        };
        found.unwrap_or_else(|| Place { path: join(&self.path, name), exists: false, ..self })
    }

    /// Follows the key with which the path begins. Keys may contain dots, so the longest counts.
    fn entry(&self, path: &str) -> Option<Place<'a>> {
        let Node::Map(entries) = self.node else { return None };
        let matching =
            entries.iter().filter_map(|entry| Some((entry, strip_path(path, &entry.1)?)));
        let ((key, name, value, node), rest) = matching.min_by_key(|(_, rest)| rest.len())?;
        let path = join(&self.path, name);
        let place = Place { path, key: *key, value: *value, node, exists: true };
        let run = (name == "timeout" && rest.is_empty()).then(|| place.entry("run"));
        run.flatten().or_else(|| Some(place.descend(rest)))
    }

    fn other_spelling(&self, path: &str) -> Option<Place<'a>> {
        SPELLINGS.iter().filter(|spelling| spelling.object != TIMEOUTS).find_map(|spelling| {
            let rest = strip_path(path, spelling.short).or(strip_path(path, spelling.long))?;
            let in_map = SPELLINGS.iter().find(|s| s.object == TIMEOUTS && s.long == spelling.long);
            let in_map = || self.entry(&format!("timeout.{}", in_map?.short));
            let mut keys = [spelling.long, spelling.short].into_iter();
            keys.find_map(|key| self.entry(&format!("{key}{rest}")))
                .or_else(|| in_map().filter(|place| place.exists))
        })
    }
}

fn join(outer: &str, inner: &str) -> String {
    let dot = if outer.is_empty() || inner.starts_with('[') { "" } else { "." };
    format!("{outer}{dot}{inner}")
}

/// The position of a key or a value within a list or a map, also as one side of `NAME=VALUE`.
fn position_of(node: &Node, word: &str) -> Option<Position> {
    let within = |position: Position, node: &Node| match node {
        Node::Value(text) => {
            (text == word || text.split('=').any(|side| side == word)).then_some(position)
        }
        _ => position_of(node, word),
    };
    match node {
        Node::List(items) => items.iter().find_map(|(position, node)| within(*position, node)),
        Node::Map(entries) => (entries.iter().find(|entry| entry.1 == word).map(|entry| entry.0))
            .or_else(|| entries.iter().find_map(|(_, _, position, node)| within(*position, node))),
        Node::Empty | Node::Value(_) => None,
    }
}

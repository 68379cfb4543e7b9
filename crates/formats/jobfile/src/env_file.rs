//! Parses the files of `env_file`: lines of `NAME=VALUE`, as Docker Compose and shells read them.
//!
//! These programs disagree about `$` and much else. What they would expand or run is refused, since it
//! could only be guessed what is meant. No fault quotes a value, which may be a password.

use model::Secret;
use serde_json::{Map, Value};

use crate::faults::Faults;

/// Returns the text of the file with this path, or why it cannot be read.
pub(crate) type ReadFile<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// The most files of a job.
const FILES_MAX: usize = 16;

/// The variables in the files that the value of `env_file` names, as one secret; `None` if there are
/// none. Later ones replace earlier ones.
pub(crate) fn read(paths: &Value, read_file: ReadFile<'_>, faults: &mut Faults) -> Option<Secret> {
    let paths = paths.as_array().map_or(std::slice::from_ref(paths), Vec::as_slice);
    let mut all = Map::new();
    if paths.len() > FILES_MAX {
        faults.add("env_file", "has more than 16 files");
        return None;
    }
    for (at, path) in paths.iter().filter_map(Value::as_str).enumerate() {
        let in_file = |(line, problem)| format!("line {line} of `{path}` {problem}");
        match read_file(path).and_then(|text| parse(&text).map_err(in_file)) {
            Ok(variables) => all.extend(variables),
            Err(problem) => faults.add(&format!("env_file[{at}]"), &problem),
        }
    }
    if all.is_empty() {
        return None;
    }
    let variables = all.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    Some(Secret::environment(variables))
}

/// The variables of a file, or the number of its first faulty line and what is wrong with it.
fn parse(text: &str) -> Result<Map<String, Value>, (usize, &'static str)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut variables = Map::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let line = |problem| (text[..text.len() - rest.len()].split('\n').count(), problem);
        let after = if rest.starts_with('#') {
            first_line(rest).1
        } else {
            let (name, value, after) = assignment(rest).map_err(line)?;
            if name.starts_with("WINDLASS_") {
                return Err(line("has a name that begins with WINDLASS_, which is reserved"));
            }
            if value.contains('\0') {
                return Err(line("has a NUL byte"));
            }
            variables.insert(name.to_owned(), value.into());
            after
        };
        rest = after.trim_start();
    }
    Ok(variables)
}

/// The name and the value that a text begins with, and what follows them.
fn assignment(text: &str) -> Result<(&str, String, &str), &'static str> {
    let (name, _) = first_line(text).0.split_once('=').ok_or("is not `NAME=VALUE`")?;
    let written = &text[name.len() + 1..];
    let name = name.strip_prefix("export").filter(|name| name.starts_with(BLANKS)).unwrap_or(name);
    let name = name.trim();
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c)) {
        return Err("does not begin with the name of a variable");
    }
    let start = written.trim_start_matches(BLANKS);
    let (value, after) = if let Some(quoted) = start.strip_prefix('\'') {
        quoted.split_once('\'').map(|(value, after)| (value.to_owned(), after)).ok_or(UNCLOSED)?
    } else if let Some(quoted) = start.strip_prefix('"') {
        double_quoted(quoted)?
    } else {
        let (line, after) = first_line(written);
        let comment = line.match_indices('#').find(|(at, _)| line[..*at].ends_with(BLANKS));
        let value = line[..comment.map_or(line.len(), |(at, _)| at)].trim();
        let is_expanded = value.contains('`') || value.split('$').skip(1).any(begins_expansion);
        return if is_expanded { Err(EXPANDED) } else { Ok((name, value.to_owned(), after)) };
    };
    let (end, after) = first_line(after);
    match end.trim_start().chars().next() {
        None | Some('#') => Ok((name, value, after)),
        Some(_) => Err("has text after the closing quote"),
    }
}

const BLANKS: [char; 2] = [' ', '\t'];
const UNCLOSED: &str = "has a quote that is not closed";
const EXPANDED: &str = "has a variable or a command, and nothing is expanded here; write the value \
    itself, or put it in single quotes to keep it as it is";

/// The value after an opening `"`, and what follows the closing one.
fn double_quoted(text: &str) -> Result<(String, &str), &'static str> {
    let mut value = String::new();
    let mut chars = text.chars();
    loop {
        match chars.next().ok_or(UNCLOSED)? {
            '"' => return Ok((value, chars.as_str())),
            '`' => return Err(EXPANDED),
            '$' if begins_expansion(chars.as_str()) => return Err(EXPANDED),
            '\\' => match chars.next().ok_or(UNCLOSED)? {
                'n' => value.push('\n'),
                escaped @ ('"' | '\\' | '$' | '`') => value.push(escaped),
                other => value.extend(['\\', other]),
            },
            other => value.push(other),
        }
    }
}

/// Whether a shell expands a `$` before this text.
fn begins_expansion(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || "_{(".contains(c))
}

fn first_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_they_are_meant() {
        for (line, value) in [
            ("A=b c", "b c"),
            ("export A = b  # why", "b"),
            ("A=", ""),
            ("A= # none", ""),
            ("A=#fff", "#fff"),
            ("A=x=1#2 5$", "x=1#2 5$"),
            ("A='$b \\n # c' # d", "$b \\n # c"),
            (r#"A="b\n\"c\" \$d \e""#, "b\n\"c\" $d \\e"),
            ("A=\"b\r\nc\"", "b\nc"),
            ("A=first\nA=last", "last"),
        ] {
            let found = parse(&format!("# it's a comment\r\n\r\n  {line}\r\nZ=z")).unwrap();
            assert_eq!(Value::from(found), serde_json::json!({ "A": value, "Z": "z" }), "{line}");
        }
    }

    #[test]
    fn what_would_have_to_be_guessed_is_refused_with_its_line() {
        for line in [
            "A",
            "A: b",
            "=b",
            "set A=b",
            "A=$B/c",
            "A=\"${B}\"",
            "A=`b`",
            "A='b",
            "A=\"b\"c",
            "A=b\0C=d",
        ] {
            assert_eq!(parse(&format!("Y=y\n\n{line}\nZ=z")).map_err(|(line, _)| line), Err(3));
        }
    }
}

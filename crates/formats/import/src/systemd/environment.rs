//! The variables of a service: `Environment=`, and the files of `EnvironmentFile=`.
//!
//! The files are read now and not at each start, when the task's user may not be able to. They often
//! hold passwords, so a value that was private must not become readable to all who may see the job.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::str::Chars;

use super::manager::join;
use super::values::{Specifiers, words};
use crate::choices::Flag;
use crate::context::{Content, Context};
use crate::outcome::{Outcome, all, decision, refusal, warn};
use crate::report::BYTES_MAX;
use crate::text::{has_url_with_password, is_variable, names_secret};

/// What the files of a service set.
#[derive(Default)]
pub(super) struct Files {
    pub(super) values: BTreeMap<String, String>,
    /// The names of those that are secrets.
    pub(super) secrets: BTreeSet<String>,
    read_bytes: usize,
}

impl Files {
    /// Reads the files of one field.
    pub(super) fn read(
        &mut self,
        value: &str,
        specifiers: &Specifiers<'_>,
        context: &Context<'_>,
    ) -> Outcome {
        let whole = specifiers.expand(value)?;
        let named = whole.strip_prefix('-').unwrap_or(&whole);
        let chosen = context.choices.get(Flag::File, named);
        let paths = match chosen {
            Some(path) => vec![path.to_owned()],
            None if named.starts_with('/') => matching(named, context)?,
            None => return warn("is not an absolute path, and is ignored as by systemd"),
        };

        let mut outcomes = Vec::new();
        for path in paths {
            let content = context.disk.read(&path);
            let content = content.map_err(|why| decision(why, Flag::File.with(named)))?;
            if let Some(content) = content {
                outcomes.push(self.add(&path, content));
            }
        }
        if !outcomes.is_empty() {
            return all(outcomes);
        }

        let text = format!("`{}` does not exist", chosen.unwrap_or(named));
        if whole.starts_with('-') && chosen.is_none() {
            warn(format!("{text}, and will not be read if it appears"))
        } else {
            Err(decision(text, Flag::File.with(named)))
        }
    }

    fn add(&mut self, path: &str, Content { text, is_private }: Content) -> Outcome {
        self.read_bytes += text.len();
        if self.read_bytes > BYTES_MAX {
            return Err(refusal("the files of the service are larger than 1 MiB together"));
        }
        let mut ignored = 0;
        let mut secrets = BTreeSet::new();
        for (name, value) in parse(&text) {
            if !is_variable(&name) {
                ignored += 1;
                continue;
            }
            if is_private || names_secret(&name) || has_url_with_password(&name, &value) {
                secrets.insert(name.clone());
            }
            self.values.insert(name, value);
        }
        let mut text =
            format!("`{path}` is copied into the job, so import again after changing it");
        if !secrets.is_empty() {
            let names: Vec<_> = secrets.iter().map(String::as_str).collect();
            text += &format!("; kept as secrets: `{}`", names.join("`, `"));
        }
        if ignored > 0 {
            text += &format!("; lines such as `export A=1` are ignored as by systemd: {ignored}");
        }
        self.secrets.append(&mut secrets);
        warn(text)
    }
}

/// The paths for a pattern, which may have one `*` in its last part.
fn matching(pattern: &str, context: &Context<'_>) -> Outcome<Vec<String>> {
    let (directory, name) = pattern.split_at(pattern.rfind('/').map_or(0, |at| at + 1));
    if pattern.contains(['?', '[']) || directory.contains('*') || name.matches('*').count() > 1 {
        let text = "only one `*` in the name of the file is supported";
        return Err(decision(text, Flag::File.with(pattern)));
    }
    let Some((start, end)) = name.split_once('*') else { return Ok(vec![pattern.to_owned()]) };
    let mut names = context.disk.list(directory).map_err(refusal)?;
    names.retain(|name| name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)));
    names.retain(|name| !start.is_empty() || !name.starts_with('.'));
    names.sort();
    Ok(names.iter().map(|name| join(directory, name)).collect())
}

/// The assignments of a file, as systemd.exec(5) describes them. No `$` is replaced.
fn parse(text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut chars = text.chars().peekable();
    loop {
        while chars.next_if(char::is_ascii_whitespace).is_some() {}
        let Some(first) = chars.next() else { return found };
        let is_comment = "#;".contains(first);
        let mut name = first.to_string();
        while let Some(c) = chars.next_if(|c| !"\r\n".contains(*c) && (is_comment || *c != '=')) {
            name.push(c);
        }
        if chars.next() == Some('=') {
            found.push((name.trim_ascii_end().to_owned(), value(&mut chars)));
        }
    }
}

/// Quotes count only at the start of a value, and after other quotes.
fn value(chars: &mut Peekable<Chars<'_>>) -> String {
    let mut value = String::new();
    loop {
        while chars.next_if(|c| " \t".contains(*c)).is_some() {}
        let Some(quote) = chars.next_if(|c| "'\"".contains(*c)) else { break };
        while let Some(c) = chars.next().filter(|c| *c != quote) {
            match (quote, c) {
                ('"', '\\') => match chars.next() {
                    Some('\n') | None => {}
                    Some(c @ ('"' | '\\' | '`' | '$')) => value.push(c),
                    Some(c) => value.extend(['\\', c]),
                },
                _ => value.push(c),
            }
        }
    }
    let mut length = value.len();
    while let Some(c) = chars.next_if(|c| !"\r\n".contains(*c)) {
        match c {
            '\\' => value.extend(chars.next().filter(|c| !"\r\n".contains(*c))),
            _ => value.push(c),
        }
        if !" \t".contains(c) {
            length = value.len();
        }
    }
    value.truncate(length);
    value
}

/// The variables of one `Environment=`.
pub(super) fn assignments(
    value: &str,
    specifiers: &Specifiers<'_>,
) -> Outcome<Vec<(String, String)>> {
    let assignment = |text: &str| {
        let (name, value) = text
            .split_once('=')
            .ok_or_else(|| refusal("has a word without `=`; quote values with blanks"))?;
        Ok((name.to_owned(), specifiers.expand(value)?))
    };
    words(value)?.iter().map(|word| assignment(&word.text)).collect()
}

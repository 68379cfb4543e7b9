//! References to other tasks: `${tasks.fetch.result.path}`, `${tasks.fetch.state}`.
//!
//! They stay in a job until its task starts, unlike references to parameters. `$${tasks.` stands for
//! the text `${tasks.`.

/// How a reference begins.
pub const OPENING: &str = "${tasks.";

/// What a reference asks of its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// Its result, or the part of it at a path such as `.files.0`.
    Result(&'a str),
    /// Its final state.
    State,
    /// Its list of items.
    Items,
}

/// The ways to read `fetch.result.path` as the name of a task and a part. There may be several,
/// because names can contain dots.
pub fn readings(reference: &str) -> impl Iterator<Item = (&str, Part<'_>)> {
    reference.match_indices('.').filter_map(|(at, _)| {
        let part = match &reference[at + 1..] {
            "state" => Part::State,
            "items" => Part::Items,
            rest => {
                let path = rest.strip_prefix("result")?;
                (path.is_empty() || path.starts_with('.')).then_some(Part::Result(path))?
            }
        };
        Some((&reference[..at], part))
    })
}

/// The text with its references filled in. `value` gets what stands between `${tasks.` and `}`.
/// A reference without its `}` reaches to the end of the text, and has `${tasks.` before it.
pub fn fill<E>(text: &str, mut value: impl FnMut(&str) -> Result<String, E>) -> Result<String, E> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(OPENING) {
        let (before, reference) = rest.split_at(at);
        filled.push_str(before);
        if before.ends_with('$') {
            rest = &reference[1..];
            continue;
        }
        let closed = reference[OPENING.len()..].split_once('}');
        let (inside, after) = closed.unwrap_or((reference, ""));
        filled.push_str(&value(inside)?);
        rest = after;
    }
    Ok(filled + rest)
}

/// The references in a text, as [`fill`] passes them.
pub fn all(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    if text.contains(OPENING) {
        let _ = fill::<()>(text, |reference| {
            found.push(reference.to_owned());
            Ok(String::new())
        });
    }
    found
}

/// A text that [`fill`] turns into this one.
pub fn escape(text: &str) -> String {
    text.replace(OPENING, "$${tasks.")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_value_is_not_read_again() {
        let value = |reference: &str| Ok::<_, ()>(format!("${{tasks.{reference}}}!"));
        let filled = fill("${tasks.a.result} $${tasks.b.state} ${HOME}", value);
        assert_eq!(filled.unwrap(), "${tasks.a.result}! ${tasks.b.state} ${HOME}");
    }

    #[test]
    fn names_may_contain_dots() {
        let found: Vec<_> = readings("a.result.b.result.state").collect();
        let expected = [
            ("a", Part::Result(".b.result.state")),
            ("a.result.b", Part::Result(".state")),
            ("a.result.b.result", Part::State),
        ];
        assert_eq!(found, expected);
        assert_eq!(readings("a.results").count(), 0);
    }

    proptest! {
        #[test]
        fn an_escaped_text_has_no_references(text in r"(\$|\{|\}|tasks\.|a){0,12}") {
            prop_assert_eq!(fill(&escape(&text), |_| Err(())), Ok(text));
        }
    }
}

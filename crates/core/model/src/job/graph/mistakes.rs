//! Finds conditions that are valid, but cannot mean what their author meant.
//!
//! Most are in the spelling of another program. Such a condition skips its task or ignores its request
//! every time, and nothing fails. Stored jobs and runs are never checked by this.

use std::collections::BTreeSet;
use std::ops::Range;

use super::condition::{self, Edition, Token, Value};

/// How the paths of requests begin.
const OF_REQUESTS: [&str; 2] = ["body.", "header."];
/// How the paths of other programs begin.
const OF_OTHERS: [&str; 9] =
    ["{{", "env.", "github.", "inputs.", "needs.", "param.", "steps.", "task.", "vars."];
/// A condition that is longer, or has more combinations of values, is not searched for a contradiction.
const SEARCHED_BYTES_MAX: usize = 1 << 10;
const COMBINATIONS_MAX: usize = 256;

/// A comparison, or a single value.
#[derive(Default)]
struct Test<'a> {
    operator: Option<&'static str>,
    references: Vec<&'a str>,
    /// As they are written, with their quotes.
    literals: Vec<&'a str>,
}

/// The first mistake in the condition of a task.
pub fn of_task(text: &str) -> Option<String> {
    tests(text).iter().find_map(Test::mistake).or_else(|| contradiction(text))
}

/// The first mistake in the condition of a webhook.
pub(crate) fn of_webhook(text: &str) -> Option<String> {
    tests(text).iter().find_map(Test::mistake_in_webhook).or_else(|| of_task(text))
}

/// Why a reference finds nothing, if its path is in another syntax.
pub(crate) fn of_reference(reference: &str) -> Option<String> {
    let has_empty_step = reference.split('.').any(|step| step.is_empty() || step != step.trim());
    let advice = if reference.contains(['*', '|']) {
        "a path has no patterns and no filters".to_owned()
    } else if reference.contains('[') {
        format!("write `${{{}}}`", with_dots(reference))
    } else if has_empty_step {
        "leave out its extra dot or space".to_owned()
    } else {
        return None;
    };
    Some(format!("`${{{reference}}}` finds nothing; {advice}"))
}

/// What to write for a text that is a path of a request without `${…}`.
pub(crate) fn of_request_path(text: &str) -> Option<String> {
    if !OF_REQUESTS.iter().any(|start| text.starts_with(start)) {
        return None;
    }
    Some(format!("`{text}` is only text; write `${{{}}}` for its value", with_dots(text)))
}

/// Turns `commits[0]['id']` into `commits.0.id`.
fn with_dots(path: &str) -> String {
    path.replace('[', ".").replace([']', '\'', '"'], "")
}

/// The tests that a condition combines; none if it is faulty.
fn tests(text: &str) -> Vec<Test<'_>> {
    let tokens = condition::tokenize(text).unwrap_or_default();
    let combines = |(_, token): &(Range<usize>, Token<'_>)| {
        matches!(token, Token::Operator("&&" | "||" | "!" | "(" | ")"))
    };

    let mut tests = Vec::new();
    for part in tokens.split(combines).filter(|part| !part.is_empty()) {
        let mut test = Test::default();
        for (span, token) in part {
            match token {
                Token::Operator(operator) => test.operator = Some(*operator),
                Token::Reference(reference) => test.references.push(*reference),
                Token::Text(_) => test.literals.push(&text[span.clone()]),
            }
        }
        tests.push(test);
    }
    tests
}

impl Test<'_> {
    fn mistake(&self) -> Option<String> {
        if self.references.is_empty() {
            return self.mistake_in_constant();
        }
        if let Some(problem) = self.references.iter().copied().find_map(of_reference) {
            return Some(problem);
        }
        if !matches!(self.operator, Some("==" | "!=")) {
            return None;
        }
        self.literals.iter().copied().find_map(of_pattern)
    }

    /// A test without references may be one whose parameters have been filled in.
    fn mistake_in_constant(&self) -> Option<String> {
        let is_path = |word: &&&str| OF_OTHERS.iter().any(|start| word.starts_with(start));
        if let Some(path) = self.literals.iter().find(is_path) {
            return Some(format!(
                "`{path}` is only text; a reference is like `${{params.NAME}}` or `${{tasks.NAME.result}}`"
            ));
        }

        let [word] = self.literals[..] else { return None };
        let is_meant = word.starts_with('"') || ["true", "false"].contains(&word);
        if is_meant || word.parse::<f64>().is_ok() {
            return None;
        }
        Some(format!("`{word}` alone is the same every time; compare it, as in `${{…}} == {word}`"))
    }

    fn mistake_in_webhook(&self) -> Option<String> {
        if let Some(problem) = self.literals.iter().copied().find_map(of_request_path) {
            return Some(problem);
        }
        if self.references.is_empty() && !matches!(self.literals[..], ["true" | "false"]) {
            let test = self.literals.join(&format!(" {} ", self.operator.unwrap_or_default()));
            return Some(format!(
                "`{test}` has no reference such as `${{body.ref}}`, so it is the same for every request"
            ));
        }
        if self.literals.contains(&"null") {
            return Some(
                "a field that is `null` or missing is empty; compare it with `''`".to_owned(),
            );
        }
        None
    }
}

fn of_pattern(literal: &str) -> Option<String> {
    let unquoted = literal.trim_matches(['"', '\'']);
    let (prefix, rest) = unquoted.split_once('*')?;
    if unquoted != literal && prefix.ends_with('\\') {
        return None;
    }

    // `0` follows `/` in ASCII, so the range has exactly the texts with this prefix.
    let advice = match prefix.strip_suffix('/') {
        Some(stem) if rest.is_empty() => {
            format!("for a prefix, write `${{…}} >= {stem}/ && ${{…}} < {stem}0`")
        }
        _ => "compare whole values, or test the pattern in a task".to_owned(),
    };
    Some(format!("`{unquoted}` is no pattern; {advice}; a `*` itself is `\\*` within quotes"))
}

/// Finds a condition such as `${a} == x && ${a} == y`. For equality it is enough to try its own
/// literals, an empty value, and another value for each reference.
fn contradiction(text: &str) -> Option<String> {
    let references = Vec::from_iter(BTreeSet::from_iter(condition::references(text)));
    if references.is_empty() || text.len() > SEARCHED_BYTES_MAX || text.contains(['<', '>']) {
        return None;
    }

    let mut values = BTreeSet::from([String::new()]);
    values.extend(references.iter().map(|reference| format!("${{{reference}}}")));
    for (_, token) in condition::tokenize(text).ok()? {
        if let Token::Text(literal) = token {
            values.insert(literal.text);
        }
    }
    let values = Vec::from_iter(values);
    let combinations = values.len().checked_pow(references.len() as u32)?;
    if combinations > COMBINATIONS_MAX {
        return None;
    }

    let may_hold = |combination: usize| {
        let value = |reference: &str| {
            let position = references.binary_search(&reference).unwrap_or_default();
            let digit = combination / values.len().pow(position as u32) % values.len();
            Ok(Value::string(values[digit].clone()))
        };
        !condition::evaluate(text, Edition::Current, value).is_ok_and(|truth| !truth.holds)
    };
    // A plain `false` is how people switch a task off.
    if (0..combinations).any(may_hold) || tests(text).iter().any(|test| test.references.is_empty())
    {
        return None;
    }
    Some(
        "is false for every value; to accept one of several values, join them with `||`".to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_webhook_that_misses_the_requests_it_means_is_found() {
        for (text, expected) in [
            ("body.ref == main", "`body.ref` is only text; write `${body.ref}`"),
            ("${body.a} && header.Event == push", "write `${header.Event}`"),
            ("${body.ref} == refs/tags/*", ">= refs/tags/ && ${…} < refs/tags0"),
            ("${body.ref} != 'v*.0'", "is no pattern; compare whole values"),
            ("${body.commits[0].id} == a", "write `${body.commits.0.id}`"),
            ("${body.commits.*.id} == a", "has no patterns"),
            ("${body.ref } == a", "extra dot or space"),
            ("${body.a} && ref == main", "`ref == main` has no reference"),
            ("${body.ref} == main || dev", "`dev` has no reference"),
            ("${body.draft} == null", "compare it with `''`"),
            ("${body.ref} == a && ${body.ref} == b", "is false for every value"),
        ] {
            let found = of_webhook(text).unwrap_or_default();
            assert!(found.contains(expected), "{text}: {found}");
        }
    }

    #[test]
    fn a_webhook_that_can_match_is_accepted() {
        for text in [
            "false",
            "${body.commits.0.id} != a && ${header.Event} == push",
            "${body.a} == x || ${body.a} == y",
            "${body.a} != ${body.b} && !${body.c} && ${body.a} != ''",
            "${body.ref} >= refs/tags/ && ${body.ref} < refs/tags0",
            r"${body.hosts} == '\*' && ${body.file} == 'header.h'",
        ] {
            assert_eq!(of_webhook(text), None, "{text}");
        }
    }

    #[test]
    fn a_task_may_have_constants_but_no_foreign_spellings() {
        for text in ["1 == 2", r#""prod" == prod && "yes""#, "false && ${params.a} == b"] {
            assert_eq!(of_task(text), None, "{text}");
        }
        for text in [
            "github.ref == 'main'",
            "${params.branch} == release/*",
            "${tasks.a.result.files[0]} == a",
            "${params.stage} == test || prod",
        ] {
            assert!(of_task(text).is_some(), "{text}");
        }
    }
}

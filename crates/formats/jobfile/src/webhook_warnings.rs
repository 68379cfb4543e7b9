//! Finds the spellings of other programs in a webhook. They are valid, but match no request.

use model::definition::IncomingWebhook;
use model::job::Fault;
use model::job::graph::condition;

pub(crate) fn find(webhook: &IncomingWebhook) -> Vec<Fault> {
    let problems = of_condition(&webhook.condition);
    let mut found =
        Vec::from_iter(problems.iter().map(|problem| Fault::new("webhook.if", problem)));

    for (name, text) in &webhook.params {
        let mut references = text.split("${").skip(1).filter_map(|rest| rest.split('}').next());
        if let Some(problem) = references.find_map(of_reference).or_else(|| of_bare_path(text)) {
            found.push(Fault::new(&format!("webhook.params.{name}"), &problem));
        }
    }
    found
}

fn of_condition(text: &str) -> Vec<String> {
    let mut problems = Vec::from_iter(condition::references(text).filter_map(of_reference));
    for literal in condition::literals(text) {
        problems.extend(of_bare_path(&literal).or_else(|| of_pattern(&literal)));
    }

    let is_constant = condition::references(text).next().is_none();
    let is_meant = ["", "true", "false"].contains(&text.trim());
    if is_constant && !is_meant && problems.is_empty() {
        let problem = "has no reference such as `${body.ref}`, so it is the same for every request";
        problems.push(problem.to_owned());
    }
    problems
}

fn of_bare_path(text: &str) -> Option<String> {
    let is_path = text.starts_with("body.") || text.starts_with("header.");
    is_path
        .then(|| format!("`{text}` is only text; write `${{{}}}` for its value", with_dots(text)))
}

fn of_pattern(literal: &str) -> Option<String> {
    let (prefix, rest) = literal.split_once('*')?;
    let problem = format!("the `*` in `{literal}` matches only a `*`");
    // `0` follows `/` in ASCII, so the range has exactly the texts with this prefix.
    Some(match prefix.strip_suffix('/').filter(|_| rest.is_empty()) {
        Some(stem) => {
            format!("{problem}; for a prefix, write `${{…}} >= {stem}/ && ${{…}} < {stem}0`")
        }
        None => format!("{problem}; compare whole values, or test the pattern in a task"),
    })
}

fn of_reference(reference: &str) -> Option<String> {
    if reference.contains('*') {
        Some(format!("`${{{reference}}}` finds nothing: a path has no patterns"))
    } else if reference.contains('[') {
        Some(format!("`${{{reference}}}` finds nothing; write `${{{}}}`", with_dots(reference)))
    } else {
        None
    }
}

/// Turns `commits[0]['id']` into `commits.0.id`.
fn with_dots(path: &str) -> String {
    path.replace('[', ".").replace([']', '\'', '"'], "")
}

//! Finds the placeholders of other schedulers, such as `{{ ds }}`, which reach a task as text.

use synonyms::Place;

/// Longer ones are not recognized, so that a text is read in linear time.
const BYTES_MAX: usize = 200;

/// The placeholders in a text, each with what to write instead.
pub(crate) fn find(text: &str) -> impl Iterator<Item = (&str, &'static str)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            rest = &rest[rest.find(['$', '{'])?..];
            let found = at_start(&rest[..rest.floor_char_boundary(BYTES_MAX)]);
            rest = &rest[found.map_or(1, |(written, _)| written.len())..];
            if found.is_some() {
                return found;
            }
        }
    })
}

/// The variable that a shell would expand a placeholder as, if it would.
pub(crate) fn variable(written: &str) -> Option<&str> {
    let name = written.strip_prefix('$')?;
    let Some(inside) = name.strip_prefix('{') else { return Some(name) };
    // An operator such as `:-` or `%` may follow the name.
    let name = first_name(inside);
    let is_path = name.is_empty() || inside[name.len()..].starts_with('.');
    (!is_path).then_some(name)
}

fn at_start(text: &str) -> Option<(&str, &'static str)> {
    let up_to = |closing: &str| Some(&text[..text.find(closing)? + closing.len()]);
    let is_of_environment = |name: &str| name.starts_with("SLURM_") || name.starts_with("GITHUB_");

    let (written, name) = if let Some(inside) = text.trim_start_matches('$').strip_prefix("{{") {
        (up_to("}}")?, first_name(inside.trim_start()))
    } else if let Some(inside) = text.strip_prefix("${") {
        let name = first_name(inside);
        // Other names are variables of a shell, or our own references.
        let is_foreign = match inside[name.len()..].chars().next()? {
            '.' => !["params", "tasks"].contains(&name),
            _ => name == "item" || is_of_environment(name),
        };
        if !is_foreign {
            return None;
        }
        (up_to("}")?, name)
    } else {
        let name = first_name(text.strip_prefix('$')?);
        if !is_of_environment(name) {
            return None;
        }
        (&text[..=name.len()], name)
    };
    Some((written, synonyms::hint(Place::Placeholder, name)?))
}

fn first_name(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default()
}

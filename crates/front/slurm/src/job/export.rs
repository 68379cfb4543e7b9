//! Which of the caller's variables a job or a step gets.

use std::collections::BTreeMap;
use std::ffi::OsString;

/// The variables that `--export` selects from `own`. Those of Windlass are never among them: they
/// belong to the attempt that has them, or hold the caller's token.
pub(crate) fn variables(
    list: Option<&str>,
    own: impl Iterator<Item = (OsString, OsString)>,
) -> BTreeMap<OsString, OsString> {
    let own: BTreeMap<_, _> = own.collect();
    let mut selected = BTreeMap::new();
    for entry in entries(list.unwrap_or("ALL")) {
        match entry.split_once('=') {
            Some((name, value)) => _ = selected.insert(name.into(), value.into()),
            None if entry.eq_ignore_ascii_case("ALL") => {
                selected = own.clone().into_iter().chain(selected).collect()
            }
            None => selected.extend(
                own.get_key_value(&OsString::from(entry))
                    .map(|(name, value)| (name.clone(), value.clone())),
            ),
        }
    }
    selected
        .retain(|name, _| !name.is_empty() && !name.as_encoded_bytes().starts_with(b"WINDLASS_"));
    selected
}

/// Whether a list takes values from the caller's variables.
pub(crate) fn takes_own(list: &str) -> bool {
    let is_nothing =
        |entry: &str| ["NONE", "NIL"].iter().any(|word| entry.eq_ignore_ascii_case(word));
    entries(list).iter().any(|entry| !entry.contains('=') && !is_nothing(entry))
}

/// Splits at commas that are not in quotes, and removes the quotes.
fn entries(list: &str) -> Vec<String> {
    let mut entries = Vec::new();
    let mut entry = String::new();
    let mut quote = None;
    for c in list.chars() {
        match (c, quote) {
            ('\'' | '"', None) if entry.ends_with('=') || entry.is_empty() => quote = Some(c),
            (_, Some(open)) if c == open => quote = None,
            (',', None) => entries.push(std::mem::take(&mut entry)),
            _ => entry.push(c),
        }
    }
    entries.into_iter().chain([entry]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_selects_and_sets_variables_but_none_of_windlass() {
        let check = |list, expected: &str| {
            let own = [("A", "1"), ("B", "2"), ("WINDLASS_TOKEN", "t")]
                .map(|(name, value)| (name.into(), value.into()));
            let found = variables(list, own.into_iter())
                .into_iter()
                .map(|(name, value)| format!("{}={}", name.display(), value.display()));
            assert_eq!(found.collect::<Vec<_>>().join(" "), expected);
        };
        check(None, "A=1 B=2");
        check(Some("NONE"), "");
        check(Some("A,C=x=y,WINDLASS_TOKEN,MISSING"), "A=1 C=x=y");
        check(Some("B='x,y',ALL"), "A=1 B=x,y");
    }
}

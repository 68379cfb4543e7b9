//! Forbids ignored tests, and tests that expect a panic. Clippy allows both if they give a reason.

use super::code;
use super::fault::Fault;
use super::tree::{File, Tree, numbered};

/// Forbidden attributes, and what to use instead.
const ATTRIBUTES: &[(&str, &str)] = &[
    ("ignore", "assert today's behaviour with a `FIXME`, or take the test out"),
    ("should_panic", "assert the refusal itself: return a value that says what was wrong"),
];

/// Checks all code including tests; comments and strings are ignored.
pub(super) fn check(tree: &Tree) -> Vec<Fault> {
    tree.rust().flat_map(check_file).collect()
}

fn check_file(file: &File) -> Vec<Fault> {
    let blanked = code::blanked(&file.text);
    let mut faults = Vec::new();
    for (line, text) in numbered(&blanked) {
        for (attribute, hint) in ATTRIBUTES {
            if text.trim_start().starts_with("#[") && has_word(text, attribute) {
                faults.push(Fault::new(
                    &file.path,
                    line,
                    format!("`#[{attribute}]` on a test"),
                    *hint,
                ));
            }
        }
    }
    faults
}

/// Whether the text contains the word as a whole word.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        let ends = word.ends_with('!') || code::leading_word(&text[at..]) == word;
        code::starts_word(text, at) && ends
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(source: &str) -> Vec<String> {
        check(&Tree::of(&[("crates/base/a/src/b.rs", source)]))
            .iter()
            .map(Fault::to_string)
            .collect()
    }

    #[test]
    fn disabled_tests_are_found() {
        for attribute in
            ["#[ignore]", "#[ignore = \"slow\"]", "#[cfg_attr(miri, ignore)]", "#[should_panic]"]
        {
            assert_eq!(faults(attribute).len(), 1, "{attribute}");
        }
    }

    #[test]
    fn comments_strings_and_longer_words_are_ignored() {
        assert!(faults("// #[ignore]\n#[doc = \"ignore\"]\nignore();\n#[ignored_by]\n").is_empty());
    }
}

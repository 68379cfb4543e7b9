//! Words of a command in which a text is replaced for each attempt.
//!
//! They are split once for the whole task, so an attempt only has to join the parts.

use std::borrow::Cow;

use model::Attempt;

/// A word with a text that is replaced.
#[derive(Debug)]
pub(super) struct ReplacedWord {
    /// Its position in the command.
    pub(super) position: usize,
    /// What is before, between and after the occurrences of the text.
    parts: Vec<Vec<u8>>,
}

impl ReplacedWord {
    /// The words that contain `text`, in the order of the command; none if `text` is empty.
    pub(super) fn find_all(command: &[Vec<u8>], text: &str) -> Vec<ReplacedWord> {
        if text.is_empty() {
            return Vec::new();
        }
        let words = command
            .iter()
            .enumerate()
            .map(|(position, word)| ReplacedWord { position, parts: split(word, text.as_bytes()) });
        words.filter(|word| word.parts.len() > 1).collect()
    }

    /// The word with `value` in place of the text.
    pub(super) fn with(&self, value: &[u8]) -> Vec<u8> {
        self.parts.join(value)
    }
}

/// What replaces the text in an attempt: its item, or its index if it has none.
pub(super) fn replacement(attempt: Attempt, item: Option<&[u8]>) -> Cow<'_, [u8]> {
    match item {
        Some(item) => Cow::Borrowed(item),
        None => Cow::Owned(attempt.element.index.to_string().into_bytes()),
    }
}

fn split(word: &[u8], text: &[u8]) -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    let mut rest = word;
    while let Some(at) = rest.windows(text.len()).position(|window| window == text) {
        parts.push(rest[..at].to_vec());
        rest = &rest[at + text.len()..];
    }
    parts.push(rest.to_vec());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_occurrence_is_replaced_once() {
        let command = ["{}", "a", "x{}y{}", "{{}}", "{"].map(|word| word.as_bytes().to_vec());
        let replaced = |text: &str, value: &[u8]| -> Vec<(usize, Vec<u8>)> {
            let words = ReplacedWord::find_all(&command, text);
            words.iter().map(|word| (word.position, word.with(value))).collect()
        };
        // What an item contains is not replaced again.
        let expected = [(0_usize, "{}-"), (2, "x{}-y{}-"), (3, "{{}-}")];
        let expected = expected.map(|(position, word)| (position, word.as_bytes().to_vec()));
        assert_eq!(replaced("{}", b"{}-"), expected);
        assert_eq!(replaced("{}", b"")[1], (2, b"xy".to_vec()));
        assert!(replaced("", b"value").is_empty());
        assert!(replaced("%", b"value").is_empty());
    }
}

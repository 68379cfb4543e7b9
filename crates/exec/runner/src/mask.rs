//! Keeps the values of masked secrets out of the output and the results of a task, before they are stored.
//!
//! This guards against accidents such as `set -x`. A task that wants to reveal a secret can encode it.

use std::borrow::Cow;
use std::fmt;

use aho_corasick::{AhoCorasick, AhoCorasickKind, BuildError, MatchKind};
use model::Outcome;

const MARK: &[u8] = b"***";
/// Shorter lines of a value, such as `{`, are not masked by themselves.
const LINE_BYTES_MIN: usize = 8;
/// A longer text is masked in pieces, because each read is searched for a beginning of the longest one.
const TEXT_BYTES_MAX: usize = 8 << 10;

/// The texts that must not be stored.
pub(crate) struct Masks {
    /// In order, and none is empty.
    texts: Vec<Vec<u8>>,
    /// Whether any of them begins with each byte.
    is_first: [bool; 256],
    longest: usize,
    searcher: AhoCorasick,
}

/// How far the masking of one stream has come.
#[derive(Debug, Default)]
pub(crate) struct Masking {
    /// What has been read and may be the beginning of a secret.
    held: Vec<u8>,
    /// Whether a secret has been replaced.
    pub(crate) has_masked: bool,
}

impl Masks {
    /// The masks for these values; `None` if there is nothing to mask.
    pub(crate) fn new<'a>(
        values: impl Iterator<Item = &'a str>,
    ) -> Result<Option<Box<Masks>>, BuildError> {
        let mut texts = Vec::new();
        for form in values.flat_map(forms).filter(|form| !form.is_empty()) {
            // The pieces have about the same size, so that none is short enough to match other text.
            let piece_bytes = form.len().div_ceil(form.len().div_ceil(TEXT_BYTES_MAX));
            texts.extend(form.as_bytes().chunks(piece_bytes).map(<[u8]>::to_vec));
        }
        texts.sort_unstable();
        texts.dedup();
        let Some(longest) = texts.iter().map(Vec::len).max() else { return Ok(None) };
        let mut is_first = [false; 256];
        for text in texts.iter() {
            is_first[usize::from(text[0])] = true;
        }
        // A DFA would take megabytes for a key.
        let searcher = AhoCorasick::builder()
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .match_kind(MatchKind::LeftmostLongest)
            .build(&texts)?;
        Ok(Some(Box::new(Masks { texts, is_first, longest, searcher })))
    }

    /// Masks the next bytes of a stream. An end that may be the beginning of a secret is held
    /// back, and comes before the next bytes.
    pub(crate) fn apply<'a>(&self, stream: &mut Masking, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        if stream.held.is_empty() {
            let masked = self.replace(bytes, Some(&mut stream.held));
            stream.has_masked |= matches!(masked, Cow::Owned(_));
            return masked;
        }
        let mut joined = std::mem::take(&mut stream.held);
        joined.extend_from_slice(bytes);
        self.apply(stream, &joined).into_owned().into()
    }

    /// Masks what is still held back at the end of a stream.
    pub(crate) fn finish(&self, stream: &mut Masking) -> Vec<u8> {
        let held = std::mem::take(&mut stream.held);
        let masked = self.apply_to_last(&held);
        stream.has_masked |= matches!(masked, Cow::Owned(_));
        masked.into_owned()
    }

    /// Masks bytes that nothing follows.
    fn apply_to_last<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        self.replace(bytes, None)
    }

    /// Refuses a result or a list of items with a secret in it. They are data for other tasks, which
    /// would go on with `***` in place of the value.
    pub(crate) fn check_results(&self, outcome: &mut Outcome) {
        let results = &outcome.results;
        let texts =
            [(task_variables::RESULT, &results.result), (task_variables::ITEMS, &results.items)];
        let has_secret = |text: &str| *self.apply_to_last(text.as_bytes()) != *text.as_bytes();
        let Some((variable, _)) =
            texts.into_iter().find(|(_, text)| text.as_deref().is_some_and(has_secret))
        else {
            return;
        };

        let results = &mut *outcome.results;
        results.result = None;
        results.items = None;
        if results.fault.is_empty() {
            results.fault = format!(
                "`${variable}` contains a masked secret; leave that out, or make it a named secret with `--no-mask`"
            );
        }
    }

    /// The result is borrowed unless something was replaced.
    fn replace<'a>(&self, bytes: &'a [u8], held: Option<&mut Vec<u8>>) -> Cow<'a, [u8]> {
        let end_from =
            |from| if held.is_some() { self.undecided(bytes, from) } else { bytes.len() };
        let mut masked = Vec::new();
        let mut done = 0;
        let mut end = end_from(0);
        for found in self.searcher.find_iter(bytes) {
            if found.start() >= end {
                break;
            }
            masked.extend_from_slice(&bytes[done..found.start()]);
            masked.extend_from_slice(MARK);
            done = found.end();
            if done > end {
                end = end_from(done);
            }
        }
        if let Some(held) = held {
            held.extend_from_slice(&bytes[end..]);
        }
        if done == 0 {
            return bytes[..end].into();
        }
        masked.extend_from_slice(&bytes[done..end]);
        masked.into()
    }

    /// The first position at or after `from` whose rest is the beginning of a longer text, or the end.
    fn undecided(&self, bytes: &[u8], from: usize) -> usize {
        let may_go_on = |at: &usize| {
            let rest = &bytes[*at..];
            let next = || self.texts.get(self.texts.partition_point(|text| &text[..] <= rest));
            self.is_first[usize::from(rest[0])] && next().is_some_and(|text| text.starts_with(rest))
        };
        let first = from.max((bytes.len() + 1).saturating_sub(self.longest));
        (first..bytes.len()).find(may_go_on).unwrap_or(bytes.len())
    }
}

/// Omits the texts.
impl fmt::Debug for Masks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Masks").finish_non_exhaustive()
    }
}

/// How a value may appear: as it is, within JSON, as `set -x` quotes it, and line by line, since
/// programs indent lines.
fn forms(value: &str) -> impl Iterator<Item = String> {
    let value = value.trim_ascii();
    let escapes = [('\\', r"\\"), ('"', "\\\""), ('\n', r"\n"), ('\r', r"\r"), ('\t', r"\t")];
    let in_json = escapes.iter().fold(value.to_owned(), |text, (from, to)| text.replace(*from, to));
    let lines = value.lines().map(str::trim).filter(|line| line.len() >= LINE_BYTES_MIN);
    let traced = [r"'\''", r#"'"'"'"#].map(|quote| value.replace('\'', quote));
    lines.chain([value]).map(str::to_owned).chain([in_json]).chain(traced)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn masks(values: &[&str]) -> Box<Masks> {
        Masks::new(values.iter().copied()).unwrap().unwrap()
    }

    fn masked(values: &[&str], writes: &[&str]) -> String {
        let (masks, mut stream, mut all) = (masks(values), Masking::default(), Vec::new());
        for write in writes {
            all.extend_from_slice(&masks.apply(&mut stream, write.as_bytes()));
        }
        all.extend(masks.finish(&mut stream));
        assert_eq!(stream.has_masked, all != writes.concat().into_bytes());
        String::from_utf8(all).unwrap()
    }

    #[test]
    fn a_value_is_masked_wherever_the_writes_end() {
        assert_eq!(
            masked(&["sesame"], &["open ses", "a", "me, sesame! ses"]),
            "open ***, ***! ses"
        );
        assert_eq!(masked(&["sesame", "sesame-oil"], &["sesame", "-oil sesame"]), "*** ***");
    }

    #[test]
    fn only_what_may_become_a_secret_is_held_back() {
        let (masks, mut held) = (masks(&["sesame"]), Masking::default());
        assert_eq!(&*masks.apply(&mut held, b"50% sesame"), b"50% ***");
        assert_eq!(&*masks.apply(&mut held, b" says ses"), b" says ");
        assert_eq!(&*masks.apply(&mut held, b"sion"), b"session");
    }

    #[test]
    fn lines_of_a_value_and_its_form_in_json_are_masked() {
        let key = "{\n  first line\n  second line\n}\n";
        assert_eq!(masked(&[key], &[key]), "***\n");
        assert_eq!(masked(&[key], &["> {\r\n> second line\r\n"]), "> {\r\n> ***\r\n");
        assert_eq!(masked(&[r#"a"b\c"#], &[r#"{"key": "a\"b\\c"}"#]), r#"{"key": "***"}"#);
    }

    #[test]
    fn a_value_is_masked_as_shells_trace_it() {
        assert_eq!(masked(&["it's me"], &[r"+ login 'it'\''s me'"]), "+ login '***'");
        assert_eq!(masked(&["it's me"], &[r#"+ login 'it'"'"'s me'"#]), "+ login '***'");
    }

    #[test]
    fn a_long_value_is_masked_in_pieces() {
        let value: String = (1_000..3_049).map(|number| number.to_string()).collect();
        assert_eq!(masked(&[&value], &[&value[..5_000], &value[5_000..], " 3048"]), "****** 3048");
    }

    proptest! {
        #[test]
        fn the_output_does_not_depend_on_the_writes(
            values in prop::collection::vec("[ab]{2,6}", 1..4),
            writes in prop::collection::vec("[abc]{0,7}", 0..8),
        ) {
            let [values, writes] =
                [&values, &writes].map(|all| Vec::from_iter(all.iter().map(String::as_str)));
            let (found, whole) = (masked(&values, &writes), writes.concat());
            let at_once = masks(&values).apply_to_last(whole.as_bytes());
            prop_assert_eq!(found.as_bytes(), &*at_once);
            prop_assert!(values.iter().all(|value| !found.contains(value)));
        }
    }
}

//! Compares what a look has printed with the keys that are known. Only the difference goes into the journal.

use std::collections::BTreeSet;

use model::definition::Watch;
use model::{JobDefinition, Moment};
use proto::record::Look;
use state_machine::triggers::{Hash, Triggers, hash};

/// The keys and the hashes in one command.
const KEYS_MAX: usize = 250;
const HASHES_MAX: usize = 20_000;
/// The byte order mark, with which programs on Windows begin a file.
const BOM: &[u8] = "\u{feff}".as_bytes();
/// What stands in output for a secret. Such a key names nothing, and may stand for several.
const MASK: &str = "***";

/// Splits the output of a successful look into commands of limited size. Returns them, and the
/// command that ends the look.
pub(super) fn parts(output: &[u8], known: &Triggers, watch: &Watch) -> (Vec<Look>, Look) {
    let mut printed = BTreeSet::<Hash>::new();
    let mut new = Vec::new();
    let mut last = Look { is_last: true, ..Look::default() };

    let lines =
        output.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let lines = lines.map(|line| line.strip_prefix(BOM).unwrap_or(line));
    for (line, number) in lines.zip(1_u64..).filter(|(line, _)| !line.trim_ascii().is_empty()) {
        let is_valid = |key: &&str| key.len() <= Watch::KEY_BYTES_MAX && !key.contains('\0');
        let Some(key) = str::from_utf8(line).ok().filter(is_valid) else {
            last.refusal = format!(
                "line {number} of its output is not a valid key: at most 4 KiB of UTF-8 without NUL"
            );
            continue;
        };
        if key.contains(MASK) {
            last.refusal = format!(
                "line {number} of its output has `{MASK}` in place of a secret; leave that out, or make it a named secret with `--no-mask`"
            );
            continue;
        }

        let plain = hash(line);
        if !printed.insert(plain) || known.keys.contains(&plain) {
            continue;
        }

        // Older versions have stored the key with its mark.
        let marked = hash(&[BOM, line].concat());
        if known.keys.contains(&marked) {
            printed.insert(marked);
        } else {
            new.push((key, plain));
        }
    }

    let forgets = (1..=known.watch.begun_ms).contains(&known.watch.forget_from_ms);
    let mut gone: Vec<Hash> = Vec::new();
    if forgets {
        gone.extend(known.keys.iter().filter(|key| !printed.contains(*key)));
    }
    let mut parts = Vec::from_iter(
        gone.chunks(HASHES_MAX).map(|some| Look { forgotten: some.concat(), ..Look::default() }),
    );

    if known.keys.len() - gone.len() + new.len() > Watch::KEYS_MAX {
        last.error = "the watch would exceed 1,000,000 keys; `windlass trigger forget` drops those that it no longer prints".to_owned();
    } else if watch.skip_existing && !known.watch.has_succeeded {
        let skipped = |some: &[(&str, Hash)]| Look {
            skipped: some.iter().flat_map(|(_, hash)| *hash).collect(),
            ..Look::default()
        };
        parts.extend(new.chunks(HASHES_MAX).map(skipped));
    } else {
        let started = |some: &[(&str, Hash)]| Look {
            keys: some.iter().map(|(key, _)| (*key).to_owned()).collect(),
            ..Look::default()
        };
        parts.extend(new.chunks(KEYS_MAX).map(started));
    }
    (parts, last)
}

/// Removes the keys that the job cannot take as its parameter, and describes the first of them.
/// The state would refuse them too, but its refusal ends the look, as for a full queue.
pub(super) fn remove_unsuitable(
    keys: &mut Vec<String>,
    definition: &JobDefinition,
    now: Moment,
) -> Option<String> {
    let param = &definition.watch.as_ref()?.param;
    let mut refusal = None;
    keys.retain(|key| {
        let Err(faults) = definition.instantiate(&[(param.clone(), key.clone())], now) else {
            return true;
        };
        refusal.get_or_insert_with(|| {
            let why = faults.first().map(ToString::to_string).unwrap_or_default();
            format!("the key `{key:.300}` has no run yet: {why:.300}")
        });
        false
    });
    refusal
}

#[cfg(test)]
mod tests {
    use super::*;

    fn knowing(keys: &[&str]) -> Triggers {
        let mut known = Triggers::default();
        known.keys.extend(keys.iter().map(|key| hash(key.as_bytes())));
        known
    }

    #[test]
    fn only_new_keys_are_sent_each_once_and_a_bad_line_does_not_keep_them_back() {
        let (sent, last) = parts(
            b"old\r\nnew one\n\n\xff\nnew one\nlast",
            &knowing(&["old", "gone"]),
            &Watch::default(),
        );
        assert_eq!(
            sent,
            [Look { keys: vec!["new one".to_owned(), "last".to_owned()], ..Look::default() }]
        );
        assert!(last.error.is_empty() && last.refusal.starts_with("line 4 "), "{last:?}");
    }

    #[test]
    fn a_key_with_a_masked_secret_starts_no_run() {
        let (sent, last) = parts(b"a.csv\n***.csv", &knowing(&[]), &Watch::default());
        assert_eq!(sent, [Look { keys: vec!["a.csv".to_owned()], ..Look::default() }]);
        assert!(last.refusal.starts_with("line 2 "), "{last:?}");
    }

    #[test]
    fn a_byte_order_mark_is_dropped_and_no_key_runs_again_for_that() {
        let mut known = knowing(&["\u{feff}old"]);
        known.watch.begun_ms = 5;
        known.watch.forget_from_ms = 5;
        let sent = |output: &str| parts(output.as_bytes(), &known, &Watch::default()).0;
        let starts = |key: &str| [Look { keys: vec![key.to_owned()], ..Look::default() }];

        assert_eq!(sent("\u{feff}old\n\u{feff}\r\n"), []);
        assert_eq!(sent("\u{feff}new\nold"), starts("new"));
    }

    #[test]
    fn only_the_first_look_skips_and_only_what_is_not_printed_is_forgotten() {
        let watch = Watch { skip_existing: true, ..Watch::default() };
        let mut known = knowing(&["old", "gone"]);
        assert_eq!(
            parts(b"old\nnew", &known, &watch).0,
            [Look { skipped: hash(b"new").into(), ..Look::default() }]
        );
        known.watch.has_succeeded = true;
        known.watch.begun_ms = 5;
        known.watch.forget_from_ms = 6;
        assert_eq!(parts(b"old", &known, &watch).0, [], "it has begun before that was asked for");
        known.watch.forget_from_ms = 5;
        let (sent, _) = parts(b"old\nnew", &known, &watch);
        assert_eq!(
            (&sent[0].forgotten[..], &sent[1].keys[..]),
            (&hash(b"gone")[..], &["new".to_owned()][..])
        );
    }
}

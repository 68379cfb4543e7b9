//! What users of cron, Airflow, Argo, GitHub Actions, GNU parallel and Slurm type, and what Windlass calls it.
//!
//! The closest spelling of such a word is often something else: `timeout` for `timezone`. So errors
//! about an unknown word ask this table first. The words are only answered, never accepted, so that
//! each idea keeps one name.
//!
//! The examples in the hints are checked by the tests of `jobfile` and `windlass`.

mod table;

use table::TABLE;

/// Where a word was typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place<'a> {
    /// As a key in a job file.
    Field,
    /// As a flag of `windlass run`.
    Flag,
    /// As a flag of the command whose last word this is.
    FlagOf(&'a str),
    /// After `windlass`.
    Command,
    /// After a command that has commands of its own. The hint is the names that it may have for this.
    Subcommand,
    /// Within the command of a task, for a value that another scheduler would fill in.
    Placeholder,
}

/// What to write in this place instead of a word. Case, `-` and `_` do not matter.
pub fn hint(place: Place<'_>, word: &str) -> Option<&'static str> {
    let mut rows = TABLE.iter().filter(|(words, _)| words.split(' ').any(|one| is_same(one, word)));
    rows.find_map(|(_, hints)| hints.iter().find(|(at, _)| *at == place).map(|(_, hint)| *hint))
}

/// All hints for a place.
pub fn hints(place: Place<'static>) -> impl Iterator<Item = &'static str> {
    let all = TABLE.iter().flat_map(|(_, hints)| *hints);
    all.filter(move |(at, _)| *at == place).map(|(_, hint)| *hint)
}

/// Whether two words differ at most in case, `-` and `_`, as `runs-on` and `runsOn` do.
pub fn is_same(one: &str, other: &str) -> bool {
    fn letters(word: &str) -> impl Iterator<Item = u8> {
        word.bytes().filter(|byte| !b"-_".contains(byte)).map(|byte| byte.to_ascii_lowercase())
    }
    letters(one).eq(letters(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_has_one_meaning_in_each_place() {
        for (words, hints) in TABLE {
            for (word, (place, expected)) in
                words.split(' ').flat_map(|word| hints.iter().map(move |hint| (word, hint)))
            {
                assert_eq!(hint(*place, word), Some(*expected), "`{word}` is listed twice");
            }
        }
    }

    #[test]
    fn the_style_of_a_word_does_not_matter() {
        for word in ["runs_on", "runs-on", "runsOn", "--runs-on"] {
            assert!(hint(Place::Flag, word).unwrap().contains("--constraint"), "{word}");
        }
        assert_eq!(hint(Place::Command, "runs_on"), None);
        assert_eq!(hint(Place::Flag, "--"), None);
    }
}

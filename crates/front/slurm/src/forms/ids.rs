//! The ids of jobs: `26`, `26_7`, `26_[2-6,8]`, and the one integer of an element.

use model::job::slurm::element_of;
use model::{Indices, RangeSet, RunId, Selector};

/// The run or the elements that an id stands for.
pub(crate) fn parse(text: &str) -> Result<Selector, String> {
    let parsed = || {
        let (run, indices) = match text.split_once('_') {
            Some((run, "*")) => (RunId(run.parse().ok()?), None),
            Some((run, list)) => {
                (RunId(run.parse().ok()?), Some(indices(list.trim_matches(['[', ']']))?))
            }
            None => match element_of(text.parse().ok()?) {
                Some((run, index)) => (run, Some(RangeSet::from_iter([index]))),
                None => (RunId(text.parse().ok()?), None),
            },
        };
        Some(Selector { indices, ..Selector::run(run) })
    };
    parsed().ok_or_else(|| format!("Invalid job id: {text}"))
}

/// The ids in these words, each of which may be a list.
pub(crate) fn split(words: &[String]) -> Vec<&str> {
    let mut ids = Vec::new();
    for word in words {
        let mut is_inside = false;
        ids.extend(word.split(|c| {
            is_inside = c == '[' || is_inside && c != ']';
            !is_inside && c == ','
        }));
    }
    ids.retain(|id| !id.is_empty());
    ids
}

/// Parses `2-6,8-12:2`. A limit after `%` means nothing here.
pub(crate) fn indices(list: &str) -> Option<RangeSet> {
    let mut set = RangeSet::new();
    for part in list.split('%').next()?.split(',') {
        let array = Indices::parse(part).ok()?.bounds();
        match array.step {
            1 => set.insert_range(array.first..=array.last),
            _ if array.last >= model::job::slurm::INDICES_MAX => return None,
            _ => (0..array.count()).for_each(|ordinal| _ = set.insert(array.index(ordinal))),
        }
    }
    Some(set)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_an_id_becomes_a_selector() {
        let words = ["26,26_7".to_owned(), "26_[2-3,8-12:2%2],1000000260000007,".to_owned()];
        let found: Vec<_> =
            split(&words).into_iter().map(|id| parse(id).unwrap().to_string()).collect();
        assert_eq!(found, ["26", "26[7]", "26[2-3,8,10,12]", "26[7]"]);
        for id in ["last", "26_", "26_x", "-1", "26.0"] {
            assert!(parse(id).is_err(), "{id}");
        }
    }
}

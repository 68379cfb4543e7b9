//! The indices of a task: a range with a step, or a list such as `1,3,5-7`.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::TaskSpec;
use super::array::ArraySpec;
use crate::ranges::RangeSet;
use crate::text::InvalidAmount;

/// The indices of an array that has gaps, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexList(Arc<[Span]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    first: u32,
    last: u32,
    /// That of `first`.
    ordinal: u32,
}

/// Converts between the indices of a task and its ordinals, which count from 0 without gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Indices {
    /// With a list, it only has the first index and the number of all.
    array: ArraySpec,
    list: Option<IndexList>,
}

impl IndexList {
    /// The maximum number of ranges.
    const RANGES_MAX: usize = 10_000;

    /// Its ranges.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u32>> {
        self.0.iter().map(|span| span.first..=span.last)
    }

    /// How many of the indices are below this one.
    fn count_below(&self, index: u64) -> u32 {
        let spans = &self.0[..self.0.partition_point(|span| u64::from(span.first) < index)];
        let inside = |span: &Span| index.min(u64::from(span.last) + 1) - u64::from(span.first);
        spans.last().map_or(0, |span| span.ordinal + inside(span) as u32)
    }
}

impl fmt::Display for IndexList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ranges().collect::<RangeSet>().fmt(f)
    }
}

impl From<ArraySpec> for Indices {
    fn from(array: ArraySpec) -> Indices {
        Indices { array, list: None }
    }
}

impl Indices {
    fn listed(set: &RangeSet, parallel_max: u32) -> Option<Indices> {
        let first = set.first()?;
        let mut count = 0;
        let mut spans = Vec::new();
        for (first, last) in set.ranges().map(RangeInclusive::into_inner) {
            spans.push(Span { first, last, ordinal: count });
            count += last - first + 1;
        }
        let array = ArraySpec { first, last: first + (count - 1), step: 1, parallel_max };
        Some(Indices { array, list: (spans.len() > 1).then(|| IndexList(spans.into())) })
    }

    /// Parses what [`ArraySpec::parse`] does, or a list: `1,3,5-7`, `1,3,10-20:5%2`.
    pub fn parse(text: &str) -> Result<Indices, InvalidAmount> {
        if !text.contains(',') {
            return ArraySpec::parse(text).map(Indices::from);
        }
        let listed = match text.split_once('%') {
            Some((list, most)) => {
                most.parse().ok().and_then(|n: u32| Indices::parse_with(list, n.max(1)))
            }
            None => Indices::parse_with(text, 0),
        };
        listed.ok_or_else(|| InvalidAmount {
            text: text.to_owned(),
            expected: "a list of at most 10,000 indices and ranges, such as `1,3,5-7` or `1,3,5-7%2` (at most 2 at once)",
        })
    }

    /// Parses a list without `%`, and gives it this limit.
    pub fn parse_with(list: &str, parallel_max: u32) -> Option<Indices> {
        let mut set = RangeSet::new();
        let mut room = IndexList::RANGES_MAX;
        for part in list.split(',') {
            let part = ArraySpec::parse(part.trim()).ok().filter(|part| part.parallel_max == 0)?;
            room = room.checked_sub(if part.step == 1 { 1 } else { part.count() as usize })?;
            match part.step {
                1 => set.insert_range(part.first..=part.last),
                _ => {
                    for ordinal in 0..part.count() {
                        set.insert(part.index(ordinal));
                    }
                }
            }
        }
        Indices::listed(&set, parallel_max)
    }

    /// The range within which they lie. Without a list, they are all of it.
    pub fn bounds(&self) -> ArraySpec {
        let last = self.list.as_ref().and_then(|list| list.0.last());
        ArraySpec { last: last.map_or(self.array.last, |span| span.last), ..self.array }
    }

    /// The list, if they have gaps that are not those of a step.
    pub fn list(&self) -> Option<&IndexList> {
        self.list.as_ref()
    }

    /// The maximum number of elements placed at once; 0 means no limit.
    pub fn parallel_max(&self) -> u32 {
        self.array.parallel_max
    }

    /// The number of elements.
    pub fn count(&self) -> u32 {
        self.array.count()
    }

    /// The index of the element with this ordinal.
    pub fn index(&self, ordinal: u32) -> u32 {
        let Some(IndexList(spans)) = &self.list else { return self.array.index(ordinal) };
        let span = spans[spans.partition_point(|span| span.ordinal <= ordinal) - 1];
        span.first + (ordinal - span.ordinal)
    }

    /// The ordinal of `index`; `None` if it is not one of them.
    pub fn ordinal(&self, index: u32) -> Option<u32> {
        match self.list {
            Some(_) => self.ordinals(index..=index).map(|one| *one.start()),
            None => self.array.ordinal(index),
        }
    }

    /// The ordinals of those within `range`; `None` if there are none.
    pub fn ordinals(&self, range: RangeInclusive<u32>) -> Option<RangeInclusive<u32>> {
        let Some(list) = &self.list else { return self.array.ordinals(range) };
        let first = list.count_below((*range.start()).into());
        let last = list.count_below(u64::from(*range.end()) + 1).checked_sub(1)?;
        (first <= last).then_some(first..=last)
    }
}

impl TaskSpec {
    /// Its indices; only index 0 if the task is not an array.
    pub fn indices(&self) -> Indices {
        let list = self.sweep.get().and_then(|sweep| sweep.indices.clone());
        Indices { array: self.array.unwrap_or(ArraySpec::SINGLE), list }
    }

    /// Its indices, if it is an array.
    pub fn array_indices(&self) -> Option<Indices> {
        self.array.map(|_| self.indices())
    }

    /// Makes it an array with these indices.
    pub fn set_indices(&mut self, Indices { array, list }: Indices) {
        self.array = Some(array);
        if list != self.sweep.indices {
            self.sweep.indices = list;
        }
    }

    /// The ordinals of those `indices` that exist in the task; of all elements if `indices` is
    /// `None`.
    pub fn ordinals(&self, indices: Option<&RangeSet>) -> RangeSet {
        let array = self.indices();
        match indices {
            None => RangeSet::from_iter([0..=array.count() - 1]),
            Some(wanted) => (wanted.ranges()).filter_map(|range| array.ordinals(range)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_exactly_its_indices() {
        let (list, all) =
            (Indices::parse("5-7,1, 3,6,10-20:5%2").unwrap(), [1, 3, 5, 6, 7, 10, 15, 20]);
        assert_eq!(Vec::from_iter((0..list.count()).map(|ordinal| list.index(ordinal))), all);
        assert_eq!((list.bounds().last, list.parallel_max()), (20, 2));
        for (first, last) in (0..22).flat_map(|first| (first..22).map(move |last| (first, last))) {
            let expected = (0..).zip(all).filter(|(_, index)| (first..=last).contains(index));
            let found = list.ordinals(first..=last).into_iter().flatten();
            assert!(found.eq(expected.map(|(ordinal, _)| ordinal)), "{first}-{last}");
        }
        assert_eq!([2, 3].map(|index| list.ordinal(index)), [None, Some(1)]);
    }

    #[test]
    fn a_list_without_gaps_is_a_range() {
        assert_eq!(Indices::parse("1,2,3-9"), Indices::parse("1-9"));
        for bad in [",", "1,", "1,a", "1%2,3", "1,9-5", "1,2-99999:2"] {
            assert!(Indices::parse(bad).is_err(), "{bad}");
        }
    }
}

//! Describes expressions in words, so that people can check that one means what they want.

mod days;
mod times;

use crate::pattern::Pattern;

/// For example `at 02:30 on every day`.
pub(crate) fn describe(pattern: &Pattern) -> String {
    let (times, are_listed) = times::describe(pattern);
    format!("{times}{}", days::describe(&pattern.days, are_listed))
}

/// The values of a set in ascending order.
fn values(set: u64) -> impl Iterator<Item = u32> + Clone {
    (0..64).filter(move |value| set >> value & 1 != 0)
}

/// The first and the last value, if there are none missing between them.
fn run(set: u64) -> Option<(u32, u32)> {
    let first = set.trailing_zeros();
    let last = 63_u32.saturating_sub(set.leading_zeros());
    (set != 0 && last - first + 1 == set.count_ones()).then_some((first, last))
}

/// `5`, `5 and 20`, `5 to 20` or `0, 7, 14 … 56`.
fn numbers(set: u64) -> String {
    let all: Vec<u32> = values(set).collect();
    if let Some((first, last)) = run(set)
        && all.len() >= 3
    {
        return format!("{first} to {last}");
    }
    if let [first, second, third, .., last] = all[..]
        && all.len() > 4
        && all.is_sorted_by(|one, next| next - one == second - first)
    {
        return format!("{first}, {second}, {third} … {last}");
    }
    list(all.iter().map(u32::to_string).collect())
}

/// `a, b and c`.
fn list(mut items: Vec<String>) -> String {
    match (items.pop(), items.is_empty()) {
        (Some(last), false) => format!("{} and {last}", items.join(", ")),
        (last, _) => last.unwrap_or_default(),
    }
}

//! Locks: limits on how many attempts in the whole cluster use something at once.

use super::faults::is_simple_name;
use crate::text::InvalidAmount;

/// Parses how much of a lock is held: `db`, or `db=2`.
pub fn parse_lock(text: &str) -> Result<(String, u64), InvalidAmount> {
    let (name, amount) = text.split_once('=').unwrap_or((text, "1"));
    let amount = amount.parse().ok().filter(|amount| *amount > 0);
    let lock = amount.filter(|_| is_simple_name(name));
    lock.map(|amount| (name.to_owned(), amount)).ok_or_else(|| InvalidAmount {
        text: text.to_owned(),
        expected: "the name of a lock, such as `db`, or `db=2` to take two of it",
    })
}

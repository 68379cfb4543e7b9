//! Locks: limits on how many attempts in the whole cluster use something at once.

use super::faults::is_simple_name;
use crate::text::InvalidAmount;

/// Parses how much of a lock is held: `db`, or `db=2`.
pub fn parse_lock(text: &str) -> Result<(String, u64), InvalidAmount> {
    let (name, amount) = text.split_once('=').unwrap_or((text, "1"));
    if is_simple_name(name)
        && let Ok(amount @ 1..) = amount.parse::<u64>()
    {
        return Ok((name.to_owned(), amount));
    }
    Err(InvalidAmount {
        text: text.to_owned(),
        expected: "the name of a lock, such as `db`, or `db=2` to take two of it",
    })
}

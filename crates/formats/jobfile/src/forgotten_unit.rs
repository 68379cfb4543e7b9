//! Recognizes a request for memory whose unit was forgotten, so that it would count as bytes.

/// No program runs with less memory.
const SMALL_BYTES: u64 = 1 << 20;

/// What to do about a forgotten unit.
pub const UNIT_HINT: &str = "add a unit to the number, as in `512M`";

/// Why this request for memory cannot be meant, if it cannot.
pub fn forgotten_unit(memory_bytes: u64) -> Option<String> {
    let is_small = (1..SMALL_BYTES).contains(&memory_bytes);
    is_small.then(|| format!("no program runs in {memory_bytes} bytes"))
}

//! What the leader and the providers of pools have in common: the ids of machines, and the answers
//! to calls.

/// The label that every machine of a pool has, with the name of the pool.
pub const LABEL: &str = "pool";
/// With the rest of an id, a name fits into the 64 bytes of a node's name and of a provider's token for a start.
pub const NAME_BYTES_MAX: usize = 40;
/// The most machines of one pool.
pub const MACHINES_MAX: u32 = 1_000;
/// The number of hexadecimal digits at the end of an id.
const RANDOM_DIGITS: usize = 12;

/// Whether this can be the name of a pool or of a provider. It is also a valid host name.
pub fn is_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let starts = name.starts_with(|c: char| c.is_ascii_lowercase());
    starts && name.len() <= NAME_BYTES_MAX && name.chars().all(is_allowed)
}

/// The id of a machine: `POOL-INCARNATION-RANDOM`. A counter would repeat itself after a restore.
pub fn machine_id(pool: &str, incarnation: u16, random: u64) -> String {
    format!("{pool}-{incarnation}-{:0RANDOM_DIGITS$x}", random >> (64 - 4 * RANDOM_DIGITS))
}

/// The incarnation that has started a machine; `None` if the id does not belong to this pool.
pub fn incarnation_of(pool: &str, id: &str) -> Option<u16> {
    let (incarnation, random) = id.strip_prefix(pool)?.strip_prefix('-')?.split_once('-')?;
    let is_random = random.len() == RANDOM_DIGITS && random.chars().all(|c| c.is_ascii_hexdigit());
    if is_random { incarnation.parse().ok() } else { None }
}

/// A machine that its provider has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The id that it was started with.
    pub id: String,
    /// What the provider does with it.
    pub state: ListedState,
    /// The provider's own name for it, or empty.
    pub instance: String,
    /// Why it has ended or is ending without being asked to, or empty.
    pub reason: String,
}

/// What a provider does with a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedState {
    /// It starts or runs.
    Running,
    /// The provider is about to take it away.
    Interrupted,
    /// It is on its way out, and needs no further call.
    Stopping,
    /// It has gone, and is only listed for its reason.
    Gone,
}

/// Why a call to a provider has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// It had no effect, and another call would end the same way.
    #[error("{0}")]
    Refused(String),
    /// It may have had its effect, and another call may succeed.
    #[error("{0}")]
    TryAgain(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_names_its_pool_and_its_incarnation() {
        let id = machine_id("gpu-2", 7, 0x0012_3456_789a_bcde);
        assert_eq!(id, "gpu-2-7-00123456789a");
        assert_eq!(incarnation_of("gpu-2", &id), Some(7));
        for (pool, id) in [("gpu", id.as_str()), ("gpu-2", "gpu-2-7-x"), ("gpu-2", "web")] {
            assert_eq!(incarnation_of(pool, id), None, "{pool} {id}");
        }
        assert!(machine_id(&"a".repeat(NAME_BYTES_MAX), u16::MAX, u64::MAX).len() <= 64);
    }
}

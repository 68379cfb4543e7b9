//! Chooses the values that `H` stands for, by the name of a schedule.
//!
//! Jobs that are all written for midnight would start at the same moment. `H` spreads them, but gives each job the same
//! time on every day, on every node and in every version.

use crate::syntax::Field;

/// Chooses one of so many values of a field, counted from 0.
pub(crate) type Choose<'a> = &'a dyn Fn(Field, u32) -> u32;

/// The choice for a schedule with this name. It must never change: every schedule with `H` would move.
pub(crate) fn by_name(name: &str, field: Field, count: u32) -> u32 {
    // Each field has its own hash. Otherwise the hour would follow from the minute.
    let field = match field {
        Field::Second => b's',
        Field::Minute => b'm',
        Field::Hour => b'h',
        Field::DayOfMonth => b'd',
        Field::Month => b'M',
        Field::DayOfWeek => b'w',
    };
    (hash([field].iter().chain(name.as_bytes())) % u64::from(count)) as u32
}

/// FNV-1a with the finalizer of MurmurHash3, without which similar names would get similar values.
fn hash<'a>(bytes: impl Iterator<Item = &'a u8>) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this test fails, the times of existing schedules would change: correct the code, not the numbers.
    #[test]
    fn choices_never_change() {
        let all = [
            (Field::Second, 60),
            (Field::Minute, 60),
            (Field::Hour, 24),
            (Field::DayOfMonth, 28),
            (Field::Month, 12),
            (Field::DayOfWeek, 7),
        ];
        let chosen = |name| all.map(|(field, count)| by_name(name, field, count));
        assert_eq!(chosen(""), [54, 57, 20, 6, 6, 4]);
        assert_eq!(chosen("nightly"), [18, 58, 11, 21, 6, 5]);
        assert_eq!(chosen("backup-1"), [24, 10, 22, 10, 4, 6]);
        assert_eq!(chosen("Sicherung täglich"), [12, 14, 0, 16, 1, 6]);
    }

    #[test]
    fn similar_names_are_spread_evenly() {
        let mut jobs_at = [0; 24 * 60];
        for job in 0..14_400 {
            let name = format!("backup-{job}");
            let (hour, minute) =
                (by_name(&name, Field::Hour, 24), by_name(&name, Field::Minute, 60));
            jobs_at[(hour * 60 + minute) as usize] += 1;
        }
        // Ten on average.
        assert!(jobs_at.iter().all(|jobs| *jobs < 30), "{jobs_at:?}");
        assert!(jobs_at.iter().filter(|jobs| **jobs == 0).count() < 5, "{jobs_at:?}");
    }
}

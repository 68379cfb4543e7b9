//! Checks the settings of a pool, except for those of its provider. What `join` would refuse is
//! refused here, or every machine would be started only to fail.

use model::job::limits::{LABELS_MAX, NAME_BYTES_MAX};
use model::pool::{LABEL, MACHINES_MAX, is_name};
use model::{Counted, counted, gpus};
use proto::job::{Label, Pool};

const DEFAULT_MS: u64 = 10 * 60_000;
const TIMES_MS: std::ops::RangeInclusive<u64> = 1_000..=24 * 3_600_000;
const SETUP_BYTES_MAX: usize = 8 << 10;
const COUNTED_MAX: usize = 16;
/// What a join token, an id and the addresses add to the script, at most.
const BOOT_BYTES: usize = 2_000;

/// The pool with its defaults, in the one form in which equal settings compare equal.
pub(super) fn complete(mut pool: Pool) -> Result<Pool, &'static str> {
    for time_ms in [&mut pool.idle_ms, &mut pool.start_timeout_ms] {
        if *time_ms == 0 {
            *time_ms = DEFAULT_MS;
        }
    }
    let given = pool.resources.take().unwrap_or_default();
    let amounts = Counted::from(&given).with_gpus_in_milli();
    pool.resources = Some(proto::resources((&given).into(), &amounts));
    pool.labels.sort_by(|a, b| a.key.cmp(&b.key));

    check_scaling(&pool)?;
    check_resources(&given, &amounts)?;
    check_labels(&pool.labels)?;
    check_setup(&pool)?;
    Ok(pool)
}

/// Checks the name, the size and the timeouts of a pool.
fn check_scaling(pool: &Pool) -> Result<(), &'static str> {
    if !is_name(&pool.name) {
        Err(
            "a pool's name has 1 to 40 of the letters a to z, digits and `-`, and begins with a letter",
        )
    } else if pool.min > pool.max || pool.max > MACHINES_MAX {
        Err("a pool's minimum must not exceed its maximum, and the maximum must not exceed 1,000")
    } else if !TIMES_MS.contains(&pool.idle_ms) || !TIMES_MS.contains(&pool.start_timeout_ms) {
        Err("the idle time and the start timeout must be from 1s to 1d")
    } else if pool.exit_when_alone_ms > 0
        && !(1_000..=365 * 86_400_000).contains(&pool.exit_when_alone_ms)
    {
        Err("the time that a machine waits for its cluster must be from 1s to 365d")
    } else {
        Ok(())
    }
}

fn check_resources(given: &proto::job::Resources, amounts: &Counted) -> Result<(), &'static str> {
    let gpu_milli = amounts.get(gpus::NAME);
    if !(1..=1_000_000_000).contains(&given.cpu_milli)
        || !(1..=1 << 60).contains(&given.memory_bytes)
    {
        Err("a pool needs the CPUs and the memory of its machines: up to 1,000,000, and 1 EiB")
    } else if given.counted.len() > COUNTED_MAX
        || !amounts.iter().all(|(name, _)| counted::is_name(name))
    {
        Err("a machine has at most 16 counted resources, with names such as `license`")
    } else if !gpu_milli.is_multiple_of(gpus::WHOLE) || gpu_milli > gpus::MAX * gpus::WHOLE {
        Err("a machine has a whole number of GPUs, at most 64")
    } else {
        Ok(())
    }
}

/// Checks labels that are sorted by key.
fn check_labels(labels: &[Label]) -> Result<(), &'static str> {
    let is_label = |Label { key, value }: &Label| {
        (1..=NAME_BYTES_MAX).contains(&key.len())
            && key.chars().all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
            && value.len() <= NAME_BYTES_MAX
            && !value.contains(char::is_control)
    };

    if labels.len() >= LABELS_MAX || !labels.iter().all(is_label) {
        Err(
            "a pool has at most 63 labels, each KEY=VALUE with at most 200 bytes on either side, the key of letters, digits and `._-/`",
        )
    } else if labels.iter().any(|label| label.key == LABEL) {
        Err("the label `pool` is set to the name of the pool; leave it out")
    } else if labels.windows(2).any(|pair| pair[0].key == pair[1].key) {
        Err("a label is given twice")
    } else {
        Ok(())
    }
}

fn check_setup(pool: &Pool) -> Result<(), &'static str> {
    if pool.setup.len() > SETUP_BYTES_MAX || pool.setup.contains('\0') {
        return Err("the setup has at most 8 KiB, and no NUL");
    }

    let script_bytes = pool_provider::boot::script(pool, "", "", &[]).len() + BOOT_BYTES;
    if script_bytes > pool_provider::boot::BYTES_MAX {
        return Err(
            "the setup and the labels together are too long for the user data of a machine",
        );
    }
    Ok(())
}

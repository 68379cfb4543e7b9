//! Runs the first seeds. `cargo run -p progress -- --seeds A-B` runs others.

/// Worlds with something that the first seeds lack.
const RARE: [u64; 5] = [
    11_312,      // A child has its quota only on the node of its parent, which is full.
    1_000_432,   // A machine joins for a task that may pass a gang's reservation.
    1_005_426,   // A new machine would be free sooner than the reserved node, if the quota were.
    208_180_879, // Fair share lets a new run pass one that was next.
    208_180_964, // A gang needs both a new machine and preemption.
];

#[test]
fn all_work_that_can_run_does() {
    let mut seen = progress::Seen::new();
    for seed in (1..=100).chain(RARE) {
        let one = progress::run(seed, false).unwrap_or_else(|fault| {
            panic!("{fault}\nreplay: cargo run -p progress -- --seed {seed} --trace")
        });
        for (what, count) in one {
            *seen.entry(what).or_default() += count;
        }
    }
    // The checks are worth nothing if the worlds stay away from these.
    for what in [
        "answers of why",
        "nodes lost",
        "out of memory",
        "periodic checkpoints",
        "pools grown",
        "promises",
        "seconds with room kept",
    ] {
        assert!(seen.get(what).is_some_and(|count| *count >= 10), "{what}: {seen:?}");
    }
}

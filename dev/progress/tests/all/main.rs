//! Runs the first seeds. `cargo run -p progress -- --seeds A-B` runs others.

#[test]
fn all_work_that_can_run_does() {
    let mut seen = progress::Seen::new();
    // In 11312, a child has its quota only on the node of its parent, which is full.
    // In 208180879, fair share lets a new run pass one that was next.
    // In 208180964, a gang needs both a new machine and preemption.
    for seed in (1..=100).chain([11_312, 208_180_879, 208_180_964]) {
        let one = progress::run(seed, false).unwrap_or_else(|fault| {
            panic!("{fault}\nreplay: cargo run -p progress -- --seed {seed} --trace")
        });
        one.into_iter().for_each(|(what, count)| *seen.entry(what).or_default() += count);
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

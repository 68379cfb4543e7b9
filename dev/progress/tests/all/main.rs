//! Runs the first seeds. `cargo run -p progress -- --seeds A-B` runs others.

#[test]
fn all_work_that_can_run_does() {
    let mut seen = progress::Seen::new();
    for seed in 1..=200 {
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
        "looks",
        "out of memory",
        "periodic checkpoints",
        "promises",
        "reboots",
        "starts that were given up",
        "reruns",
        "LoseNode",
        "Preempt",
        "StartMachines",
        "seconds with room kept",
    ] {
        assert!(seen.get(what).is_some_and(|count| *count >= 10), "{what}: {seen:?}");
    }
    for command in progress::DRAWN_COMMANDS {
        assert!(seen.contains_key(command), "no world has committed {command}");
    }
}

#[test]
fn ticks_start_exactly_when_those_that_they_wait_for_have_succeeded() {
    let mut seen = progress::Seen::new();
    for seed in 1..=40 {
        let one = progress::run_days(seed, false).unwrap_or_else(|fault| {
            panic!("{fault}\nreplay: cargo run -p progress -- --days --seed {seed} --trace")
        });
        for (what, count) in one {
            *seen.entry(what).or_default() += count;
        }
    }
    for what in [
        "cancels in turn",
        "clock changes",
        "expiries",
        "held reruns",
        "marks",
        "releases",
        "skips",
        "stale ticks",
        "renames",
        "partial reruns",
        "refused partial reruns",
        "changed periods",
    ] {
        assert!(seen.get(what).is_some_and(|count| *count >= 3), "{what}: {seen:?}");
    }
}

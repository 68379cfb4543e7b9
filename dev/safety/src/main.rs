//! Runs one world, to look at it, or many, to count failures.

use std::process::ExitCode;

use safety::{Options, Summary, Ticks, Used};

const USAGE: &str = "usage: safety (--seed N | --seeds A-B) [--steps N] [--trace] [--once]

  --seed N     run the world of this seed
  --seeds A-B  run the worlds of all these seeds and print a count
  --steps N    length of the hostile phase (default 1500)
  --trace      print a line for each event
  --once       run each world once, without comparing it to itself";

struct Arguments {
    first: u64,
    last: u64,
    steps: u64,
    trace: bool,
    once: bool,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some(arguments) = parse(&arguments) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if run(&arguments) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse(words: &[String]) -> Option<Arguments> {
    let mut seeds = None;
    let (mut steps, mut trace, mut once) = (Options::STEPS, false, false);
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--seed" => {
                let seed = words.next()?.parse().ok()?;
                seeds = Some((seed, seed));
            }
            "--seeds" => {
                let (first, last) = words.next()?.split_once('-')?;
                seeds = Some((first.parse().ok()?, last.parse().ok()?));
            }
            "--steps" => steps = words.next()?.parse().ok()?,
            "--trace" => trace = true,
            "--once" => once = true,
            _ => return None,
        }
    }
    let (first, last) = seeds.filter(|(first, last)| first <= last)?;
    Some(Arguments { first, last, steps, trace, once })
}

fn run(arguments: &Arguments) -> bool {
    let mut total = Summary::default();
    let mut failed = 0u64;
    for seed in arguments.first..=arguments.last {
        let options = Options { seed, steps: arguments.steps, trace: arguments.trace };
        let result = if arguments.once { safety::run(options) } else { safety::run_twice(options) };
        match result {
            Ok(one) => total = add(total, one),
            Err(failure) => {
                failed += 1;
                eprintln!("{failure}");
            }
        }
    }
    let seeds = arguments.last - arguments.first + 1;
    let Summary { trace, steps, entries, runs, elements, processes, crashes, lost, .. } = total;
    let Summary { outlasted, given_up, takeovers, restores, recoveries, ticks, shared, .. } = total;
    let used = total.used;
    println!(
        "{seeds} seeds, {failed} failed: {steps} steps, {entries} entries, {runs} runs, {elements} elements, {processes} processes, {crashes} crashes, {lost} nodes lost, {outlasted} long attempts outlasted that, {given_up} were given up, {takeovers} takeovers, {restores} restores, {recoveries} recoveries, {ticks:?}, {shared:?}, {used:?}; trace {trace:016x}"
    );
    failed == 0
}

fn add(a: Summary, b: Summary) -> Summary {
    Summary {
        run_by_rule: a.run_by_rule + b.run_by_rule,
        ended_by_rule: a.ended_by_rule + b.ended_by_rule,
        trace: a.trace.rotate_left(1) ^ b.trace,
        steps: a.steps + b.steps,
        entries: a.entries + b.entries,
        runs: a.runs + b.runs,
        elements: a.elements + b.elements,
        processes: a.processes + b.processes,
        crashes: a.crashes + b.crashes,
        lost: a.lost + b.lost,
        outlasted: a.outlasted + b.outlasted,
        given_up: a.given_up + b.given_up,
        takeovers: a.takeovers + b.takeovers,
        on_processors: a.on_processors + b.on_processors,
        restores: a.restores + b.restores,
        recoveries: a.recoveries + b.recoveries,
        shared: safety::Shared {
            at_quota: a.shared.at_quota + b.shared.at_quota,
            preempted: a.shared.preempted + b.shared.preempted,
            gangs: a.shared.gangs + b.shared.gangs,
            gangs_again: a.shared.gangs_again + b.shared.gangs_again,
        },
        used: Used {
            shared_gpus: a.used.shared_gpus + b.used.shared_gpus,
            resumed: a.used.resumed + b.used.resumed,
            children: a.used.children + b.used.children,
            looks: a.used.looks + b.used.looks,
            time_limited: a.used.time_limited + b.used.time_limited,
            requeued: a.used.requeued + b.used.requeued,
            signaled: a.used.signaled + b.used.signaled,
            timeouts_set: a.used.timeouts_set + b.used.timeouts_set,
            avoided: a.used.avoided + b.used.avoided,
            on_degraded: a.used.on_degraded + b.used.on_degraded,
            on_machines: a.used.on_machines + b.used.on_machines,
            images_replaced: a.used.images_replaced + b.used.images_replaced,
        },
        ticks: Ticks {
            rewinds: a.ticks.rewinds + b.ticks.rewinds,
            on_time: a.ticks.on_time + b.ticks.on_time,
            failed_over: a.ticks.failed_over + b.ticks.failed_over,
            caught_up: a.ticks.caught_up + b.ticks.caught_up,
            requested: a.ticks.requested + b.ticks.requested,
            overlapped: a.ticks.overlapped + b.ticks.overlapped,
            replaced: a.ticks.replaced + b.ticks.replaced,
            missed: a.ticks.missed + b.ticks.missed,
            unknown: a.ticks.unknown + b.ticks.unknown,
            triggered: a.ticks.triggered + b.ticks.triggered,
        },
    }
}

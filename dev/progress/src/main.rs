//! Runs one world, to look at it, or many, to count failures.

use std::collections::BTreeMap;
use std::process::ExitCode;

const USAGE: &str = "usage: progress (--seed N | --seeds A-B) [--days] [--trace]";

fn main() -> ExitCode {
    let (days, words): (Vec<String>, Vec<String>) =
        std::env::args().skip(1).partition(|word| word == "--days");
    let run = if days.is_empty() { progress::run } else { progress::run_days };
    let Some((first, last, trace)) = parse(&words) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };

    let mut seen = progress::Seen::new();
    let mut seeds_by_check: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for seed in first..=last {
        match run(seed, trace) {
            Ok(one) => {
                for (what, count) in one {
                    *seen.entry(what).or_default() += count;
                }
            }
            Err(fault) => {
                let check = fault.split(':').next().unwrap_or_default();
                seeds_by_check.entry(check.to_owned()).or_default().push(seed);
                eprintln!("seed {seed}: {fault}");
            }
        }
    }

    for (check, seeds) in &seeds_by_check {
        println!("{:>5} × {check}: {:?}", seeds.len(), &seeds[..seeds.len().min(10)]);
    }
    let failed: usize = seeds_by_check.values().map(Vec::len).sum();
    println!("{} seeds, {failed} failed: {seen:?}", last - first + 1);
    ExitCode::from(u8::from(failed > 0))
}

fn parse(words: &[String]) -> Option<(u64, u64, bool)> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let ((first, last), rest) = match &words[..] {
        ["--seed", seed, rest @ ..] => ((*seed, *seed), rest),
        ["--seeds", seeds, rest @ ..] => (seeds.split_once('-')?, rest),
        _ => return None,
    };
    let first = first.parse().ok()?;
    let last = last.parse().ok()?;
    (first <= last && matches!(rest, [] | ["--trace"])).then_some((first, last, !rest.is_empty()))
}

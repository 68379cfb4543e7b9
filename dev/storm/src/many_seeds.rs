//! Runs many seeds, each in its own process, with as many in parallel as there are CPUs.

use std::ops::RangeInclusive;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

/// Runs all seeds, prints the result of each, and then the number of failures.
pub(crate) fn run(seeds: RangeInclusive<u64>) -> ExitCode {
    let Ok(program) = std::env::current_exe() else {
        eprintln!("error: this program does not find itself, so it cannot start one for each seed");
        return ExitCode::FAILURE;
    };
    let parallel = thread::available_parallelism().map_or(1, |count| count.get());
    let next = AtomicU64::new(*seeds.start());
    let failed = AtomicU64::new(0);
    thread::scope(|scope| {
        for _ in 0..parallel {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::SeqCst);
                    if seed > *seeds.end() {
                        return;
                    }
                    let seed = seed.to_string();
                    let output = Command::new(&program).args(["--seed", &seed]).output();
                    match output {
                        Ok(output) if output.status.success() => {
                            print!("{}", String::from_utf8_lossy(&output.stdout));
                        }
                        Ok(output) => {
                            failed.fetch_add(1, Ordering::SeqCst);
                            eprint!("{}", String::from_utf8_lossy(&output.stderr));
                        }
                        Err(error) => {
                            failed.fetch_add(1, Ordering::SeqCst);
                            eprintln!("error: seed {seed} could not be run: {error}");
                        }
                    }
                }
            });
        }
    });
    let (count, failed) = (seeds.end() - seeds.start() + 1, failed.into_inner());
    println!("{count} seeds, {failed} failed");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

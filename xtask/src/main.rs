//! Development tasks of this repository, run as `cargo xtask <chore>`.
//!
//! They are written in Rust rather than as shell scripts because readers rely on them: the rules for the code, the
//! number of tests, the benchmark results. No crate of the workspace is linked in, so `tidy` builds in seconds and
//! works while other crates do not compile.

mod bench;
mod chaos;
mod files;
mod fleet;
mod metrics;
mod mutants;
mod node;
mod package;
mod proc;
mod programs;
mod release;
mod site;
mod soak;
mod test;
mod tidy;
mod tools;
mod upgrade;
mod workspace;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <chore>

  tidy                      check the rules for code and documentation
  test [--quick | --integration | --all] [--no-skip] [-- FILTER…]
                            run the basic tests, which need only Rust, and end with a count; `--integration`
                            runs those with real servers instead, and installs what they need; `--all` runs both
                            and the long ones, with a new seed; a test that is named in FILTER runs in any case,
                            and gets what it needs unless `--quick` is given; `--no-skip` fails if a test cannot run
  bench [--pairs N] [--scale SHARE] [--binary PATH] [WORK…]
                            build as for the packages and print the table of speeds; all works by default:
                            idle, array, latency; submit, durable, crowd, chain, noop, history,
                            shapes, queued (of scale: 0.01 of each count is a rehearsal);
                            a binary at PATH needs the feature `noop-workers` for some of them
  chaos [--minutes N] [--seed S]
                            six nodes in network namespaces, killed, cut off, paused and restarted;
                            10 minutes and a seed of the moment unless told otherwise; needs root
  fleet [--short] [--seed S] [--debian 12|13] [--from COMMIT] [--keep] [EVENT[:busy][@MACHINE]…]
                            five machines with systemd and the Debian package, restarted, upgraded, moved and
                            cloned; each event idle and busy, or once with `--short`, or those that are named;
                            `--from` installs an older release first; `--keep` leaves the machines running;
                            `--binary PATH` and `--from-binary PATH` take the place of builds; needs root
  mutants [--seeds N] [NAME…]
                            break a rule at a time and have the simulation find it
  package [--profile NAME] [--out DIR] [binary] [archive] [deb] [image] [wheels]
                            what people install, into `target/package`; the image needs a Docker Engine
  release                   all of that and the site, each file tried, with checksums, into `target/release-files`;
                            needs root and a Docker Engine
  site [--out DIR]          the manual as a web site, with its links checked, into `target/site`
  soak [--minutes N] [--disk-mib N] [--slow N] [--binary PATH]
                            work, kill and look for 30 minutes on a small disk of 512 MiB, and judge;
                            `--binary` builds nothing; for a debug build, `--slow 10` makes pauses ten times as long
  upgrade [COMMIT]          upgrade a cluster of an older version under work, a node at a time, and back;
                            from the first release unless another commit is named
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let rest = args.get(1..).unwrap_or_default();
    let done = match args.first().map(String::as_str) {
        Some("tidy") => tidy::run(),
        Some("test") => test::run(rest),
        Some("bench") => bench::run(rest),
        Some("package") => package::run(rest),
        Some("release") => release::run(rest),
        Some("site") => site::run(rest),
        Some("soak") => soak::run(rest),
        Some("chaos") => chaos::run(rest),
        Some("fleet") => fleet::run(rest),
        Some("upgrade") => upgrade::run(rest),
        Some("mutants") => mutants::run(rest),
        Some("__bare-spawn") => bench::bare_spawn_child(rest),
        Some("help" | "-h" | "--help") => {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

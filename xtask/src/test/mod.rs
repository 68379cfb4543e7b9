//! Runs all tests of the workspace and prints a summary.
//!
//! This only needs cargo, so it works in a fresh clone and for any user. What else the tests need is installed, below
//! the target directory if possible, and a test that still lacks something is skipped by name.

mod lanes;
mod summary;
mod targets;

use std::io::{BufRead as _, BufReader, PipeReader};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::tools;

/// How long to wait for remaining output after cargo has exited.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether cargo has exited while there is no output.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Builds the binary, runs the tests that match `args`, and prints a summary.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let Options { extent, may_skip, filter } = Options::parse(args)?;
    let is_by_name = !targets::names(filter).is_empty();
    let builds = targets::builds(&crate::workspace::metadata(&["--no-deps"])?, filter);
    let binaries = std::thread::scope(|scope| {
        if !is_by_name && extent != Extent::Quick {
            scope.spawn(|| tools::install(&tools::all(extent == Extent::All)));
        }
        // This builds the binary as well, so tests never start an old one.
        builds.iter().map(|selection| lanes::build(selection)).collect::<Result<Vec<_>>>()
    })?;
    let binaries = binaries.concat();
    // A test that is asked for by name runs in any case.
    let chosen = if is_by_name { Extent::All } else { extent };
    let mut summary = lanes::run(&binaries, filter, chosen)?;
    // Such tests say what they lack, one thing at a time.
    while is_by_name && extent != Extent::Quick && tools::install(&summary.lacked())? {
        println!("\nrunning the tests again, with what they have lacked");
        summary = lanes::run(&binaries, filter, chosen)?;
    }
    lanes::say_what_is_left_out(chosen);
    let skips_fail = !may_skip && summary.has_skipped();
    if skips_fail {
        println!(
            "\nerror: with `--no-skip` every test has to run: give the skipped ones what they need"
        );
    }
    print!("{summary}");
    Ok(if summary.is_good() && !skips_fail { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The arguments of `cargo xtask test`.
#[derive(Debug, PartialEq, Eq)]
struct Options<'a> {
    extent: Extent,
    may_skip: bool,
    filter: &'a [String],
}

impl Options<'_> {
    fn parse(args: &[String]) -> Result<Options<'_>> {
        let mut options = Options { extent: Extent::Usual, may_skip: true, filter: &[] };
        for (at, arg) in args.iter().enumerate() {
            match arg.as_str() {
                "--all" | "--quick" if options.extent != Extent::Usual => {
                    bail!("give one of `--quick` and `--all`, once")
                }
                "--all" => options.extent = Extent::All,
                "--quick" => options.extent = Extent::Quick,
                "--no-skip" => options.may_skip = false,
                "--" => return Ok(Options { filter: &args[at + 1..], ..options }),
                _ => bail!("`{arg}` is not understood: a filter stands behind `--`"),
            }
        }
        Ok(options)
    }
}

/// Which tests run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Extent {
    /// Those for every commit.
    Quick,
    /// All but those that take minutes each.
    Usual,
    All,
}

/// Runs a command and passes on each line of its output.
fn run_streamed(mut command: Command, each: impl FnMut(&str)) -> Result<ExitStatus> {
    // One pipe for both streams keeps messages next to the test they belong to.
    let (reader, writer) = std::io::pipe().context("making a pipe for the tests' output")?;
    command.stdout(writer.try_clone().context("sharing the pipe")?).stderr(writer);
    let mut child = command.spawn().context("starting it")?;
    // `command` holds the writing ends of the pipe, which would never be closed.
    drop(command);
    stream(&mut child, reader, DRAIN_TIMEOUT, each)
}

/// Passes on each line until cargo has exited and the pipe is empty.
///
/// The wait for the end of the pipe is limited, because a process left behind by a test may hold it open.
fn stream(
    child: &mut Child,
    reader: PipeReader,
    drain: Duration,
    mut each: impl FnMut(&str),
) -> Result<ExitStatus> {
    let lines = read_in_background(reader);
    let mut ended = None;
    loop {
        match lines.recv_timeout(if ended.is_some() { drain } else { POLL_INTERVAL }) {
            Ok(line) => each(&line),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) if ended.is_some() => {
                eprintln!(
                    "warning: a process that the tests left behind still holds their output open"
                );
                break;
            }
            Err(RecvTimeoutError::Timeout) => {
                ended = child.try_wait().context("waiting for the tests")?
            }
        }
    }
    match ended {
        Some(status) => Ok(status),
        None => child.wait().context("waiting for the tests"),
    }
}

/// Reads lines on a thread, which ends with the pipe or with this process.
fn read_in_background(reader: PipeReader) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            if sender.send(String::from_utf8_lossy(&line).into_owned()).is_err() {
                break;
            }
        }
    });
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_millis(50);

    #[test]
    fn a_filter_follows_two_dashes() {
        let args = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        assert_eq!(
            Options::parse(&[]).unwrap(),
            Options { extent: Extent::Usual, may_skip: true, filter: &[] }
        );
        let all = args(&["--no-skip", "--all", "--", "name"]);
        assert_eq!(
            Options::parse(&all).unwrap(),
            Options { extent: Extent::All, may_skip: false, filter: &all[3..] }
        );
        assert!(Options::parse(&args(&["name"])).is_err());
    }

    #[test]
    fn all_lines_arrive_even_if_the_pipe_stays_open() {
        let (reader, writer) = std::io::pipe().unwrap();
        let held = writer.try_clone().unwrap();
        let mut command = std::process::Command::new("sh");
        command.args(["-c", "echo one; echo two; exit 3"]).stdout(writer);
        let mut child = command.spawn().unwrap();
        let mut seen = Vec::new();
        let status = stream(&mut child, reader, SHORT, |line| seen.push(line.to_owned())).unwrap();
        drop(held);
        assert_eq!((seen, status.code()), (vec!["one".to_owned(), "two".to_owned()], Some(3)));
    }
}

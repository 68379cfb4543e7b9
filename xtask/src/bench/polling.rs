//! The latency of a short task while another owner polls a list from many connections.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::{Context as _, Result, ensure};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;
use crate::node::Node;

/// The finished runs in the history.
const RUNS: u64 = 5_000;
const CONNECTIONS: usize = 200;
const LIST: &str = "/v1/runs?all=true&limit=1000";
/// The runs that are timed in each round.
const SAMPLES: usize = 30;
const SLOWDOWN_MAX: f64 = 3.0;

/// Fills the history, then measures alternately with and without the connections.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let node = harness.node("polling", &[])?;
    let runs = harness.scaled(RUNS).to_string();
    node.load(&["submit", "--clients", "64", "--jobs", &runs])?;
    node.load(&["drain"])?;
    let token = node.ask(&[
        "token",
        "create",
        "ann",
        "--role",
        "submitter",
        "--run-as=@node",
        "--owner",
        "ann",
    ])?;

    let mut quiet = Vec::new();
    let mut polled = Vec::new();
    for _ in 0..harness.pairs {
        quiet.push(run_seconds(&node)?);
        polled.push(run_seconds_while_polled(&node, token.trim())?);
    }
    harness.end(node)?;

    let ratio = pairs::ratio(&polled, &quiet);
    let least = 1.0 / SLOWDOWN_MAX;
    let work = format!("run -- /bin/true beside {CONNECTIONS} polling connections");
    let row = Row::new(work, pairs::show(pairs::median(&polled)))
        .beside(format!("{} (without them)", pairs::show(pairs::median(&quiet))))
        .target(format!("at least {least:.2}"), harness.verdict(ratio >= least));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}

/// The median time of a short run.
fn run_seconds(node: &Node) -> Result<f64> {
    let run = Contender::new("run", || node.run(&["run", "--", "/bin/true"]));
    Ok(pairs::median(&pairs::in_turn(SAMPLES, &mut [run])?[0]))
}

fn run_seconds_while_polled(node: &Node, token: &str) -> Result<f64> {
    let api = node.api();
    let request =
        &format!("GET {LIST} HTTP/1.1\r\nhost: {api}\r\nauthorization: Bearer {token}\r\n\r\n");
    let mut streams = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut stream = TcpStream::connect(api).context("connecting to the node")?;
        stream.write_all(request.as_bytes())?;
        streams.push(stream);
    }

    let is_done = &AtomicBool::new(false);
    thread::scope(|scope| {
        let mut pollers = Vec::new();
        for stream in &streams {
            pollers.push(scope.spawn(move || keep_polling(stream, request, is_done)));
        }
        let seconds = run_seconds(node);
        is_done.store(true, Ordering::Relaxed);
        for poller in pollers {
            poller.join().expect("a poller does not panic")?;
        }
        seconds
    })
}

/// Repeats the request as soon as it is answered, even after a refusal, as a careless script does.
fn keep_polling(mut stream: &TcpStream, request: &str, is_done: &AtomicBool) -> Result<()> {
    let mut responses = BufReader::new(stream);
    loop {
        skip_response(&mut responses)?;
        if is_done.load(Ordering::Relaxed) {
            return Ok(());
        }
        stream.write_all(request.as_bytes())?;
    }
}

fn skip_response(responses: &mut BufReader<&TcpStream>) -> Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(responses.read_line(&mut head)? > 0, "the node has closed a connection");
    }
    ensure!(matches!(head.split(' ').nth(1), Some("200" | "429")), "the node has answered: {head}");

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length: u64 = length.context("a response has no length")?.parse()?;
    io::copy(&mut responses.take(length), &mut io::sink())?;
    Ok(())
}

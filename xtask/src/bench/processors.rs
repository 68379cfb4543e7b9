//! What the cluster adds to a job on a processor, and what idle processors cost.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::harness::Harness;
use super::http;
use super::pairs::{self, Contender};
use super::table::Row;
use crate::node::Node;
use crate::{proc, workspace};

const BASE: &str = "/cgi-bin/processor";
const JOBS: usize = 50;
const ADDED_SECONDS_MAX: f64 = 0.050;
const IDLE: u64 = 1_000;
/// Long enough for each idle processor to be asked twice.
const WATCH: Duration = Duration::from_secs(60);
const CORE_PERCENT_MAX: f64 = 5.0;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["busybox"])?;
    let dir = harness.directory.join("processor");
    fs::create_dir_all(dir.join("www/cgi-bin"))?;
    fs::copy(
        workspace::root().join("contrib/processor/processor"),
        dir.join(format!("www{BASE}")),
    )?;
    fs::write(dir.join("token"), "")?;
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let mut httpd = Command::new("busybox");
    httpd.args(["httpd", "-f", "-h", "www", "-p", &address.to_string()]);
    let mut httpd =
        httpd.current_dir(&dir).env("PROCESSOR_DIR", &dir).spawn().context("starting busybox")?;
    let rows = harness.node("processors", &[]).and_then(|node| {
        let rows = vec![job(&node, address)?, idle(harness, &node, address)?];
        harness.end(node).map(|()| rows)
    });
    httpd.kill()?;
    httpd.wait()?;
    rows
}

fn add(node: &Node, address: SocketAddr, number: u64) -> Result<String> {
    let (url, name) = (format!("http://{address}{BASE}"), format!("n{number}"));
    node.ask(&["node", "add", &url, "--name", &name])
}

fn job(node: &Node, address: SocketAddr) -> Result<Row> {
    add(node, address, 1)?;
    let call = |request: &str, body: &str| http::call(TcpStream::connect(address)?, request, body);
    let mut id = 0;
    let bare = || {
        id += 1;
        let job = format!(r#"{{"request_id": "{id}", "commands": [{{"exec": ["true"]}}]}}"#);
        call(&format!("POST {BASE}/job/new"), &job)?;
        while !call(&format!("GET {BASE}/job/{id}/status"), "")?.contains("stopped") {}
        Ok(())
    };
    let ours = || node.run(&["run", "--on", "n1", "--", "true"]);
    let seconds = pairs::in_turn(
        JOBS,
        &mut [Contender::new("windlass", ours), Contender::new("bare", bare)],
    )?;
    let [ours, bare] = [0, 1].map(|at| pairs::median(&seconds[at]));
    Ok(Row::new("windlass run on a busybox processor", pairs::show(ours))
        .beside(format!("{} (its requests alone)", pairs::show(bare)))
        .target("at most 50 ms more", Some(ours - bare <= ADDED_SECONDS_MAX)))
}

fn idle(harness: &Harness, node: &Node, address: SocketAddr) -> Result<Row> {
    let count = harness.scaled(IDLE);
    (2..=count).try_for_each(|number| add(node, address, number).map(drop))?;
    let before = proc::cpu_seconds(&node.pids())?;
    std::thread::sleep(WATCH);
    let percent = (proc::cpu_seconds(&node.pids())? - before) / WATCH.as_secs_f64() * 100.0;
    Ok(Row::new(format!("{count} idle processors"), format!("{percent:.2} % of a core"))
        .target("under 5 %", harness.verdict(percent < CORE_PERCENT_MAX)))
}

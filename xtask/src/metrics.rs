//! Reads the metrics of the node, for what the kernel cannot tell.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::node::Node;

const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The answer to `GET /metrics`.
#[derive(Default)]
pub(crate) struct Metrics(String);

impl Metrics {
    pub(crate) fn of(node: &Node) -> Result<Metrics> {
        let token = fs::read_to_string(node.data().join("token")).context("reading the token")?;
        let (host, token, mut answer) = (node.api(), token.trim(), String::new());
        let mut ask = || {
            let mut stream = TcpStream::connect(host)?;
            stream.set_read_timeout(Some(ANSWER_MAX))?;
            // With version 1.0 the answer has no chunks, and ends with the connection.
            let headers = format!("host: {host}\r\nauthorization: Bearer {token}\r\n");
            stream.write_all(format!("GET /metrics HTTP/1.0\r\n{headers}\r\n").as_bytes())?;
            stream.read_to_string(&mut answer)
        };
        ask().context("asking for the metrics")?;
        Ok(Metrics(answer))
    }

    /// The value of a metric without labels; `name` is what follows `windlass_`.
    pub(crate) fn get(&self, name: &str) -> Option<f64> {
        let start = format!("windlass_{name} ");
        self.0.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_found_by_its_whole_name() {
        let metrics =
            Metrics("# HELP windlass_runs 9\nwindlass_runs_bytes 7\nwindlass_runs 2\n".into());
        assert_eq!([metrics.get("runs"), metrics.get("run")], [Some(2.0), None]);
    }
}

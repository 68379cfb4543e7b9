//! A receiver of webhooks.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(30);

/// A server for webhooks. Each request waits until the test chooses its status.
pub(crate) struct Hook {
    pub(crate) url: String,
    pub(crate) requests: Receiver<Request>,
}

pub(crate) struct Request {
    pub(super) headers: BTreeMap<String, String>,
    pub(crate) body: Value,
    pub(crate) status: Sender<u16>,
}

impl Hook {
    pub(crate) fn new() -> Hook {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hook", listener.local_addr().unwrap());
        let (sender, requests) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = BufReader::new(stream.unwrap());
                let lines = stream.by_ref().lines().map(Result::unwrap).skip(1);
                let header =
                    |line: String| line.split_once(": ").map(|(a, b)| (a.into(), b.into()));
                let headers: BTreeMap<String, String> = lines.map_while(header).collect();
                let mut body = vec![0; headers["content-length"].parse().unwrap()];
                stream.read_exact(&mut body).unwrap();
                let text = String::from_utf8(body).unwrap();
                let (body, (status, chosen)) =
                    (text.parse().unwrap_or(Value::String(text)), channel());
                let _ = sender.send(Request { headers, body, status });
                if let Ok(status) = chosen.recv() {
                    let _ = write!(
                        stream.get_mut(),
                        "HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n"
                    );
                }
            }
        });
        Hook { url, requests }
    }

    pub(super) fn next(&self) -> Request {
        self.requests.recv_timeout(PATIENCE).unwrap()
    }

    pub(super) fn answer(&self, status: u16) -> Request {
        let request = self.next();
        request.status.send(status).unwrap();
        request
    }
}

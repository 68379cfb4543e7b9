//! Processors that lose answers, are slow, refuse or lie.

use std::io::{BufRead, BufReader, Read, Write};
use std::sync::{Arc, Mutex};

use super::*;

const GOOD: &str = r#"200 {"state": "stopped", "status": "good"}"#;
const RUNNING: &str = r#"200 {"state": "running"}"#;
const UNKNOWN: &str = "404 {}";
/// The connection is closed without an answer.
const LOST: &str = "";

/// The requests so far, each as its last word and its body.
type Requests = Arc<Mutex<Vec<(String, String)>>>;

/// A cluster whose node `n1` answers by the last word of a request and the words of those before it.
fn cluster(answer: impl Fn(&str, &[&str]) -> &'static str + Send + 'static) -> (Node, Requests) {
    let (listener, requests) = (TcpListener::bind("127.0.0.1:0").unwrap(), Requests::default());
    let (address, seen) = (listener.local_addr().unwrap(), requests.clone());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<String> = stream
                .by_ref()
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let Some(length) =
                head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok())
            else {
                continue;
            };
            let mut body = String::new();
            let _ = stream.by_ref().take(length).read_to_string(&mut body);
            let path = head[0].split([' ', '?']).nth(1).unwrap();
            let (word, mut seen) = (path.rsplit('/').next().unwrap(), seen.lock().unwrap());
            let answer = match word {
                _ if path.contains("/probe/") => UNKNOWN,
                "log" => "200 ",
                _ => {
                    let answer = answer(
                        word,
                        &seen.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>(),
                    );
                    seen.push((word.to_owned(), body));
                    answer
                }
            };
            if let Some((status, body)) = answer.split_once(' ') {
                let _ = write!(
                    stream.get_mut(),
                    "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
            }
        }
    });
    let node = Home::new().up();
    done(line(&node, &format!("node add http://{address} --name n1")));
    (node, requests)
}

fn bodies_of_new(requests: &Requests) -> Vec<String> {
    requests
        .lock()
        .unwrap()
        .iter()
        .filter(|(word, _)| word == "new")
        .map(|(_, body)| body.clone())
        .collect()
}

#[test]
fn a_request_without_an_answer_is_repeated_as_it_was_even_by_the_next_daemon() {
    let is_up = Arc::new(Mutex::new(false));
    let answers = is_up.clone();
    let (node, requests) = cluster(move |_, before| match *answers.lock().unwrap() {
        true => GOOD,
        false => [LOST, "502 ", "404 <html>"][before.len() % 3],
    });
    done(sh(&node, "-d", "true"));
    until(|| (bodies_of_new(&requests).len() > 3).then_some(()));
    let home = node.crash();
    *is_up.lock().unwrap() = true;
    let node = home.up();
    done(line(&node, "wait 1"));
    let sent = bodies_of_new(&requests);
    assert!(sent.iter().all(|body| *body == sent[0]) && attempts(&node).len() == 1, "{sent:?}");
}

#[test]
fn a_refusal_counts_only_if_the_job_is_unknown() {
    let (node, _) = cluster(|word, _| if word == "new" { "503 " } else { GOOD });
    done(sh(&node, "", "true"));
    assert_eq!(attempts(&node).len(), 1, "a proxy has refused what it had passed on");

    let (node, requests) =
        cluster(
            |word, _| if word == "new" { r#"422 {"message": "no \u001bcurl"}"# } else { UNKNOWN },
        );
    let ran = sh(&node, "", "true");
    assert!(
        ran.0.status.code() == Some(125) && ran.to_string().contains("status 422: no  curl"),
        "{ran}"
    );
    assert_eq!(requests.lock().unwrap().last().unwrap().0, "kill", "the id is used up");
}

#[test]
fn a_job_that_is_forgotten_is_lost_and_nonsense_is_no_answer() {
    let (node, _) = cluster(|word, before| match (word, before.len()) {
        ("status", 1) => RUNNING,
        ("status", 2) => r#"200 {"state": "finished"}"#,
        ("status", 3) => "404 <html>",
        ("status", 4) => RUNNING,
        ("status", 5) => UNKNOWN,
        _ => r#"200 {"state": "stopped", "status": "error", "exit_code": 0, "log_bytes": 2048}"#,
    });
    let ran = sh(&node, "", "true");
    assert_eq!(
        attempts(&node).iter().map(|attempt| attempt["state"].clone()).collect::<Vec<_>>(),
        ["lost", "failed"]
    );
    assert!(
        ran.0.status.code() == Some(1) && ran.to_string().contains("2 KiB of output missing here"),
        "{ran}"
    );
}

#[test]
fn a_cancel_ends_an_attempt_only_when_its_processor_says_so() {
    let (node, requests) = cluster(|word, before| {
        match (word, before.iter().filter(|word| **word == "kill").count()) {
            ("kill", 0) => LOST,
            ("status", 2) if before.ends_with(&["status"; 5]) => {
                r#"200 {"state": "stopped", "status": "error", "exit_code": 143}"#
            }
            _ => RUNNING,
        }
    });
    done(sh(&node, "-d", "true"));
    until_state(&node, "running");
    done(line(&node, "cancel 1"));
    assert_eq!(line(&node, "wait 1").0.status.code(), Some(143));
    assert_eq!(requests.lock().unwrap().iter().filter(|(word, _)| word == "kill").count(), 2);
}

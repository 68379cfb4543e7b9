//! A worker behind NAT, which other nodes cannot connect to. Everything goes through one connection that the worker
//! opens, and it switches to another control node if that one dies.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use checker::{Call, TaskLog};
use serde_json::json;
use testkit::find;

use crate::machine::{LEASE, Machine, PEER_PORT};
use crate::network::Network;

/// Prints a word, and the next ones when files appear, so that each is read while the task runs.
const SCRIPT: &str = r#"
printf '%s %s %s\n' start "$WINDLASS_ATTEMPT" "$WINDLASS_FENCE" >>"$GROUND/notes"
for word in one two three; do
    echo $word
    while [ ! -e "$GROUND/$word" ]; do sleep 0.05; done
done
printf '%s %s %s\n' end "$WINDLASS_ATTEMPT" "$WINDLASS_FENCE" >>"$GROUND/notes"
exit 7
"#;
/// Live output arrives sooner, even on a busy machine.
const WORD_TIMEOUT: Duration = Duration::from_secs(60);
const AT_ONCE: Duration = Duration::from_secs(1);

#[test]
fn a_worker_behind_nat_streams_output_and_survives_its_control_node() {
    let task_log = TaskLog::new();
    let network = Network::new();
    let machine =
        |name, number| Machine::new(name, network.host(number), "control", task_log.path());
    let controls = [machine("c1", 1), machine("c2", 2), machine("c3", 3)];
    let worker = Machine::new("w", network.host_behind_nat(11), "worker", task_log.path());
    let (first, others) = controls.split_first().unwrap();
    first.start_first();
    others.iter().chain([&worker]).for_each(|machine| machine.join(first));
    first.until_voters(3);
    assert_eq!(worker.ready()["peer"], "", "it has no peer listener");
    for control in &controls {
        let worker: SocketAddr = (worker.host.addr, PEER_PORT).into();
        let called = control.host.within(|| TcpStream::connect_timeout(&worker, AT_ONCE));
        assert!(called.is_err(), "{} gets in", control.name);
    }

    let task = json!({ "command": ["sh", "-c", SCRIPT], "env": { "GROUND": task_log.path() } });
    let job = json!({ "tasks": [task] });
    let run = Call::post("/v1/runs".to_owned(), &job).at(first).unwrap();
    let run = run.with(201).unwrap()["run"].to_string();
    let control_node = find(|| control_node(&worker));
    let (mut dies, live): (Vec<_>, Vec<_>) =
        controls.iter().partition(|control| control.host.addr == control_node);
    let readers: Vec<Reader> = live.iter().map(|control| Reader::follow(control, &run)).collect();
    for reader in &readers {
        assert_eq!(reader.next(), "one");
    }

    dies.pop().unwrap().kill();
    let killed = Instant::now();
    find(|| match self::control_node(&worker)? {
        other if other == control_node => {
            Err("it is still connected to the one that died".to_owned())
        }
        _ => Ok(()),
    });
    task_log.touch("one");
    for reader in &readers {
        assert_eq!(reader.next(), "two");
    }
    // By now the lease must have been renewed through the other node.
    find(|| match killed.elapsed() {
        passed if passed > LEASE * 2 => Ok(()),
        passed => Err(format!("only {passed:?} have passed")),
    });
    task_log.touch("two");
    for reader in &readers {
        assert_eq!(reader.next(), "three");
    }
    task_log.touch("three");
    for control in live {
        let wait = control.windlass(&["wait", &run]).output().unwrap();
        assert_eq!(wait.status.code(), Some(7), "{wait:?}");
        let logs = control.windlass(&["logs", "--raw", &run]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&logs.stdout), "one\ntwo\nthree\n");
    }
    let notes = std::fs::read_to_string(task_log.path().join("notes")).unwrap();
    let notes: Vec<&str> = notes.lines().collect();
    let [start, end] = notes[..] else { panic!("it ran once: {notes:?}") };
    assert_eq!(start.strip_prefix("start 1 "), end.strip_prefix("end 1 "));
}

#[test]
fn files_reach_a_worker_behind_nat_and_come_back() {
    let task_log = TaskLog::new();
    let (network, here) = (Network::new(), task_log.path());
    let control = Machine::new("c", network.host(1), "control", here);
    let worker = Machine::new("w", network.host_behind_nat(11), "worker", here);
    control.start_first();
    worker.join(&control);
    std::fs::write(here.join("word"), "hello").unwrap();
    let flags = "run --array 1-2 --upload word --get loud=back -- sh -c".split(' ');
    let script = "tr a-z A-Z < word > loud; echo $WINDLASS_INDEX $WINDLASS_NODE_NAME >> loud";
    let mut run = control.windlass(&flags.chain([script]).collect::<Vec<_>>());
    run.command.current_dir(here);
    let ran = run.output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    let back = |index| std::fs::read_to_string(here.join(format!("back/{index}/loud"))).unwrap();
    assert_eq!([back(1), back(2)], ["HELLO1 w\n", "HELLO2 w\n"]);
}

/// The control node that the worker is connected to.
fn control_node(worker: &Machine) -> Result<Ipv4Addr, String> {
    let table = worker.host.within(|| std::fs::read_to_string("/proc/thread-self/net/tcp"));
    let table = table.unwrap();
    let mut doors: Vec<Ipv4Addr> = table.lines().filter_map(established).collect();
    doors.dedup();
    match doors[..] {
        [control_node] => Ok(control_node),
        _ => Err(format!("it is connected to {doors:?}")),
    }
}

/// The remote address of an established connection to a node, from a line of `/proc/net/tcp`.
fn established(line: &str) -> Option<Ipv4Addr> {
    let mut words = line.split_whitespace().skip(2);
    let (addr, port) = words.next()?.split_once(':')?;
    let stands = words.next()? == "01" && u16::from_str_radix(port, 16) == Ok(PEER_PORT);
    // The kernel prints the address as a number in native byte order.
    let addr = u32::from_str_radix(addr, 16).ok()?;
    stands.then(|| Ipv4Addr::from(addr.to_ne_bytes()))
}

/// Follows the output of a run at a node.
struct Reader {
    child: Child,
    words: Receiver<String>,
}

impl Reader {
    fn follow(machine: &Machine, run: &str) -> Reader {
        let mut logs = machine.windlass(&["logs", "-f", "--raw", run]);
        logs.command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = logs.spawn().unwrap();
        let (sender, words) = channel();
        let stdout = child.stdout.take().unwrap();
        std::thread::spawn(move || {
            for word in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = sender.send(word);
            }
        });
        Reader { child, words }
    }

    fn next(&self) -> String {
        self.words.recv_timeout(WORD_TIMEOUT).expect("the next word arrives")
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

//! Clients that submit jobs during the storm. They switch between control nodes until a request is answered. A user who
//! runs commands works next to them.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use testkit::{Rng, pause};

use crate::client::{Answer, Call};
use crate::node::{Node, any};
use crate::user::{Seen, run_random_command};
use crate::work::{End, Work};

/// Even during the storm a request finds a responding node sooner: most disruptions last seconds, and the longest a bit more
/// than a lease.
const ANSWERED_TIMEOUT: Duration = Duration::from_secs(180);

/// An acknowledged run and its expected result.
#[derive(Clone, Debug)]
pub struct Accepted {
    pub(crate) run: u64,
    pub(crate) work: Work,
}

/// State shared by all clients.
pub struct Clients<'a, N> {
    /// The nodes that can be called.
    controls: Vec<&'a N>,
    log_dir: &'a Path,
    /// The random jobs that have been acknowledged.
    pub accepted: Mutex<Vec<Accepted>>,
    /// Requests without a response, or with a temporary error.
    pub unanswered: AtomicU64,
    stopped: AtomicBool,
}

impl<'a, N: Node> Clients<'a, N> {
    /// Clients that call all control nodes. Their tasks log to `log_dir`.
    pub fn new(nodes: &'a [N], log_dir: &'a Path) -> Clients<'a, N> {
        Clients::of(nodes.iter().filter(|node| node.is_control()).collect(), log_dir)
    }

    /// Clients that call only these nodes.
    pub fn of(controls: Vec<&'a N>, log_dir: &'a Path) -> Clients<'a, N> {
        Clients {
            controls,
            log_dir,
            accepted: Mutex::default(),
            unanswered: AtomicU64::new(0),
            stopped: AtomicBool::new(false),
        }
    }

    /// Submits jobs while `storm` runs. When this returns, every started submission has been acknowledged.
    pub fn during(&self, clients: usize, rng: &mut Rng, storm: impl FnOnce(&mut Rng)) {
        std::thread::scope(|scope| {
            // Set even if the storm panics, so that the test ends.
            let stopped = StopOnDrop(&self.stopped);
            for _ in 0..clients {
                let mut rng = rng.fork();
                scope.spawn(move || {
                    while !self.stopped.load(Ordering::Relaxed) {
                        self.submit(&mut rng);
                        pause(rng.ms(300, 1_500));
                    }
                });
            }
            let mut luck = rng.fork();
            scope.spawn(move || {
                let mut seen = Seen::default();
                while !self.stopped.load(Ordering::Relaxed) {
                    run_random_command(&self.controls, &mut luck, &mut seen);
                }
                println!("a person: {seen:?}");
                assert!(seen.ended > 0, "no command of the user has finished");
            });
            storm(rng);
            drop(stopped);
        });
    }

    /// Submits a random job, and cancels it if that is its end.
    pub fn submit(&self, rng: &mut Rng) {
        let work = Work::any(rng);
        let upload = |content| self.answer(&Call::upload("in", content), &[201], rng).json();
        let tree = work.upload.as_deref().map(upload).map(|uploaded| uploaded["tree"].clone());
        let job = work.job(self.log_dir, tree);
        let key = new_key(rng);
        let run = self.submit_until_acknowledged(&job, &key, rng);
        self.accepted.lock().unwrap().push(Accepted { run, work: work.clone() });
        if rng.from(0, 4) == 0 {
            assert_eq!(
                self.submit_until_acknowledged(&job, &key, rng),
                run,
                "the same key is the same run"
            );
        }
        if work.end == End::Canceled {
            pause(rng.ms(0, 3_000));
            let reason = json!({ "reason": "the storm wants it" });
            let cancel = Call::post(format!("/v1/runs/{run}/cancel"), &reason);
            self.answer(&cancel, &[200], rng);
        }
        self.check_one(rng);
    }

    /// Submits a job that runs on this node until [`TaskLog::release`](crate::TaskLog::release), and returns its run.
    pub fn submit_waiting(&self, node: &str, rng: &mut Rng) -> u64 {
        let work = Work::waiting_on(node);
        let run = self.submit_until_acknowledged(&work.job(self.log_dir, None), &new_key(rng), rng);
        self.accepted.lock().unwrap().push(Accepted { run, work });
        run
    }

    /// Submits a job with an idempotency key, and returns its run.
    pub fn submit_until_acknowledged(&self, job: &Value, key: &str, rng: &mut Rng) -> u64 {
        let submit = Call::post("/v1/runs".to_owned(), job).key(key);
        // Created now, or by an earlier attempt whose response got lost.
        self.answer(&submit, &[200, 201], rng).json()["run"].as_u64().unwrap()
    }

    /// Checks an acknowledged run, which must exist.
    fn check_one(&self, rng: &mut Rng) {
        let run = {
            let accepted = self.accepted.lock().unwrap();
            accepted[rng.from(0, accepted.len() as u64) as usize].run
        };
        let shown = self.answer(&Call::get(format!("/v1/runs/{run}")), &[200], rng).json();
        assert_eq!(shown["run"]["run"], run);
    }

    /// Calls one node after the other until one responds. A permanent error fails the test.
    pub fn answer(&self, call: &Call<'_>, wanted: &[u16], rng: &mut Rng) -> Answer {
        let begun = Instant::now();
        loop {
            let node = any(&self.controls, rng);
            let instead = match call.at(*node) {
                Ok(answer) if wanted.contains(&answer.status) => return answer,
                Ok(answer) if answer.is_transient() => answer.text(),
                Ok(answer) => panic!("{} rejects {call:?}: {}", node.name(), answer.text()),
                Err(why) => why,
            };
            self.unanswered.fetch_add(1, Ordering::Relaxed);
            let took = begun.elapsed();
            assert!(took < ANSWERED_TIMEOUT, "no response to {call:?} after {took:?}: {instead}");
            pause(rng.ms(20, 300));
        }
    }
}

fn new_key(rng: &mut Rng) -> String {
    format!("key-{}", rng.from(0, u64::MAX))
}

/// Sets a flag, also if a panic ends the scope.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

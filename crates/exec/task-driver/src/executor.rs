//! An executor inside of the daemon: adds the clock, the followers and the probe to its attempts.
//!
//! It needs nothing from the executor before it. It is given all attempts again, and the id of each
//! job follows from its attempt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backoff::Backoff;
use model::{Attempt, FaultKind, NodeCondition, NodeFault, NodeId, Resources, SupervisorId};
use proto::supervisor::{
    FromSupervisor, Greeting, Hello, ToSupervisor, to_supervisor::Kind as Request,
};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

use crate::attempts::{Adopted, Attempts, Now};
use crate::follower::News;
use crate::interface::Driver;

/// The pause between two probes while the service answers, and the pauses while it does not.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
const PROBES_WHILE_DOWN: Backoff = Backoff::ms(250, 5_000);
/// With this much unread news, followers wait. The executor never waits for a particular one, so that cannot deadlock.
const NEWS_MAX: usize = 4096;

/// A node whose tasks run elsewhere.
#[derive(Clone)]
pub struct Remote {
    /// Its id, which is also that of each of its executors: another would claim that its jobs are gone.
    pub node: NodeId,
    /// What calls its service.
    pub driver: Arc<dyn Driver>,
    /// The attempts that were placed there before.
    pub adopted: BTreeMap<Attempt, Adopted>,
}

/// Speaks the protocol in `supervisor.proto`, and has been greeted. Jobs go on when it is dropped.
pub struct Executor {
    attempts: Attempts,
    hello: Hello,
    calls: Option<Box<Calls>>,
}

/// The tasks that call the driver, and what they have found.
struct Calls {
    driver: Arc<dyn Driver>,
    /// A follower for each job, and the probe.
    tasks: JoinSet<()>,
    news: (mpsc::Sender<News>, mpsc::Receiver<News>),
    /// The attempts for which the service does not answer, and `None` if it does not answer the probe.
    silent: BTreeSet<Option<Attempt>>,
    /// The error with which the last silence began.
    silent_because: String,
    probe_now: Arc<Notify>,
}

impl Calls {
    fn fault(&self) -> Option<NodeFault> {
        if self.silent.is_empty() {
            return None;
        }
        let is_down = self.silent.contains(&None);
        let kind = if is_down { FaultKind::ServiceDown } else { FaultKind::JobUnanswered };
        Some(NodeFault::new(kind, self.silent_because.as_str()))
    }
}

impl Executor {
    /// An executor that has its attempts run through a driver.
    pub async fn remote(remote: Remote, capacity: Resources) -> Executor {
        let Remote { node, driver, adopted } = remote;
        let outage = driver.probe().await.err().map(|error| error.to_string());
        let mut calls = Box::new(Calls {
            driver: driver.clone(),
            tasks: JoinSet::new(),
            news: mpsc::channel(NEWS_MAX),
            silent: outage.iter().map(|_| None).collect(),
            silent_because: outage.clone().unwrap_or_default(),
            probe_now: Arc::default(),
        });
        let now = calls.probe_now.clone();
        let news = calls.news.0.clone();
        let enforcement = driver.traits().enforcement;
        background::Essential.spawn_in(
            &mut calls.tasks,
            "driver probe",
            probe(driver, outage.is_none(), now, news),
        );
        let mut condition = NodeCondition::default();
        condition.update(calls.fault(), system::now_ms());
        let attempts = Attempts::remote(node, adopted, enforcement, condition);
        Executor::greeted(attempts, capacity, Some(calls))
    }

    /// An executor without a driver, for benchmarks. It refuses all tasks that have a process.
    pub fn noop(id: SupervisorId, capacity: Resources) -> Executor {
        Executor::greeted(Attempts::new(id), capacity, None)
    }

    fn greeted(mut attempts: Attempts, capacity: Resources, calls: Option<Box<Calls>>) -> Executor {
        let greeting =
            Greeting { version: proto::SUPERVISOR_VERSION, capacity: Some(capacity.into()) };
        attempts.handle(now(), ToSupervisor { kind: Some(Request::Greeting(greeting)) });
        attempts.out.clear();
        Executor { hello: attempts.hello(), attempts, calls }
    }

    /// The answer to the first greeting.
    pub fn hello(&self) -> &Hello {
        &self.hello
    }

    /// Carries out requests. Must be called within a runtime.
    pub fn send(&mut self, messages: Vec<ToSupervisor>) {
        let now = now();
        for message in messages {
            self.attempts.handle(now, message);
        }
        self.start_followers();
    }

    /// The next message that is ready.
    pub fn try_receive(&mut self) -> Option<FromSupervisor> {
        self.attempts.out.pop_front()
    }

    /// Waits for the next message; `None` once it has shut down. It is cancel safe.
    pub async fn receive(&mut self) -> Option<FromSupervisor> {
        while self.attempts.out.is_empty() && !self.attempts.may_exit() {
            // Benchmarks measure how much memory the node keeps.
            self.attempts.out.shrink_to_fit();
            let lease_ends_ms = self.attempts.lease_ends_ms();
            let crowded_until_ms = self.attempts.crowded_until_ms();
            tokio::select! {
                () = until(crowded_until_ms) => self.attempts.end_crowding(),
                news = next_news(&mut self.calls) => self.learn(news),
                () = until(lease_ends_ms) => self.attempts.enforce_lease(now()),
            }
        }
        self.try_receive()
    }

    fn start_followers(&mut self) {
        let Some(calls) = &mut self.calls else { return };
        while calls.tasks.try_join_next().is_some() {}
        for follower in self.attempts.followers.drain(..) {
            background::Essential.spawn_in(
                &mut calls.tasks,
                "job follower",
                follower.run(calls.driver.clone(), calls.news.0.clone()),
            );
        }
    }

    fn learn(&mut self, news: News) {
        let Some(calls) = &mut self.calls else { return };
        match news {
            News::Started(attempt, started_us) => self.attempts.started(attempt, started_us),
            News::Full(attempt, why) => self.attempts.crowded(now(), attempt, why),
            News::Answer(of, answer) => {
                match answer {
                    Ok(()) => {
                        calls.silent.remove(&of);
                    }
                    Err(why) => {
                        if calls.silent.is_empty() {
                            calls.silent_because = why;
                        }
                        calls.silent.insert(of);
                    }
                }
                self.attempts.set_silence(now(), calls.fault());
            }
            News::Ended(attempt, outcome) => {
                // It stays silent until the probe says otherwise.
                if calls.silent.remove(&Some(attempt)) {
                    calls.silent.insert(None);
                    calls.probe_now.notify_one();
                    self.attempts.set_silence(now(), calls.fault());
                }
                self.attempts.ended(now(), attempt, *outcome);
                self.start_followers();
            }
        }
    }
}

async fn next_news(calls: &mut Option<Box<Calls>>) -> News {
    let Some(calls) = calls else { return std::future::pending().await };
    calls.news.1.recv().await.expect("the executor keeps a sender")
}

/// Waits for a time since boot.
async fn until(steady_ms: Option<u64>) {
    let Some(steady_ms) = steady_ms else { return std::future::pending().await };
    tokio::time::sleep(Duration::from_millis(steady_ms.saturating_sub(now().steady_ms))).await;
}

fn now() -> Now {
    let boot = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let steady_ms = boot.tv_sec.unsigned_abs() * 1000 + boot.tv_nsec.unsigned_abs() / 1_000_000;
    Now { unix_us: system::now_us(), steady_ms }
}

async fn probe(driver: Arc<dyn Driver>, is_up: bool, now: Arc<Notify>, news: mpsc::Sender<News>) {
    let mut while_down = PROBES_WHILE_DOWN;
    let mut pause = if is_up { PROBE_INTERVAL } else { while_down.failed() };
    loop {
        let was_called = tokio::time::timeout(pause, now.notified()).await.is_ok();
        let answer = driver.probe().await.map_err(|error| error.to_string());
        if was_called || answer.is_ok() {
            while_down.reset();
        }
        pause = if answer.is_ok() { PROBE_INTERVAL } else { while_down.failed() };
        let _ = news.send(News::Answer(None, answer)).await;
    }
}

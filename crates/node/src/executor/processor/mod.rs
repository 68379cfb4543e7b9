//! An executor that has a processor run its attempts. It is a part of its connection, and ends with it.
//!
//! The id of a job follows from its attempt, and a processor starts each id once. So an executor needs nothing from the
//! one before it: it is given all attempts again, and asks for each. It keeps no lease, since a processor goes on
//! whatever becomes of the cluster.

mod endpoint;
mod job;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use endpoint::Endpoint;
use job::{Knowledge, News, Request};
use model::slots::Slots;
use model::{Attempt, Element, Ending, NotStarted, Outcome, Resources, RunId, StopCause};
use proto::supervisor::{
    Condition, Ended, FromSupervisor, Hello, Start, Started, ToSupervisor,
    from_supervisor::Kind as Event, to_supervisor::Kind as Order,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::{Connection, Connector};
use crate::traces::now_us;

/// How often a processor is asked whether it is there: if it was, and at first if it was not.
const PROBE_INTERVAL: (Duration, Duration) = (Duration::from_secs(30), Duration::from_millis(250));

/// Starts the executor for a processor.
pub(crate) struct ProcessorConnector {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) capacity: Resources,
    /// The attempts that were placed there before, each with its start or 0.
    pub(crate) adopted: BTreeMap<Attempt, u64>,
}

pub(crate) struct ProcessorConnection {
    hello: Hello,
    endpoint: Arc<Endpoint>,
    adopted: BTreeMap<Attempt, u64>,
    slots: Slots,
    waiting: BTreeMap<Attempt, Request>,
    /// The attempts that are followed, each with the way to stop it.
    followed: BTreeMap<Attempt, watch::Sender<Option<StopCause>>>,
    /// The attempts for which the processor does not answer, and `None` if it does not answer the probe.
    silent: BTreeSet<Option<Attempt>>,
    probe_now: Arc<tokio::sync::Notify>,
    tasks: JoinSet<()>,
    news: (mpsc::UnboundedSender<News>, mpsc::UnboundedReceiver<News>),
    out: VecDeque<Event>,
}

impl Connector for ProcessorConnector {
    type Connection = ProcessorConnection;

    async fn connect(&mut self) -> Result<ProcessorConnection, String> {
        let degraded = self.endpoint.probe().await.err().unwrap_or_default();
        let mut connection = ProcessorConnection {
            silent: (!degraded.is_empty()).then_some(None).into_iter().collect(),
            hello: Hello {
                version: proto::SUPERVISOR_VERSION,
                level: proto::SUPERVISOR_LEVEL,
                supervisor_id: self.endpoint.node.to_bytes(),
                containment: "weak".to_owned(),
                degraded,
                ..Hello::default()
            },
            endpoint: self.endpoint.clone(),
            adopted: self.adopted.clone(),
            slots: Slots::new(self.capacity),
            waiting: BTreeMap::new(),
            followed: BTreeMap::new(),
            probe_now: Arc::default(),
            tasks: JoinSet::new(),
            news: mpsc::unbounded_channel(),
            out: VecDeque::new(),
        };
        let (is_up, news) = (connection.silent.is_empty(), connection.news.0.clone());
        connection.tasks.spawn(probe(
            self.endpoint.clone(),
            is_up,
            connection.probe_now.clone(),
            news,
        ));
        Ok(connection)
    }
}

async fn probe(
    endpoint: Arc<Endpoint>,
    is_up: bool,
    now: Arc<tokio::sync::Notify>,
    news: mpsc::UnboundedSender<News>,
) {
    let mut pause = if is_up { PROBE_INTERVAL.0 } else { PROBE_INTERVAL.1 };
    loop {
        let was_called = tokio::time::timeout(pause, now.notified()).await.is_ok();
        let answer = endpoint.probe().await;
        pause = match answer {
            Ok(()) => PROBE_INTERVAL.0,
            Err(_) if was_called || pause == PROBE_INTERVAL.0 => PROBE_INTERVAL.1,
            Err(_) => (pause * 2).min(PROBE_INTERVAL.0 / 6),
        };
        let _ = news.send(News::Answer(None, answer));
    }
}

impl ProcessorConnection {
    fn accept(&mut self, start: &Start) {
        let spec = start.spec.clone().unwrap_or_default();
        let wants = spec.resources.as_ref().map(Resources::from).unwrap_or_default();
        for (seq, item) in (start.seq..).zip(&start.items) {
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            let request = Request::new(self.endpoint.node, attempt, start, item.item.as_deref());
            match (self.adopted.remove(&attempt), request) {
                (None, Err(why)) => self.end(attempt, not_started(why, None)),
                (None, Ok(request)) => {
                    self.waiting.insert(attempt, request);
                    self.slots.enqueue(attempt, seq, spec.priority(), wants);
                }
                // It may be running there, so it is followed at once, whatever else waits.
                (Some(started_us), request) => {
                    self.slots.enqueue(attempt, seq, u32::MAX, wants);
                    let knowledge = if started_us > 0 {
                        Knowledge::Started(started_us)
                    } else {
                        Knowledge::MayExist
                    };
                    self.follow(
                        attempt,
                        request.unwrap_or_else(|why| {
                            Request::impossible(self.endpoint.node, attempt, why)
                        }),
                        knowledge,
                    );
                }
            }
        }
    }

    fn follow(&mut self, attempt: Attempt, request: Request, knowledge: Knowledge) {
        let (stop, stopped) = watch::channel(None);
        self.followed.insert(attempt, stop);
        let (endpoint, news) = (self.endpoint.clone(), self.news.0.clone());
        self.tasks.spawn(job::follow(endpoint, attempt, request, knowledge, stopped, news));
    }

    fn start_what_fits(&mut self) {
        while let Some(attempt) = self.slots.start_next() {
            if let Some(request) = self.waiting.remove(&attempt) {
                self.follow(attempt, request, Knowledge::Unsent);
            }
        }
    }

    fn withdraw(&mut self, attempt: Attempt, cause: StopCause) {
        if self.waiting.remove(&attempt).is_some() {
            self.end(attempt, not_started(NotStarted::Withdrawn, Some(cause)));
        }
    }

    fn end(&mut self, attempt: Attempt, outcome: Outcome) {
        self.slots.remove(attempt);
        self.followed.remove(&attempt);
        self.out.push_back(Event::Ended(Ended {
            attempt: Some(attempt.into()),
            outcome: Some(outcome.into()),
            urgent: true,
        }));
    }

    fn learn(&mut self, news: News) {
        match news {
            News::Started(attempt, started_us) => {
                self.out.push_back(Event::Started(Started {
                    attempt: Some(attempt.into()),
                    started_us,
                    pid: 0,
                }));
            }
            News::Answer(of, answer) => self.set_answer(of, answer),
            News::Ended(attempt, outcome) => {
                // It stays silent until the probe says otherwise.
                if self.silent.remove(&Some(attempt)) {
                    self.silent.insert(None);
                    self.probe_now.notify_one();
                }
                self.end(attempt, *outcome);
                self.start_what_fits();
            }
        }
    }

    fn set_answer(&mut self, of: Option<Attempt>, answer: Result<(), String>) {
        let was_silent = !self.silent.is_empty();
        match &answer {
            Ok(()) => self.silent.remove(&of),
            Err(_) => self.silent.insert(of),
        };
        if was_silent == self.silent.is_empty() {
            self.out.push_back(Event::Condition(Condition {
                degraded: answer.err().unwrap_or_default(),
            }));
        }
    }
}

fn not_started(why: NotStarted, stopped: Option<StopCause>) -> Outcome {
    Outcome { stopped, ended_us: now_us(), ..Outcome::from_ending(Ending::NotStarted(why)) }
}

impl Connection for ProcessorConnection {
    fn hello(&self) -> &Hello {
        &self.hello
    }

    async fn send(&mut self, messages: Vec<ToSupervisor>) -> io::Result<()> {
        for message in messages {
            match message.kind {
                Some(Order::Start(start)) => self.accept(&start),
                Some(Order::Stop(stop)) => {
                    let cause =
                        Option::<StopCause>::from(stop.cause()).unwrap_or(StopCause::Cancel);
                    for attempt in stop.attempts.into_iter().map(Attempt::from) {
                        self.withdraw(attempt, cause);
                        self.followed.get(&attempt).inspect(|stop| {
                            stop.send_modify(|first| _ = first.get_or_insert(cause))
                        });
                    }
                }
                Some(Order::Withdraw(withdraw)) => {
                    withdraw
                        .attempts
                        .into_iter()
                        .for_each(|attempt| self.withdraw(attempt.into(), StopCause::Drain));
                }
                Some(Order::Lease(lease)) => self.out.push_back(Event::Lease(lease)),
                Some(
                    Order::Greeting(_)
                    | Order::Forget(_)
                    | Order::Shutdown(_)
                    | Order::Staged(_)
                    | Order::Describe(_),
                )
                | None => {}
            }
        }
        self.start_what_fits();
        Ok(())
    }

    async fn receive(&mut self) -> io::Result<FromSupervisor> {
        loop {
            while self.tasks.try_join_next().is_some() {}
            if let Some(message) = self.try_receive()? {
                return Ok(message);
            }
            let news = self.news.1.recv().await.expect("the connection keeps a sender");
            self.learn(news);
        }
    }

    fn try_receive(&mut self) -> io::Result<Option<FromSupervisor>> {
        Ok(self.out.pop_front().map(|kind| FromSupervisor { kind: Some(kind) }))
    }
}

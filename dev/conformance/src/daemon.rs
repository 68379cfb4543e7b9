//! The daemon's end of a connection.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::ops::RangeInclusive;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use model::{Attempt, Outcome, TaskSpec};
use proto::SUPERVISOR_VERSION;
use proto::frame::{self, Decoder};
use proto::supervisor::{
    FromSupervisor, Hello, Lease, Started, ToSupervisor, from_supervisor::Kind as Event,
    to_supervisor::Kind as Request,
};

use crate::Executor;
use crate::requests::{attempt, greeting, start};

/// Longer than anything here takes on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(40);

pub(crate) struct Daemon {
    stream: UnixStream,
    decoder: Decoder<FromSupervisor>,
    /// Messages that no check has asked for yet.
    received: VecDeque<Event>,
}

/// How an attempt ended.
pub(crate) struct End {
    pub(crate) outcome: Outcome,
    pub(crate) urgent: bool,
}

/// The indices of the attempts that an executor holds.
pub(crate) fn held(hello: &Hello) -> Vec<u32> {
    let mut held: Vec<u32> = hello.held.iter().map(|attempt| attempt.index).collect();
    held.sort_unstable();
    held
}

impl Daemon {
    /// Connects without a greeting.
    pub(crate) fn connect(executor: &mut dyn Executor) -> Daemon {
        let stream = executor.connect();
        stream.set_nonblocking(false).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        Daemon { stream, decoder: Decoder::new(), received: VecDeque::new() }
    }

    /// Connects and greets the executor, which must answer with a hello before anything else.
    #[track_caller]
    pub(crate) fn greeted(executor: &mut dyn Executor, cpu_milli: u64) -> (Daemon, Hello) {
        let mut daemon = Daemon::connect(executor);
        daemon.send(greeting(SUPERVISOR_VERSION, cpu_milli));
        assert!(daemon.receive(), "it hangs up on a greeting");
        let Some(Event::Hello(hello)) = daemon.received.pop_front() else {
            panic!("its first message is no hello");
        };
        (daemon, hello)
    }

    /// Sends another greeting, which may change the capacity. Every request before it has been
    /// carried out when the answer arrives.
    #[track_caller]
    pub(crate) fn greet(&mut self, cpu_milli: u64) -> Hello {
        self.send(greeting(SUPERVISOR_VERSION, cpu_milli));
        self.hello()
    }

    /// Waits for the answer to a greeting.
    #[track_caller]
    pub(crate) fn hello(&mut self) -> Hello {
        self.take("a hello", |event| match event {
            Event::Hello(hello) => Some(hello.clone()),
            _ => None,
        })
    }

    pub(crate) fn send(&mut self, request: Request) {
        self.send_all([request]);
    }

    /// Sends several requests in one write.
    pub(crate) fn send_all(&mut self, requests: impl IntoIterator<Item = Request>) {
        let mut frames = Vec::new();
        for request in requests {
            frame::encode_into(&ToSupervisor { kind: Some(request) }, &mut frames);
        }
        self.stream.write_all(&frames).unwrap();
    }

    /// Assigns elements of a task.
    pub(crate) fn start(&mut self, task: &TaskSpec, indices: RangeInclusive<u32>) {
        self.send(Request::Start(start(task, indices)));
    }

    /// Sends a lease, and waits until it is confirmed.
    #[track_caller]
    pub(crate) fn lease(&mut self, lease: Lease) {
        self.send(Request::Lease(lease));
        self.take("the confirmation of a lease", |event| {
            (*event == Event::Lease(lease)).then_some(())
        });
    }

    /// Waits for the start of an attempt.
    #[track_caller]
    pub(crate) fn started(&mut self, index: u32) -> Started {
        self.take(&format!("the start of {index}"), |event| match event {
            Event::Started(started) if started.attempt == Some(attempt(index).into()) => {
                Some(*started)
            }
            _ => None,
        })
    }

    /// Waits for the end of an attempt.
    #[track_caller]
    pub(crate) fn end(&mut self, index: u32) -> End {
        self.take(&format!("the end of {index}"), |event| {
            end_of(event).filter(|(ended, _)| *ended == attempt(index)).map(|(_, end)| end)
        })
    }

    /// Whether the end of an attempt has arrived.
    pub(crate) fn has_ended(&self, index: u32) -> bool {
        let mut ends = self.received.iter().filter_map(end_of);
        ends.any(|(ended, _)| ended == attempt(index))
    }

    /// Whether the start of any attempt has arrived.
    pub(crate) fn has_started(&self) -> bool {
        self.received.iter().any(|event| matches!(event, Event::Started(_)))
    }

    /// Waits until the executor closes the connection.
    pub(crate) fn closed(&mut self) {
        while self.receive() {}
    }

    /// Waits for the first message from which `pick` takes something. The others are kept.
    #[track_caller]
    fn take<T>(&mut self, what: &str, pick: impl Fn(&Event) -> Option<T>) -> T {
        let mut at = 0;
        loop {
            match self.received.get(at).map(&pick) {
                Some(Some(found)) => {
                    self.received.remove(at);
                    return found;
                }
                Some(None) => at += 1,
                None => assert!(self.receive(), "it hangs up instead of sending {what}"),
            }
        }
    }

    /// Waits for another message; returns `false` if the executor closes the connection instead.
    #[track_caller]
    fn receive(&mut self) -> bool {
        let mut buffer = [0; 16 << 10];
        loop {
            if let Some(message) = self.decoder.next_message().unwrap() {
                self.received.push_back(message.kind.unwrap());
                return true;
            }
            match self.stream.read(&mut buffer) {
                Ok(0) => return false,
                Ok(length) => self.decoder.push(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return false,
                Err(error) => panic!("nothing arrives for {PATIENCE:?}: {error}"),
            }
        }
    }
}

fn end_of(event: &Event) -> Option<(Attempt, End)> {
    let Event::Ended(ended) = event else { return None };
    let outcome = ended.outcome.clone().unwrap().try_into().unwrap();
    Some((ended.attempt.unwrap().into(), End { outcome, urgent: ended.urgent }))
}

//! A mock of ECS and CloudWatch Logs on loopback that runs the commands of its tasks as processes.
//!
//! It follows the documentation of the service, and adds what moto lacks: tokens, late visibility,
//! interruptions, and requests or answers that are lost or throttled. It checks no signature.

mod service;
mod task;

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use serde_json::{Value, json};
use service::{Answer, Service, refusal};

/// The only keys that it takes at first, as the text of a secret.
pub const KEYS: &str = "test:test";
/// A task with this image has no process, and runs until it is stopped.
pub const IDLE_IMAGE: &str = "idle";
/// The flags of `node add` for it, apart from its endpoint, the name and the secret.
pub const FLAGS: [&str; 7] =
    ["ecs://batch", "--region", "us-east-1", "--subnet", "subnet-1", "--execution-role", "pull"];

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It has its effect, and gets no answer.
    LoseAnswer,
    /// It has no effect, and gets no answer.
    LoseRequest,
    /// It gets no answer, and has its effect at [`Ecs::deliver`].
    Delay,
    /// It is throttled.
    Throttle,
    /// Its keys lack the permission.
    Deny,
    /// `RunTask` finds no machine.
    NoRoom,
    /// `RunTask` would exceed the account's quota of vCPUs.
    OverQuota,
    /// `RunTask` passes on that EC2 throttles it.
    ThrottledByEc2,
}

/// The mock. Its tasks are killed on drop.
pub struct Ecs {
    /// Its endpoint.
    pub url: String,
    state: Arc<Mutex<State>>,
}

struct State {
    service: Service,
    key_id: String,
    /// By action: the faults of the next requests, in turn, and whether they repeat for ever.
    faults: BTreeMap<String, (Vec<Option<Fault>>, bool)>,
    delayed: Vec<(String, Value)>,
    counts: BTreeMap<String, usize>,
}

impl Ecs {
    /// Starts it with the cluster `batch` and the log group `/windlass`.
    pub fn start() -> Ecs {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (faults, delayed, counts) = Default::default();
        let state =
            State { service: Service::new(), key_id: "test".into(), faults, delayed, counts };
        let state = Arc::new(Mutex::new(state));
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| weak.strong_count() > 0) {
                let weak = weak.clone();
                // The caller may have been killed.
                std::thread::spawn(move || drop(serve(stream, &weak)));
            }
        });
        Ecs { url, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.service.advance();
        state
    }

    /// The next requests for an action have these faults.
    pub fn fail_next(&self, action: &str, faults: &[Fault]) {
        let faults = faults.iter().copied().map(Some).collect();
        self.state().faults.insert(action.to_owned(), (faults, false));
    }

    /// The requests for an action have these faults in turn, from now on. None ends that.
    pub fn fail_always(&self, action: &str, faults: &[Option<Fault>]) {
        self.state().faults.insert(action.to_owned(), (faults.to_vec(), true));
    }

    /// The requests that were delayed arrive.
    pub fn deliver(&self) {
        let mut state = self.state();
        for (action, request) in std::mem::take(&mut state.delayed) {
            let _ = state.service.call(&action, &request);
        }
    }

    /// While it lags, only `RunTask` knows of new tasks.
    pub fn lag(&self, lags: bool) {
        self.state().service.lag(lags);
    }

    /// Forgets the tasks that have stopped and their tokens, as ECS does after an hour.
    pub fn forget(&self) {
        self.state().service.forget();
    }

    /// Ends all tasks with SIGTERM, as ECS does with this `stopCode`.
    pub fn interrupt(&self, code: &str) {
        self.state()
            .service
            .tasks
            .iter_mut()
            .for_each(|task| task.stop(code, "It was interrupted."));
    }

    /// Kills all tasks, as the kernel does at their limit of memory.
    pub fn exhaust_memory(&self) {
        self.state().service.tasks.iter_mut().for_each(task::Task::exhaust_memory);
    }

    /// Takes only keys with this id from now on.
    pub fn rotate(&self, key_id: &str) {
        key_id.clone_into(&mut self.state().key_id);
    }

    /// The description of each task that has ever started, with its `definition`.
    pub fn tasks(&self) -> Vec<Value> {
        let state = self.state();
        let started = state.service.tasks.iter().filter(|task| task.started_at.is_some());
        let with_definition = |task: &task::Task| {
            let mut shown = task.describe();
            shown["definition"] = task.definition.clone();
            shown
        };
        started.map(with_definition).collect()
    }

    /// How many tasks have not stopped.
    pub fn running(&self) -> usize {
        self.state().service.tasks.iter().filter(|task| !task.has_stopped).count()
    }

    /// How many requests it has got for this action, or for all if that is empty.
    pub fn requests(&self, action: &str) -> usize {
        let state = self.state();
        state.counts.iter().filter(|(of, _)| of.starts_with(action)).map(|(_, count)| count).sum()
    }
}

impl Drop for Ecs {
    fn drop(&mut self) {
        self.state().service.tasks.clear();
    }
}

impl State {
    /// The answer to a request, if it gets one.
    fn handle(&mut self, action: &str, authorization: &str, request: Value) -> Option<Answer> {
        *self.counts.entry(action.to_owned()).or_default() += 1;
        self.service.advance();
        if !authorization.contains(&format!("Credential={}/", self.key_id)) {
            return Some(Err(refusal("UnrecognizedClientException", "The token is invalid.")));
        }
        let next = self.faults.get_mut(action).filter(|(faults, _)| !faults.is_empty());
        let fault = next.and_then(|(faults, repeats)| {
            let fault = faults.remove(0);
            faults.extend(repeats.then_some(fault));
            fault
        });
        match fault {
            None => return Some(self.service.call(action, &request)),
            Some(Fault::LoseAnswer) => _ = self.service.call(action, &request),
            Some(Fault::LoseRequest) => {}
            Some(Fault::Delay) => self.delayed.push((action.to_owned(), request)),
            Some(Fault::Throttle) => {
                return Some(Err(refusal("ThrottlingException", "Rate exceeded")));
            }
            Some(Fault::Deny) => {
                return Some(Err(refusal("AccessDeniedException", "Not authorized.")));
            }
            Some(Fault::OverQuota) => {
                let reason = "You\u{2019}ve reached the limit on the number of vCPUs you can run concurrently";
                return Some(Ok(json!({ "tasks": [], "failures": [{ "reason": reason }] })));
            }
            Some(Fault::ThrottledByEc2) => {
                let message =
                    "Error retrieving subnet information (ErrorCode: RequestLimitExceeded)";
                return Some(Err(refusal("InvalidParameterException", message)));
            }
            Some(Fault::NoRoom) => {
                return Some(Ok(
                    json!({ "tasks": [], "failures": [{ "reason": "RESOURCE:MEMORY" }] }),
                ));
            }
        }
        None
    }
}

fn serve(stream: TcpStream, state: &Weak<Mutex<State>>) -> io::Result<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head)? > 2 {}
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("");
    let length = header("content-length: ").parse().map_err(io::Error::other)?;
    let request = serde_json::from_reader(stream.by_ref().take(length))?;
    let action = header("x-amz-target: ").rsplit('.').next().unwrap_or("");
    let Some(state) = state.upgrade() else { return Ok(()) };
    let answer = state.lock().unwrap().handle(action, header("authorization: "), request);
    let (status, body) = match answer {
        Some(Ok(body)) => (200, body.to_string()),
        Some(Err(body)) => (400, body.to_string()),
        None => return Ok(()),
    };
    let response = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.get_mut().write_all(response.as_bytes())
}

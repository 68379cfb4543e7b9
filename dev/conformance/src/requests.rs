//! What a daemon asks of an executor. All attempts belong to one task of one run.

use std::ops::RangeInclusive;

use model::{Attempt, Element, Resources, RunId, Runner, StopCause, TaskSpec};
use proto::job::{AssignedElement, StopAttempts, WithdrawAttempts};
use proto::supervisor::{Forget, Greeting, Lease, Start, to_supervisor::Kind as Request};

/// A script that says that it has started, and runs until it is killed.
pub(crate) const ENDLESS: &str = "echo up; exec sleep 600";

pub(crate) fn sh(script: &str) -> Vec<String> {
    ["sh", "-c", script].map(str::to_owned).into()
}

/// A task without a process, which needs so much of a CPU.
pub(crate) fn noop(cpu_milli: u64) -> TaskSpec {
    TaskSpec {
        runner: Runner::Noop,
        resources: Resources { cpu_milli, memory_bytes: 0 },
        ..TaskSpec::new(vec!["noop".to_owned()])
    }
}

pub(crate) fn attempt(index: u32) -> Attempt {
    Attempt { element: Element { run: RunId(7), task: 0, index }, number: 1 }
}

/// Assigns these elements. Each has its index as number of the assignment, so the first is 1.
pub(crate) fn start(task: &TaskSpec, indices: RangeInclusive<u32>) -> Start {
    let element = |index| AssignedElement { index, attempt: 1, item: None };
    Start {
        closed: None,
        user: None,
        epoch: 1,
        seq: u64::from(*indices.start()),
        run: 7,
        task: 0,
        items: indices.map(element).collect(),
        fence: 99,
        spec: Some(task.into()),
        env: Vec::new(),
        run_as: String::new(),
        stdin: None,
    }
}

pub(crate) fn greeting(version: u32, cpu_milli: u64) -> Request {
    let capacity = Resources { cpu_milli, memory_bytes: 1 << 40 };
    Request::Greeting(Greeting { version, capacity: Some(capacity.into()) })
}

pub(crate) fn stop(index: u32, cause: StopCause) -> Request {
    let cause = proto::job::StopCause::from(Some(cause)) as i32;
    Request::Stop(StopAttempts { attempts: vec![attempt(index).into()], cause })
}

pub(crate) fn withdraw(index: u32) -> Request {
    Request::Withdraw(WithdrawAttempts { attempts: vec![attempt(index).into()] })
}

pub(crate) fn forget(index: u32) -> Request {
    Request::Forget(Forget { attempts: vec![attempt(index).into()] })
}

/// A lease that ends at this time since boot.
pub(crate) fn lease(lease_ms: u64, deadline_ms: u64) -> Lease {
    Lease { lease_ms, deadline_ms, term: 3 }
}

/// The clock on which leases end.
pub(crate) fn boot_ms() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    time.tv_sec.unsigned_abs() * 1000 + time.tv_nsec.unsigned_abs() / 1_000_000
}

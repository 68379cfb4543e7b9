//! Promises of drivers. The checks need a service that runs `sh`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use model::{Ending, NodeId, StopCause, TaskSpec};
use task_driver::{Adopted, Driver, Job, Remote, Status, job_id};
use tokio::runtime::Runtime;

use crate::daemon::{Daemon, PATIENCE};
use crate::relay::Relay;
use crate::requests::{ENDLESS, attempt, sh, stop};

/// A driver under test, with a node that no other check has.
pub(crate) struct Service {
    pub(crate) remote: Remote,
    runtime: Runtime,
}

impl Service {
    pub(crate) fn new(driver: Arc<dyn Driver>) -> Service {
        let node = NodeId(uuid::Uuid::new_v4());
        let remote = Remote { node, driver, adopted: BTreeMap::new() };
        Service { remote, runtime: Runtime::new().unwrap() }
    }

    fn job(&self, index: u32, script: &str) -> Job {
        Job::new(job_id(self.remote.node, attempt(index)), sh(script))
    }

    fn start(&self, job: &Job) {
        assert_eq!(self.runtime.block_on(self.remote.driver.start(job)).unwrap(), None);
    }

    fn status(&self, job: &Job) -> Status {
        self.runtime.block_on(self.remote.driver.status(job)).unwrap()
    }

    fn kill(&self, job: &Job) {
        assert!(self.runtime.block_on(self.remote.driver.kill(job)).unwrap());
    }

    /// The output so far, from `offset` on.
    fn log(&self, job: &Job, offset: u64) -> String {
        let mut log = Vec::new();
        loop {
            let part = self.remote.driver.log(&job.id, None, offset + log.len() as u64);
            match self.runtime.block_on(part).unwrap() {
                part if part.is_empty() => return String::from_utf8(log).unwrap(),
                part => log.extend(part),
            }
        }
    }

    fn ending(&self, job: &Job) -> Ending {
        until(|| match self.status(job) {
            Status::Stopped(end) => Some(end.ending),
            _ => None,
        })
    }
}

/// Each look is a call to the service, which paces it.
#[track_caller]
fn until<T>(mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match look() {
            Some(found) => return found,
            None => assert!(Instant::now() < deadline, "nothing happens for {PATIENCE:?}"),
        }
    }
}

pub(crate) fn a_job_has_variables_output_and_an_exit_code(service: &Service) {
    let mut job = service.job(1, "echo $WORD; exit 3");
    job.environment.insert("WORD".to_owned(), "hello".to_owned());
    service.start(&job);
    assert_eq!(service.ending(&job), Ending::Exited { code: 3 });
    assert_eq!([0, 2, 6].map(|offset| service.log(&job, offset)), ["hello\n", "llo\n", ""]);
}

/// A request whose answer was lost is sent again.
pub(crate) fn an_id_starts_one_job(service: &Service) {
    let job = service.job(1, "echo $$; exec sleep 600");
    service.start(&job);
    let first = until(|| Some(service.log(&job, 0)).filter(|log| log.ends_with('\n')));
    service.start(&job);
    assert_eq!(service.status(&job), Status::Running);
    service.kill(&job);
    let ending = service.ending(&job);
    assert_ne!(ending, Ending::Exited { code: 0 });
    service.start(&job);
    assert_eq!((service.ending(&job), service.log(&job, 0)), (ending, first));
}

/// The request of a deposed leader may arrive after its successor has given the job up.
pub(crate) fn a_kill_uses_up_an_unknown_id(service: &Service) {
    let job = service.job(1, "echo late");
    assert!(matches!(service.status(&job), Status::NotFound(_)));
    assert_eq!(service.log(&job, 0), "");
    service.kill(&job);
    service.runtime.block_on(service.remote.driver.start(&job)).unwrap();
    assert!(matches!(service.ending(&job), Ending::NotStarted(_)));
    assert_eq!(service.log(&job, 0), "");
}

/// The executor of a new leader follows what runs, even without room, and asks for what has not arrived.
pub(crate) fn a_job_outlives_its_executor(service: &Service) {
    let (endless, job) = (TaskSpec::new(sh(ENDLESS)), service.job(1, ENDLESS));
    let mut older = Relay::remote(service.remote.clone());
    let (mut daemon, first) = Daemon::greeted(&mut older, 1000);
    daemon.start(&endless, 1..=1);
    let started_us = daemon.started(1).started_us;
    until(|| (service.log(&job, 0) == "up\n").then_some(()));
    drop(older);

    let adopted = |started_us| Adopted { placed_ms: job.placed_ms, started_us };
    let adopted = [(attempt(1), adopted(started_us)), (attempt(2), adopted(0))].into();
    let mut newer = Relay::remote(Remote { adopted, ..service.remote.clone() });
    let (mut daemon, second) = Daemon::greeted(&mut newer, 0);
    assert_eq!(first.supervisor_id, second.supervisor_id);
    daemon.start(&endless, 1..=1);
    daemon.start(&TaskSpec::new(sh("exit 4")), 2..=2);
    assert_eq!(daemon.end(2).outcome.ending, Ending::Exited { code: 4 });
    assert_eq!(service.status(&job), Status::Running);
    daemon.send(stop(1, StopCause::Cancel));
    let outcome = daemon.end(1).outcome;
    assert_eq!((outcome.stopped, outcome.started_us), (Some(StopCause::Cancel), started_us));
    // The output of a job with a name of its own is read to its end, and not counted.
    assert_eq!(outcome.output_bytes, if outcome.remote.id.is_empty() { 3 } else { 0 });
}

pub(crate) fn jobs_wait_for_slots_and_time_out(service: &Service) {
    let mut executor = Relay::remote(service.remote.clone());
    let (mut daemon, _) = Daemon::greeted(&mut executor, 1000);
    daemon.start(&TaskSpec { timeout_ms: 100, ..TaskSpec::new(sh(ENDLESS)) }, 1..=2);
    let [first, second] = [1, 2].map(|index| daemon.end(index).outcome);
    assert_eq!([first.stopped, second.stopped], [Some(StopCause::Timeout); 2]);
    assert!(first.ended_us <= second.started_us, "{first:?} {second:?}");
}

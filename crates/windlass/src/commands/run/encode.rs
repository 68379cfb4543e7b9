//! Encodes the job of a submit, a large one on two threads.

use std::panic::resume_unwind;
use std::thread;

use bytes::Bytes;
use model::JobSpec;

/// From this many tasks on, a second thread saves more than it costs.
const TASKS_HALVED_MIN: usize = 5_000;

/// The same as [`proto::encode_job`].
pub(super) fn job(job: &JobSpec) -> Bytes {
    let halved = (job.tasks.len() >= TASKS_HALVED_MIN).then(|| in_halves(job));
    halved.flatten().unwrap_or_else(|| proto::encode_job(job))
}

/// `None` if no thread can be started.
fn in_halves(job: &JobSpec) -> Option<Bytes> {
    let (first, second) = job.tasks.split_at(job.tasks.len() / 2);
    thread::scope(|scope| {
        let second = || proto::append_tasks(Vec::new(), second);
        let second = thread::Builder::new().spawn_scoped(scope, second).ok()?;
        let mut bytes = proto::append_tasks(proto::encode_head(job), first);
        bytes.append(&mut second.join().unwrap_or_else(|panic| resume_unwind(panic)));
        Some(bytes.into())
    })
}

#[cfg(test)]
mod tests {
    use model::TaskSpec;

    use super::*;

    #[test]
    fn the_halves_make_the_bytes_of_the_whole() {
        let task = |at| TaskSpec { name: format!("t{at}"), ..TaskSpec::new(Vec::new()) };
        let tasks = (0..=TASKS_HALVED_MIN).map(task).collect();
        let large = JobSpec { name: "large".to_owned(), tasks, ..JobSpec::default() };
        assert_eq!(in_halves(&large), Some(proto::encode_job(&large)));
    }
}

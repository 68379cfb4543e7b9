//! The baseline for a benchmark: the same processes, pipes and containment, and nothing else.
//!
//! It shares the spawner and the containment with the supervisor. So the difference between the two
//! is the cost of the daemon, the journal, the output files and the messages.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use model::{Attempt, Element, Fence, NodeId, ProcessOptions, RunId};

use crate::containment::{Containment, Error, Kind, Settings};
use crate::spawn::{AttemptStart, ProcessTemplate, Spawned, Spawner};
use crate::user;

/// Why the benchmark could not run.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A system call failed.
    #[error("a process of the benchmark failed")]
    Io(#[from] io::Error),
    /// No containment could be used.
    #[error(transparent)]
    Containment(#[from] Error),
}

/// Runs `/bin/true` `count` times on `threads` threads, one process at a time on each, reads both
/// pipes to their end, and waits until the cgroup is empty. Returns how long that took.
///
/// The calling process should be of the supervisor's size, and must have no other children.
pub fn run(count: u32, threads: u32) -> Result<Duration, RunError> {
    let threads = threads.max(1);
    // Each thread needs cgroups of its own.
    let threads: Vec<BenchThread> =
        (0..threads).map(|_| BenchThread::new()).collect::<Result<_, _>>()?;
    let next_index = AtomicU32::new(0);
    let begin = Instant::now();
    let results: Vec<io::Result<BenchThread>> = std::thread::scope(|scope| {
        let handles: Vec<_> = threads
            .into_iter()
            .map(|thread| scope.spawn(|| thread.run(count, &next_index)))
            .collect();
        handles.into_iter().map(|handle| handle.join().expect("the threads do not panic")).collect()
    });
    let took = begin.elapsed();
    for thread in results {
        thread?.containment.close();
    }
    Ok(took)
}

struct BenchThread {
    spawner: Spawner,
    containment: Containment,
    node_id: NodeId,
}

impl BenchThread {
    fn new() -> Result<BenchThread, RunError> {
        let mut spawner = Spawner::new(false)?;
        let node_id = NodeId(uuid::Uuid::new_v4());
        let mut last = None;
        for kind in Kind::ALL {
            match Containment::open(kind, node_id, &mut spawner) {
                Ok(containment) => return Ok(BenchThread { spawner, containment, node_id }),
                Err(error) => last = Some(error),
            }
        }
        Err(last.expect("the list of kinds is not empty").into())
    }

    fn run(mut self, count: u32, next_index: &AtomicU32) -> io::Result<BenchThread> {
        let env = task_variables::merge(
            user::variables(&user::own(), "/").into_iter(),
            self.node_id.to_string(),
        );
        let command = ["/bin/true".to_owned()];
        let options = ProcessOptions::default();
        let template = ProcessTemplate::new(&command, &env, "", None, Fence(1), &options)
            .expect("no string has a NUL byte");

        let mut output = Vec::new();
        loop {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            if index >= count {
                return Ok(self);
            }

            let element = Element { run: RunId(1), task: 0, index };
            let start = AttemptStart::new(Attempt { element, number: 1 }, None);
            let (mut tree, mut group) = self.containment.take(&Settings::default())?;
            let made = self.spawner.spawn(&template, &start, tree.entry(), group.entries());
            let Spawned { pid, stdout, stderr } = made.map_err(|failure| failure.error)?;
            tree.set_main(start.attempt(), pid);

            for pipe in [Some(stdout), stderr].into_iter().flatten() {
                rustix::io::ioctl_fionbio(&pipe, false)?;
                std::fs::File::from(pipe).read_to_end(&mut output)?;
            }
            let mut status = 0;
            // SAFETY: the call writes to both.
            unsafe {
                let mut usage = std::mem::zeroed::<libc::rusage>();
                libc::wait4(pid, &mut status, 0, &mut usage);
            }

            while !tree.is_empty()? {
                std::thread::sleep(Duration::from_micros(20));
            }
            group.usage();
            self.containment.put_back(tree, group);
        }
    }
}

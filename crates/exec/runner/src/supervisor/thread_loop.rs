//! The threads that share the event loop.
//!
//! All of them wait on one epoll instance, which wakes one thread per event. That thread handles
//! the event and then spawns the next process, which blocks until its program has been executed;
//! events that arrive meanwhile wake another thread. So a program on a dead file server does not
//! delay the killing of other tasks, and no process has to be handed to another thread to be
//! spawned. A mutex guards the state, so handlers run one at a time, as in a single-threaded loop.
//!
//! A thread whose program hangs in `execve` is replaced by a new one, up to a limit.
//!
//! No thread may end before the last task has: `PR_SET_PDEATHSIG` kills a child when the *thread*
//! that spawned it ends, not when the process does (see prctl(2)). So a thread that panics carries
//! on.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Scope};

use backoff::Backoff;

use super::event_loop::{EventLoop, Next};
use super::log;
use super::poll::Waiter;
use crate::spawn::Spawner;

/// The loop needs little stack.
const STACK_BYTES: usize = 256 << 10;
/// The first and the longest pause after a panic. It doubles each time, because the cause may
/// persist.
const PANIC_PAUSES: Backoff = Backoff::ms(1, 10_000);

/// What each thread of the loop owns.
struct ThreadContext {
    spawner: Spawner,
    waiter: Waiter,
}

/// Runs the loop until there is nothing left to do, on one thread per spawner.
pub(super) fn run(mut event_loop: EventLoop, spawners: Vec<Spawner>) -> io::Result<()> {
    event_loop.begin()?;
    let contexts = spawners.into_iter().map(|spawner| {
        let waiter = event_loop.waiter()?;
        Ok(ThreadContext { spawner, waiter })
    });
    let mut contexts = contexts.collect::<io::Result<Vec<ThreadContext>>>()?.into_iter();
    let own = contexts.next();
    let event_loop = &Mutex::new(event_loop);
    let result = thread::scope(|scope| {
        for context in contexts {
            add_thread(scope, event_loop, Ok(context));
        }
        own.map_or(Ok(()), |context| thread_loop(scope, event_loop, context))
    });
    lock(event_loop).clean_up();
    result
}

/// Starts a thread that `threads` already counts.
fn add_thread<'scope>(
    scope: &'scope Scope<'scope, '_>,
    event_loop: &'scope Mutex<EventLoop>,
    context: io::Result<ThreadContext>,
) {
    let builder = thread::Builder::new().name("event-loop".to_owned()).stack_size(STACK_BYTES);
    let started = context.and_then(|context| {
        builder.spawn_scoped(scope, move || thread_loop(scope, event_loop, context)).map(drop)
    });
    if let Err(error) = started {
        // With fewer threads the supervisor is slower, not broken.
        log::line(format_args!("cannot start a thread: {error}"));
        lock(event_loop).thread_start_failed();
    }
}

fn thread_loop<'scope>(
    scope: &'scope Scope<'scope, '_>,
    event_loop: &'scope Mutex<EventLoop>,
    mut context: ThreadContext,
) -> io::Result<()> {
    let served = retry_after_panic(|| run_turns(scope, event_loop, &mut context));
    if served.is_err() {
        // The state may be inconsistent now, so the other threads must not go on.
        lock(event_loop).stop_threads();
    }
    served
}

/// Runs `work` until it returns, again after each panic.
fn retry_after_panic<T>(mut work: impl FnMut() -> T) -> T {
    let mut pauses = PANIC_PAUSES;
    loop {
        if let Ok(done) = catch_unwind(AssertUnwindSafe(&mut work)) {
            return done;
        }
        thread::sleep(pauses.failed());
    }
}

fn run_turns<'scope>(
    scope: &'scope Scope<'scope, '_>,
    shared: &'scope Mutex<EventLoop>,
    context: &mut ThreadContext,
) -> io::Result<()> {
    let ThreadContext { spawner, waiter } = context;
    loop {
        let mut event_loop = lock(shared);
        event_loop.handle_events(&mut waiter.tokens);
        let mut request = event_loop.next_start();
        let mut next = event_loop.finish_turn(request.is_some())?;
        let new_waiter = event_loop.needs_thread().then(|| event_loop.waiter());
        drop(event_loop);

        if let Some(waiter) = new_waiter {
            let context = waiter.and_then(|waiter| {
                Ok(ThreadContext { spawner: spawner.for_another_thread()?, waiter })
            });
            add_thread(scope, shared, context);
        }

        while let Some(start) = request {
            let result = start.spawn(spawner);
            let mut event_loop = lock(shared);
            let started = event_loop.add_started(start, result);
            request = event_loop.next_start();
            let attended = match (&request, started) {
                (None, Some(key)) => event_loop.attend(key),
                _ => None,
            };
            next = event_loop.finish_turn(request.is_some())?;

            if let Some(attended) = attended {
                drop(event_loop);
                let ended = attended.wait();
                let mut event_loop = lock(shared);
                event_loop.end_attending(&attended, ended);
                request = event_loop.next_start();
                next = event_loop.finish_turn(request.is_some())?;
            }
        }

        match next {
            Next::Exit => return Ok(()),
            Next::Wait { nonblocking } => waiter.wait(nonblocking)?,
        }
    }
}

/// A panicking thread leaves the state between two steps at worst. Going on serves the tasks better
/// than a supervisor that dies.
fn lock(event_loop: &Mutex<EventLoop>) -> MutexGuard<'_, EventLoop> {
    event_loop.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::panic::resume_unwind;
    use std::sync::mpsc::channel;

    use model::{Attempt, Element, Fence, ProcessOptions, RunId};

    use super::*;
    use crate::spawn::{AttemptStart, CgroupEntry, ProcessTemplate};

    #[test]
    fn children_survive_a_panic_of_their_thread() {
        let (tell, told) = channel();
        let (end, ended) = channel::<()>();
        let thread = thread::spawn(move || {
            let mut spawner = Spawner::new(false).unwrap();
            let template = ProcessTemplate::new(
                &["/bin/cat".into(), "/dev/zero".into()],
                &[],
                "",
                None,
                Fence(1),
                &ProcessOptions::default(),
            );
            let template = template.unwrap();
            let element = Element { run: RunId(1), task: 0, index: 0 };
            let start = AttemptStart::new(Attempt { element, number: 1 }, None);
            let mut spawned = None;
            retry_after_panic(|| match &spawned {
                None => {
                    spawned = Some(
                        spawner.spawn(&template, &start, CgroupEntry::NoCgroup, [-1; 4]).unwrap(),
                    );
                    resume_unwind(Box::new(()));
                }
                Some(spawned) => {
                    tell.send(spawned.pid).unwrap();
                    let _ = ended.recv();
                }
            });
        });
        let pid = told.recv().expect("the thread carries on");
        // SAFETY: simple system calls on a child of this process; nothing is written through the
        // null pointer.
        unsafe {
            assert_eq!(libc::waitpid(pid, std::ptr::null_mut(), libc::WNOHANG), 0, "it has ended");
            libc::kill(pid, libc::SIGKILL);
            libc::waitpid(pid, std::ptr::null_mut(), 0);
        }
        drop(end);
        thread.join().unwrap();
    }
}

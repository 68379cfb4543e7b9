//! Runs another command in a container, with the streams or the terminal of this process.

use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::time::Duration;

use model::{Ending, NotStarted};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, Signal};
use serde_json::{Value, json};

use super::client::{Engine, Error};
use super::streams::Streams;
use super::terminal;
use crate::launch::Task;
use crate::processes::Processes;
use crate::signals::Signals;
use crate::state;

const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often a container is looked for that its shim is still starting.
const TRIES_MAX: u32 = 500;

pub(crate) fn enter(task: &Task) -> Result<Ending, NotStarted> {
    run(task).map_err(|error| NotStarted::Refused(error.to_string()))
}

fn run(task: &Task) -> Result<Ending, Error> {
    let engine = Engine::new(&task.launch.engine);
    let has_terminal = io::stdin().is_terminal();
    let (container, id) = create(task, &engine, has_terminal)?;
    let signals = Signals::block()?;
    if has_terminal {
        terminal::make_raw()?;
    }

    let body =
        engine.open(&format!("POST /exec/{id}/start"), "", &json!({ "Tty": has_terminal }))?;
    let mut streams = Streams::new(body, has_terminal)?;
    let inspect = || engine.call(&format!("GET /exec/{id}/json"), &Value::Null);
    let resize = || terminal::resize(&engine, &format!("/exec/{id}"));
    resize();
    streams.send_stdin()?;

    loop {
        let mut sources = [streams.as_fd(), signals.as_fd()]
            .map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
        let has_output = streams.has_buffered()
            || (poll(&mut sources, None).is_ok() && !sources[0].revents().is_empty());
        while let Some(signal) = signals.next() {
            if signal == libc::SIGWINCH {
                resize();
            } else if signal == libc::SIGHUP {
                // Engines have no call that ends an executed command, so it is killed directly.
                let pid = inspect()?["Pid"].as_i64().and_then(|pid| Pid::from_raw(pid as i32));
                if let Some(pid) = pid {
                    Processes::of(&task.dir, &container).signal(pid, Signal::KILL);
                }
            }
        }
        if has_output && !streams.copy() {
            break;
        }
    }

    loop {
        let state = inspect()?;
        if state["Running"] != true {
            let code = state["ExitCode"].as_i64().unwrap_or(125) as i32;
            return Ok(Ending::Exited { code });
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// The ids of the container and of the command in it.
fn create(task: &Task, engine: &Engine, has_terminal: bool) -> Result<(String, String), Error> {
    let words: Vec<_> = task.command.iter().map(|word| word.to_string_lossy()).collect();
    let term = task.variable("TERM").map(|term| format!("TERM={}", term.display()));
    let request = json!({
        "Cmd": words, "Env": Vec::from_iter(term), "Tty": has_terminal,
        "AttachStdin": true, "AttachStdout": true, "AttachStderr": true,
    });
    for _ in 0..TRIES_MAX {
        if let Some(container) = task.dir.read(state::ID)
            && engine.call(&format!("GET /containers/{container}/json"), &Value::Null)?["State"]["Running"]
                == true
        {
            let created = engine.call(&format!("POST /containers/{container}/exec"), &request)?;
            return Ok((container, created["Id"].as_str().unwrap_or_default().to_owned()));
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
    Err(Error::Refused { status: 409, message: "its container does not run".to_owned() })
}

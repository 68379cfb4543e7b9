//! The process that runs the tasks of a step on one node, for `srun`.
//!
//! It speaks `step.proto` on its standard streams, and kills its tasks when its input ends. A node
//! signals the tasks of steps by looking for descendants of processes with this one's name.

use std::collections::BTreeSet;
use std::ffi::{CString, OsStr};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;

use client::failure::Failure;
use model::job::slurm::STEP_PARENT;
use proto::frame::{self, Decoder};
use proto::step::from_step::Kind;
use proto::step::{FromStep, Order, Task, ToStep, to_step};
use rustix::fs::Mode;
use rustix::process::{Pid, Signal, kill_process_group};
use system::tmpdir;
use task_variables::slurm::GPU_COPIES;
use tokio::signal::unix::{SignalKind, signal};

use crate::command::failed;

/// The hidden command that runs this process.
pub(crate) const STEP: &str = "__step";
/// The hidden command that becomes the task of `srun --pty` on another node.
pub(crate) const TERMINAL_STEP: &str = "__terminal_step";
/// What Slurm reports for a task that cannot be executed, unless it lacks the permission.
const NOT_EXECUTED: u32 = 2;

/// The tasks that have not been reaped. Each leads a process group.
static RUNNING: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// Gives this process the name by which a node knows the parents of steps.
pub(crate) fn name_process() {
    let _ = CString::new(STEP_PARENT).map(|name| rustix::thread::set_name(&name));
}

/// Keeps the usual signals from ending this process, and reports them instead.
pub(crate) fn catch_signals() -> io::Result<tokio::sync::mpsc::Receiver<u32>> {
    // While it is full, repeated signals of one kind are merged, as the kernel does.
    let (sender, signals) = tokio::sync::mpsc::channel(16);
    for number in [
        Signal::HUP,
        Signal::INT,
        Signal::QUIT,
        Signal::USR1,
        Signal::USR2,
        Signal::ALARM,
        Signal::TERM,
    ]
    .map(Signal::as_raw)
    {
        let mut caught = signal(SignalKind::from_raw(number))?;
        let sender = sender.clone();
        background::Isolated.spawn("signal", async move {
            while caught.recv().await.is_some() && sender.send(number.unsigned_abs()).await.is_ok()
            {
            }
        });
    }
    Ok(signals)
}

pub(crate) fn execute() -> Result<u8, Failure> {
    name_process();
    // A signal for the whole job reaches the tasks by itself, and their ends are still to be reported.
    catch_signals().map_err(failed("handle signals"))?;
    let mut decoder = Decoder::<ToStep>::new();
    let mut buffer = vec![0; 64 << 10];
    let mut stdin = None;
    while let Ok(length @ 1..) = io::stdin().read(&mut buffer) {
        decoder.push(&buffer[..length]);
        while let Ok(Some(ToStep { kind: Some(kind) })) = decoder.next_message() {
            match kind {
                to_step::Kind::Order(order) => stdin = Some(start(&order)),
                to_step::Kind::Stdin(piece) => _ = stdin.as_ref().map(|stdin| stdin.send(piece)),
                to_step::Kind::Signal(number) => {
                    if let Some(signal) = Signal::from_named_raw(number.cast_signed()) {
                        signal_all(signal);
                    }
                }
            }
        }
    }
    signal_all(Signal::KILL);
    Ok(0)
}

/// Reads an order from standard input, and becomes its first task at the terminal that is standard output.
pub(crate) fn execute_at_terminal() -> Result<u8, Failure> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes).map_err(failed("read the step"))?;
    let mut decoder = Decoder::<Order>::new();
    decoder.push(&bytes);
    let Ok(Some(order)) = decoder.next_message() else {
        return Err(Failure::new("this is an internal command: `srun --pty` runs it"));
    };

    rustix::stdio::dup2_stdin(io::stdout()).map_err(client::terminal::unusable)?;
    adopt_settings(&order);
    Err(become_first_task(&order))
}

/// Takes on the limits and the umask of `srun`, which only a process on its own node inherits.
fn adopt_settings(order: &Order) {
    system::limits::adopt(&order.limits);
    if let Some(mask) = order.umask {
        rustix::process::umask(Mode::from_bits_truncate(mask));
    }
}

/// Replaces this process with the first task, which so has its terminal. Returns only if that fails.
pub(crate) fn become_first_task(order: &Order) -> Failure {
    let Some(task) = order.tasks.first() else { return Failure::new("the step has no task") };
    let mut command = command(order, task);
    let error = command.exec();
    failed(&format!("execute `{}`", command.get_program().display()))(error)
}

/// Starts the tasks, and returns a sender for their standard input.
fn start(order: &Order) -> mpsc::Sender<Vec<u8>> {
    let mut inputs: Vec<ChildStdin> = Vec::new();
    let mut attendants = Vec::new();
    adopt_settings(order);
    for task in &order.tasks {
        let rank = task.rank;
        match spawn(order, task) {
            Ok(mut child) => {
                running().insert(child.id().cast_signed());
                inputs.extend(child.stdin.take());
                attendants.push(thread::spawn(move || attend(rank, child)));
            }
            Err(error) => {
                let program =
                    String::from_utf8_lossy(order.words.first().map_or(&[], Vec::as_slice));
                let message = format!("srun: error: cannot execute `{program}`: {error}\n");
                let code = error.raw_os_error().map_or(NOT_EXECUTED, i32::unsigned_abs);
                send(rank, Kind::Stderr(message.into()));
                send(rank, Kind::Exited(code));
            }
        }
    }

    // `srun` may be out of reach, and a job that is being stopped must not wait for this process.
    thread::spawn(move || {
        for attendant in attendants {
            let _ = attendant.join();
        }
        std::process::exit(0);
    });

    #[expect(clippy::disallowed_methods, reason = "`srun` sends one piece per `WantsStdin`")]
    let (sender, pieces) = mpsc::channel::<Vec<u8>>();
    thread::spawn(move || {
        send(0, Kind::WantsStdin(true));
        for piece in pieces {
            inputs.retain_mut(|input| !piece.is_empty() && input.write_all(&piece).is_ok());
            send(0, Kind::WantsStdin(true));
        }
    });
    sender
}

fn spawn(order: &Order, task: &Task) -> io::Result<Child> {
    let stream = |name: &str| match name {
        "" => Ok(Stdio::piped()),
        name => {
            let path = Path::new(OsStr::from_bytes(&order.cwd)).join(name);
            File::options().create(true).append(true).open(path).map(Stdio::from)
        }
    };
    let mut command = command(order, task);
    command.process_group(0).stdout(stream(&task.output)?).stderr(stream(&task.error)?);
    command.stdin(if order.has_stdin { Stdio::piped() } else { Stdio::null() }).spawn()
}

/// The command of a task, with the streams of this process.
fn command(order: &Order, task: &Task) -> Command {
    let mut words = order.words.iter().map(|word| OsStr::from_bytes(word));
    let cwd = Path::new(OsStr::from_bytes(&order.cwd));
    let program = words.next().unwrap_or_default();
    // Slurm looks for a program in the directory too, after PATH.
    let is_in_path =
        || std::env::split_paths(variable(order, "PATH")).any(|dir| dir.join(program).is_file());
    let is_here =
        !program.as_bytes().contains(&b'/') && cwd.join(program).is_file() && !is_in_path();
    let mut command =
        Command::new(if is_here { cwd.join(program).into() } else { program.to_owned() });
    command.args(words).current_dir(cwd).env_clear();

    for variable in order.env.iter().map(Vec::as_slice).chain(task.env.iter().map(String::as_bytes))
    {
        if let Some(at) = variable.iter().position(|byte| *byte == b'=') {
            command.env(OsStr::from_bytes(&variable[..at]), OsStr::from_bytes(&variable[at + 1..]));
        }
    }
    command.envs(std::env::vars_os().filter(|(name, _)| name.as_bytes().starts_with(b"WINDLASS_")));
    let wanted = variable(order, "TMPDIR");
    if wanted.is_empty() || tmpdir::make(&cwd.join(wanted)).is_err() {
        command.env("TMPDIR", tmpdir::DEFAULT);
    }
    command.env("HOSTNAME", OsStr::from_bytes(rustix::system::uname().nodename().to_bytes()));

    set_visible_gpus(&mut command, order, task);
    command
}

/// Narrows the job's GPU variables to the GPUs of a task.
fn set_visible_gpus(command: &mut Command, order: &Order, task: &Task) {
    let gpus = if task.gpus.is_empty() { &order.gpus } else { &task.gpus };
    for (name, copy) in GPU_COPIES {
        // On the other nodes of the job no script has run, and there is no copy yet.
        let Ok(all) = std::env::var(copy).or_else(|_| std::env::var(name)) else { continue };
        if std::env::var_os(task_variables::gpus::IDS).is_some() {
            command.env(copy, &all);
        }

        // With AMD, CUDA's variable counts within what that of ROCr has left.
        let is_relative = name == "CUDA_VISIBLE_DEVICES"
            && std::env::var(task_variables::gpus::VENDOR)
                .is_ok_and(|vendor| vendor == task_variables::gpus::AMD);

        let mut visible = Vec::new();
        for (id, position) in all.split(',').zip(0..) {
            if gpus.is_empty() || gpus.contains(&position) {
                visible.push(if is_relative { visible.len().to_string() } else { id.to_owned() });
            }
        }

        // If the step has reserved no GPUs, the script may choose among those of the job.
        let chosen = std::env::var(name).unwrap_or_default();
        let is_visible = |id: &str| visible.iter().any(|own| own == id);
        let keeps_choice = order.gpus.is_empty() && chosen.split(',').all(is_visible);
        let mut visible = if keeps_choice { chosen } else { visible.join(",") };
        if visible.is_empty() {
            // An empty list does not mean none to every driver.
            let none = task_variables::gpus::Gpus::none().into_iter().find(|(own, _)| own == name);
            visible = none.map(|(_, value)| value).unwrap_or_default();
        }
        if name == task_variables::gpus::IDS {
            command.env("SLURM_STEP_GPUS", &visible);
        }
        command.env(name, visible);
    }
}

/// The value of a variable of the step; empty if it has none.
fn variable<'a>(order: &'a Order, name: &str) -> &'a OsStr {
    let prefix = format!("{name}=");
    let found = order.env.iter().rev().find_map(|one| one.strip_prefix(prefix.as_bytes()));
    OsStr::from_bytes(found.unwrap_or_default())
}

/// Passes on the output of a task, and then its end. What it leaves behind is killed, as in Slurm.
fn attend(rank: u32, mut child: Child) {
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let status = thread::scope(|scope| {
        stdout.map(|from| scope.spawn(move || copy(rank, from, Kind::Stdout)));
        stderr.map(|from| scope.spawn(move || copy(rank, from, Kind::Stderr)));
        let status = child.wait();
        running().remove(&child.id().cast_signed());
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        status
    });
    let (code, signal) = status.map_or((None, None), |status| (status.code(), status.signal()));
    send(
        rank,
        signal.map_or(Kind::Exited(code.map_or(1, i32::unsigned_abs)), |signal| {
            Kind::Signaled(signal.unsigned_abs())
        }),
    );
}

fn copy(rank: u32, mut from: impl Read, kind: fn(Vec<u8>) -> Kind) {
    let mut buffer = vec![0; 32 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        send(rank, kind(buffer[..length].to_vec()));
    }
}

fn send(rank: u32, kind: Kind) {
    let mut srun = io::stdout().lock();
    let _ = srun
        .write_all(&frame::encode(&FromStep { rank, kind: Some(kind) }))
        .and_then(|()| srun.flush());
}

fn signal_all(signal: Signal) {
    running()
        .iter()
        .filter_map(|pid| Pid::from_raw(*pid))
        .for_each(|pid| _ = kill_process_group(pid, signal));
}

fn running() -> MutexGuard<'static, BTreeSet<i32>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

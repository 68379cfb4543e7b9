//! The process that prepares for a command and then executes it, as the task's user and in its cgroup.
//!
//! It does what the supervisor must not: it opens files that a job names, which may be on a file
//! server that does not answer, looks up names, and waits for a terminal. The command keeps its pid, so it is the main
//! process as in any other task. A failure here is one of the task, with a line on its stderr.
//! The attempt counts as started only once its output files are open, so that it can be given up if that hangs.

mod copier;
mod file_writer;
mod named_file;
pub(crate) mod notice;
mod output_mark;
mod restored;
mod slurm;
mod terminal;
mod terminal_client;

use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};

use model::job::output::{Placeholders, is_shared};
use model::job::slurm::{ElementNumbers, KEPT_ARRAY_ID, NO_INDEX, OPEN_MODE, element_id};
use model::{Attempt, RunId};
use prost::Message;
use proto::job::Array;
use proto::supervisor::Prologue;

use self::named_file::NamedFile;
use self::output_mark::{OutputMark, Place};
use crate::mask::Masks;
use crate::spawn::forker::Starting;
use crate::spawn::{StdinFile, is_file_server_error};

/// Its exit code if it fails. The reason is then beside the result of the attempt, for `why`.
pub(crate) const FAILED: u8 = 125;

/// The line for an exclusive job that has got none of the GPUs of its node.
const NO_GPU: &str = "this job has no GPU: `--exclusive` adds only those that are idle and within your quota; request them with `--gpus` to wait for them";

/// Where the copy of the script of an attempt is.
pub(crate) fn script_path(dir: &str, Attempt { element, number }: Attempt) -> String {
    format!("{dir}/slurm_script-{}-{}-{}-{number}", element.run, element.task, element.index)
}

/// Runs in a process of the forker, with the task's command.
pub(crate) fn main(words: Vec<OsString>, starting: Starting) -> ExitCode {
    let _ = rustix::thread::set_name(notice::PROLOGUE);
    let mut command = match prepare(words, starting) {
        Ok(command) => command,
        Err(error) => {
            eprintln!("windlass: {error}");
            notice::leave_fault(&error.to_string());
            return ExitCode::from(FAILED);
        }
    };
    let error = command.exec();
    eprintln!("windlass: cannot execute `{}`: {error}", command.get_program().display());
    ExitCode::from(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
}

fn prepare(words: Vec<OsString>, mut starting: Starting) -> io::Result<Command> {
    let mut order = Vec::new();
    io::stdin().read_to_end(&mut order)?;
    let order = Prologue::decode(&order[..])?;

    let run = RunId(number(task_variables::RUN));
    let index = number(task_variables::INDEX);
    let name = variable(if order.is_slurm { "SLURM_JOB_NAME" } else { task_variables::JOB });
    let numbers = order.numbered.as_ref().and_then(|&Array { first, last, step, .. }| {
        ElementNumbers::new(run, model::ArraySpec { first, last, step, parallel_max: 0 })
    });
    let of_element = numbers.map_or_else(|| element_id(run, index), |numbers| numbers.id(index));
    let kept_array_id: Option<u64> =
        if order.is_slurm { variable(KEPT_ARRAY_ID).parse().ok() } else { None };
    let values = Placeholders {
        id: if order.is_array { of_element } else { run.0 },
        run: kept_array_id.unwrap_or(run.0),
        index: if order.is_slurm && !order.is_array { NO_INDEX } else { index },
        name: &name,
        user: &order.user,
        node: &variable(task_variables::NODE_NAME),
        ..Placeholders::default()
    };

    let attempt: u32 = number(task_variables::ATTEMPT);
    let must_truncate = order.is_slurm && variable(OPEN_MODE) == "t";
    // The rows of an earlier attempt are written again, and its errors are not. A batch job that is
    // requeued often goes on from a state of its own.
    let keeps_error = order.append || (attempt > 1 && !must_truncate);
    let keeps_output = if order.is_slurm { keeps_error } else { order.append };
    let mut open = |pattern: &str, append: bool| {
        if pattern.is_empty() {
            return Ok(None);
        }
        let name = values.expand(pattern).map_err(io::Error::other)?;
        let is_shared = order.has_siblings && !must_truncate && is_shared(pattern);
        let may_be_cut = !is_shared && (!append || !order.checkpoint_dir.is_empty());
        let kept = match std::env::var(task_variables::RESTORED_IN) {
            Ok(incarnation) if may_be_cut => restored::keep_copy(&name, &incarnation),
            _ => Ok(()),
        };
        let opened = kept.and_then(|()| NamedFile::open(name.clone(), append, is_shared));
        opened.map(Some).map_err(|error| {
            // Another node may do better. It would not with a relative path, whose working directory exists.
            let lacks_directory = |errno: i32| errno == libc::ENOENT && pattern.starts_with('/');
            if let Some(errno) = error.raw_os_error()
                && (is_file_server_error(errno) || lacks_directory(errno))
            {
                starting.fail_output(errno);
            }
            io::Error::other(format!("cannot write output to `{name}`: {error}"))
        })
    };
    let mut output = open(&order.output, keeps_output)?;
    let error = open(&order.error, keeps_error)?;
    tell_data_from_log(&order, output.as_mut(), error.as_ref());
    let mark = resume_output(&order, &values, output.as_ref())?;
    drop(starting);

    let notices = order
        .is_slurm
        .then(|| notice::Notices::new(values.id, values.node, order.has_memory_limit));
    let masks = Masks::new(order.masked.iter().map(|secret| secret.masked_value.as_str()));
    copier::start(
        output,
        error,
        order.merge_output,
        notices,
        masks.map_err(io::Error::other)?,
        mark,
    )?;
    if order.expects_gpus && variable(task_variables::gpus::IDS).is_empty() {
        eprintln!("windlass: {NO_GPU}");
    }

    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = if order.is_slurm {
        slurm::command(program, &order, &values, attempt)?
    } else if order.has_shim {
        own_program(program)
    } else {
        Command::new(program)
    };
    let stdin = order.stdin.map(|bytes| StdinFile::new(&bytes)?.open()).transpose()?;
    command.env_remove(task_variables::RESTORED_IN);
    command.args(arguments).stdin(stdin.map_or_else(Stdio::null, Stdio::from));
    if !order.terminal.is_empty() {
        terminal::attach(&order.terminal, &mut command, order.has_shim)?;
    }
    Ok(command)
}

/// An output file that holds standard output alone and is not appended to is data.
fn tell_data_from_log(order: &Prologue, output: Option<&mut NamedFile>, error: Option<&NamedFile>) {
    let (Some(output), Some(error)) = (output, error) else { return };
    // `append` is also set after a checkpoint.
    let is_appended_to = order.append && order.checkpoint_dir.is_empty();
    if !order.is_slurm && !order.merge_output && !is_appended_to {
        output.take_as_data(error);
    }
}

/// Takes the output file back to the checkpoint, unless it is a log or the task has no checkpoints.
fn resume_output(
    order: &Prologue,
    values: &Placeholders<'_>,
    output: Option<&NamedFile>,
) -> io::Result<Option<OutputMark>> {
    let Some(file) = output else { return Ok(None) };
    if order.checkpoint_dir.is_empty() || file.is_shared() {
        return Ok(None);
    }

    let name = file.name().to_owned();
    let without_node = Placeholders { node: "", ..*values }.expand(&order.output);
    let node = if without_node.is_ok_and(|other| other == name) { "" } else { values.node };
    let is_temporary = std::fs::canonicalize(variable(task_variables::WORKDIR))
        .is_ok_and(|dir| std::fs::canonicalize(&name).is_ok_and(|path| path.starts_with(dir)));
    let place = Place { name, node: node.to_owned(), is_temporary };
    OutputMark::resume(order.checkpoint_dir.as_ref(), place)
}

/// This program under another name. Its file may have been replaced.
fn own_program(name: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name);
    command
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

fn number<T: std::str::FromStr + Default>(name: &str) -> T {
    variable(name).parse().unwrap_or_default()
}

//! A provider that is a program.
//!
//! The API only names it: it has to be installed as `windlass-provider-NAME`. With a path, every
//! admin of the cluster could run anything on the machines of the control nodes.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use model::ClusterId;
use model::pool::{CallError, Listed, ListedState};
use proto::job::ProviderProgram;
use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::Instant;

use crate::printable;

const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const MESSAGE_CHARS_MAX: usize = 500;
const OPTIONS_MAX: usize = 64;
const OPTION_BYTES_MAX: usize = 2_000;
/// `EX_TEMPFAIL` of sysexits.h.
const TRY_AGAIN: i32 = 75;

pub(crate) struct Program {
    name: String,
    variables: Vec<(String, String)>,
    timeout: Duration,
}

impl Program {
    pub(crate) fn new(
        cluster: ClusterId,
        pool: &str,
        program: &ProviderProgram,
    ) -> Result<Program, String> {
        if !model::pool::is_name(&program.name) {
            return Err("a provider is `ec2`, or the NAME of a program `windlass-provider-NAME` in the PATH of the control nodes".to_owned());
        }
        let mut variables = vec![
            ("WINDLASS_PROVIDER_CLUSTER".to_owned(), cluster.to_string()),
            ("WINDLASS_PROVIDER_POOL".to_owned(), pool.to_owned()),
        ];
        for option in &program.options {
            let is_value = option.value.len() <= OPTION_BYTES_MAX && !option.value.contains('\0');
            let key = option.key.to_uppercase().replace('-', "_");
            let name = format!("WINDLASS_PROVIDER_OPTION_{key}");
            let is_new = variables.iter().all(|(other, _)| *other != name);
            if !model::pool::is_name(&option.key)
                || !is_value
                || !is_new
                || program.options.len() > OPTIONS_MAX
            {
                return Err("a provider has at most 64 options, each with its own key of the letters a to z, digits and `-`, and a value of at most 2,000 bytes".to_owned());
            }
            variables.push((name, option.value.clone()));
        }
        let name = format!("windlass-provider-{}", program.name);
        Ok(Program { name, variables, timeout: TIMEOUT })
    }

    pub(crate) async fn start(&self, id: &str, script: &str) -> Result<String, CallError> {
        let output = self.call(&["start", id], script).await?;
        Ok(without_tokens(output.lines().next().unwrap_or_default()))
    }

    pub(crate) async fn list(&self) -> Result<Vec<Listed>, CallError> {
        let output = self.call(&["list"], "").await?;
        let listed = |line: &str| {
            let (id, state) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
            let state = match state.trim() {
                "" | "running" => ListedState::Running,
                "interrupted" => ListedState::Interrupted,
                "stopping" => ListedState::Stopping,
                _ => {
                    let name = &self.name;
                    let line = printable(line, MESSAGE_CHARS_MAX);
                    let why = format!(
                        "`{name} list` has printed `{line}`, and not an id with `running`, `interrupted` or `stopping`"
                    );
                    return Err(CallError::Refused(why));
                }
            };
            Ok(Listed { id: id.to_owned(), state, instance: String::new(), reason: String::new() })
        };
        output.lines().map(str::trim).filter(|line| !line.is_empty()).map(listed).collect()
    }

    pub(crate) async fn stop(&self, id: &str) -> Result<(), CallError> {
        self.call(&["stop", id], "").await.map(drop)
    }

    /// Runs the program, and returns its standard output.
    async fn call(&self, arguments: &[&str], input: &str) -> Result<String, CallError> {
        let what = format!("`{} {}`", self.name, arguments[0]);
        let again = |error: io::Error| CallError::TryAgain(format!("{what} {error}"));

        let mut command = Command::new(&self.name);
        command.args(arguments).envs(self.variables.iter().cloned());
        let mut process = Process::start(&mut command, input).map_err(|error| {
            CallError::Refused(match error.kind() {
                ErrorKind::NotFound => format!("`{}` is not in the PATH of the node", self.name),
                _ => format!("{what} cannot be started: {error}"),
            })
        })?;

        let status = process.wait(self.timeout).await.map_err(again)?;
        if status.success() {
            return read(&process.stdout).map_err(again);
        }

        let stderr = read(&process.stderr).map_err(again)?;
        let said = stderr.lines().rfind(|line| !line.trim().is_empty());
        let said = said.map(|line| format!(": {}", without_tokens(line))).unwrap_or_default();
        let said = printable(&said, MESSAGE_CHARS_MAX);
        Err(match status.code() {
            Some(TRY_AGAIN) => CallError::TryAgain(format!("{what} has to be repeated{said}")),
            Some(code) => {
                CallError::Refused(format!("{what} has ended with exit code {code}{said}"))
            }
            None => {
                let signal = status.signal().unwrap_or_default();
                CallError::TryAgain(format!("{what} was killed by signal {signal}{said}"))
            }
        })
    }
}

/// Every viewer can read what a program has said, and a shell that traces itself says much.
fn without_tokens(line: &str) -> String {
    let words = line.split_whitespace().map(|word| if word.contains("wlj_") { "…" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

/// A running program, which is killed with its process group if it is dropped. Its streams are
/// files in memory: with pipes, a child that it leaves behind would keep the call from ending.
struct Process {
    child: Child,
    stdout: File,
    stderr: File,
}

impl Process {
    fn start(command: &mut Command, input: &str) -> io::Result<Process> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let file = || memfd_create("provider", flags).map(File::from);
        let mut stdin = file()?;
        let stdout = file()?;
        let stderr = file()?;
        stdin.write_all(input.as_bytes())?;
        io::Seek::rewind(&mut stdin)?;
        command.stdin(stdin).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
        Ok(Process { child: command.process_group(0).spawn()?, stdout, stderr })
    }

    async fn wait(&mut self, timeout: Duration) -> io::Result<ExitStatus> {
        let until = Instant::now() + timeout;
        loop {
            let status = self.child.try_wait()?;
            if self.stdout.metadata()?.len().max(self.stderr.metadata()?.len()) > OUTPUT_BYTES_MAX {
                return Err(io::Error::other("has printed more than 1 MiB"));
            }
            match status {
                Some(status) => return Ok(status),
                None if Instant::now() < until => tokio::time::sleep(POLL_INTERVAL).await,
                None => {
                    let time = model::text::exact_duration_ms(timeout.as_millis() as u64);
                    return Err(io::Error::other(format!("was killed after {time}")));
                }
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Until it is waited for, no other process can have its id.
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.wait();
        }
        for stream in [&self.stdout, &self.stderr] {
            let _ = fcntl_add_seals(stream, SealFlags::GROW);
        }
    }
}

fn read(file: &File) -> io::Result<String> {
    let mut bytes = vec![0; file.metadata()?.len().min(OUTPUT_BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shell(script: &str, timeout: Duration) -> Result<String, CallError> {
        let program = Program { name: "sh".to_owned(), variables: Vec::new(), timeout };
        program.call(&["-c", script], "input").await
    }

    #[tokio::test]
    async fn the_exit_code_tells_whether_to_try_again() {
        assert_eq!(shell("cat /dev/stdin", TIMEOUT).await.unwrap(), "input");
        let refused = "`sh -c` has ended with exit code 3: bad … here".to_owned();
        let script = "echo first >&2; echo bad \"'wlj_secret'\" here >&2; echo >&2; exit 3";
        assert_eq!(shell(script, TIMEOUT).await, Err(CallError::Refused(refused)));
        for script in ["exit 75", "kill -9 $$"] {
            assert!(matches!(shell(script, TIMEOUT).await, Err(CallError::TryAgain(_))));
        }
    }

    #[tokio::test]
    async fn time_and_output_are_limited() {
        let again = |why: &str| Err(CallError::TryAgain(format!("`sh -c` {why}")));
        let late = shell("sleep 600", Duration::from_millis(50)).await;
        assert_eq!(late, again("was killed after 50ms"));
        let long = shell("head -c 2000000 /dev/zero; sleep 600", TIMEOUT).await;
        assert_eq!(long, again("has printed more than 1 MiB"));
    }

    #[test]
    fn a_path_is_no_name_of_a_provider() {
        for name in ["/bin/sh", "a/../../sh", ""] {
            let program = ProviderProgram { name: name.to_owned(), options: Vec::new() };
            assert!(Program::new(ClusterId::default(), "p", &program).is_err(), "{name}");
        }
    }
}

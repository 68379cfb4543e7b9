//! Runs a command from the settings of a node, with a timeout.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use model::text;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

/// How often to check whether the command has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How much of the end of a command's output is kept.
const OUTPUT_BYTES_MAX: usize = 2_000;

/// A command for `/bin/sh`, and how long it may take.
#[derive(Clone, Debug)]
pub struct HookConfig {
    pub command: String,
    pub timeout: Duration,
}

/// Runs the command once, and keeps the end of its output.
pub async fn call(
    config: &HookConfig,
    variables: Vec<(&'static str, String)>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let started = Call::start(&config.command, variables);
    let mut call = started.map_err(|error| format!("could not be started: {error}"))?;
    let Ok(status) = tokio::time::timeout(config.timeout, call.wait(output)).await else {
        let timeout = text::duration_ms(config.timeout.as_millis() as u64);
        return Err(format!("was killed after {timeout}"));
    };
    let status = status.map_err(|error| format!("could not be waited for: {error}"))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("ended with exit code {code}")),
        None => Err(format!("was killed by signal {}", status.signal().unwrap_or_default())),
    }
}

/// A running command. If it is dropped before it has ended, it is killed with its process group.
struct Call {
    child: Child,
    output: UnixStream,
}

impl Call {
    fn start(command: &str, variables: Vec<(&'static str, String)>) -> io::Result<Call> {
        let (own, other) = std::os::unix::net::UnixStream::pair()?;
        own.set_nonblocking(true)?;
        let output = UnixStream::from_std(own)?;
        let other = OwnedFd::from(other);
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", command]).envs(variables).process_group(0);
        let child = shell.stdin(Stdio::null()).stdout(other.try_clone()?).stderr(other).spawn()?;
        Ok(Call { child, output })
    }

    /// Waits for the shell, and not for the end of the output: what it has started may keep that open.
    async fn wait(&mut self, tail: &mut Vec<u8>) -> io::Result<ExitStatus> {
        let mut buffer = vec![0; 256 << 10];
        loop {
            let status = self.child.try_wait()?;
            match tokio::time::timeout(POLL_INTERVAL, self.output.read(&mut buffer)).await {
                Ok(Ok(length @ 1..)) => {
                    tail.extend(&buffer[..length]);
                    tail.drain(..tail.len().saturating_sub(OUTPUT_BYTES_MAX));
                }
                Ok(_) if status.is_none() => tokio::time::sleep(POLL_INTERVAL).await,
                _ => {}
            }
            if let Some(status) = status {
                return Ok(status);
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // Until the shell is waited for, no other process can have its id.
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(command: &str) -> HookConfig {
        HookConfig { command: command.to_owned(), timeout: Duration::from_secs(600) }
    }

    #[tokio::test]
    async fn a_name_stays_text_and_only_the_end_of_the_output_is_kept() {
        let command = config(r#"seq 100000; echo "$NAME" >&2; exit 3"#);
        let mut output = Vec::new();
        let called = call(&command, vec![("NAME", "$(exit);a".to_owned())], &mut output).await;
        assert_eq!(called.unwrap_err(), "ended with exit code 3");
        assert_eq!(output.len(), OUTPUT_BYTES_MAX);
        assert!(output.ends_with(b"100000\n$(exit);a\n"));
    }

    #[tokio::test]
    async fn a_call_that_takes_too_long_fails() {
        let command = HookConfig { timeout: Duration::from_millis(100), ..config("sleep 600") };
        let called = call(&command, Vec::new(), &mut Vec::new()).await;
        assert_eq!(called.unwrap_err(), "was killed after 100ms");
    }

    #[tokio::test]
    async fn a_call_that_is_dropped_ends_with_its_children() {
        let mut call = Call::start("sleep 600 & echo started; wait", Vec::new()).unwrap();
        let (unused, _) = UnixStream::pair().unwrap();
        let mut output = std::mem::replace(&mut call.output, unused);
        output.read_exact(&mut [0; 8]).await.unwrap();
        drop(call);
        let mut rest = Vec::new();
        let closed = tokio::time::timeout(Duration::from_secs(60), output.read_to_end(&mut rest));
        closed.await.expect("`sleep` holds the output open").unwrap();
    }
}

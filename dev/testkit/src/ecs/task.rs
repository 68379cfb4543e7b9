//! A task of the mock: a process group whose output goes to a file.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use super::IDLE_IMAGE;

#[derive(Default)]
pub(super) struct Task {
    pub(super) arn: String,
    pub(super) request: Value,
    pub(super) definition: Value,
    pub(super) log: PathBuf,
    pub(super) is_visible: bool,
    pub(super) is_forgotten: bool,
    pub(super) started_at: Option<f64>,
    pub(super) has_stopped: bool,
    /// Its `stopCode` and `stoppedReason`, once it is to stop.
    pub(super) stop: Option<(String, String)>,
    process: Option<Child>,
    kill_at: Option<Instant>,
    exit_code: Option<i32>,
    container_reason: Option<&'static str>,
}

impl Task {
    /// Pulls the image at once: any but those with `invalid` in their name is this machine.
    pub(super) fn start(number: usize, request: &Value, definition: &Value, dir: &Path) -> Task {
        let mut task = Task::default();
        task.arn = format!("arn:aws:ecs:us-east-1:123456789012:task/batch/{number:032x}");
        (task.request, task.definition) = (request.clone(), definition.clone());
        task.log = dir.join(number.to_string());
        let image = task.container()["image"].as_str().unwrap().to_owned();
        let failure = match image.as_str() {
            IDLE_IMAGE => None,
            _ if image.contains("invalid") => {
                Some(format!("CannotPullContainerError: {image}: not found"))
            }
            _ => task
                .spawn()
                .err()
                .map(|_| "CannotStartContainerError: executable file not found".into()),
        };
        match failure {
            Some(why) => {
                (task.stop, task.has_stopped) = (Some(("TaskFailedToStart".into(), why)), true)
            }
            None => task.started_at = Some(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()),
        }
        task
    }

    pub(super) fn container(&self) -> &Value {
        &self.definition["containerDefinitions"][0]
    }

    fn spawn(&mut self) -> std::io::Result<()> {
        let (container, overrides) =
            (self.container(), &self.request["overrides"]["containerOverrides"][0]);
        assert_eq!(container["name"], overrides["name"]);
        let list = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let text = |text: &Value| text.as_str().unwrap().to_owned();
        let words = [list(&container["entryPoint"]), list(&overrides["command"])].concat();
        let mut command = Command::new(words.first().map_or("true".to_owned(), text));
        command.args(words.iter().skip(1).map(text)).env_clear().env("PATH", "/usr/bin:/bin");
        let variables = list(&overrides["environment"]);
        command.envs(variables.iter().map(|one| (text(&one["name"]), text(&one["value"]))));
        command.current_dir(container["workingDirectory"].as_str().unwrap_or("/"));
        let log = File::create(&self.log)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
        self.process = Some(command.spawn()?);
        Ok(())
    }

    fn signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            let _ = kill_process_group(Pid::from_child(process), signal);
        }
    }

    pub(super) fn stop(&mut self, code: &str, reason: &str) {
        if self.stop.is_some() {
            return;
        }
        self.stop = Some((code.to_owned(), reason.to_owned()));
        let grace = Duration::from_secs(self.container()["stopTimeout"].as_u64().unwrap_or(30));
        self.kill_at = Some(Instant::now() + grace);
        self.signal(Signal::TERM);
    }

    pub(super) fn exhaust_memory(&mut self) {
        if !self.has_stopped {
            self.container_reason = Some("OutOfMemoryError: Container killed due to memory usage");
            self.signal(Signal::KILL);
        }
    }

    /// Notices what has happened since the last request.
    pub(super) fn advance(&mut self) {
        if self.has_stopped {
            return;
        }
        if self.kill_at.is_some_and(|at| at <= Instant::now()) {
            self.signal(Signal::KILL);
        }
        self.exit_code = match &mut self.process {
            None => self.stop.is_some().then_some(143),
            Some(process) => {
                let status = process.try_wait().unwrap();
                status
                    .and_then(|status| status.code().or(status.signal().map(|number| 128 + number)))
            }
        };
        if self.exit_code.is_some() {
            let exited =
                ("EssentialContainerExited".into(), "Essential container in task exited".into());
            self.stop.get_or_insert(exited);
            (self.has_stopped, self.process) = (true, None);
        }
    }

    pub(super) fn desired_status(&self) -> &'static str {
        if self.stop.is_some() { "STOPPED" } else { "RUNNING" }
    }

    pub(super) fn describe(&self) -> Value {
        let (code, reason) = self.stop.clone().unzip();
        let mut shown = json!({
            "taskArn": self.arn,
            "startedBy": self.request["startedBy"],
            "lastStatus": if self.has_stopped { "STOPPED" } else { "RUNNING" },
            "desiredStatus": self.desired_status(),
            "startedAt": self.started_at,
            "stopCode": code,
            "stoppedReason": reason,
            "containers": [{
                "name": self.container()["name"],
                "image": self.container()["image"],
                "exitCode": self.exit_code,
                "reason": self.container_reason,
            }],
        });
        for pointer in ["", "/containers/0"] {
            let fields = shown.pointer_mut(pointer).unwrap().as_object_mut().unwrap();
            fields.retain(|_, value| !value.is_null());
        }
        shown
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _ = self.process.as_mut().map(Child::wait);
    }
}

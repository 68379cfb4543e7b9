//! A user who runs one command after the other while the node keeps being killed.

use std::time::{Duration, Instant};

use testkit::{CommandOutput, Home, Rng, find};

use crate::task_log;
use crate::victim::Victim;

pub(crate) struct User {
    home: Home,
    api: String,
    token: String,
}

impl User {
    pub(crate) fn at(victim: &Victim) -> User {
        User { home: Home::new(), api: victim.api.clone(), token: victim.token() }
    }

    /// Runs a command that writes, sleeps and exits with a code, and expects its complete output.
    pub(crate) fn run_random_command(&self, rng: &mut Rng) {
        let (lines, code) = (rng.from(1, 3_000) as u32, rng.from(0, 4) as i32);
        let ms = rng.from(0, 600);
        let half = lines / 2;
        let script =
            format!("seq 1 {half}; sleep 0.{ms:03}; seq {} {lines}; exit {code}", half + 1);
        let shown = find(|| self.run(&script));
        let details = format!("`{script}` showed {} bytes: {shown}", shown.0.stdout.len());
        assert_eq!(shown.0.status.code(), Some(code), "{details}");
        assert!(shown.0.stdout == task_log::stdout(lines), "{details}");
    }
    /// A command that cannot connect at all fails at once, and the user repeats it. Once connected, it must survive
    /// restarts.
    fn run(&self, script: &str) -> Result<CommandOutput, String> {
        let begin = Instant::now();
        let mut command = self.home.command(&["run", "-N", &self.api, "--cpus", "0.5", "--"]);
        command.args(["sh", "-c", script]).env("WINDLASS_TOKEN", &self.token);
        let shown = CommandOutput(command.output().unwrap());
        let at_once = begin.elapsed() < Duration::from_secs(5) && shown.0.stdout.is_empty();
        let no_node = shown.0.stderr.starts_with(b"error: no node answers");
        if at_once && no_node { Err(shown.to_string()) } else { Ok(shown) }
    }
}

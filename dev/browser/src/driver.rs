//! A `chromedriver` process with one session.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

/// No name but `localhost` resolves, so the browser itself calls nobody.
const FLAGS: [&str; 8] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--disable-component-update",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE *.localhost, EXCLUDE 127.*",
    "--window-size=1600,900",
];

#[derive(Debug)]
pub(crate) struct Driver {
    child: Child,
    agent: ureq::Agent,
    /// Of its session, once there is one.
    url: String,
    _home: TempDir,
}

/// Starts `chromedriver` and returns its port. It picks a port that is free for IPv6, and exits if the same one is taken
/// for IPv4.
fn listen(home: &Path) -> Result<Option<(Child, u16)>> {
    let mut command = testkit::needs::command("chromedriver");
    command.arg("--port=0").env("HOME", home).env("TMPDIR", home);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().context("starting `chromedriver`")?;
    let said = BufReader::new(child.stdout.as_mut().context("reading its port")?).lines();
    let port = said.map_while(Result::ok).find_map(|line| {
        line.split_once("started successfully on port ")?.1.trim_end_matches('.').parse().ok()
    });
    if port.is_none() {
        child.wait()?;
    }
    Ok(port.map(|port| (child, port)))
}

impl Driver {
    pub(crate) fn start() -> Result<Driver> {
        let home = tempfile::tempdir()?;
        let listening = (0..3).find_map(|_| listen(home.path()).transpose());
        let (child, port) = listening.context("`chromedriver` has named no port")??;
        let url = format!("http://127.0.0.1:{port}");
        let agent =
            ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build().into();
        let mut driver = Driver { child, agent, url, _home: home };
        // Chromium has no sandbox for root.
        let as_root = (std::fs::metadata("/proc/self")?.uid() == 0).then_some("--no-sandbox");
        let wanted = json!({
            "goog:chromeOptions": { "args": FLAGS.into_iter().chain(as_root).collect::<Vec<_>>() },
            "goog:loggingPrefs": { "browser": "SEVERE" },
            "acceptInsecureCerts": true,
            "timeouts": { "script": 300_000 },
        });
        let session =
            driver.post("session", &json!({ "capabilities": { "alwaysMatch": wanted } }))?;
        driver.url += &format!("/session/{}", session["sessionId"].as_str().unwrap_or_default());
        Ok(driver)
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let request =
            self.agent.post(format!("{}/{path}", self.url)).content_type("application/json");
        let mut response = request.send(body.to_string())?;
        let mut answer: Value = serde_json::from_str(&response.body_mut().read_to_string()?)?;
        ensure!(response.status().is_success(), "{path}: {}", answer["value"]["message"]);
        Ok(answer["value"].take())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self.agent.delete(&self.url).call();
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

//! Drives a headless Chromium through WebDriver, for the tests and benchmarks of the dashboard.
//!
//! It finds things as a person does, by what they say, and waits for them to be there. It must never be
//! part of a program.

mod driver;

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use driver::Driver;
use serde_json::{Value, json};

/// Longer than anything takes, even on a slow machine.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The key Enter.
pub const ENTER: &str = "\u{e007}";
/// The key Tab.
pub const TAB: &str = "\u{e004}";
/// The arrow to the left.
pub const LEFT: &str = "\u{e012}";
/// The arrow to the right.
pub const RIGHT: &str = "\u{e014}";

/// Finds a link, a button or a field by its name, within the open dialog if there is one.
const FIND: &str = "const all = (document.querySelector('dialog[open]') ?? document)
        .querySelectorAll('main a, nav a, button, input, textarea, select');
    const name = (one) => one.ariaLabel ?? (one.labels?.[0]?.firstElementChild ?? one).textContent.trim();
    return [...all].find((one) => name(one) === arguments[0] && one.checkVisibility());";

/// A browser with a profile of its own, which ends when this is dropped.
#[derive(Debug)]
pub struct Browser(Driver);

impl Browser {
    /// Starts `chromedriver`, which starts Chromium.
    pub fn start() -> Result<Browser> {
        Driver::start().map(Browser)
    }

    /// Goes to an address.
    pub fn go(&self, url: &str) -> Result<()> {
        self.0.post("url", &json!({ "url": url })).map(drop)
    }

    /// Runs the body of a function in the page, and returns its result; a promise is waited for.
    pub fn run(&self, script: &str, args: &[Value]) -> Result<Value> {
        self.0.post("execute/sync", &json!({ "script": script, "args": args }))
    }

    /// Sends a command of the DevTools protocol.
    pub fn devtools(&self, command: &str, params: &Value) -> Result<Value> {
        self.0.post("goog/cdp/execute", &json!({ "cmd": command, "params": params }))
    }

    /// The text that the page shows.
    pub fn text(&self) -> Result<String> {
        Ok(self.run("return document.body.innerText", &[])?.as_str().unwrap_or_default().into())
    }

    /// Waits until an expression is true.
    pub fn until(&self, expression: &str) -> Result<()> {
        let script = format!("return Boolean({expression})");
        self.retry(expression, || Ok(self.run(&script, &[])? == true))
    }

    /// Waits until the page shows a text.
    pub fn until_shown(&self, text: &str) -> Result<()> {
        self.retry(text, || Ok(self.text()?.contains(text)))
    }

    /// Whether the page has a link, a button or a field with this name.
    pub fn offers(&self, name: &str) -> Result<bool> {
        Ok(self.run(FIND, &[name.into()])?.is_object())
    }

    /// Clicks what has this name.
    pub fn click(&self, name: &str) -> Result<()> {
        self.act(name, "click", &json!({}))
    }

    /// Types into the field with this name.
    pub fn fill(&self, name: &str, keys: &str) -> Result<()> {
        self.act(name, "value", &json!({ "text": keys }))
    }

    /// Presses keys, wherever the focus is.
    pub fn press(&self, keys: &str) -> Result<()> {
        let press = |key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let actions: Vec<_> = keys.chars().flat_map(press).collect();
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": actions });
        self.0.post("actions", &json!({ "actions": [keyboard] })).map(drop)
    }

    /// Opens a window that has nothing of this one's storage, goes there, and returns its handle.
    pub fn new_window(&self) -> Result<Value> {
        let handle = self.0.post("window/new", &json!({ "type": "window" }))?["handle"].take();
        self.switch_to(&handle).map(|()| handle)
    }

    /// Goes to a window.
    pub fn switch_to(&self, handle: &Value) -> Result<()> {
        self.0.post("window", &json!({ "handle": handle })).map(drop)
    }

    /// Sets the width of the page in pixels, and `light` or `dark`.
    pub fn emulate(&self, width: u32, scheme: &str) -> Result<()> {
        let size =
            json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", &size)?;
        self.devtools("Emulation.setScrollbarsHidden", &json!({ "hidden": true }))?;
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        self.devtools("Emulation.setEmulatedMedia", &features).map(drop)
    }

    /// The errors in the console since the last call, apart from requests that have failed.
    pub fn errors(&self) -> Result<Vec<String>> {
        let log = self.0.post("se/log", &json!({ "type": "browser" }))?;
        let entries = log.as_array().into_iter().flatten();
        let errors = entries.filter(|one| one["level"] == "SEVERE" && one["source"] != "network");
        Ok(errors.map(|one| one["message"].to_string()).collect())
    }

    fn act(&self, name: &str, verb: &str, body: &Value) -> Result<()> {
        self.retry(name, || {
            let found = self.run(FIND, &[name.into()])?;
            let Some(id) = found.as_object().and_then(|found| found.values().next()?.as_str())
            else {
                return Ok(false);
            };
            self.0.post(&format!("element/{id}/{verb}"), body).map(|_| true)
        })
    }

    /// An error may only mean that the page has just been drawn anew.
    fn retry(&self, what: &str, attempt: impl Fn() -> Result<bool>) -> Result<()> {
        let begun = Instant::now();
        loop {
            match attempt() {
                Ok(true) => return Ok(()),
                last if begun.elapsed() > PATIENCE => {
                    bail!(
                        "still not there: {what} ({last:?})\n{:?}\n{}",
                        self.errors()?,
                        self.text()?
                    )
                }
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }
}

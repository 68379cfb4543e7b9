//! The dashboard in a real Chromium, and the routes that it rests on.

mod buttons;
mod calendar;
mod connections;
mod days;
mod failures;
mod graphs;
mod hostile;
mod logins;
mod logs;
mod machines;
mod offers;
mod operations;
mod over_time;
mod screens;
mod summaries;
mod views;
mod work;
mod workers;

use anyhow::Result;
use browser::Browser;
use serde_json::{Value, json};

use crate::jobs::done;
use crate::node::Node;

/// Runs a command whose words have no spaces, and then a script if there is one.
fn windlass(node: &Node, line: &str, script: &str) -> String {
    let script = ["--", "sh", "-c", script].into_iter().filter(|_| !script.is_empty());
    done(node.windlass(&line.split(' ').chain(script).collect::<Vec<_>>())).trim().to_owned()
}

/// The address of a screen.
fn at(node: &Node, screen: &str) -> String {
    format!("http://{}/ui/#/{screen}", node.api())
}

fn logged_in(node: &Node) -> Result<Browser> {
    let browser = Browser::start()?;
    browser.go(&windlass(node, "ui", ""))?;
    browser.until_shown("Latest runs")?;
    Ok(browser)
}

/// Clicks a button, and the same in its dialog.
pub(crate) fn confirm(browser: &Browser, name: &str) -> Result<()> {
    browser.click(name)?;
    // A click by the mouse could miss it, since it moves when the node has said what it would do.
    let button = "document.querySelector('dialog[open] form > .actions > :last-child')";
    browser.until(&format!("{button}?.textContent === {}", json!(name)))?;
    browser.run(&format!("{button}.click()"), &[])?;
    browser.until("!document.querySelector('dialog')")
}

/// The body of a successful GET below `/v1`.
#[track_caller]
fn get(node: &Node, path: &str) -> Value {
    let (status, body) = call(node.api(), &node.token(), &format!("/v1/{path}"), None);
    assert_eq!(status, 200, "{path}: {body}");
    body
}

/// Sends a request, which is a POST if it has a body. Returns the status, and the body if it is JSON.
pub(crate) fn call(api: &str, token: &str, path: &str, body: Option<&str>) -> (u16, Value) {
    let agent: ureq::Agent =
        ureq::Agent::config_builder().http_status_as_error(false).build().into();
    let (url, bearer) = (format!("http://{api}{path}"), format!("Bearer {}", token.trim()));
    let kind =
        |body: &str| if body.starts_with('{') { "application/json" } else { "application/yaml" };
    let mut response = match body {
        Some(body) => {
            agent.post(url).header("authorization", bearer).content_type(kind(body)).send(body)
        }
        None => agent.get(url).header("authorization", bearer).call(),
    }
    .unwrap();
    let text = response.body_mut().read_to_string().unwrap();
    (response.status().as_u16(), serde_json::from_str(&text).unwrap_or_default())
}

const NO_ERRORS: [&str; 0] = [];

//! What an operator reads and does on the command line is also on the page: faults, GPUs, kept runs, triggers, receivers
//! and accounts.

use super::buttons::{set, submit_and_close, until_readable, with_axe};
use super::*;
use crate::jobs::{apply, set_secret};
use crate::node::{Home, until};

const DEPLOY: &str = "name: deploy
labels: {account: physics}
params: {commit: {}}
webhook: {secret: hook, params: {commit: '${body.after}'}}
tasks: [{script: 'sleep 600 &', resources: {cpus: 1}}]";

/// Sends a delivery that lacks the commit, and is refused.
fn deliver_without_commit(node: &Node) {
    let request = ureq::post(format!("http://{}/hooks/deploy", node.api()));
    let request = request.header("x-gitlab-token", "open sesame").content_type("application/json");
    assert!(matches!(request.send("{}"), Err(ureq::Error::StatusCode(422))));
}

fn until_gone(browser: &Browser, text: &str) -> Result<()> {
    browser.until(&format!("!document.body.innerText.includes({})", json!(text)))
}

fn check_node(node: &Node, browser: &Browser) -> Result<()> {
    windlass(node, "node drain alpha --at 2d --reason kernel", "");
    browser.go(&at(node, "nodes/alpha"))?;
    browser.until_shown("user:ann: kernel")?;
    browser.until("/is degraded: .*; since 2/.test(document.body.innerText)")?;
    browser.click("Drain a GPU")?;
    set(browser, "gpu", "1")?;
    set(browser, "reason", "fan")?;
    submit_and_close(browser)?;
    until_readable(browser, "GPU 1, by user:ann: fan")?;

    confirm(browser, "Resume a GPU")?;
    until_gone(browser, "Drained GPUs")?;
    confirm(browser, "Cancel planned drain")?;
    until_gone(browser, "Drain begins")
}

fn check_run(node: &Node, browser: &Browser) -> Result<()> {
    browser.go(&at(node, "runs/1"))?;
    browser.until("/Only on\\s+alpha/.test(document.body.innerText)")?;
    browser.until_shown("output: perhaps incomplete")?;
    confirm(browser, "Keep")?;
    until_readable(browser, "Kept for good by")?;
    confirm(browser, "Stop keeping")?;
    until(|| get(node, "runs/1")["kept"].is_null().then_some(()));
    Ok(())
}

fn check_triggers(node: &Node, browser: &Browser) -> Result<()> {
    browser.go(&at(node, "jobs/deploy"))?;
    browser.click("Triggers")?;
    browser.until_shown("/hooks/deploy")?;
    deliver_without_commit(node);
    browser.until_shown("1 delivery has started no run")?;
    confirm(browser, "Pause triggers")?;
    until_readable(browser, "Paused by")?;
    confirm(browser, "Resume triggers")?;
    until_gone(browser, "Paused by")
}

#[test]
fn the_page_shows_and_changes_what_an_operator_looks_after() -> Result<()> {
    let home = Home::new();
    let sick = home.path().join("sick");
    let health = format!("test ! -e {}", sick.display());
    let node = home.up_with(&[
        "--resource",
        "gpu=2",
        "--health-command",
        &health,
        "--health-interval",
        "3s",
    ]);
    set_secret(&node, "hook", "open sesame");
    apply(&node, DEPLOY);
    windlass(&node, "run deploy --param commit=abc --on alpha", "");
    std::fs::write(sick, "")?;
    let browser = with_axe(&node)?;

    check_node(&node, &browser)?;
    check_run(&node, &browser)?;
    check_triggers(&node, &browser)?;

    windlass(&node, "alert set oncall http://127.0.0.1:9/hidden --jobs", "");
    browser.go(&at(&node, "alerts"))?;
    until_readable(&browser, "all jobs, by default")?;
    assert!(!browser.text()?.contains("/hidden"));

    browser.go(&at(&node, "sharing?by=account"))?;
    until_readable(&browser, "physics")?;
    windlass(&node, "purge 1 -y", "");
    browser.go(&at(&node, "sharing?by=job"))?;
    until_readable(&browser, "The sums are incomplete")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

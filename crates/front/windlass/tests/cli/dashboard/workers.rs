//! The output of tasks on another node, also when that node is lost.

use testkit::Daemon;

use super::*;
use crate::jobs::write;
use crate::node::Home;

/// The test waits for it once. A shorter one could expire on a busy machine while the worker runs.
const LEASE: &str = "12s";
const MISSING: &str =
    "[windlass: output may be missing here: it was stored on node far, which is gone]";

/// A control node, and the worker `far`.
fn with_worker() -> (Node, Daemon) {
    let address = testkit::unique_addr().to_string();
    let node = Home::new().up_with(&["--peer", &address, "--lease", LEASE]);
    let peer = node.ready["peer"].as_str().unwrap();
    let token = windlass(&node, "cluster token --roles worker", "");
    let mut join = node.home().command(&["join", peer, "--token", &token, "--lease", LEASE]);
    join.args(["--name", "far", "--api", "127.0.0.1:0"]);
    let worker = Daemon::start(node.home().path().join("far"), &mut join);
    until_worker_is(&node, "ready");
    (node, worker)
}

fn until_worker_is(node: &Node, state: &str) {
    node.until(&["node", "ls", "--json"], |listed| {
        let nodes = listed["nodes"].as_array().unwrap();
        nodes.iter().any(|one| one["name"] == "far" && one["state"] == state)
    });
}

/// Waits until the log on the page consists of these lines, and is `live`, `complete` or `ended`.
fn until_log_is(browser: &Browser, lines: &[&str], state: &str) -> Result<()> {
    browser.until(&format!(
        "[...document.querySelectorAll('.log .line')].map((line) => line.textContent).join('|') === {}
        && document.querySelector('.toolbar').textContent.includes(', {state}')",
        json!(lines.join("|"))
    ))
}

#[test]
fn output_of_a_worker_is_followed_and_its_loss_is_explained() -> Result<()> {
    let (node, mut worker) = with_worker();
    let browser = logged_in(&node)?;
    let run = "run -d --on far --on-lost fail";

    let go = node.home().path().join("go");
    let wait = format!("until test -e {}; do sleep 0.1; done", go.display());
    windlass(&node, run, &format!("echo on $WINDLASS_NODE_NAME; {wait}; echo last"));
    browser.go(&at(&node, "runs/1/log"))?;
    until_log_is(&browser, &["on far"], "live")?;
    write(&node, "go", "");
    until_log_is(&browser, &["on far", "last"], "complete")?;
    browser.click("Summary")?;
    browser.until("document.querySelector('tbody a[href=\"#/nodes/far\"]')")?;
    browser.click("Log")?;
    until_log_is(&browser, &["on far", "last"], "complete")?;

    windlass(&node, run, "echo before the loss; exec sleep 600");
    browser.go(&at(&node, "runs/2/log"))?;
    until_log_is(&browser, &["before the loss"], "live")?;
    worker.kill();
    worker.kill_supervisor();
    // What the page has read stays. The note has no time, since nobody saw the attempt end.
    until_log_is(&browser, &["before the loss", MISSING], "ended")?;
    browser.click("Summary")?;
    browser.until_shown("node far has not been heard of for longer than its lease")?;
    browser.until_shown(MISSING)?;
    let cpu = "document.querySelector('tbody tr:has([data-state=lost])')?.cells[5].textContent";
    browser.until(&format!("{cpu} === ''"))?;
    browser.click("Log")?;
    until_log_is(&browser, &[MISSING], "ended")?;

    // Each screen has the words of `doctor`, beside the state of `node ls`.
    let reason = "node far is lost: it has not answered for as long as its lease";
    browser.click("Overview")?;
    browser.until_shown(reason)?;
    until_worker_is(&node, "disconnected");
    for (screen, title) in [("nodes", "Nodes"), ("nodes/far", "Node far"), ("cluster", "Cluster")] {
        browser.go(&at(&node, screen))?;
        browser.until(&format!("document.querySelector('h1')?.textContent === '{title}'"))?;
        browser.until("document.querySelector('main [data-state=disconnected]')")?;
        browser.until_shown(reason)?;
    }
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

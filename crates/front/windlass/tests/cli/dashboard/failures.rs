//! What a failed run shows first, and what can be done from there.

use super::*;
use crate::jobs::{apply, line, write};
use crate::node::Home;

/// Whether a text is within the window, without any scrolling.
fn is_on_screen(text: &str) -> String {
    format!(
        "[...document.querySelectorAll('.line')].some((line) =>
            line.innerText === '{text}' && scrollY === 0 && line.getBoundingClientRect().bottom < innerHeight)"
    )
}

#[test]
fn the_line_that_broke_a_graph_is_one_click_from_the_overview() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    for (name, count) in [("small", 38), ("large", 2_122)] {
        let task = |at: u32| match count - at {
            24 => format!(
                "- {{name: align_{at}, script: 'seq 5000 >&2; echo {name} is broken >&2; echo out; exit 3'}}\n"
            ),
            ..24 => {
                format!("- {{name: merge_{at}, needs: [align_{}], runner: noop}}\n", count - 24)
            }
            _ => format!("- {{name: align_{at}, runner: noop}}\n"),
        };
        write(
            &node,
            "job.yaml",
            &format!("name: {name}\ntasks:\n{}", String::from_iter((1..=count).map(task))),
        );
        line(&node, "run --file job.yaml");
        browser.click("Overview")?;
        browser.click(name)?;
        browser.until(&is_on_screen(&format!("{name} is broken")))?;
        browser.until_shown("24 tasks behind it did not run")?;
        browser.until("document.querySelector('tbody')")?;
        let text = browser.text()?;
        assert_eq!(
            ["rerun --failed", "did not succeed, and"].map(|said| text.matches(said).count()),
            [1, 0]
        );
        let failed = format!(
            "document.querySelector('.graph a[data-state=failed][href$=align_{}]')",
            count - 24
        );
        browser.until(&failed)?;
    }
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_rerun_takes_the_newer_version_if_asked_and_keeps_the_way_to_earlier_output() -> Result<()> {
    let node = Home::new().up();
    let job = |fix: &str| {
        format!(
            "name: etl
tasks:
  - {{name: list, script: 'echo listed; printf \"eu\\nus\\n\" > $WINDLASS_ITEMS'}}
  - {{name: load, needs: [list], each: '${{tasks.list.items}}', script: 'echo no $WINDLASS_ITEM >&2; {fix}'}}"
        )
    };
    apply(&node, &job("false"));
    line(&node, "run etl");
    line(&node, "rerun 1/load[2]");
    line(&node, "wait 2");
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/2/tasks/load?index=1"))?;
    browser.until(&is_on_screen("no eu"))?;
    browser.go(&at(&node, "runs/2/log?task=list"))?;
    browser.click("in run 1")?;
    browser.until_shown("listed")?;
    browser.go(&at(&node, "runs/1/log"))?;
    browser.until_shown("load[2 us]")?;

    apply(&node, &job("true"));
    browser.click("Rerun failed")?;
    browser.until("document.querySelector('dialog [role=status] b')")?;
    browser.fill("Version", "2")?;
    browser.until_shown("with version 2: 2 elements.")?;
    browser.click("Rerun failed")?;
    browser.until(
        "location.hash === '#/runs/3' && document.querySelector('.heading [data-state=succeeded]')",
    )?;
    browser.until_shown("etl@2")?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until("/Reruns\\s+2 failed\\s+3 succeeded/.test(document.body.innerText)")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn each_of_a_few_failures_in_a_large_array_has_a_ring() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    // Starting so many processes would take a minute, so the map is given.
    let map = json!({ "elements": 100_000, "count": 100_000, "first": 1, "step": 1, "from": 0,
        "states": { "succeeded": "0-76,78-99998", "failed": "77", "timed_out": "99999" } });
    windlass(&node, "run --runner noop --array 1-100000", "");
    let answer = "const [map, real] = [arguments[0], fetch];
        window.fetch = async (url, options) => (url.endsWith('/map') ? Response.json(map) : real(url, options));";
    browser.run(answer, &[map])?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until("[...document.querySelectorAll('.cells b')].map((ring) => ring.title).join() === 'Element 78,Element 100000'")?;
    browser.run("document.querySelector('.cells b').click()", &[])?;
    browser.until("location.hash.endsWith('main?index=78')")
}

#[test]
fn an_alert_that_does_not_arrive_a_silent_node_and_a_failing_pool_need_a_person() -> Result<()> {
    let home = Home::new();
    let bin = home.path().join("bin");
    testkit::write_script(&bin.join("windlass-provider-none"), "test $1 != start");
    let node = home
        .up_with_env(&[("PATH", &testkit::pools::path(&bin)), ("WINDLASS_UP_PEER", "127.0.0.1:0")]);
    let browser = logged_in(&node)?;
    let closed = format!("http://{}/", crate::node::unique_addr());
    line(&node, &format!("run --name backup --on-failure {closed} -- false"));
    browser.until_shown("An alert of backup has not reached")?;
    windlass(&node, "pool add spare --provider none --min 1 --max 1 --cpus 1 --memory 1GiB", "");
    browser.until_shown("spare gets no machines")?;
    let worker = crate::node::join(&node, "true", "worker", &[]);
    browser.until_shown("2 of 2")?;
    drop(worker);
    browser.until("[...document.querySelectorAll('.attention .state')].some((kind) => kind.innerText === 'node')")?;
    assert!(!browser.text()?.contains("Survives"));
    browser.click("Cluster")?;
    browser.until("document.querySelector('tbody [data-state=disconnected] + div small')")?;
    browser.click("Alerts")?;
    browser.until("document.querySelector('tbody')?.innerText.includes('backup')")?;
    browser.click("Nodes")?;
    browser.until_shown("Pool spare")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

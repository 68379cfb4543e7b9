//! Each screen shows what it must, fits its width, breaks no word, and has no finding of axe.
//!
//! With `WINDLASS_PICTURES=DIR`, there is a picture of each at both widths, light and dark.

use base64::Engine as _;

use super::*;
use crate::jobs::apply;
use crate::node::{Home, until};

const NIGHTLY: &str = "name: nightly
params: {region: {choices: [eu, us], default: eu}}
schedule: {cron: '30 2 29 2 *', zone: Europe/Berlin}
tasks:
- {name: fetch, script: 'echo fetching; echo 42 > $WINDLASS_RESULT; test $WINDLASS_ATTEMPT = 2', retries: {attempts: 2, backoff: {base: 3s}}}
- {name: crunch, script: 'echo piece; echo $((WINDLASS_INDEX * WINDLASS_INDEX)) > $WINDLASS_RESULT; test $WINDLASS_INDEX != 17 || { echo no such piece >&2; exit 3; }', array: 1-40, needs: [fetch]}
- {name: index, script: 'sleep 0.1; echo indexed > index.txt', artifacts: [index.txt], needs: [fetch]}
- {name: deploy, script: 'true', needs: [crunch, index], rule: all_done, approval: 'Go ahead?'}
finally:
- {name: clean, script: 'true'}
";

/// The address of each screen, and what must be readable on it.
const SCREENS: [(&str, &[&str]); 29] = [
    (
        "overview",
        &["Needs a person", "Go ahead?", "backup", "1 tick in the last day", "the oldest for"],
    ),
    ("runs", &["nightly", "needs approval", "1 earlier run", "failed"]),
    (
        "runs/3",
        &[
            "fetch",
            "needs approval",
            "waiting",
            "result: 42",
            "Peak memory",
            "region",
            "Go ahead?",
            "Reject",
            "no such piece",
        ],
    ),
    ("runs/3?task=fetch", &["fetching", "Close"]),
    ("runs/3/timeline", &["fetch", "crunch", "Hatched and shortened", "critical path"]),
    ("runs/3/results", &["Against", "1600"]),
    ("runs/3/artifacts?of=index&path=index.txt", &["index.txt", "indexed", "Download"]),
    ("runs/3/compare", &["Run 2", "Parameter region", "on alpha"]),
    ("runs/3?task=clean", &["3/clean", "Close"]),
    ("runs/3/log", &["crunch[", "piece", "43 lines", "Download", "Follow"]),
    ("runs/3/specification", &["With the changes since run 2", "+"]),
    ("runs/3/tasks/crunch?index=17", &["39 succeeded", "1 failed", "exit code 3", "alpha"]),
    ("runs/3/tasks/crunch?by=time", &["Color by", "40 elements"]),
    ("queue", &["2 × 2 CPUs", "Owner", "Why it waits", "room is kept on", "Expected start"]),
    ("schedules", &["nightly", "at 02:30", "Europe/Berlin"]),
    ("schedules?show=missed", &["skipped", "overlap"]),
    ("schedules?show=try&cron=30+2+*+*+MON", &["at 02:30 on Monday", "Mon 20"]),
    (
        "schedules/nightly",
        &["Next ticks", "02-29 02:30", "Calendar", "skipped", "overlap", "Backfill"],
    ),
    ("jobs", &["nightly", "Next tick"]),
    ("jobs/nightly", &["crunch", "Graph, as in run 3", "Next tick"]),
    ("jobs/nightly/versions", &["version 2", "with the changes since 1", "user:ann"]),
    ("alerts", &["There has been no alert"]),
    ("sharing", &["Reserved CPUs", "Recent use", "of 64"]),
    ("nodes", &["alpha", "ready", "1 of 4", "Memory reserved"]),
    ("nodes/alpha", &["4/main", "Drain", "CPUs reserved"]),
    ("submit", &["Command", "Plan"]),
    ("cluster", &["alpha", "leads", "Survives"]),
    ("audit", &["user:ann", "apply-job"]),
    ("tokens", &["deploys", "submitter", "Revoke"]),
];

fn busy_node() -> Node {
    let node = Home::new().up();
    node.windlass(&["run", "--name", "backup", "--", "sh", "-c", "exit 2"]);
    apply(&node, &NIGHTLY.replace(", approval: 'Go ahead?'", "").replace("3s", "10ms"));
    windlass(&node, "schedule run nightly", "");
    node.windlass(&["wait", "2"]);
    apply(&node, NIGHTLY);
    windlass(&node, "schedule run nightly", "");
    node.windlass(&["schedule", "run", "nightly"]);
    node.until(&["status", "3", "--json"], |status| status["run"]["awaiting_approval"].is_array());
    windlass(&node, "run -d --name train --timeout 1h -- sleep 600", "");
    until(|| windlass(&node, "ps", "").contains("running").then_some(()));
    windlass(&node, "run -d --name render --cpus 2 --gang 2 --share-nodes -- true", "");
    windlass(&node, "quota set ann --cpus 64", "");
    windlass(&node, "token create deploys --role submitter --run-as nobody --expires 90d", "");
    node
}

#[test]
fn each_screen_is_readable() -> Result<()> {
    let axe =
        std::fs::read_to_string(testkit::needs::fetched("npm/node_modules/axe-core/axe.min.js"))
            .expect("`cargo xtask test` has installed axe");
    let (node, pictures) = (busy_node(), std::env::var("WINDLASS_PICTURES").ok());
    let browser = logged_in(&node)?;
    browser.run(&axe, &[])?;
    let looks = [(1440, "light"), (360, "dark"), (1440, "dark"), (360, "light")];
    let mut findings = Vec::new();
    for (width, scheme) in &looks[..if pictures.is_some() { 4 } else { 2 }] {
        browser.emulate(*width, scheme)?;
        for (screen, texts) in SCREENS {
            browser.go(&at(&node, screen))?;
            // The names of columns are drawn by the style sheet on a narrow screen.
            let read = "(document.body.innerText + [...document.querySelectorAll('th')].map((one) => one.textContent))";
            browser.until(&format!("{}.every((text) => {read}.includes(text))", json!(texts)))?;
            browser.until("!document.querySelector('[aria-busy=true]')")?;
            let found = check(&browser)?;
            findings
                .extend(found.iter().map(|found| format!("{screen}, {width}, {scheme}: {found}")));
            if let Some(dir) = &pictures {
                let name = screen.replace(|c: char| !c.is_alphanumeric(), "-");
                save_picture(&browser, &format!("{dir}/{name}-{width}-{scheme}.png"))?;
            }
        }
    }
    for name in ["Create token", "Back", "Find", "Log out"] {
        browser.click(name)?;
        browser.until(
            "document.querySelector('h1') && !document.querySelector('dialog:not([open])')",
        )?;
        findings.extend(check(&browser)?.iter().map(|found| format!("after {name}: {found}")));
        browser.run("document.querySelector('dialog.search')?.close()", &[])?;
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

pub(super) fn check(browser: &Browser) -> Result<Vec<String>> {
    let script = "const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
        const { scrollWidth, clientWidth } = document.documentElement;
        const [texts, range, broken] = [document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), new Range(), []];
        while (texts.nextNode()) {
            for (const { 0: word, index } of texts.currentNode.data.matchAll(/\\p{L}{2,20}/gu)) {
                range.setStart(texts.currentNode, index);
                range.setEnd(texts.currentNode, index + word.length);
                if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(`${word} is broken`);
            }
        }
        return [
            ...violations.map(({ id, nodes: [first] }) => `${id}: ${first.html} ${first.failureSummary}`),
            ...broken,
            ...(scrollWidth > clientWidth ? [`it is ${scrollWidth} pixels wide`] : []),
        ];";
    Ok(serde_json::from_value(browser.run(script, &[])?)?)
}

pub(super) fn save_picture(browser: &Browser, path: &str) -> Result<()> {
    let picture =
        browser.devtools("Page.captureScreenshot", &json!({ "captureBeyondViewport": true }))?;
    let bytes =
        base64::engine::general_purpose::STANDARD.decode(picture["data"].as_str().unwrap())?;
    Ok(std::fs::write(path, bytes)?)
}

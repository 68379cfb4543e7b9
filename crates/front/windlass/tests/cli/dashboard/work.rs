//! What people do in the dashboard, by mouse and by keyboard.

use browser::{ENTER, RIGHT, TAB};

use super::*;
use crate::jobs::{apply, write};
use crate::node::Home;

/// The code of that key in WebDriver.
const BACKSPACE: char = '\u{e003}';

#[test]
fn a_command_is_submitted_watched_explained_and_canceled() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    assert!(!browser.run("return location.href", &[])?.to_string().contains("ticket"));
    browser.click("Submit")?;
    let go = node.home().path().join("go");
    let script = format!(
        "echo one$((1)); until test -e {}; do sleep 0.1; done; echo two$((2)); sleep 600",
        go.display()
    );
    browser.fill("Command", &script)?;
    browser.fill("CPUs", "x")?;
    browser.until_shown("CPUs: ")?;
    assert_eq!(browser.run("return document.body.innerText.includes('(line')", &[])?, false);
    browser.fill("CPUs", &format!("{BACKSPACE}4"))?;
    browser.until_shown("can run now on alpha")?;
    browser.click("Run")?;
    browser.until("document.querySelector('.heading [data-state=running]')")?;
    browser.click("Log")?;
    browser.until_shown("one1")?;
    write(&node, "go", "");
    browser.until_shown("two2")?;

    windlass(&node, "run -d --name second", "true");
    browser.click("Queue")?;
    browser.until_shown("Why it waits")?;
    browser.run("document.querySelector('main summary').click()", &[])?;
    browser.until_shown("run 1 of ann holds 4 CPUs")?;
    browser
        .until("/^in .*, roughly/.test(document.querySelector('main td:last-child').innerText)")?;
    browser.click("Nodes")?;
    browser.click("alpha")?;
    confirm(&browser, "Drain")?;
    browser.until_shown("In the way of the drain")?;
    browser.click("1/main")?;
    confirm(&browser, "Cancel run")?;
    browser.until("document.querySelector('.heading [data-state=canceled]')")?;
    browser.go(&at(&node, "nodes/alpha"))?;
    confirm(&browser, "Resume")?;
    windlass(&node, "wait second", "");

    browser.click("Runs")?;
    browser.until_shown("second")?;
    browser.click("Select all")?;
    confirm(&browser, "Rerun 2 runs")?;
    browser.until("document.querySelectorAll('tbody tr').length === 4")?;
    let audit = windlass(&node, "audit --action cancel", "");
    assert!(audit.contains("user:ann"), "{audit}");
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn jobs_and_schedules_are_offered_to_those_who_may_change_them() -> Result<()> {
    let node = Home::new().up();
    apply(
        &node,
        "name: greet\nparams: {who: world}\nschedule: {cron: '0 0 29 2 *'}
tasks:
- {name: ask, script: 'true', approval: true}
- {name: say, script: 'echo hello $PARAM_WHO', needs: [ask]}",
    );
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "schedules/greet"))?;
    confirm(&browser, "Pause")?;
    browser.until_shown("Paused by")?;
    assert!(windlass(&node, "schedule ls", "").contains("paused"));
    browser.go(&at(&node, "jobs/greet"))?;
    browser.click("Run")?;
    browser.fill("who", "wide-")?;
    browser.click("Run")?;
    browser.click("Approve ask")?;
    browser.click("Approve")?;
    browser.until("!document.querySelector('dialog')")?;
    browser.click("Log")?;
    browser.until_shown("hello wide-world")?;

    browser.click("Log out")?;
    browser.fill("Token", &(windlass(&node, "token create eve --role viewer", "") + ENTER))?;
    browser.until_shown("hello wide-world")?;
    for (screen, text) in [
        ("runs/1", "Attempts"),
        ("runs", "greet"),
        ("jobs/greet", "Latest runs"),
        ("schedules/greet", "Ledger"),
        ("nodes/alpha", "Room"),
    ] {
        browser.go(&at(&node, screen))?;
        browser.until_shown(text)?;
        for name in
            ["Submit", "Audit", "Tokens", "Rerun all", "Select all", "Run", "Resume", "Drain"]
        {
            assert!(!browser.offers(name)?, "{screen}: {name}");
        }
    }
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn an_array_and_a_long_log_are_read_with_the_keyboard() -> Result<()> {
    let node = Home::new().up();
    node.windlass(&[
        "run",
        "--array=11-20",
        "--",
        "sh",
        "-c",
        "exit $((WINDLASS_INDEX == 13 ? 7 : 0))",
    ]);
    windlass(&node, "run -d", "seq -f 'line %.0f.' 500000");
    windlass(&node, "wait 2", "");
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until_shown("10 elements.")?;
    for _ in 0..50 {
        if browser.run("return document.activeElement.role", &[])? != "application" {
            browser.press(TAB)?;
        }
    }
    browser.press(&RIGHT.repeat(3))?;
    browser.until_shown("Element 13: failed")?;
    browser.press(ENTER)?;
    browser.until("location.hash.endsWith('main?index=13') && document.querySelectorAll('tbody tr').length === 1")?;

    browser.go(&at(&node, "runs/2/log"))?;
    browser.until_shown("500,000 lines, complete")?;
    browser.until("document.querySelectorAll('.log a').length < 100")?;
    browser.fill("Search", &format!("E 456789.{ENTER}"))?;
    browser.until_shown("line 456789.")?;
    browser.run("document.querySelector('.log').scrollTop = 1e9", &[])?;
    browser.until_shown("line 500000.")?;
    browser.click("Regular expressions")?;
    browser.fill("Filter", " (1|2)0{5}")?;
    browser.until_shown("2 of 500,000 lines")?;
    browser.until_shown("line 200000.")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

/// The overview has no entry, unless the disk of this machine is low.
const NEEDS_NOBODY: &str = "document.body.innerText.includes('Nothing needs a person') \
    || document.querySelector('.attention li:only-child')?.innerText.includes('the disk of node')";

#[test]
fn an_approval_shows_its_question_and_is_rejected_with_a_reason() -> Result<()> {
    let node = Home::new().up();
    let tasks =
        "[{name: gate, approval: 'Ship 2.4?'}, {name: ship, script: 'true', needs: [gate]}]";
    apply(&node, &format!("name: release\ntasks: {tasks}"));
    let browser = logged_in(&node)?;
    browser.until(NEEDS_NOBODY)?;
    windlass(&node, "run -d release", "");
    browser.until_shown("Ship 2.4?")?;
    browser.click("Jobs")?;
    browser.until_shown("needs approval")?;
    browser.click("Overview")?;
    browser.click("Reject gate")?;
    browser.fill("Reason", &format!("not on a Friday{ENTER}"))?;
    browser.until(NEEDS_NOBODY)?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until_shown("rejected: not on a Friday")?;
    let status = node.windlass(&["status", "1/ship", "--json"]).json();
    assert_eq!(status["elements"][0]["attempts"], json!([]), "{status}");
    Ok(())
}

#[test]
fn a_tick_says_what_its_run_waits_for() -> Result<()> {
    let node = Home::new().up();
    apply(
        &node,
        "name: ask\nschedule: {cron: '0 0 1 1 *'}\ntasks: [{script: 'true', approval: true}]",
    );
    windlass(&node, "schedule run ask", "");
    let history = ["schedule", "history", "ask", "--json"];
    node.until(&history, |ledger| ledger["ticks"][0]["run_waits_for"] == "approval");
    assert!(node.windlass(&history[..3]).stdout().contains("run 1 queued, waits for approval"));
    let browser = logged_in(&node)?;
    for screen in ["schedules", "schedules/ask"] {
        browser.go(&at(&node, screen))?;
        browser.until_shown("needs approval")?;
    }
    windlass(&node, "hold 1", "");
    windlass(&node, "approve 1", "");
    node.until(&history, |ledger| ledger["ticks"][0]["run_waits_for"] == "release");
    browser.until_shown("held")?;
    windlass(&node, "release 1", "");
    browser.until_shown("succeeded")?;
    assert_eq!(node.windlass(&history).json()["ticks"][0].get("run_waits_for"), None);
    Ok(())
}

#[test]
fn a_part_of_a_name_finds_jobs_runs_and_nodes_from_the_keyboard() -> Result<()> {
    let node = Home::new().up();
    apply(&node, "name: hourly-rollup\ntasks: [{script: 'true'}]");
    windlass(&node, "run hourly-rollup", "");
    windlass(&node, "run --title Quarterly", "true");
    let browser = logged_in(&node)?;
    for (typed, screen) in [
        ("HOURLY", "jobs/hourly-rollup"),
        ("arter", "runs/2"),
        ("1", "runs/1"),
        ("lph", "nodes/alpha"),
    ] {
        browser.press("/")?;
        browser.until("document.activeElement.matches('dialog input')")?;
        browser.press(&format!("{typed}{ENTER}"))?;
        browser.until(&format!(
            "location.hash === '#/{screen}' && !document.querySelector('dialog')"
        ))?;
    }
    browser.go(&at(&node, "runs?name=hourly"))?;
    browser.until("document.querySelector('tbody')?.innerText.includes('1 hourly-rollup')")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn the_results_of_a_sweep_are_sorted_and_plotted() -> Result<()> {
    let node = Home::new().up();
    let script = r#"test $WINDLASS_ITEM_N != 3 && echo "{\"loss\": $((100 / WINDLASS_ITEM_N))}" > $WINDLASS_RESULT"#;
    node.windlass(&["run", "--matrix", "n=1,20,3,5", "--", "sh", "-c", script]);
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until_shown("Item: n=3")?;
    browser.click("Results")?;
    let column = |at: u32| {
        format!(
            "[...document.querySelectorAll('td:nth-child({at})')].map((one) => one.innerText).join()"
        )
    };
    browser.click("loss")?;
    browser.until(&format!("{} === '5,20,100,' && {} === '20,5,1,3'", column(3), column(2)))?;
    browser.click("loss ↑")?;
    browser.until(&format!("{} === '100,20,5,'", column(3)))?;
    let points = "return [...document.querySelectorAll('.plot circle')]
        .map((one) => [one.cx.baseVal.value, one.cy.baseVal.value, one.textContent])
        .sort(([one], [other]) => one - other)
        .map(([, y, text], at, all) => [text, at === 0 || y > all[at - 1][1]])";
    assert_eq!(
        browser.run(points, &[])?,
        json!([["n=1 loss=100", true], ["n=5 loss=20", true], ["n=20 loss=5", true]])
    );
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_task_with_checkpoints_is_moved() -> Result<()> {
    let node = Home::new().up();
    let script = "trap 'echo state > $WINDLASS_CHECKPOINT/saved; exit 85' USR1; echo ready; while :; do sleep 0.05; done";
    windlass(&node, "run -d --checkpoint USR1", script);
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1/log"))?;
    browser.until_shown("ready")?;
    confirm(&browser, "Move")?;
    browser.click("Summary")?;
    browser.until_shown("checkpoint: 6 B in 1 file")?;
    browser.until_shown("#2")
}

#[test]
fn durations_are_read_as_on_the_command_line() -> Result<()> {
    let node = crate::node::Home::new().up();
    let browser = logged_in(&node)?;
    let texts =
        "90s,1.5h,1h30m,1h 30m,2 hours,1W,0,250ms,1.001s,1.h,5,1M,0.5ms,1.2345s,.5h,h,1x,-1s,";
    let read = "return import('/ui/lib/format.js').then(({ parseDuration }) => { \
        try { return parseDuration(arguments[0]); } catch { return null; } })";
    for text in texts.split(',') {
        let expected = serde_json::json!(model::text::parse_duration_ms(text).ok());
        assert_eq!(browser.run(read, &[text.into()])?, expected, "`{text}`");
    }
    Ok(())
}

#[test]
fn an_attempt_whose_end_nobody_saw_has_no_run_time() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    let show = "return Promise.all([import('/ui/parts/basics.js'), import('/ui/vendor/preact.js')]) \
        .then(([{ AttemptTook }, { html, render }]) => { \
            const attempt = { started_at: '2026-01-01T00:00:00Z', ended_at: null, outcome: arguments[0] }; \
            const cell = document.createElement('td'); \
            render(html`<${AttemptTook} attempt=${attempt} />`, cell); \
            return cell.textContent; })";
    assert_eq!(browser.run(show, &[serde_json::json!({})])?, "–");
    let running = browser.run(show, &[serde_json::Value::Null])?.to_string();
    assert!(running.contains(char::is_numeric), "{running}");
    Ok(())
}

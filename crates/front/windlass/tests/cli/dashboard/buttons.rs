//! A button does what its dialog says, to what the page shows, and tells when it has done nothing.

use super::screens::{check, save_picture};
use super::*;
use crate::jobs::days::with_waiting_report;
use crate::jobs::{apply, read};
use crate::node::Home;

/// Makes the next answer to "Run now" or to a backfill get lost on its way.
pub(super) const LOSE_ANSWER: &str = "const real = fetch;
    window.fetch = async (url, options) => {
        const response = await real(url, options);
        if (!/(run|backfill)$/.test(url) || options.body.includes('dry_run')) return response;
        window.fetch = real;
        throw new TypeError('lost');
    };";

pub(super) fn with_axe(node: &Node) -> Result<Browser> {
    let axe = testkit::needs::fetched("npm/node_modules/axe-core/axe.min.js");
    let browser = logged_in(node)?;
    browser.run(&std::fs::read_to_string(axe)?, &[])?;
    Ok(browser)
}

/// Waits for a text, and checks that the page is readable then.
pub(super) fn until_readable(browser: &Browser, text: &str) -> Result<()> {
    browser.until_shown(text)?;
    if let Ok(dir) = std::env::var("WINDLASS_PICTURES") {
        let name = text.replace(|c: char| !c.is_alphanumeric(), "-");
        save_picture(browser, &format!("{dir}/{name}.png"))?;
    }
    assert_eq!(check(browser)?, NO_ERRORS, "{text}");
    Ok(())
}

/// Presses the last button of the dialog.
pub(super) fn submit(browser: &Browser) -> Result<()> {
    browser.until(
        "document.querySelector('dialog[open] .actions :last-child:not([aria-disabled=true])')",
    )?;
    browser.run("document.querySelector('dialog[open] form').requestSubmit()", &[]).map(drop)
}

pub(super) fn submit_and_close(browser: &Browser) -> Result<()> {
    submit(browser)?;
    browser.until("!document.querySelector('dialog')")
}

/// Closes the dialog, wherever its buttons have moved.
fn go_back(browser: &Browser) -> Result<()> {
    browser.run("document.querySelector('dialog[open]').close()", &[])?;
    browser.until("!document.querySelector('dialog')")
}

/// Replaces the value of a field.
pub(super) fn set(browser: &Browser, name: &str, value: &str) -> Result<()> {
    let field = format!("document.querySelector('[name=\"{name}\"]')");
    browser.until(&field)?;
    let script = format!(
        "{field}.value = arguments[0];
        for (const kind of ['input', 'change']) {field}?.dispatchEvent(new Event(kind, {{ bubbles: true }}));"
    );
    browser.run(&script, &[value.into()]).map(drop)
}

#[test]
fn an_action_on_a_run_reaches_what_the_page_shows() -> Result<()> {
    let node = Home::new().up();
    windlass(&node, "run -d --array 1-20 --not-before 1h", "true");
    let browser = with_axe(&node)?;
    browser.go(&at(&node, "runs/1/tasks/main?index=5"))?;
    browser.click("Cancel element")?;
    until_readable(&browser, "This ends 1 element.")?;
    submit_and_close(&browser)?;
    assert_eq!(get(&node, "runs/1")["run"]["counts"]["canceled"], 1);

    browser.until("!document.querySelector('.heading').innerText.includes('Cancel element')")?;
    browser.click("Priority")?;
    browser.fill("New priority", "80")?;
    until_readable(&browser, "It applies to the 19 elements")?;
    submit_and_close(&browser)?;
    assert_eq!(get(&node, "runs/1")["job"]["tasks"][0]["priority"], 80);
    confirm(&browser, "Hold")?;
    confirm(&browser, "Release")?;

    browser.click("Cancel run")?;
    browser.until_shown("This ends the whole run: 19 elements.")?;
    submit_and_close(&browser)?;
    browser.click("Rerun from here")?;
    browser.until_shown("main[5] and all that depends on it: 1 element.")?;
    submit(&browser)?;
    browser.until_shown("Rerun of")?;
    node.windlass(&["wait", "2"]);
    assert_eq!(get(&node, "runs/2")["run"]["counts"], json!({ "canceled": 19, "succeeded": 1 }));

    let job = r#"name: say
params: {text: "a\nb", Region: eu}
tasks: [{script: 'printf "%s in %s" "$PARAM_TEXT" "$PARAM_REGION"'}]"#;
    apply(&node, job);
    browser.go(&at(&node, "jobs/say"))?;
    confirm(&browser, "Run")?;
    browser.click("Rerun all")?;
    set(&browser, "param.Region", "us")?;
    until_readable(&browser, "repeats run 3: 1 element.")?;
    submit(&browser)?;
    browser.until("location.hash === '#/runs/4'")?;
    windlass(&node, "wait 4", "");
    assert_eq!(windlass(&node, "logs 4", ""), "a\nb in us");

    apply(&node, &job.replace("}]", ", name: main}, {name: more, script: 'true'}]"));
    browser.click("Rerun all")?;
    set(&browser, "latest", "true")?;
    browser.until_shown("repeats run 4 with version 2: 2 elements.")?;
    until_readable(&browser, "New tasks run in any case: more.")?;
    go_back(&browser)?;

    windlass(&node, "run -d --not-before 1h", "true");
    windlass(&node, "run -d --after 5", "true");
    browser.go(&at(&node, "runs/5"))?;
    browser.click("Cancel run")?;
    until_readable(&browser, "1 waiting run will not run, or only in part: 6.")?;
    go_back(&browser)?;

    browser.go(&at(&node, "runs"))?;
    browser.click("Select run 5")?;
    browser.click("Cancel 1 run")?;
    until_readable(&browser, "Run 5: ends 1 element; 1 waiting run will not run")?;
    go_back(&browser)?;

    windlass(&node, "run -d --at-most-once", "sleep 600");
    browser.go(&at(&node, "nodes/alpha"))?;
    browser.until_shown("7/main")?;
    browser.click("Drain")?;
    until_readable(&browser, "are lost if they are stopped: 7/main.")?;
    go_back(&browser)?;

    apply(
        &node,
        "name: say\nparams: {text: a, count: {type: integer}}\ntasks: [{script: 'echo $PARAM_COUNT'}]",
    );
    browser.go(&at(&node, "runs/4"))?;
    browser.click("Rerun all")?;
    set(&browser, "latest", "true")?;
    set(&browser, "param.count", "12")?;
    submit(&browser)?;
    browser.until("location.hash === '#/runs/8'")?;
    windlass(&node, "wait 8", "");
    assert_eq!(windlass(&node, "logs 8", ""), "12");

    apply(
        &node,
        "name: newest\nschedule: {cron: '0 0 29 2 *', overlap: replace}\ntasks: [{script: sleep 600}]",
    );
    windlass(&node, "schedule run newest", "");
    browser.go(&at(&node, "schedules/newest"))?;
    browser.click("Run now")?;
    until_readable(&browser, "Run 9 has not ended, and is canceled")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_form_says_what_it_has_not_done_and_keeps_what_was_typed() -> Result<()> {
    let node = Home::new().up();
    apply(&node, "{name: slow, schedule: {cron: '0 0 29 2 *'}, tasks: [{approval: true}]}");
    let browser = with_axe(&node)?;
    browser.go(&at(&node, "schedules/slow"))?;
    browser.click("Run now")?;
    set(&browser, "force", "yes")?;
    browser.run(LOSE_ANSWER, &[])?;
    submit(&browser)?;
    browser.until_shown("The node does not answer.")?;
    submit_and_close(&browser)?;
    assert_eq!(get(&node, "schedules/slow")["schedules"][0]["running"], json!([1]));

    browser.click("Run now")?;
    submit(&browser)?;
    until_readable(&browser, "The tick did not run: skipped, overlap.")?;
    go_back(&browser)?;
    browser.click("Backfill")?;
    set(&browser, "which", "failed")?;
    browser.until_shown("0 ticks of slow would run.")?;
    submit(&browser)?;
    until_readable(&browser, "Nothing was started")?;
    go_back(&browser)?;

    browser.click("Submit")?;
    browser.fill("Command", "echo kept")?;
    for (name, value, error) in [
        ("cpus", "1.2.3", "CPUs: `1.2.3`"),
        ("cpus", "9999", "CPUs: "),
        ("retries", "1.2.3", "Retries: "),
        ("memory", "512", "Memory: no program runs in 512 bytes"),
    ] {
        set(&browser, name, value)?;
        browser.until_shown(&error.replace('`', ""))?;
        set(&browser, name, "")?;
        browser.until_shown("can run now on alpha")?;
    }
    set(&browser, "cpus", "9999")?;
    browser.click("Run")?;
    browser.until("document.querySelector('form .failure')?.innerText.startsWith('CPUs: ')")?;
    until_readable(&browser, "CPUs: ")?;
    browser.click("A job file")?;
    browser.fill("Job file", "kept too")?;
    browser.run("history.back()", &[])?;
    browser.until("document.querySelector('[name=script]')?.value === 'echo kept'")?;
    browser.click("A job file")?;
    browser.until("document.querySelector('[name=file]')?.value === 'kept too'")?;
    let job = |schedules: &str, task: &str| {
        format!("{{name: pair, schedule: [{schedules}], tasks: [{task}]}}")
    };
    let kept = "{name: kept, at: 2098-01-01 00:00}";
    let gone = "{name: gone, at: 2099-01-01 00:00, pause_after_failures: 1}";
    apply(&node, &job(&format!("{kept}, {gone}"), "{script: 'false'}"));
    let failing = windlass(&node, "schedule run pair:gone", "");
    node.windlass(&["wait", &failing]);
    // Without an event the plan is not made, as if the button were pressed right after pasting.
    let pasted = job(kept, "{script: 'true'}");
    browser.run("document.querySelector('[name=file]').value = arguments[0]", &[pasted.into()])?;
    browser.click("Register")?;
    browser.until_shown("Nothing was registered yet.")?;
    assert_eq!(get(&node, "jobs/pair")["version"], 1);
    set(&browser, "file", &job(kept, r#"{command: [sh, -c, "a\r\nb"]}"#))?;
    browser.until_shown("is not in the new version, so its pause ends")?;
    until_readable(&browser, "has CR LF")?;

    browser.click("Tokens")?;
    browser.click("Create token")?;
    browser.fill("Name", "brief")?;
    browser.fill("Expires in", "0")?;
    submit(&browser)?;
    browser.until_shown("Expires in: must be above 0")?;
    go_back(&browser)?;
    browser.click("Audit")?;
    browser.until("document.querySelector('#actors [value=\"user:ann\"]')")?;
    set(&browser, "action", "apply-job")?;
    browser.until("document.querySelectorAll('tbody tr').length === 2")?;
    until_readable(&browser, "Actor")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_waiting_day_of_a_pipeline_is_repaired_at_its_cause() -> Result<()> {
    let node = with_waiting_report();
    let browser = with_axe(&node)?;
    browser.go(&at(&node, "jobs/report"))?;
    browser.click("daily of 2026-03-03 23:30")?;
    browser.until_shown("Tick 2026-03-03 23:30")?;
    browser.until_shown(" in America/Los_Angeles")?;
    browser.click("Pipeline")?;
    browser.click("report for 2026-03-02: waiting")?;
    until_readable(&browser, "Mark daily as done")?;
    browser.click("Repair daily")?;
    until_readable(&browser, "1 tick of daily would run.")?;
    browser.fill("region", "us")?;
    submit_and_close(&browser)?;
    browser.click("report for 2026-03-02: succeeded")?;
    assert_eq!(read(&node, "days"), "2026-03-02 us\n");

    browser.go(&at(&node, "schedules/report"))?;
    browser.click("Cancel backfill")?;
    until_readable(&browser, "This drops 1 tick of report.")?;
    submit_and_close(&browser)?;
    browser.go(&at(&node, "jobs/report/pipeline"))?;
    browser.click("report for 2026-03-03: missing")?;
    until_readable(&browser, "Mark daily as done")?;
    browser.click("Run this tick")?;
    browser.until_shown("1 tick of report would be queued, and wait.")?;
    go_back(&browser)?;

    windlass(&node, "schedule backfill daily --from 2026-03-01 --to 2026-03-01", "");
    browser.emulate(360, "dark")?;
    browser.click("report for 2026-03-01: stale")?;
    until_readable(&browser, "has run again since")?;
    confirm(&browser, "Run this tick")?;
    browser.click("report for 2026-03-01: succeeded")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

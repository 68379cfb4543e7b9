//! A backfilled schedule: its days, their repairs, and their output.

use super::buttons::{LOSE_ANSWER, submit, submit_and_close};
use super::*;
use crate::jobs::days::{backfilled, until_idle, with_waiting_report};
use crate::jobs::read;

#[test]
fn failed_days_are_found_and_repaired_and_dates_are_those_of_the_schedule() -> Result<()> {
    let node = backfilled();
    let browser = logged_in(&node)?;
    browser.until_shown("daily: 2 ticks failed")?;
    browser.click("2026-03-02 23:30")?;
    browser.click("Rerun all")?;
    browser.until("document.querySelector('[name=\"param.region\"]')")?;
    browser.run("document.querySelector('[name=\"param.region\"]').value = 'us'", &[])?;
    browser.run("document.querySelector('dialog[open] form').requestSubmit()", &[])?;
    browser.until_shown("Rerun of")?;
    done(node.windlass(&["wait", "5"]));

    browser.go(&at(&node, "schedules/daily"))?;
    browser.until_shown("repaired")?;
    browser.click("Backfill")?;
    browser.fill("From", "2026-03-03")?;
    browser.fill("To", "2026-03-04")?;
    browser.until(
        "document.querySelector('.planned')?.textContent === '2026-03-03 23:302026-03-04 23:30'",
    )?;
    browser.run(LOSE_ANSWER, &[])?;
    submit(&browser)?;
    browser.until_shown("The node does not answer.")?;
    until_idle(&node);
    submit_and_close(&browser)?;
    until_idle(&node);
    assert_eq!(read(&node, "days"), "2026-03-02 us\n2026-03-03 eu\n2026-03-04 eu\n");

    browser.go(&at(&node, "jobs/daily"))?;
    browser.until("document.querySelector('.dates')?.textContent === '03-0103-0203-0303-04'")?;
    browser.until("document.querySelector('.ticks').textContent === '222' && !document.querySelector('.grid [data-state=failed]')")?;
    browser.run("document.querySelectorAll('.ticks a')[1].click()", &[])?;
    browser.until_shown("Tick 2026-03-02 23:30")?;
    browser.until("document.querySelector('table a[href=\"#/runs/2\"]')")?;

    browser.click("Runs")?;
    browser.until_shown("earlier runs")?;
    browser.click("Select all")?;
    browser.click("Rerun 7 runs")?;
    browser.until_shown("only the latest is repeated")?;
    browser.until("document.querySelectorAll('dialog li').length === 4")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_waiting_job_leads_to_the_failed_day_which_is_marked_as_done() -> Result<()> {
    let node = with_waiting_report();
    let browser = logged_in(&node)?;
    browser.click("report of 2026-03-02 23:45")?;
    browser.until_shown("schedule backfill daily --unfinished")?;
    browser.click("daily")?;
    browser.until_shown("Awaited by")?;
    browser.click("2026-03-02 23:30")?;
    browser.click("Mark as done")?;
    browser.fill("Reason", "holiday")?;
    browser.run("document.querySelector('dialog[open] form').requestSubmit()", &[])?;
    browser.until("document.querySelector('.ticks [data-state=marked]')")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn output_is_searched_on_the_page_of_a_job_and_wraps_on_a_phone() -> Result<()> {
    let node = backfilled();
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "jobs/daily?grep=03-0[13]"))?;
    browser.until_shown("Found in 2 of 4 runs.")?;
    done(node.windlass(&["run", "--", "sh", "-c", "seq -s ' ' 100; seq 600"]));
    browser.emulate(375, "light")?;
    browser.go(&at(&node, "runs/5/log"))?;
    browser.until_shown("99 100")?;
    browser.until(
        "[...document.querySelectorAll('.log')].every((log) => log.scrollWidth <= log.clientWidth)",
    )?;
    browser.click("Later lines")?;
    browser.until("document.querySelector('.log .rows').lastChild.textContent.trim() === '600'")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

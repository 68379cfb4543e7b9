//! A job over time: its grid, its versions, two of its runs, and its ticks.

use browser::{ENTER, LEFT};

use super::*;
use crate::jobs::{apply, line, write};
use crate::node::{Home, until};

const JOB: &str = "name: etl
params: {region: eu}
tasks:
  - {name: load, files: [src], script: 'echo loading $PARAM_REGION; sh src/load.sh'}
  - {name: report, needs: [load], script: 'true'}";

#[test]
fn a_cell_leads_to_its_log_and_two_runs_show_what_has_changed() -> Result<()> {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("src"))?;
    for (name, text) in [("load.sh", "false"), ("same.sh", ""), ("old.sh", "")] {
        write(&node, &format!("src/{name}"), text);
    }
    apply(&node, JOB);
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "jobs/etl"))?;
    browser.until("document.querySelectorAll('.box').length === 2")?;
    line(&node, "run etl --param region=us");
    write(&node, "src/load.sh", "true");
    std::fs::rename(node.home().path().join("src/old.sh"), node.home().path().join("src/new.sh"))?;
    apply(&node, JOB);
    done(line(&node, "run etl"));

    browser.until("document.querySelectorAll('.durations a').length === 2 && document.querySelector('.grid [data-state=failed]')")?;
    browser.run("document.querySelector('.grid svg').focus()", &[])?;
    browser.press(&LEFT.repeat(2))?;
    browser.until_shown("load failed")?;
    browser.press(ENTER)?;
    browser.until_shown("loading us")?;

    let files = "[...document.querySelectorAll('.files li')].map((one) => one.textContent).join() === 'changed src/load.sh,added src/new.sh,removed src/old.sh'";
    for screen in ["jobs/etl/versions", "runs/2/specification", "runs/2/compare"] {
        browser.go(&at(&node, screen))?;
        browser.until(&format!("{files} && !/[0-9a-f]{{64}}/.test(document.body.innerText)"))?;
    }
    let differing =
        "return [...document.querySelectorAll('.differs')].map((row) => row.cells[0].innerText)";
    browser.until_shown("on alpha")?;
    assert_eq!(
        browser.run(differing, &[])?,
        json!(["State", "Version", "Parameter region", "load", "report"])
    );
    browser.click("Jobs")?;
    browser.until("document.querySelector('.strip')?.ariaLabel === 'succeeded, failed'")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn the_calendar_does_not_call_missed_what_the_overview_does_not_count() -> Result<()> {
    let node = Home::new().up();
    apply(&node, "name: often\nschedule: {every: 1s, overlap: allow}\ntasks: [{runner: noop}]");
    windlass(&node, "schedule pause often", "");
    until(|| windlass(&node, "schedule history often", "").contains("paused").then_some(()));
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "schedules/often"))?;
    browser.until("/\\d\\spaused/.test(document.querySelector('.calendar')?.innerText)")?;
    let has_hole = browser.run("return Boolean(document.querySelector('.calendar .hole'))", &[])?;
    assert_eq!(has_hole, get(&node, "overview")["ticks_missed"] != 0);
    Ok(())
}

//! The calendar of a schedule has each tick on its day, with the state that it has now.

use super::*;
use crate::jobs::apply;
use crate::node::Home;

const DAY_MS: u64 = 86_400_000;

/// A node that is eight days ahead, when a pause of its daily schedule has lasted that long, the dates of those
/// ticks, and their cron expression.
fn paused_for_eight_days() -> (Node, Vec<String>, String) {
    testkit::needs::programs(&["faketime"]);
    let node = Home::new().up();
    // No tick is due while the test runs.
    let first_ms = system::now_ms() + DAY_MS / 2;
    let time = |day: u64| model::instant::rfc3339_seconds(first_ms + day * DAY_MS);
    let cron = format!("0 {} * * *", &time(0)[11..13]);
    let schedule = format!("{{cron: '{cron}', zone: UTC}}");
    apply(&node, &format!("name: daily\nschedule: {schedule}\ntasks: [{{runner: noop}}]"));
    windlass(&node, "schedule pause daily", "");
    windlass(&node, "down", "");

    let node = node.into_home().up_by(|command| {
        *command = testkit::wrap(&["faketime", "--exclude-monotonic", "-f", "+8d"], command);
        command.args(["up", "--api", "127.0.0.1:0", "--name", "alpha"])
    });
    (node, (0..8).map(|day| time(day)[..10].to_owned()).collect(), cron)
}

#[test]
fn each_day_of_a_pause_has_its_tick_until_that_is_repaired() -> Result<()> {
    let (node, dates, cron) = paused_for_eight_days();
    let until_days_are = |states: [&str; 8]| {
        let days =
            dates.iter().zip(states).map(|(date, state)| (date.clone(), json!({ state: 1 })));
        let expected = json!({ "days": Value::from_iter(days), "cut_off": null });
        testkit::find(|| {
            let found = get(&node, "schedules/daily/days?from=2020-01-01");
            if found == expected { Ok(()) } else { Err(found.to_string()) }
        });
    };
    until_days_are(["paused"; 8]);

    let (first, second) = (&dates[0], &dates[1]);
    windlass(&node, &format!("schedule backfill daily --from {first} --to {first}"), "");
    windlass(&node, &format!("schedule mark daily {second} --reason holiday"), "");
    let mut states = ["paused"; 8];
    states[..2].copy_from_slice(&["succeeded", "marked"]);
    until_days_are(states);

    // The clock is ahead from the start. A jump would look like a lost connection, after which the page may reload.
    let browser = Browser::start()?;
    let ahead = format!("{{ const now = Date.now; Date.now = () => now() + {}; }}", 8 * DAY_MS);
    browser.devtools("Page.addScriptToEvaluateOnNewDocument", &json!({ "source": ahead }))?;
    browser.go(&windlass(&node, "ui", ""))?;
    browser.until_shown("Latest runs")?;
    browser.go(&at(&node, &format!("schedules/daily?day={second}")))?;
    let titles = dates.iter().zip(states).map(|(date, state)| format!("{date}: 1\u{a0}{state}"));
    browser.until(&format!(
        "[...document.querySelectorAll('.calendar a')].map((day) => day.title).join() === {}",
        json!(Vec::from_iter(titles).join(","))
    ))?;
    browser.until("document.querySelector('tbody [data-state=marked]')")?;
    assert!(!browser.text()?.contains("There has been no tick"));

    browser.go(&at(&node, "jobs/daily"))?;
    browser.until("document.querySelector('.heading [data-state=paused]')")?;

    // The day of another job waits for one that is still paused.
    let third = &dates[2];
    let schedule = format!("{{cron: '{cron}', zone: UTC, wait_for: [daily]}}");
    apply(&node, &format!("name: report\nschedule: {schedule}\ntasks: [{{runner: noop}}]"));
    windlass(&node, &format!("schedule backfill report --from {third} --to {third}"), "");
    browser.go(&at(&node, &format!("schedules/report?day={third}")))?;
    let title = json!(format!("{third}: 1\u{a0}waiting"));
    browser.until(&format!("document.querySelector('.calendar a')?.title === {title}"))?;
    browser.until(
        "document.querySelector('tbody tr:has([data-state=waiting]) a[href^=\"#/jobs/daily\"]')",
    )?;
    assert!(!browser.text()?.contains("There has been no tick"));
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

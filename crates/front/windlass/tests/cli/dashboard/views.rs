//! The screens show what the command line shows.

use super::*;
use crate::jobs::{line, write};
use crate::node::{Home, until};

const RESULTS: [&str; 7] =
    ["0.5", "0.25", "nan", "0.125", "0.07", "90071992547409912", "90071992547409911"];

/// The elements of run 1 have these results, and large numbers as items.
fn with_results() -> Node {
    let node = Home::new().up();
    let item = |result| format!(r#"{{"seed":90071992547409911,"out":"{result}"}}"#);
    let script = r#"echo "$WINDLASS_ITEM" | cut -d '"' -f 6 > $WINDLASS_RESULT"#;
    let job = json!({ "tasks": [{ "each": RESULTS.map(item), "script": script }] });
    write(&node, "job.yaml", &job.to_string());
    windlass(&node, "run --file job.yaml", "");
    node
}

/// Waits until the texts of these elements are as expected, with commas between them.
fn until_texts(browser: &Browser, selector: &str, expected: &str) -> Result<()> {
    let all = format!("[...document.querySelectorAll({})]", json!(selector));
    browser.until(&format!("{all}.map((one) => one.innerText).join() === {}", json!(expected)))
}

#[test]
fn a_table_of_results_is_sorted_as_on_the_command_line() {
    let node = with_results();
    let column = |rows: &Value, of: fn(&Value) -> String| {
        Vec::from_iter(rows.as_array().unwrap().iter().map(of)).join(" ")
    };
    for (flag, reverse, expected) in [("", false, "5 4 2 1 7 6 3"), ("-r", true, "6 7 1 2 4 5 3")] {
        let table = get(&node, &format!("runs/1/results?sort=result&reverse={reverse}"));
        assert_eq!(column(&table["rows"], |row| row["index"].to_string()), expected);
        assert_eq!(
            table["columns"][2],
            json!({ "name": "result", "of_result": true, "numeric": true })
        );

        let printed = line(&node, format!("results 1 --sort result --json {flag}").trim()).json();
        let index = |row: &Value| row["id"].as_str().unwrap()[7..8].to_owned();
        assert_eq!(column(&printed["results"], index), expected);
    }
    assert_eq!(call(node.api(), &node.token(), "/v1/runs/1/results?sort=none", None).0, 422);
}

#[test]
fn the_last_use_of_a_token_survives_a_crash() {
    let node = Home::new().up();
    let token = line(&node, "token create reader --role viewer --json").json()["text"].take();
    assert_eq!(call(node.api(), token.as_str().unwrap(), "/v1/runs", None).0, 200);

    until(|| node.home().path().join("data/token-uses.json").exists().then_some(()));
    let node = node.crash().up();
    assert!(get(&node, "tokens")["tokens"][0]["used_at"].is_string());
}

#[test]
fn runs_have_the_states_of_ps_and_nothing_is_called_empty_that_is_not() -> Result<()> {
    let node = Home::new().up();
    let retries = "retries: {attempts: 2, backoff: {base: 1h, max: 1h}}";
    write(&node, "job.yaml", &format!("name: flaky\ntasks: [{{script: 'false', {retries}}}]"));
    windlass(&node, "run -d --file job.yaml", "");
    write(&node, "job.yaml", "tasks: [{name: a, script: 'true'}, {name: b, script: 'true'}]");
    windlass(&node, "run -d --file job.yaml --after 1", "");
    until(|| windlass(&node, "ps", "").contains("retrying").then_some(()));
    assert_eq!(get(&node, "latest-runs?job=flaky")["jobs"]["flaky"][0]["shown_state"], "retrying");

    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs"))?;
    browser.until_shown("Do not fold")?;
    until_texts(&browser, "tbody .state", "waiting,retrying")?;
    browser.go(&at(&node, "queue"))?;
    until_texts(&browser, "tbody .state", "retrying,waiting")?;
    browser.go(&at(&node, "alerts?job=flaky"))?;
    browser.until_shown("No alert matches.")?;

    windlass(&node, "run --file job.yaml", "");
    let refuse = "const real = fetch;
        window.fetch = async (url, options) =>
            url.includes('/output?') ? Response.json({ detail: 'not for you' }, { status: 403 }) : real(url, options);";
    browser.run(refuse, &[])?;
    browser.go(&at(&node, "runs/3?task=a"))?;
    browser.until("document.querySelector('.panel .failure')?.innerText === 'not for you'")?;
    assert!(!browser.text()?.contains("No output"));
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn numbers_dates_and_usage_are_shown_as_they_are() -> Result<()> {
    let node = with_results();
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1/results?sort=result"))?;
    let sorted = "0.07,0.125,0.25,0.5,90071992547409911,90071992547409912,nan";
    until_texts(&browser, "td:nth-child(4)", sorted)?;
    browser.until("document.querySelectorAll('.plot circle').length === 6")?;
    browser.go(&at(&node, "runs/1"))?;
    browser.until_shown("seed=90071992547409911 out=nan")?;

    browser.devtools("Emulation.setTimezoneOverride", &json!({ "timezoneId": "Asia/Tokyo" }))?;
    let read = "return ['2026-11-20', '2026-11-20T00:00', '2026-11-19T15:00Z']
        .map((await import('/ui/lib/format.js')).parseInstant)";
    assert_eq!(browser.run(read, &[])?, Value::from(vec!["2026-11-19T15:00:00.000Z"; 3]));

    browser.go(&at(&node, "sharing"))?;
    browser.until_shown("GiB hours")?;
    browser.until_shown("No owner has a limit.")?;
    let token = line(&node, "token create bob --role submitter --run-as @node --json").json();
    let job = r#"{"tasks": [{"command": ["sleep", "600"]}]}"#;
    assert_eq!(call(node.api(), token["text"].as_str().unwrap(), "/v1/runs", Some(job)).0, 201);
    browser.until("document.querySelector('.hours ~ .actions')?.innerText.includes('bob')")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn differences_failures_and_matches_are_all_found() -> Result<()> {
    let node = Home::new().up();
    let job = "tasks:
- {name: wide, script: 'printf \"%3997sneedle%2000s\\n\" a b'}
- {name: many, array: 11-20, script: 'case $WINDLASS_INDEX in 13|14|15|17|20) exit 1;; esac'}";
    write(&node, "job.yaml", job);
    line(&node, "run --file job.yaml");
    line(&node, "rerun --failed 1");
    line(&node, "wait 2");
    assert_eq!(get(&node, "runs/2/timeline")["inherited"], json!({ "wide": 1, "many": 1 }));
    windlass(&node, "run --env MODE=slow -- echo one", "");
    windlass(&node, "run --env MODE=fast --cpus 2 -- echo two", "");

    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/2/compare"))?;
    browser.until_shown("inherited from run 1")?;
    browser.go(&at(&node, "runs/4/compare?with=3"))?;
    browser.until(
        "['echo, two', 'MODE: fast', 'cpu_milli: 2000'].every((text) =>
            [...document.querySelectorAll('.added')].some((line) => line.innerText.includes(text)))",
    )?;

    browser.go(&at(&node, "runs/1"))?;
    until_texts(&browser, ".cause a[href*='many?index=']:not(h2 a)", "13–15,17,20")?;

    browser.go(&at(&node, "runs/1/log?task=wide&filter=needle"))?;
    browser.until_shown("1 of 2 lines, complete")?;
    browser.fill("Search", "needle")?;
    browser.click("Next match")?;
    browser.until(
        "document.querySelector('.log .match')?.innerText === 'nee'
            && document.querySelector('.log .match').getBoundingClientRect().right < innerWidth",
    )?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

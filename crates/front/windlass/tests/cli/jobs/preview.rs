//! `schedule preview`, which needs a node only for a registered job.

use super::{done, line, refused, write};
use crate::node::{CommandOutput, Home};

/// Runs `schedule preview` with these arguments.
fn preview(args: &[&str]) -> CommandOutput {
    Home::new().windlass(&[&["schedule", "preview"], args].concat())
}

#[test]
fn the_next_times_and_their_meaning_are_shown() {
    let daily = ["30 2 * * *", "--zone", "Europe/Berlin", "--from", "2026-03-28", "-n", "2"];
    let shown = preview(&daily).to_string().replace(calendar::Zone::data_version(), "[DATA]");
    insta::assert_snapshot!(shown, @r"
    exit code: 0
    --- stdout ---
    expression   30 2 * * *
    description  at 02:30 on every day
    zone         Europe/Berlin (data of [DATA])

    UTC               LOCAL TIME                   NOTE
    2026-03-28 01:30  Sat 2026-03-28 02:30 +01:00
    2026-03-29 01:00  Sun 2026-03-29 03:00 +02:00  there is no 02:30
    ");
    let json = preview(&[&daily[..], &["--json"]].concat()).json();
    assert_eq!(json["description"], "at 02:30 on every day");
    assert_eq!(
        json["ticks"][1],
        serde_json::json!({
            "at": "2026-03-29T01:00:00Z",
            "local": "2026-03-29T03:00:00+02:00",
            "scheduled": "2026-03-29T02:30:00",
            "clock_change": "moved",
        })
    );
}

#[test]
fn the_choice_of_a_name_is_shown() {
    let args = ["H 2 * * *", "--from", "2026-03-28", "-n", "1"];
    let named = preview(&[&args[..], &["--name", "nightly", "--json"]].concat()).json();
    assert_eq!(
        (&named["resolved"], &named["expression"]),
        (&"58 2 * * *".into(), &"H 2 * * *".into())
    );
    let unnamed = preview(&args).to_string();
    assert!(unnamed.contains("`H` depends on the name of the job"), "{unnamed}");
}

#[test]
fn a_refused_expression_is_shown_with_its_error() {
    insta::assert_snapshot!(preview(&["0 5/15 * * *"]), @r"
    exit code: 2
    --- stderr ---
    error: hour: `5/15` has a step but no range
      0 5/15 * * *
        ^^^^
    hint: write `5-23/15`
    ");
    insta::assert_snapshot!(preview(&["0 0 30 2 *"]), @r"
    exit code: 2
    --- stderr ---
    error: day of month: there is no day `30` in these months
      0 0 30 2 *
          ^^
    hint: write `L` for the last day of a month
    ");
    insta::assert_snapshot!(preview(&["0 30 2 * * *"]), @r"
    exit code: 2
    --- stderr ---
    error: the expression has 6 fields instead of 5
      0 30 2 * * *
      ^^^^^^^^^^^^
    hint: `--seconds` reads a field for seconds before the others
    ");
    insta::assert_snapshot!(preview(&["30", "2", "Cargo.toml", "src"]), @r"
    exit code: 2
    --- stderr ---
    error: the expression consists of several words
    hint: put it in quotes: windlass schedule preview '30 2 * * *'
    ");
    insta::assert_snapshot!(preview(&["@daily", "--zone", "berlin"]), @r"
    exit code: 2
    --- stderr ---
    error: invalid value 'berlin' for '--zone <ZONE>': there is no such time zone; did you mean `Europe/Berlin`?

    For more information, try '--help'.
    ");
}

#[test]
fn the_name_of_a_file_is_taken_for_that_of_a_job() {
    let node = Home::new().up();
    write(&node, "nightly", "");
    refused(line(&node, "schedule preview nightly"), "register a job file with `windlass apply`");
    done(line(&node, "run --name nightly --cron @daily -- true"));
    assert!(done(line(&node, "schedule preview nightly")).contains("00:00"));
}

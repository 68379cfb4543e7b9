//! Checks what is published beside the program: the site, the alert rules, and the workflows for GitHub.

#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::process::Command;

use browser::Browser;
use testkit::{needs, text};

#[test]
fn the_site_has_no_broken_link_and_its_search_finds_the_glossary() {
    needs::fetched("mdbook/bin/mdbook");
    needs::programs(&["chromedriver"]);
    let dir = tempfile::tempdir().unwrap();
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let built = xtask.args(["site", "--out"]).arg(dir.path()).output().unwrap();
    assert!(built.status.success(), "{}", text(&built.stderr));

    let browser = Browser::start().unwrap();
    browser.go(&format!("file://{}?search=fencing%20token", text(&built.stdout).trim())).unwrap();
    browser.until_shown("Glossary » Fencing token").unwrap();
    browser.until("[...document.images].some(image => image.naturalWidth > 500)").unwrap();
}

#[test]
fn the_workflows_pass_actionlint() {
    let actionlint = needs::fetched("actionlint/bin/actionlint");
    let workflows = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.github/workflows");
    let files = std::fs::read_dir(workflows).unwrap().map(|entry| entry.unwrap().path());
    let mut command = Command::new(&actionlint);
    command.arg("-shellcheck").arg(actionlint.with_file_name("shellcheck"));
    let checked = command.args(files).output().unwrap();
    assert!(checked.status.success(), "{}{}", text(&checked.stdout), text(&checked.stderr));
}

#[test]
fn each_alert_rule_passes_its_test_with_promtool() {
    let promtool = needs::fetched("prometheus/usr/bin/promtool");
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../contrib/prometheus");
    let rules = dir.join("alerts.yml");
    let tests = dir.join("alerts.test.yml");
    for (verb, file) in [("check", &rules), ("test", &tests)] {
        let checked = Command::new(&promtool).args([verb, "rules"]).arg(file).output().unwrap();
        assert!(checked.status.success(), "{}{}", text(&checked.stdout), text(&checked.stderr));
    }

    let [rules, tests] = [rules, tests].map(|file| std::fs::read_to_string(file).unwrap());
    for name in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(tests.contains(&format!("alertname: {name}\n")), "`{name}` has no test");
    }
}

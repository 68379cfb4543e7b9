//! Checks what is published beside the packages: the site, and the workflows for GitHub.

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

//! Complete files of each kind.

use import::{Import, crontab, nomad, systemd};

use crate::common::{context, show};

/// Compares with the snapshot. Saved on Windows, the files must give the same jobs.
fn check(name: &str, files: &[&str], import: impl Fn(&[String]) -> Import) {
    let plain = import(&files.iter().map(|&text| text.to_owned()).collect::<Vec<_>>());
    insta::assert_snapshot!(name, show(&plain));
    let windows: Vec<_> =
        files.iter().map(|text| format!("\u{feff}{}", text.replace('\n', "\r\n"))).collect();
    assert_eq!(import(&windows).jobs, plain.jobs);
}

#[test]
fn crontab_of_a_user() {
    check("user_crontab", &[include_str!("samples/user.crontab")], |files| {
        crontab(&files[0], false, &context())
    });
}

#[test]
fn crontab_of_the_system() {
    check("system_crontab", &[include_str!("samples/system.crontab")], |files| {
        crontab(&files[0], true, &context())
    });
}

#[test]
fn timer_and_service() {
    let files = [include_str!("samples/db-dump.timer"), include_str!("samples/db-dump.service")];
    check("systemd", &files, |files| systemd("db-dump.timer", &files[0], &files[1], &context()));
}

#[test]
fn nomad_job_in_hcl() {
    check("nomad_hcl", &[include_str!("samples/invoices.nomad.hcl")], |files| {
        nomad(&files[0], &context())
    });
}

#[test]
fn nomad_job_in_json() {
    check("nomad_json", &[include_str!("samples/invoices.json")], |files| {
        nomad(&files[0], &context())
    });
}

//! Complete files of each kind.

use import::{Flag, Import, nomad};

use crate::common::{choosing, context, show};
use crate::crontab::crontab;
use crate::systemd::systemd;

/// Compares with the snapshot. Saved on Windows, the files must give the same jobs.
fn check(name: &str, files: &[&str], import: impl Fn(&[String]) -> Import) {
    let plain = import(&files.iter().map(|&text| text.to_owned()).collect::<Vec<_>>());
    insta::assert_snapshot!(name, show(&plain));
    let windows: Vec<_> = files.iter().map(|text| text.replace('\n', "\r\n")).collect();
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
    let context = choosing(Flag::Ignore, "sandboxing", "");
    check("systemd", &files, |files| systemd("db-dump.timer", &files[0], &files[1], &context));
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

/// util-linux installs this timer on every common distribution.
#[test]
fn the_timer_of_fstrim_on_this_machine() {
    let read = |name: &str| {
        let paths = ["/usr/lib", "/lib"].map(|lib| format!("{lib}/systemd/system/{name}"));
        let found = paths.iter().find_map(|path| std::fs::read_to_string(path).ok());
        found.unwrap_or_else(|| panic!("there is no {name}: install util-linux"))
    };
    let mut context = choosing(Flag::Ignore, "sandboxing", "");
    for field in ["ConditionVirtualization", "ConditionPathExists"] {
        context.choices.add(Flag::Ignore, field, "");
    }
    let import = systemd("fstrim.timer", &read("fstrim.timer"), &read("fstrim.service"), &context);
    let [job] = &import.jobs[..] else { panic!("{}", show(&import)) };
    assert!(job.definition.job.tasks[0].command[0].ends_with("/fstrim"), "{}", show(&import));
    assert!(show(&import).contains("<0 0 * * MON> Europe/Vienna"), "{}", show(&import));
}

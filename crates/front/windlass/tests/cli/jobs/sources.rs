//! `apply --source`, and what `--prune` removes.

use super::periods::{self, until_states};
use super::{apply, done, line, refused, write};
use crate::node::{Home, Node, until};

fn job(name: &str) -> String {
    format!("name: {name}\ntasks: [{{script: 'true'}}]")
}

fn names(node: &Node) -> String {
    let jobs = line(node, "job ls --json").json()["jobs"].take();
    Vec::from_iter(jobs.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap()))
        .join(" ")
}

#[test]
fn only_the_jobs_of_that_source_and_owner_are_removed() {
    let node = Home::new().up();
    let dir = node.home().path().join("jobs");
    std::fs::create_dir(&dir).unwrap();
    refused(line(&node, "apply jobs --source git --prune"), "has no");
    for name in ["a", "b", "c"] {
        write(&node, &format!("jobs/{name}.yaml"), &job(name));
    }
    done(line(&node, "apply jobs --source git"));
    apply(&node, &job("by-hand"));
    write(&node, "bobs.yaml", &job("bobs"));
    let token = done(line(&node, "token create bob --role submitter --run-as @node"));
    let mut as_bob = node.command(&["apply", "bobs.yaml", "--source", "git"]);
    assert!(as_bob.env("WINDLASS_TOKEN", token.trim()).output().unwrap().status.success());
    assert!(done(line(&node, "apply jobs/b.yaml")).contains("unchanged"), "it keeps its source");

    std::fs::remove_file(dir.join("b.yaml")).unwrap();
    refused(line(&node, "apply jobs/a.yaml --source git --prune"), "takes directories");
    let plan = line(&node, "plan jobs --source git --prune");
    assert!(
        plan.stdout().starts_with("b: would be removed\n") && plan.0.status.code() == Some(1),
        "{plan}"
    );
    write(&node, "jobs/a.yaml", &(job("a") + "\non: {failed: {job: b}}"));
    refused(line(&node, "apply jobs --source git --prune"), "an alert of the job `a` starts it");
    assert_eq!(names(&node), "a b bobs by-hand c");
    write(&node, "jobs/a.yaml", &job("a"));
    assert_eq!(line(&node, "apply jobs --source git --prune --json").json()["removed"][0], "b");
    assert_eq!(names(&node), "a bobs by-hand c");
}

#[test]
fn a_job_whose_file_has_moved_to_a_subdirectory_is_not_pruned() {
    let node = Home::new().up();
    std::fs::create_dir_all(node.home().path().join("jobs/sales/eu")).unwrap();
    write(&node, "jobs/a.yaml", &job("a"));
    write(&node, "jobs/b.yaml", &job("b"));
    write(&node, "jobs/sales/rates.json", "[1.1]");
    done(line(&node, "apply jobs --source git --prune"));

    let mut from = "jobs".to_owned();
    for to in ["jobs/sales/eu", "jobs/sales"] {
        let [old, new] = [&from[..], to].map(|dir| node.home().path().join(dir).join("b.yaml"));
        std::fs::rename(old, new).unwrap();
        refused(line(&node, "apply jobs --source git --prune"), &format!("the jobs in `{to}`"));
        to.clone_into(&mut from);
    }
    std::fs::remove_file(node.home().path().join("jobs/sales/rates.json")).unwrap();
    let both = line(&node, "apply jobs ./jobs/sales/ --source git --prune");
    assert!(both.0.status.success() && !both.to_string().contains("left out"), "{both}");
    assert_eq!(names(&node), "a b");
}

#[test]
fn a_rename_does_not_drop_a_failed_tick_that_another_job_waits_for() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    let write_jobs = |name: &str| {
        let load = format!("name: {name}\nschedule: '0 6 1 1 *'\ntasks: [{{script: 'false'}}]");
        write(&node, "jobs/load.yaml", &load);
        let schedule = format!("\nschedule: {{cron: '0 7 1 1 *', wait_for: [{name}]}}");
        write(&node, "jobs/report.yaml", &(job("report") + &schedule));
    };
    write_jobs("load");
    done(line(&node, "apply jobs --source git --prune"));
    done(line(&node, "schedule backfill load --from 2026-01-01 --to 2026-01-01"));
    line(&node, "wait 1");

    write_jobs("orders");
    refused(line(&node, "apply jobs --source git --prune"), "2026-01-01T06:00:00Z has failed");
    assert_eq!(names(&node), "load report");
    done(line(&node, "schedule mark load 2026-01-01 --reason empty"));
    done(line(&node, "apply jobs --source git --prune"));
    assert_eq!(names(&node), "orders report");
}

#[test]
fn a_reverted_rename_does_not_drop_a_pause() {
    let node = Home::new().up();
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    let apply_as = |name: &str, more: &str| {
        write(&node, "jobs/a.yaml", &format!("{}\nschedule: '0 6 1 1 *'\n{more}", job(name)));
        line(&node, "apply jobs --source git --prune")
    };
    done(apply_as("load", ""));
    done(line(&node, "schedule pause load"));
    done(apply_as("orders", "renamed_from: load"));

    refused(apply_as("load", ""), "add `renamed_from: orders` to the file of `load`");
    done(apply_as("load", "renamed_from: orders"));
    assert_eq!(names(&node), "load");
    assert!(done(line(&node, "schedule ls")).contains("paused"));
}

/// Gives a job the source `git`. The directory `jobs` has only another job, so a prune would remove it.
fn apply_from_git(node: &Node, text: &str) {
    std::fs::create_dir_all(node.home().path().join("jobs")).unwrap();
    write(node, "jobs/other.yaml", &job("other"));
    write(node, "job.yaml", text);
    done(line(node, "apply job.yaml --source git"));
}

/// Neither a prune nor an edit drops the schedule of `report`.
#[track_caller]
fn assert_report_stays(node: &Node, why: &str) {
    refused(line(node, "apply jobs --source git --prune"), why);
    write(node, "unscheduled.yaml", &job("report"));
    refused(line(node, "plan unscheduled.yaml"), why);
    refused(line(node, "apply unscheduled.yaml"), why);
}

#[test]
fn a_schedule_with_a_stale_day_or_a_backfill_is_not_dropped() {
    let node = periods::loaded();
    let report = periods::job("report", "0 2 * * *", "wait_for: [load]", "yesterday", "true");
    apply_from_git(&node, &report);
    done(line(&node, "schedule backfill load --period 2026-03-02"));
    until(|| super::days::states(&node, "report").contains("stale").then_some(()));
    assert_report_stays(&node, "2026-03-03T02:00:00Z is stale");
    done(line(&node, "schedule mark report --period 2026-03-02 --reason retired"));
    until_states(&node, "report", "succeeded succeeded");

    done(line(&node, "schedule backfill report --period 2026-03-09"));
    assert_report_stays(&node, "2026-03-10T02:00:00Z is queued in a backfill");
    done(line(&node, "schedule backfill report --cancel"));
    done(line(&node, "apply jobs --source git --prune"));
    assert_eq!(names(&node), "load other");
}

#[test]
fn stale_days_are_stale_again_when_their_jobs_return() {
    let node = periods::loaded();
    let report = periods::job("report", "0 2 * * *", "wait_for: [load]", "yesterday", "true");
    let sent = periods::job("sent", "0 3 * * *", "wait_for: [report]", "yesterday", "true");
    apply(&node, &sent);
    done(line(&node, "schedule backfill sent --period 2026-03-02..2026-03-03"));
    until_states(&node, "sent", "succeeded succeeded");
    done(line(&node, "schedule backfill load --period 2026-03-02"));
    until_states(&node, "sent", "stale succeeded");

    done(line(&node, "job rm sent"));
    done(line(&node, "job rm report"));
    write(&node, "report.yaml", &report);
    write(&node, "sent.yaml", &sent);
    done(line(&node, "apply sent.yaml report.yaml"));
    until_states(&node, "report", "stale succeeded");
    until_states(&node, "sent", "stale succeeded");
}

#[test]
fn a_wait_returns_only_after_the_days_that_were_loaded_again_without_it() {
    let node = periods::loaded();
    let report = |more: &str| periods::job("report", "0 2 * * *", more, "yesterday", "true");
    apply(&node, &report(""));
    done(line(&node, "schedule backfill load --period 2026-03-02"));
    until_states(&node, "load", "succeeded succeeded");

    write(&node, "report.yaml", &report("wait_for: [load]"));
    let repair = "schedule backfill report --from 2026-03-03T02:00:00Z --to 2026-03-03T02:00:00Z --downstream";
    refused(line(&node, "apply report.yaml"), repair);
    done(line(&node, repair));
    until_states(&node, "report", "succeeded succeeded");
    done(line(&node, "apply report.yaml"));
}

#[test]
fn a_schedule_with_a_waiting_tick_or_a_pause_is_not_dropped() {
    let node = Home::new().up();
    apply(&node, "name: load\nschedule: {every: 1s}\ntasks: [{script: 'false'}]");
    apply_from_git(&node, &(job("report") + "\nschedule: {every: 1s, wait_for: [load]}"));
    until(|| super::days::states(&node, "report").contains("waiting").then_some(()));
    assert_report_stays(&node, "is waiting");

    done(line(&node, "schedule pause report"));
    assert_report_stays(&node, "it is paused, and would be active if it came back");
    done(line(&node, "job rm report"));
    done(line(&node, "apply jobs --source git --prune"));
    assert_eq!(names(&node), "load other");
}

#[test]
fn a_watch_that_knows_keys_or_is_paused_is_not_pruned() {
    let node = Home::new().up();
    let load = "name: load
params: {file: {}}
watch: {task: list, param: file, every: 1s}
tasks: [{name: list, script: 'echo first-key'}, {name: work, script: 'true'}]";
    apply_from_git(&node, load);
    until(|| done(line(&node, "trigger history load")).contains("first-key").then_some(()));
    refused(line(&node, "apply jobs --source git --prune"), "would forget which keys");

    done(line(&node, "trigger pause load"));
    refused(line(&node, "apply jobs --source git --prune"), "its triggers are paused");
    done(line(&node, "job rm load"));
    done(line(&node, "apply jobs --source git --prune"));
    assert_eq!(names(&node), "other");
}

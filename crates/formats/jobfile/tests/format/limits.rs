//! Reading ends at a limit, before the job is built.

use std::cell::Cell;

use jobfile::Options;

/// What is not YAML, so a file that ends with it has not been read to its end.
const UNREAD: &str = "- ]";

#[track_caller]
fn check(text: &str, expected: &str) {
    let faults = jobfile::read(text, &Options::default()).expect_err("it is past a limit");
    assert!(faults.len() == 1 && faults[0].message().contains(expected), "{faults:?}");
}

#[test]
fn a_task_and_the_rest_of_a_file_are_limited() {
    let many = "a,".repeat(250_000);
    check(&format!("tasks:\n- command: [{many}]\n{UNREAD}"), "at most 250,000");
    check(&format!("schedule: [{many}]\n{UNREAD}"), "at most 250,000");
}

#[test]
fn all_tasks_together_are_limited() {
    let first = format!("x-a: &a [{}]\ntasks:\n", "a,".repeat(100_000));
    check(&format!("{first}{}{UNREAD}", "- command: *a\n".repeat(31)), "more than 3,000,000");
}

#[test]
fn what_each_task_gets_from_the_job_counts_before_it_is_copied() {
    let tasks = |count| format!("tasks:\n{}", "- {runner: noop}\n".repeat(count));
    let names =
        |count: usize, end: &str| String::from_iter((0..count).map(|at| format!("a{at}{end},")));
    check(&format!("locks: [{}]\n{}", names(2_000, ""), tasks(1_000)), "locks: with a copy");
    check(&format!("files: [{}]\n{}", "a".repeat(40_000), tasks(1_000)), "files: with a copy");
    check(&format!("params: {{{}}}\n{}", names(100, ": b"), tasks(15_001)), "params: as variables");
}

#[test]
fn a_fault_among_many_tasks_with_merge_keys_has_its_line() {
    let task = |at: usize| format!("- {{<<: *d, name: t{at}, needs: [t{}]}}\n", at / 2);
    let tasks: String = (1..3_000).map(task).collect();
    let text =
        format!("x-d: &d {{script: a, env: {{A: b}}}}\ntasks:\n- {{<<: *d, name: t0}}\n{tasks}");
    let definition = jobfile::read(&text, &Options::default()).unwrap();
    assert_eq!(definition.job.tasks.len(), 3_000);
    let faults =
        jobfile::read(&text.replace("t2999, needs: [t", "z, needs: [u"), &Options::default());
    assert_eq!(
        Vec::from_iter(faults.unwrap_err().iter().map(|fault| fault.position.line)),
        [3_002]
    );
}

#[test]
fn reading_ends_when_nobody_waits() {
    let text = format!("tasks:\n{}", "- script: a\n".repeat(5_000));
    let asked = Cell::new(0);
    let is_wanted = || asked.replace(asked.get() + 1) < 10;
    assert!(jobfile::read_while(&text, &Options::default(), &is_wanted).is_err());
    assert!(asked.get() < 20);
}

//! CronJobs of Kubernetes.

use import::Import;

use crate::common::{self, context, show};

pub(crate) const CRON_JOB: &str = "\
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: '30 2 * * *'
  #cron
  jobTemplate:
    spec:
      #job
      template:
        spec:
          #pod
          containers:
          - image: tool:1
            #container
";

fn import(mark: &str, text: &str) -> Import {
    import::kubernetes(&[&CRON_JOB.replace(mark, text)], &context())
}

#[track_caller]
fn check(mark: &str, text: &str, expected: &str) {
    common::check(&import(mark, text), text, expected);
}

#[test]
fn the_schedule_and_the_job_keep_their_meaning() {
    check("#cron", "", "<30 2 * * *> UTC, overlap allow, catch up latest");
    check(
        "#cron",
        "timeZone: Europe/Berlin",
        "Europe/Berlin, overlap allow, catch up latest, (Skip, Both)",
    );
    check("#cron", "concurrencyPolicy: Forbid", "overlap queue_one");
    check("#cron", "suspend: true", "`report` is paused");
    check("30 2", "CRON_TZ=Asia/Tokyo 30 2", "<30 2 * * *> Asia/Tokyo");
    check("#job", "", "retries.attempts 6");
    check("#job", "completions: 3", "first: 0, last: 2, step: 1, parallel_max: 1");
    check("#job", "completionMode: Indexed", "Refused completionMode");
    check(
        "#pod",
        "nodeSelector: {disk: ssd, kubernetes.io/os: linux}",
        "Warning nodeSelector: becomes the constraint `disk=ssd`",
    );
    check("#pod", "hostPID: false", "Taken hostPID");
    check("#pod", "invented: 1", "Refused invented");
}

#[test]
fn expressions_are_read_as_by_robfig_cron() {
    let cron = |text, expected| check("30 2 * * *", text, expected);
    cron("0 3 */1 * 1", "<0 3 * * 1>");
    cron("0 3 15 * ?/1", "<0 3 15 * *>");
    cron("0 3 2,*/01 * mon", "<0 3 * * MON>");
    cron("0 3 */2 * 1", "<0 3 1-31/2 * 1>");
    cron("5/20 1,,2 * jul 1/2", "<5-59/20 1,2 * JUL 1-6/2>");
    cron("*/90 * * * *", "Warning schedule: `*/90` means only `0`");
    cron("0 3 * * 7", "Warning schedule: Kubernetes refuses `7`");
    cron("@every 1h30m", "Warning schedule: becomes a fixed interval");
    cron("0 0 3 * * *", "Refused schedule: `0 0 3 * * *` has 6 fields instead of 5");
}

#[test]
fn a_tick_that_could_miss_its_deadline_does_not_wait() {
    let overlap = |seconds: u32| {
        let fields = format!("startingDeadlineSeconds: {seconds}\n  concurrencyPolicy: Forbid");
        let import = import("#cron", &fields);
        let is_warned = show(&import).contains("Warning startingDeadlineSeconds");
        (import.jobs[0].definition.schedules[0].overlap.to_string(), is_warned)
    };
    assert_eq!([overlap(0), overlap(86_399)], [("skip".into(), true), ("skip".into(), true)]);
    assert_eq!(overlap(86_400), ("queue_one".into(), false));
}

#[test]
fn a_command_replaces_the_entry_point_and_arguments_do_not() {
    let task =
        |text: &str| import("#container", text).jobs.remove(0).definition.job.tasks.remove(0);
    let of_args = task("args: [$(A), $$(A), $(B)$]\n            env: [{name: A, value: one}]");
    assert_eq!(
        (of_args.command.join(" ").as_str(), &of_args.container.entrypoint),
        ("one $(A) $(B)$", &None)
    );
    let of_both = task("args: [b]\n            command: [a]");
    assert_eq!(
        (of_both.command.join(" ").as_str(), of_both.container.entrypoint.as_deref()),
        ("a b", Some(""))
    );
    let sized = task("resources: {requests: {cpu: 250m}, limits: {cpu: 2, memory: 1.5Gi}}");
    assert_eq!((sized.resources.cpu_milli, sized.limits.cpu_milli), (250, 2_000));
    assert_eq!((sized.resources.memory_bytes, sized.limits.memory_bytes), (3 << 29, 3 << 29));
    check("tool:1", "host:5000/tool", "pull: Always");
    let secret = "env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]";
    check(
        "#container",
        secret,
        "Warning env: needs secrets, which `windlass secret set` stores: `db.password`",
    );
    check("#container", &format!("{secret}\n            args: [$(P)]"), "Refused args");
}

#[test]
fn each_object_of_a_file_stands_for_itself() {
    let faulty = CRON_JOB.replace("#cron", "invented: true");
    let found = import::kubernetes(
        &[&format!("---\n{faulty}--- # next\nkind: Service\n---\n{CRON_JOB}")],
        &context(),
    );
    let shown = show(&found);
    assert!(
        shown.contains("0:7 Refused invented") && shown.contains("0:18 Warning kind"),
        "{shown}"
    );
    assert!(found.jobs.len() == 1 && shown.contains("report from line 20"), "{shown}");
    let listed = format!("kind: List\nitems:\n- {}", CRON_JOB.replace('\n', "\n  "));
    assert_eq!(import::kubernetes(&[&listed], &context()).jobs.len(), 1);
    common::check(
        &import::kubernetes(&["# nothing\n"], &context()),
        "",
        "Refused file: has no CronJob",
    );
}

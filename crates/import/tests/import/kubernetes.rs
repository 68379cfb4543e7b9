//! CronJobs of Kubernetes.

use import::Import;

use crate::common::{self, context, show};

const CRON_JOB: &str = "\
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
    import::kubernetes(&CRON_JOB.replace(mark, text), &context())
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
    check("#cron", "suspend: true", "0:6 Refused suspend");
    check("30 2", "CRON_TZ=UTC 30 2", "Refused schedule");
    check("#job", "", "retries.attempts 6");
    check("#job", "completions: 3", "first: 0, last: 2, step: 1, parallel_max: 1");
    check("#job", "completionMode: Indexed", "Refused completionMode");
    check("#pod", "nodeSelector: {disk: ssd, kubernetes.io/os: linux}", "[Is(\"disk\", \"ssd\")]");
    check("#pod", "initContainers: [{image: a}]", "Refused initContainers");
    check("#pod", "invented: 1", "Refused invented");
    check("#container", "envFrom: [{secretRef: {name: a}}]", "Refused envFrom");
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
fn only_paths_of_the_node_are_mounted() {
    let mount = |source: &str| {
        let text = CRON_JOB
            .replace("#container", "volumeMounts: [{name: v, mountPath: /in, readOnly: true}]");
        let pod = format!(
            "securityContext: {{runAsUser: 7}}\n          volumes: [{{name: v, {source}}}]"
        );
        import::kubernetes(&text.replace("#pod", &pod), &context())
    };
    common::check(
        &mount("hostPath: {path: /srv}"),
        "",
        "source: \"/srv\", target: \"/in\", read_only: true }], user: \"7\"",
    );
    common::check(&mount("emptyDir: {}"), "", "Warning volumeMounts");
    common::check(&mount("configMap: {name: c}"), "", "Refused volumes");
}

#[test]
fn each_object_of_a_file_stands_for_itself() {
    let suspended = CRON_JOB.replace("#cron", "suspend: true");
    let found = import::kubernetes(
        &format!("---\n{suspended}--- # next\nkind: Service\n---\n{CRON_JOB}"),
        &context(),
    );
    let shown = show(&found);
    assert!(
        shown.contains("0:7 Refused suspend") && shown.contains("0:18 Warning kind"),
        "{shown}"
    );
    assert!(found.jobs.len() == 1 && shown.contains("report from line 20"), "{shown}");
    let listed = format!("kind: List\nitems:\n- {}", CRON_JOB.replace('\n', "\n  "));
    assert_eq!(import::kubernetes(&listed, &context()).jobs.len(), 1);
    common::check(
        &import::kubernetes("# nothing\n", &context()),
        "",
        "Refused file: has no CronJob",
    );
}

//! What a pod of Kubernetes takes from elsewhere: variables, volumes and init containers.

use import::{Context, Flag, Import, kubernetes};

use crate::common::{check, choosing, context, show};
use crate::kubernetes::CRON_JOB;

const OTHERS: &str = "\
{kind: ConfigMap, metadata: {name: c}, data: {A: one, B: two, E: }, binaryData: {D: dGhyZWU=}}
---
{kind: ConfigMap, metadata: {name: far, namespace: x}, data: {A: x}}
---
{kind: ConfigMap, metadata: {name: far, namespace: y}, data: {A: y}}
---
{kind: Secret, metadata: {name: s}, stringData: {P: hunter2}, data: {B: aHVudGVyMg==}}
";

fn import_with(pod: &str, container: &str, context: &Context<'_>) -> Import {
    let indented = |text: &str, by| text.replace('\n', &format!("\n{}", " ".repeat(by)));
    let text = CRON_JOB.replace("#pod", &indented(pod, 10));
    let text = text.replace("#container", &indented(container, 12));
    kubernetes(&[&format!("{text}---\n{OTHERS}")], context)
}

#[track_caller]
fn container(fields: &str, expected: &str) {
    check(&import_with("", fields, &context()), fields, expected);
}

fn mounted(source: &str, mount: &str, context: &Context<'_>) -> Import {
    let pod = format!("securityContext: {{runAsUser: 7}}\nvolumes: [{{name: v, {source}}}]");
    import_with(&pod, &format!("volumeMounts: [{{name: v, mountPath: /in, {mount}}}]"), context)
}

#[track_caller]
fn volume(source: &str, mount: &str, expected: &str) {
    check(&mounted(source, mount, &context()), source, expected);
}

#[test]
fn variables_come_from_config_maps_of_the_input() {
    let from = |source: &str| format!("args: [$(V)]\nenv: [{{name: V, valueFrom: {{{source}}}}}]");
    container(&from("configMapKeyRef: {name: c, key: A}"), r#"command ["one"]"#);
    container(&from("configMapKeyRef: {name: c, key: Z, optional: true}"), "Warning env");
    container(&from("configMapKeyRef: {name: far, key: A}"), "Refused env: the input has no");
    container(&from("fieldRef: {fieldPath: metadata.name}"), "Refused env");
    container(&from("fieldRef: {fieldPath: metadata.namespace}"), r#"command ["default"]"#);
    container(
        "env: [{name: X_A, value: $(X_B)!}]\nenvFrom: [{prefix: X_, configMapRef: {name: c}}]",
        r#"env [("X_A", "two!"), ("X_B", "two"), ("X_D", "three"), ("X_E", "")]"#,
    );
    let elsewhere = CRON_JOB.replace("report", "report, namespace: y");
    let elsewhere = elsewhere.replace("#container", "envFrom: [{configMapRef: {name: far}}]");
    check(&kubernetes(&[&elsewhere, OTHERS], &context()), "", r#"env [("A", "y")]"#);
}

#[test]
fn secrets_become_named_ones_and_their_values_are_not_kept() {
    let fields = "envFrom: [{configMapRef: {name: c}}, {secretRef: {name: s}}]\n\
                  env: [{name: URL, value: 'db://$(P)'}]";
    let import = import_with("", fields, &context());
    let shown = show(&import);
    assert!(shown.contains("  B from s.B\n  P from s.P\n  URL from report.URL\n"), "{shown}");
    assert!(!format!("{import:?}").contains("hunter2") && !shown.contains("\"two"), "{shown}");
}

#[test]
fn a_secret_that_is_not_in_the_input_has_the_keys_that_are_set() {
    let read = |secrets| {
        import_with("", "envFrom: [{secretRef: {name: t}}]", &Context { secrets, ..context() })
    };
    let stored = ["t.K", "t.u.L", "tt.M"].map(String::from).into();
    assert!(show(&read(Some(stored))).ends_with("}\n  K from t.K\n"));
    check(&read(Some(Vec::new())), "", "Refused envFrom: the Secret `t` is not in the input");
    check(&read(None), "", "Warning envFrom: the Secret `t` is not in the input");
}

#[test]
fn an_optional_secret_is_not_required_without_a_word() {
    let fields = "env: [{name: V, valueFrom: {secretKeyRef: {name: t, key: K, optional: true}}}]";
    let read = |secrets| show(&import_with("", fields, &Context { secrets, ..context() }));
    let without = read(Some(Vec::new()));
    let with = read(Some(vec!["t.K".into()]));
    assert!(without.contains("is left out") && !without.contains("V from t.K"), "{without}");
    assert!(with.contains("no longer optional") && with.contains("V from t.K"), "{with}");
}

#[test]
fn each_open_question_names_the_flag_that_settles_it() {
    let pod = "hostPID: true\nvolumes: [{name: v, nfs: {server: a}}, {name: w, secret: {}}]";
    let fields = "envFrom: [{secretRef: {name: t}}]\n\
                  env: [{name: N, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]\n\
                  volumeMounts: [{name: v, mountPath: /v}, {name: w, mountPath: /w}]\n\
                  lifecycle: {preStop: {}}";
    let refused = import_with(pod, fields, &context());
    let flags: Vec<_> = refused.notes.iter().filter_map(|note| note.flag.as_deref()).collect();
    let expected = "--ignore hostPID; --secret-keys t=KEY,KEY; --set N=VALUE; --volume v=PATH; \
                    --volume w=PATH; --ignore lifecycle";
    assert_eq!((flags.join("; ").as_str(), refused.jobs.len()), (expected, 0));

    let mut context = choosing(Flag::SecretKeys, "t", "K,L");
    for (flag, name, value) in [
        (Flag::Ignore, "hostPID", ""),
        (Flag::Ignore, "lifecycle", ""),
        (Flag::Set, "N", "a"),
        (Flag::Set, "SPARE", "a"),
        (Flag::Volume, "v", "/nfs"),
        (Flag::Volume, "w", "/keys"),
    ] {
        context.choices.add(flag, name, value);
    }
    let taken = import_with(pod, fields, &context);
    check(&taken, "", "Warning flag: `--set SPARE` has no effect");
    let end = "  mounts /nfs:/v\n  mounts /keys:/w:ro\n  K from t.K\n  L from t.L\n";
    assert!(show(&taken).ends_with(end), "{}", show(&taken));
}

#[test]
fn paths_of_the_node_are_mounted_but_not_created() {
    volume("hostPath: {path: /srv}", "readOnly: true", "mounts /srv:/in:ro");
    let text = "Warning volumeMounts: `/srv` will not be created";
    volume("hostPath: {path: /srv, type: DirectoryOrCreate}", "", text);
    volume("hostPath: {path: /srv}", "subPath: ../etc", "Refused volumeMounts");
    volume("emptyDir: {}", "", "Warning volumeMounts: nothing is mounted");
}

#[test]
fn a_config_map_is_mounted_from_the_files_of_the_job() {
    volume(
        "configMap: {name: c}",
        "",
        "mounts $WINDLASS_WORKDIR/volumes/v:/in:ro\n  file volumes/v/A",
    );
    volume(
        "configMap: {name: c, defaultMode: 0755, items: [{key: D, path: bin/d}]}",
        "subPath: bin/d",
        "volumes/v/bin/d:/in:ro\n  program volumes/v/bin/d \"three\"\n",
    );
    volume(
        "projected: {defaultMode: 420, sources: [{configMap: {name: c}}]}",
        "",
        "file volumes/v/B",
    );
    volume("configMap: {name: c, items: [{key: A, path: ../a}]}", "", "Refused volumeMounts");
    volume("configMap: {name: gone}", "", "Refused volumeMounts: the ConfigMap `gone` is not in");
}

#[test]
fn a_claim_is_a_path_that_was_given_or_a_volume_on_one_node() {
    let claim = "persistentVolumeClaim: {claimName: files}";
    volume(claim, "", "Refused volumeMounts: the job would lack the data of `files`");
    let empty = choosing(Flag::Ignore, "claims.files", "");
    let named = mounted(claim, "", &empty);
    check(&named, "", "Warning volumeMounts: `files` becomes the engine's volume `files`");
    let placed = mounted(claim, "", &Context { node: Some("b".to_owned()), ..empty });
    assert!(show(&placed).contains(r#"nodes.names ["b"]"#));
    let mapped = mounted(claim, "subPath: a", &choosing(Flag::Volume, "files", "/nfs"));
    check(&mapped, "", "mounts /nfs/a:/in");
    assert_eq!([named, placed, mapped].map(|it| it.jobs[0].needs_node), [true, false, false]);
}

#[test]
fn init_containers_run_before_and_pass_on_what_they_share() {
    let mount = "volumeMounts: [{name: v, mountPath: /v}]";
    let pod = format!(
        "volumes: [{{name: v, emptyDir: {{}}}}]\n\
         initContainers: [{{name: a, image: a, {mount}}}, {{name: b, image: b}}]"
    );
    let import = import_with(&pod, mount, &context());
    check(&import, "", "Taken initContainers");
    let tasks = import.jobs[0].definition.job.tasks.iter().map(|task| {
        let needs = &task.graph.needs;
        let artifacts = &task.files.artifacts;
        format!("{} {needs:?} {} {artifacts:?}", task.name, task.container.volumes[0])
    });
    let expected = [
        r#"a [] $WINDLASS_WORKDIR/volumes/v:/v ["volumes/v"]"#,
        r#"b ["a"] $WINDLASS_WORKDIR/nothing:/.windlass:ro []"#,
        r#"main ["b", "a"] $WINDLASS_WORKDIR/needs/a/volumes/v:/v []"#,
    ];
    assert_eq!(tasks.collect::<Vec<_>>(), expected);
    assert!(!import.jobs[0].needs_node);
    let on_host =
        import_with(&pod.replace("emptyDir: {}", "hostPath: {path: /v}"), mount, &context());
    assert!(on_host.jobs[0].needs_node);
}

#[test]
fn the_limits_of_the_job_cover_its_init_containers() {
    let text = CRON_JOB.replace("#job", "completions: 2\n      activeDeadlineSeconds: 5");
    let import = kubernetes(&[&text.replace("#pod", "initContainers: [{image: a}]")], &context());
    let job = &import.jobs[0].definition.job;
    assert_eq!(
        (job.graph.timeout_ms, job.tasks[1].graph.needs.to_vec()),
        (5_000, vec!["init-1[*]".into()])
    );
}

#[test]
fn a_required_affinity_needs_a_decision() {
    for (kind, expected) in [("required", "Refused affinity"), ("preferred", "Warning affinity")] {
        let pod = format!(
            "affinity: {{nodeAffinity: {{{kind}DuringSchedulingIgnoredDuringExecution: {{a: b}}}}}}"
        );
        check(&import_with(&pod, "", &context()), &pod, expected);
    }
}

#[test]
fn a_sidecar_needs_a_decision() {
    let pod = "initContainers: [{name: proxy, image: a, restartPolicy: Always}]";
    check(&import_with(pod, "", &context()), "", "Refused initContainers: `proxy` runs beside");
    let without = import_with(pod, "", &choosing(Flag::Ignore, "containers.proxy", ""));
    assert_eq!(without.jobs[0].definition.job.tasks.len(), 1);
}

#[test]
fn what_is_copied_is_limited() {
    let large =
        format!("{{kind: ConfigMap, metadata: {{name: l}}, data: {{A: {}}}}}", "a".repeat(1 << 19));
    let uses = format!("envFrom: [{}]", "{configMapRef: {name: l}},".repeat(200));
    let import = kubernetes(&[&CRON_JOB.replace("#container", &uses), &large], &context());
    check(&import, "", "Refused envFrom: the jobs are larger than 64 MiB");
}

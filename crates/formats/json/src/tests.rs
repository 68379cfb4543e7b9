//! Checks `docs/reference/json.md` against the types.

use proto::{api, job};
use serde_json::{Value, json};

use super::*;

fn value(of: impl serde::Serialize) -> Value {
    serde_json::to_value(of).unwrap()
}

#[test]
fn binary_output_is_base64() {
    let output = |data: &[u8]| {
        let chunk = api::OutputChunk { data: data.to_vec(), ..Default::default() };
        value(Output::new(None, &chunk))
    };
    assert_eq!(output("é".as_bytes())["data"], "é");
    let raw = output(&[0xff, 0xfe]);
    assert_eq!((&raw["encoding"], &raw["data"]), (&json!("base64"), &json!("//4=")));
}

#[test]
fn what_has_not_happened_is_null() {
    let run = api::RunSummary { run: 7, state: "queued".into(), ..Default::default() };
    let run = value(Run::from(&run));
    assert_eq!((&run["ended_at"], &run["name"]), (&Value::Null, &Value::Null));
}

#[test]
fn a_run_shows_who_holds_it_only_while_it_is_held() {
    let held = |because: Option<job::Because>| {
        value(Run::from(&api::RunSummary { held: because, ..Default::default() }))
            .get("held")
            .cloned()
    };
    assert_eq!(held(None), None);
    let because = job::Because { actor: "user:ann".into(), reason: "later".into() };
    assert_eq!(held(Some(because)), Some(json!({ "actor": "user:ann", "reason": "later" })));
}

#[test]
fn a_line_begins_with_its_event() {
    let line = |line: Line| serde_json::to_string(&line).unwrap();
    assert_eq!(line(Line::Submitted { run: 812 }), r#"{"event":"submitted","run":812}"#);
    let ended = Line::Ended(Ended::from(&api::RunEnd::default()));
    assert!(line(ended).starts_with(r#"{"event":"ended","exit_code":0,"#));
}

/// A job with every field set.
fn full() -> job::Job {
    let process = model::ProcessOptions {
        output: model::job::output::OutputFiles {
            stdout: "out".into(),
            stderr: "err".into(),
            append: true,
        },
        slurm: Some(model::job::slurm::SlurmJob {
            script: b"#!/bin/sh".into(),
            exported: vec!["A".into()],
            numbers_elements: true,
            exclusive: true,
        }),
        stdin: Some([3; 32]),
        merge_output: true,
        umask: Some(0o27),
        nice: Some(10),
        ulimits: vec![model::Ulimit::parse("nofile=1024:4096").unwrap()],
        replace: "{}".into(),
        terminal: true,
        port: true,
        wait_for_background: true,
        expected_files: Vec::new(),
        raw_words: vec![model::RawWord { position: 4, bytes: vec![0xff] }],
    };
    let constraint = |text| vec![model::Constraint::parse(text).unwrap()];
    let nodes = model::NodeSelection {
        allow_drained: true,
        constraints: constraint("gpu=a100"),
        prefer: constraint("disk=ssd"),
        names: vec!["node-01".into()],
    };
    let license = job::Counted { name: "license".into(), amount: 1 };
    let task = job::Task {
        name: "main".into(),
        command: vec!["true".into()],
        env: vec![job::Variable { name: "MODE".into(), value: "1".into() }],
        cwd: "/tmp".into(),
        array: Some(job::Array {
            first: 1,
            last: 9,
            step: 2,
            parallel_max: 3,
            indices: String::new(),
        }),
        process: Some(Box::new((&process).into())),
        resources: Some(job::Resources { cpu_milli: 1, memory_bytes: 2, counted: vec![license] }),
        nodes: Some(Box::new((&nodes).into())),
        items: Some(job::Items { blob: vec![7; 32], ..Default::default() }),
        max_failed: Some(model::MaxFailed::Count(1).into()),
        warn: Some(job::Warn { signal: 10, before_ms: 1, to: job::SignalTarget::Main.into() }),
        retries: Some(Box::new(job::Retries {
            backoff: Some(job::Backoff { factor_milli: 1_500, ..Default::default() }),
            on: Some(job::Conditions { codes: vec![7], reasons: vec![3], ..Default::default() }),
            ..Default::default()
        })),
        placement: Some(model::Placement::parse("spread,headroom=25%").unwrap().into()),
        checkpoint: Some(Box::new(
            (&model::Checkpoint { signal: 12, criu: true, every_ms: 9_000 }).into(),
        )),
        timeout_ms: 5,
        ..Default::default()
    };
    job::Job {
        tasks: vec![task],
        namespace: "default".into(),
        retention: Some(model::Retention::default().into()),
        ..Default::default()
    }
}

#[test]
fn a_job_survives_a_round_trip() {
    let spec = model::JobSpec::try_from(full()).unwrap();
    let shown = Job::from(&spec);
    let text = serde_json::to_string(&shown).unwrap();
    let read: Job = serde_json::from_str(&text).unwrap();
    assert_eq!(read.into_spec().unwrap(), spec);
}

/// A node makes the JSON of a job from the job itself, so nothing else hides them.
#[test]
fn a_job_has_only_the_names_of_its_secrets() {
    let mut task = model::TaskSpec::new(vec!["true".into()]);
    let secret = |name: &str, key| model::Secret { name: name.into(), key, value: b"hush".into() };
    task.secrets = vec![secret("PLAIN", 0), secret("SEALED", 7)];
    let spec = model::JobSpec { tasks: vec![task], ..Default::default() };
    let public = model::JobSpec::try_from(proto::public_job(&spec)).unwrap();
    assert_eq!(Job::from(&spec), Job::from(&public));
    let shown = value(Job::from(&spec));
    assert_eq!(shown["tasks"][0]["secrets"], json!({ "PLAIN": null, "SEALED": null }));
}

#[test]
fn missing_fields_have_the_defaults_of_the_model() {
    let read: Job = serde_json::from_str(r#"{"tasks":[{"command":["true"]}]}"#).unwrap();
    let usual = model::TaskSpec::new(vec!["true".into()]);
    let spec = read.into_spec().unwrap();
    assert_eq!((spec.tasks, spec.namespace.as_str()), (vec![usual], "default"));
}

#[test]
fn every_conversion_fault_is_reported() {
    let text = r#"{"tasks":[{"items":{"blob":"xy","kind":"json"},"max_failed":{}},
        {"retries":{"backoff":{"factor":-1}}}]}"#;
    let faults = serde_json::from_str::<Job>(text).unwrap().into_spec().unwrap_err();
    let fields: Vec<_> = faults.iter().map(|fault| fault.field.as_str()).collect();
    let expected =
        ["tasks[0].items.blob", "tasks[0].max_failed", "tasks[1].retries.backoff.factor"];
    assert_eq!(fields, expected);
}

/// Parses a job with one task.
fn read_task(task: Value) -> Result<model::JobSpec, Vec<model::job::Fault>> {
    serde_json::from_value::<Job>(json!({ "tasks": [task] })).unwrap().into_spec()
}

#[test]
fn what_is_sent_is_returned() {
    let sent = json!({
        "process": {
            "stdin": "07".repeat(32),
            "merge_output": true,
            "umask": "027",
            "nice": -5,
            "ulimits": { "core": { "soft": 0, "hard": null }, "nofile": { "soft": 1, "hard": 2 } },
            "replace": "{}",
            "raw_words": { "2": "Y2Fm6Q==", "10": "/w==" },
        },
        "nodes": { "constraints": ["gpu=a100", "!slow"], "prefer": ["disk=ssd"], "names": ["a"] },
        "resources": { "cpu_milli": 500, "memory_bytes": 0, "counted": { "license": 1 } },
        "items": { "blob": "07".repeat(32), "kind": "nul" },
    });
    let spec = read_task(sent.clone()).unwrap();
    let positions = spec.tasks[0].process.raw_words.iter().map(|word| word.position);
    assert_eq!(positions.collect::<Vec<_>>(), [2, 10], "in the order of the command");
    let shown = value(Task::from(&spec.tasks[0]));
    for (field, value) in sent.as_object().unwrap() {
        assert_eq!(&shown[field], value, "{field}");
    }
}

#[test]
fn new_fields_are_left_out_if_they_have_their_default_value() {
    let shown = value(Task::default());
    let fields = shown.as_object().unwrap();
    assert!(!fields.contains_key("process") && !fields.contains_key("nodes"));
    assert_eq!(shown["resources"], json!({ "cpu_milli": 1000, "memory_bytes": 0 }));
    let process = json!({ "merge_output": true });
    let nodes = json!({ "names": ["a"] });
    let spec = read_task(json!({ "process": process, "nodes": nodes })).unwrap();
    let shown = value(Task::from(&spec.tasks[0]));
    assert_eq!((&shown["process"], &shown["nodes"]), (&process, &nodes));
}

#[test]
fn one_number_sets_both_limits() {
    let spec = read_task(json!({ "process": { "ulimits": { "nofile": 4096 } } })).unwrap();
    let expected = model::Ulimit::parse("nofile=4096").unwrap();
    assert_eq!(spec.tasks[0].process.ulimits, [expected]);
}

#[test]
fn each_invalid_option_is_reported_by_name() {
    let check = |task: Value, field: &str| {
        let faults = read_task(task).unwrap_err();
        let fields: Vec<_> = faults.iter().map(|fault| fault.field.as_str()).collect();
        assert_eq!(fields, [format!("tasks[0].{field}")]);
    };
    let process = |name: &str, option: Value, field: &str| {
        check(json!({ "process": { name: option } }), &format!("process.{field}"));
    };
    process("stdin", json!("xy"), "stdin");
    process("umask", json!("800"), "umask");
    process("ulimits", json!({ "files": 1 }), "ulimits.files");
    process("raw_words", json!({ "0": "?" }), "raw_words.0");
    process("raw_words", json!({ "01": "/w==" }), "raw_words.01");
    check(json!({ "nodes": { "constraints": ["gpu", "!"] } }), "nodes.constraints[1]");
    check(json!({ "nodes": { "prefer": ["=ssd"] } }), "nodes.prefer[0]");
    let file = json!({ "blob": "07".repeat(32), "kind": "file" });
    check(json!({ "items": file }), "items.kind");
}

/// The JSON blocks of the documentation page.
fn documented() -> Vec<Value> {
    let page = include_str!("../../../../docs/reference/json.md");
    let blocks = page.split("```json\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks
        .flat_map(|block| serde_json::Deserializer::from_str(block).into_iter())
        .flatten()
        .collect()
}

/// Whether two values have the same fields, recursively where both have any.
fn alike(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Object(a), Value::Object(b)) if a.is_empty() || b.is_empty() => true,
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.iter().all(|(key, value)| alike(value, &b[key]))
        }
        (Value::Array(a), Value::Array(b)) => a.iter().zip(b).all(|(a, b)| alike(a, b)),
        _ => true,
    }
}

#[test]
fn the_documentation_matches_the_types() {
    let attempt = api::AttemptStatus { outcome: Some(Default::default()), ..Default::default() };
    let element = api::ElementStatus { attempts: vec![attempt], ..Default::default() };
    let answer = api::GetRunResponse {
        run: Some(Default::default()),
        job: Some(full()),
        elements: vec![element],
        canceled: Some(Default::default()),
        ..Default::default()
    };
    let end = Ended::from(&api::RunEnd { run: Some(Default::default()), ..Default::default() });
    let node = api::NodeStatus {
        capacity: Some(Default::default()),
        reserved: Some(Default::default()),
        ..Default::default()
    };
    let printed = [
        value(Run::from(&api::RunSummary::default())),
        value(RunPage::new(&[], 0)),
        value(RunStatus::from(&answer)),
        value(Line::Submitted { run: 1 }),
        value(Line::Output(Output::new(None, &Default::default()))),
        value(Line::Ended(end.clone())),
        value(Ends { ended: vec![EndedOf { id: "1".into(), end }] }),
        value(Cancellation::from(&api::CancelResponse {
            canceled: vec![api::Canceled::default()],
            ..Default::default()
        })),
        value(HeldRuns::from(&api::HoldRunsResponse {
            held: vec![api::HeldRun::default()],
            ..Default::default()
        })),
        value(ReleasedRuns::from(&api::ReleaseRunsResponse {
            released: vec![api::ReleasedRun::default()],
            ..Default::default()
        })),
        value(PrioritySet::from(&api::SetPriorityResponse::default())),
        value(Nodes::from(&proto::api::ListNodesResponse {
            nodes: vec![node],
            without_leader_ms: None,
        })),
        value(Submitted { run: 1, repeated: false, warnings: Vec::new() }),
        value(Purged::new(&Default::default(), true)),
    ];
    let documented = documented();
    for value in printed {
        let found = documented.iter().any(|other| alike(&value, other));
        assert!(found, "not as documented: {value:#}");
    }
}

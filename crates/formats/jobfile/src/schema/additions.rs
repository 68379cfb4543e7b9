//! What job files have beyond `json::Job`: parameters and schedules.

use std::fmt::Display;

use model::definition::{CatchUp, CatchUpPolicy, DstGap, DstOverlap, Overlap, ParamType};
use serde_json::{Value, json};

use crate::spelling::{Form, Spelling, TIMEOUTS};

/// Keys at the top of a file that begin like this are ignored. They are a place for anchors.
pub(crate) const EXTENSION: &str = "x-";

/// Adds to the types of `json::Job`, which are given by name.
pub(super) fn add(types: &mut Value) {
    job(types);
    task(&mut types["Task"]["properties"]);
    defaults(types);
    schedule(types);
    catch_up(types);
    alerts(types);
    param(types);
    triggers(types);
    let amount = json!({ "title": "amount", "type": ["string", "number"] });
    types["Resources"]["properties"]["counted"]["additionalProperties"] = amount;
    types[TIMEOUTS] = object("The time limits of a task, in one place.", json!({}));
    // OpenAPI has no type for a byte.
    for (name, list) in
        [("Task", "success_codes"), ("Conditions", "codes"), ("Conditions", "signals")]
    {
        types[name]["properties"][list]["items"]["maximum"] = u8::MAX.into();
    }
}

/// The description of a short spelling, given the schema of the long one.
pub(super) fn short_description(spelling: &Spelling, of_long: &Value) -> String {
    let description = match spelling.form {
        Form::Script => {
            "A script, instead of `command`. The program in its `#!` line runs it, or else its `shell`."
        }
        Form::Secrets => {
            "Environment variables that only the task may see. A list refers to named secrets of the \
             cluster, as `NAME` or `VARIABLE=NAME`. A map gives the values themselves."
        }
        Form::Cpus => "The number of CPUs, with at most three decimals.",
        Form::Factor => "The factor by which the limit grows each time: `x1.5`.",
        Form::Signal => "The signal, by name or number.",
        Form::Attempts => {
            "How often and when failed attempts are retried. A number is short for `attempts`."
        }
        _ => description_of(of_long),
    };
    let mut description = description.split_whitespace().collect::<Vec<_>>().join(" ");
    if spelling.short != spelling.long {
        for unit in [", in milliseconds", ", in bytes", ", in percent", "; `null` for no limit"] {
            description = description.replace(unit, "");
        }
    }
    description
}

/// For an optional object, the description is next to the reference.
fn description_of(property: &Value) -> &str {
    let inner = || property["oneOf"].as_array()?.iter().find_map(|one| one["description"].as_str());
    property["description"].as_str().or_else(inner).unwrap_or_default()
}

pub(super) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/$defs/{name}") })
}

fn described(mut schema: Value, description: &str) -> Value {
    schema["description"] = description.into();
    schema
}

fn with_default(mut schema: Value, default: impl Into<Value>) -> Value {
    schema["default"] = default.into();
    schema
}

fn object(description: &str, properties: Value) -> Value {
    json!({ "type": "object", "description": description, "properties": properties, "additionalProperties": false })
}

fn text(description: &str) -> Value {
    json!({ "type": "string", "description": description })
}

fn texts(description: &str) -> Value {
    json!({ "type": "array", "items": { "type": "string" }, "description": description, "default": [] })
}

fn flag(description: &str) -> Value {
    json!({ "type": "boolean", "description": description, "default": false })
}

fn count(description: &str) -> Value {
    json!({ "type": "integer", "format": "int32", "minimum": 0, "description": description })
}

fn milliseconds(description: &str) -> Value {
    json!({ "type": "integer", "format": "int64", "minimum": 0, "description": description })
}

fn one_of(names: &[impl Display], description: &str) -> Value {
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    json!({ "type": "string", "enum": names, "description": description })
}

fn one_or_list(one: Value, description: &str) -> Value {
    json!({ "anyOf": [one, { "type": "array", "items": one }], "description": description })
}

fn deadline(description: &str) -> Value {
    json!({ "title": "time of day or duration", "type": "string", "description": description, "examples": ["06:00", "2h"] })
}

fn job(types: &mut Value) {
    types["Job"]["description"] = "A job with its parameters and schedules.".into();
    types["Job"]["patternProperties"] = json!({ format!("^{EXTENSION}"): {} });

    let locks = types["Task"]["properties"]["locks"].clone();
    let files = &mut types["Task"]["properties"]["files"];
    files["items"] =
        json!({ "anyOf": [{ "title": "path", "type": "string" }, reference("Upload")] });
    let files = described(
        files.clone(),
        "Files and directories that every task gets, before the task's own `files`.",
    );

    let job = &mut types["Job"]["properties"];
    job["$schema"] = text("The schema for editors; ignored.");
    for key in ["actor", "origin"] {
        job[key]["description"] =
            "Ignored, so that the `job` of `status --json` is a valid file.".into();
    }
    job["name"]["description"] = "The name of the job. It is required to register the job.".into();

    let param = json!({ "anyOf": [{ "type": ["string", "null"] }, reference("Param")] });
    job["params"] = json!({
        "type": "object",
        "additionalProperties": param,
        "default": {},
        "description": "The parameters of the job, by name. A plain text declares a string parameter with that default.",
    });

    let cron = json!({ "title": "cron expression", "type": "string" });
    let schedule = json!({ "anyOf": [cron, reference("Schedule")] });
    job["schedule"] = one_or_list(schedule, "The schedules on which the job runs.");
    job["deadline"] = deadline("The `deadline` of each schedule that has none of its own.");
    job["on"] = described(
        reference("Alerts"),
        "The receivers of alerts about the job's runs. With schedules, the alerts are about their ticks, unless `runs: all` is set or a schedule names its own receivers.",
    );

    job["locks"] = described(locks, "Locks that every task holds, in addition to its own.");
    job["files"] = files;
}

fn task(task: &mut Value) {
    let each_node = json!({ "anyOf": [{ "type": "boolean" }, reference("EachNode")] });
    task["each_node"] = described(
        each_node,
        "Runs the task once on each eligible node: `true`, or a map of options.",
    );
    task["cwd"] = json!({
        "type": ["string", "null"],
        "description": "The working directory, absolute or relative to the default one; `null` for `/`. In a job with `files` or `artifacts`, the default and `null` are the directory of the attempt.",
    });
}

fn defaults(types: &mut Value) {
    let shell = |description| {
        let mut shell = text(description);
        shell["examples"] = json!(["bash -euo pipefail"]);
        shell
    };
    types["Task"]["properties"]["shell"] = shell(
        "The program that runs its `script`, with its options; `/bin/sh` if omitted. A shell stops at the first failure.",
    );
    let env = types["Task"]["properties"]["env"].clone();
    let job = &mut types["Job"]["properties"];
    job["defaults"] = described(reference("Task"), "Default values for the fields of all tasks.");
    job["env"] = described(env, "Environment variables for every task.");
    job["env_file"] = one_or_list(
        json!({ "title": "path", "type": "string" }),
        "Files with lines of `NAME=VALUE`, which the command line adds to each task as a secret.",
    );
    job["shell"] = shell("The `shell` of each script that has none of its own, and no `#!` line.");
}

fn schedule(types: &mut Value) {
    let overlaps =
        [Overlap::Allow, Overlap::Skip, Overlap::QueueOne, Overlap::Replace, Overlap::Terminate];
    let mut overlaps = overlaps.map(|overlap| overlap.to_string()).to_vec();
    overlaps.extend(["queue_all", "queue_all(10)"].map(str::to_owned));
    let mut overlap = text(
        "What happens to a tick while the run of an earlier one has not ended: `allow`, `skip`, \
         `queue_one`, `queue_all`, `queue_all(10)` with a limit, `replace` or `terminate`.",
    );
    overlap["examples"] = overlaps.into();

    let properties = json!({
        "name": text("Its name, unique within the job; its position, counted from 1, if omitted."),
        "cron": text("A cron expression with five fields, or a name such as `@daily`."),
        "seconds": flag("Whether `cron` has six fields, of which the first is for seconds."),
        "every_ms": milliseconds("An interval, counted from `from`, or else from when the schedule was first applied, in milliseconds."),
        "at": text("A single time such as `2026-12-24T18:00`, in `zone` unless it ends with `Z` or an offset."),
        "from": text("The start of the schedule, in `zone`: a day such as `2026-12-01`, or a time."),
        "until": text("The end of the schedule, in `zone`: its last day, or a time."),
        "zone": with_default(text("The IANA time zone, such as `Europe/Berlin`."), "UTC"),
        "dst_gap": one_of(&DstGap::ALL, "What happens to a local time that the clock skips; if omitted, the expression decides."),
        "dst_overlap": one_of(&DstOverlap::ALL, "What happens to a local time that the clock shows twice; if omitted, the expression decides."),
        "exclude": texts("Dates such as `2026-12-24` and cron expressions at which it does not run."),
        "params": {
            "type": "object",
            "additionalProperties": { "type": "string" },
            "default": {},
            "description": "Values for the parameters of the job. They may contain `${schedule.tick}`.",
        },
        "wait_for": texts("Jobs, or schedules as `JOB:SCHEDULE`, whose ticks since the previous tick must have succeeded before a tick starts. The job's own name stands for its previous tick."),
        "wait_timeout_ms": with_default(milliseconds("How long a tick waits for those of `wait_for` before it is missed, in milliseconds; 24 hours if omitted or 0."), 0),
        "overlap": with_default(overlap, Overlap::default().to_string()),
        "catch_up": described(reference("CatchUp"), "What happens to ticks that were missed during an outage."),
        "pause_after_failures": with_default(count("The schedule pauses after this many consecutive failed runs; 0 for never."), 0),
        "alert_after_failures": with_default(count("The number of consecutive failed runs that raises the alert `failed`."), 1),
        "deadline": deadline("When a run of each tick must have succeeded: a time of day in `zone`, or a duration after the tick."),
        "on": with_default(described(reference("Alerts"), "The receivers of alerts about this schedule."), json!({})),
    });
    types["Schedule"] =
        object("A schedule. It has exactly one of `cron`, `every` and `at`.", properties);
}

fn catch_up(types: &mut Value) {
    let CatchUp { policy, window_ms, max } = CatchUp::default();
    let default = json!({ "policy": policy.name(), "window_ms": window_ms, "max": max });
    types["Schedule"]["properties"]["catch_up"]["default"] = default;
    let which =
        "Which ticks of an outage run afterwards: none, the latest, or all, one after another.";
    types["CatchUpPolicy"] = one_of(&CatchUpPolicy::ALL, which);
    let window = "The maximum age of a missed tick that still runs, in milliseconds; if omitted, the policy decides.";
    let properties = json!({
        "policy": with_default(described(reference("CatchUpPolicy"), which), policy.name()),
        "window_ms": with_default(milliseconds(window), window_ms),
        "max": with_default(count("With `all`, only this many of the latest ticks run."), max),
    });
    types["CatchUp"] =
        object("What happens to ticks that were missed during an outage.", properties);
}

fn alerts(types: &mut Value) {
    let word = json!({ "title": "name, address or URL", "type": "string" });
    let receivers =
        |description| one_or_list(json!({ "anyOf": [word, reference("Receiver")] }), description);
    let properties = json!({
        "missed": receivers("A tick did not run."),
        "late": receivers("No run of a tick has succeeded by the `deadline`."),
        "failed": receivers("A run has failed."),
        "recovered": receivers("A run has succeeded, for the first time after `missed`, `late` or `failed`."),
        "succeeded": receivers("A run has succeeded."),
        "approval": receivers("A task of any run has begun to wait for an approval."),
        "runs": one_of(&["ticks", "all"], "Whether `failed` and `succeeded` are about the runs of ticks, or about all. If omitted, `ticks` in a job with a schedule and without a webhook or a watch."),
    });
    types["Alerts"] = object("The receivers for each kind of alert.", properties);
    if let Some(types) = types.as_object_mut() {
        types.remove("RunAlerts");
    }
}

fn param(types: &mut Value) {
    let kind = "The type of the value. A date is `2026-12-24`, `today`, `yesterday` or `tomorrow`.";
    let properties = json!({
        "type": with_default(one_of(&ParamType::ALL, kind), ParamType::String.name()),
        "default": { "type": ["string", "null"], "description": "Its value unless another is given. Without a default, each run needs a value." },
        "choices": texts("The allowed values; if empty, any value is allowed."),
        "description": with_default(text("A description of the parameter."), ""),
    });
    types["Param"] = object("A parameter of a job.", properties);
}

fn triggers(types: &mut Value) {
    let job = &mut types["Job"]["properties"];
    job["webhook"] = described(
        reference("IncomingWebhook"),
        "Lets signed requests to `/hooks/NAME` start the job.",
    );
    job["watch"] = described(
        reference("Watch"),
        "Runs one task regularly, and starts a run of the other tasks for each new line that it prints.",
    );

    let params =
        "Values of its parameters, which may refer to `${body.PATH}` and `${header.NAME}`.";
    let properties = json!({
        "secret": text("The named secret that requests are signed with."),
        "params": { "type": "object", "additionalProperties": { "type": "string" }, "default": {}, "description": params },
        "if": with_default(text("A condition, which may use the same references as `params`. Requests for which it is false are ignored."), ""),
        "in_order": flag("Whether its runs go one at a time, in the order in which the requests arrived."),
    });
    types["IncomingWebhook"] = object("How requests from outside start a job.", properties);
    types["IncomingWebhook"]["required"] = json!(["secret"]);

    let failures = count(
        "The number of consecutive failed looks (executions of the task) that raises the alert `failed`.",
    );
    let properties = json!({
        "task": text("The task that prints keys, one on each line. It is not part of the job's runs."),
        "param": text("The parameter that is set to the new key."),
        "every": text("The time from the end of one look to the next, such as `30s`."),
        "skip_existing": flag("Whether the keys of the first look are only recorded, without starting runs."),
        "alert_after_failures": with_default(failures, model::definition::Watch::ALERT_AFTER_DEFAULT),
        "in_order": flag("Whether its runs go one at a time, in the order in which the keys were printed."),
    });
    types["Watch"] =
        object("A task that runs at an interval, and whose new keys start runs.", properties);
    types["Watch"]["required"] = json!(["task", "param", "every"]);
}

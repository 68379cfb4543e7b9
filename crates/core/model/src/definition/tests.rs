//! Tests of parameters, references and the validation of definitions.

use super::*;
use crate::TaskSpec;

/// 2026-12-24T23:30:00Z, which is the next day in Berlin.
const TICK: Moment = Moment { at_ms: 1_798_155_000_000, offset_s: 3_600 };

fn param(name: &str, kind: ParamType, default: Option<&str>) -> ParamSpec {
    let (name, default) = (name.to_owned(), default.map(str::to_owned));
    ParamSpec { name, kind, default, choices: Vec::new(), description: String::new() }
}

fn definition(command: &[&str]) -> JobDefinition {
    let task = TaskSpec::new(command.iter().map(|word| (*word).to_owned()).collect());
    let job = JobSpec { namespace: "default".into(), tasks: vec![task], ..JobSpec::default() };
    let params = vec![
        param("day", ParamType::Date, Some("yesterday")),
        param("text", ParamType::String, Some("")),
    ];
    JobDefinition { params, ..JobDefinition::new(job) }
}

fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn fields(faults: Vec<Fault>) -> Vec<String> {
    faults.into_iter().map(|fault| fault.field).collect()
}

#[test]
fn only_a_number_is_filled_into_a_condition_without_quotes() {
    let mut definition = definition(&["true"]);
    definition.params.push(param("n", ParamType::Number, Some("1.10")));
    definition.job.tasks[0].graph.condition = "${params.text} == 1.1 or${params.n} == 1.1".into();
    let filled = |edition| {
        let job = definition.instantiate_as(edition, &pairs(&[("text", "1.10")]), TICK).unwrap();
        job.tasks[0].graph.condition.clone()
    };
    assert_eq!(filled(Edition::Current), r#""1.10" == 1.1 or 1.10  == 1.1"#);
    assert_eq!(filled(Edition::Untyped), r#""1.10" == 1.1 or"1.10" == 1.1"#);
}

#[test]
fn a_reference_fills_one_argument_and_is_not_read_again() {
    let check = |word: &str, text: &str, expected: &str| {
        let definition = definition(&["echo", word]);
        assert_eq!(definition.faults(), []);
        let job = definition.instantiate(&pairs(&[("text", text)]), TICK).unwrap();
        assert_eq!(job.tasks[0].command, ["echo", expected]);
        assert_eq!(job.tasks[0].env, pairs(&[("PARAM_DAY", "2026-12-24"), ("PARAM_TEXT", text)]));
    };
    check("${params.text}", "a b\n; $(c)", "a b\n; $(c)");
    check("<${params.text}>", "${params.day}", "<${params.day}>");
    check("${params.day}/${schedule.tick}", "", "2026-12-24/2026-12-24T23:30:00Z");
    check(
        "$${params.day} $${HOME} ${HOME} ${schedule.x}",
        "",
        "${params.day} $${HOME} ${HOME} ${schedule.x}",
    );
}

#[test]
fn without_parameters_and_schedules_a_reference_is_text() {
    let mut plain = definition(&["sh", "-c", "echo ${params.day} $${params.day}"]);
    plain.params.clear();
    assert_eq!(plain.faults(), []);
    assert_eq!(plain.instantiate(&[], TICK), Ok(plain.job));
}

#[test]
fn escaped_text_stays_as_it_is() {
    for text in ["${params.x}", "$${params.x}", "a ${tasks.b", "$$", "${schedule.tick}${HOME}"] {
        let definition = definition(&["sh", "-c", &escape(text)]);
        assert_eq!(definition.faults(), [], "{text}");
        assert_eq!(definition.instantiate(&[], TICK).unwrap().tasks[0].command[2], text);
    }
}

#[test]
fn a_reference_never_becomes_a_command() {
    for (command, field) in [
        (&["sh", "-c", "echo ${params.day}"][..], "tasks[0].command[2]"),
        (&["env", "/bin/bash", "-ec", "--", "echo ${schedule.tick}"], "tasks[0].command[4]"),
        (&["${params.text}x"], "tasks[0].command[0]"),
        (&["echo", "${params.nope}"], "tasks[0].command[1]"),
        (&["echo", "${params.day"], "tasks[0].command[1]"),
        (&["echo", "${tasks.a.result}"], "tasks[0].command[1]"),
    ] {
        assert_eq!(fields(definition(command).faults()), [field], "{command:?}");
    }
    let problem = &definition(&["sh", "-c", "${params.day}"]).faults()[0].problem;
    assert!(problem.contains("\"$PARAM_DAY\""), "{problem}");
    assert_eq!(definition(&["sh", "-c", "echo \"$1\"", "-", "${params.day}"]).faults(), []);
    let mut as_user = definition(&["true"]);
    as_user.job.run_as = "${params.text}".into();
    assert_eq!(fields(as_user.faults()), ["run_as"]);
}

#[test]
fn values_are_checked_by_type() {
    let check = |kind, text: &str, expected: Option<&str>| {
        assert_eq!(param("p", kind, None).value(text, TICK).ok().as_deref(), expected, "{text}");
    };
    check(ParamType::Date, "today", Some("2026-12-25"));
    check(ParamType::Date, "tomorrow", Some("2026-12-26"));
    check(ParamType::Date, "2026-12-24T23:30:00Z", Some("2026-12-25"));
    check(ParamType::Date, "2026-02-30", None);
    check(ParamType::Integer, "-7", Some("-7"));
    check(ParamType::Integer, "1.5", None);
    check(ParamType::Number, "NaN", None);
    check(ParamType::Boolean, "yes", None);
    check(ParamType::String, "a\0", None);
    let given = pairs(&[("dya", "1"), ("day", "x"), ("day", "y")]);
    let faults = definition(&["true"]).instantiate(&given, TICK).unwrap_err();
    assert_eq!(fields(faults), ["params.dya", "params.day", "params.day"]);
}

#[test]
fn a_schedule_must_give_what_has_no_default() {
    let mut definition = definition(&["echo", "${params.when}"]);
    definition.params.push(param("when", ParamType::String, None));
    assert_eq!(definition.faults(), []);
    definition.schedules.push(ScheduleSpec::new(Timing::Every(1_000)));
    assert_eq!(fields(definition.faults()), ["schedule[0].params.when"]);
    definition.schedules[0].params = pairs(&[("when", "at ${schedule.tick}")]);
    assert_eq!(definition.faults(), []);
    let job = definition.instantiate_tick(&definition.schedules[0], TICK).unwrap();
    assert_eq!(job.tasks[0].command[1], "at 2026-12-24T23:30:00Z");
}

#[test]
fn every_fault_of_a_schedule_is_listed() {
    let mut definition = definition(&["true"]);
    let target = AlertTarget::webhook("https://ann@example.org/");
    let schedule = ScheduleSpec {
        overlap: Overlap::QueueAll(0),
        alerts: vec![Alert::new(AlertKind::Late, target)],
        ..ScheduleSpec::new(Timing::Every(1_500))
    };
    definition.schedules = vec![schedule, ScheduleSpec::new(Timing::cron("@daily"))];
    let expected =
        ["schedule[0].every", "schedule[0].overlap", "schedule[0].on.late", "schedule[1].name"];
    assert_eq!(fields(definition.faults()), expected);
}

#[test]
fn a_job_without_a_schedule_needs_the_period_that_it_names_without_a_default() {
    for (script, expected) in [
        ("echo $WINDLASS_PERIOD_START", true),
        ("echo ${WINDLASS_PERIOD_START:0:10}", true),
        ("echo ${WINDLASS_PERIOD_START:-now} $WINDLASS_PERIOD_END", true),
        (": ${WINDLASS_PERIOD_START:=now}; echo $WINDLASS_PERIOD_START", false),
        ("echo ${WINDLASS_PERIOD_END-now}", false),
        ("true", false),
    ] {
        assert_eq!(definition(&["sh", "-c", script]).needs_period(), expected, "{script}");
    }
}

#[test]
fn a_rerun_takes_a_new_default_unless_its_value_came_from_elsewhere() {
    let before = definition(&["true"]);
    let mut now = before.clone();
    now.params[0].default = Some("today".to_owned());
    now.params[1].default = Some("new".to_owned());
    let values = |run: &JobSpec, before| now.params_to_repeat(run, before, &[]).values;
    let with_text = |text| pairs(&[("day", "2026-12-24"), ("text", text)]);

    let mut run = before.instantiate(&[], TICK).unwrap();
    assert_eq!(values(&run, Some(&before)), with_text("new"));
    assert_eq!(values(&run, None), with_text(""));
    let by_hand = before.instantiate(&pairs(&[("text", "mine")]), TICK).unwrap();
    assert_eq!(values(&by_hand, Some(&before)), with_text("mine"));

    let mut source = crate::Source::default();
    source.received.params = pairs(&[("text", "")]);
    run.source = Some(Box::new(source));
    assert_eq!(values(&run, Some(&before)), with_text(""));

    run.source = Some(Box::default());
    let webhook = IncomingWebhook {
        params: pairs(&[("text", "${body.text}")]),
        ..IncomingWebhook::default()
    };
    let hooked = JobDefinition { webhook: Some(Box::new(webhook)), ..before.clone() };
    assert_eq!(values(&run, Some(&hooked)), with_text(""));
}

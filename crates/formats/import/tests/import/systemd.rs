//! Single fields of timers and services.

use std::process::Command;

use import::{Context, Flag, Import, UnitFile};

use crate::common::{self, choosing, context};

pub(crate) fn systemd(path: &str, timer: &str, service: &str, context: &Context<'_>) -> Import {
    let service = UnitFile { path: &path.replace(".timer", ".service"), text: service };
    import::systemd(UnitFile { path, text: timer }, service, false, context)
}

fn import(timer: &str, service: &str) -> Import {
    let context = Context { run_as: Some("root".to_owned()), ..context() };
    let service = format!("[Service]\nType=oneshot\n{service}\n");
    systemd("dump@main-db.timer", &format!("[Timer]\n{timer}\n"), &service, &context)
}

#[track_caller]
fn timer(fields: &str, expected: &str) {
    common::check(&import(fields, "ExecStart=a"), fields, expected);
}

#[track_caller]
fn calendar(event: &str, expected: &str) {
    timer(&format!("OnCalendar={event}"), expected);
}

#[track_caller]
fn service(fields: &str, expected: &str) {
    common::check(&import("OnCalendar=daily", &format!("ExecStart=a\n{fields}")), fields, expected);
}

#[track_caller]
fn exec(line: &str, expected: &str) {
    service(&format!("ExecStart=\nExecStart={line}\nEnvironment=A=1 \"B='b b' c\""), expected);
}

#[test]
fn calendar_events_become_expressions() {
    calendar(
        "weekly",
        "<0 0 * * MON> Europe/Vienna, overlap queue_one, catch up skip, (Skip, First)",
    );
    calendar("quarterly UTC", "<0 0 1 1,4,7,10 *> UTC");
    calendar("*:0/15", "<*/15 * * * *>");
    calendar("*-*-* 6,18:5/20:30", "<30 5-59/20 6,18 * * *>");
    calendar("Sat..Sunday,wed, 08..10:00 Asia/Tokyo", "<0 8-10 * * WED,SAT,SUN> Asia/Tokyo");
    calendar("*-02~01", "<0 0 L 2 *>");
    calendar("2027-01-01 01:00:01", "<At(1798761601000)>");
    calendar("2020-01-01", "Refused OnCalendar: 2020-01-01T00:00:00 is not a time in the future");
    calendar("2030-*-01", "Refused OnCalendar: a schedule has no years");
    calendar("*-*~03", "Refused OnCalendar: a schedule can count only");
    calendar("1:2:3.5", "Refused OnCalendar: `3.5` is not a whole number");
    calendar("0 3 * * *", "Refused OnCalendar: `0 3 * * *` is not a calendar event");
}

#[test]
fn weekday_and_day_must_both_match() {
    calendar("Fri *-*-13", "<0 0 13 * *> except <* * * * MON,TUE,WED,THU,SAT,SUN>");
    calendar("Sat *-*-08..14 4:00", "<0 4 * * SAT#2>");
    calendar("Mon *-05~07/1", "<0 0 * 5 MONL>");
}

#[test]
fn timers_become_schedules() {
    timer("OnCalendar=daily\nPersistent=yes", "catch up latest");
    timer("OnCalendar=hourly\nOnCalendar=\nOnCalendar=daily", "line 0\n  <0 0 * * *>");
    timer("OnCalendar=1:00\nOnCalendar=2:00", "  locks ");
    timer("OnCalendar=daily\nOnCalendar=weekly", "Warning job: its schedules have ticks in common");
    timer("OnBootSec=5min\nOnUnitActiveSec=1h 30min", "Warning OnUnitActiveSec");
    timer("OnBootSec=5min", "Refused job: the timer has neither");
    timer("OnCalendar=daily\nOnUnitActiveSec=1h", "Refused OnUnitActiveSec");
    timer("OnUnitInactiveSec=1h", "Warning OnUnitInactiveSec");
    timer("OnCalendar=daily\nUnit=a.target", "Refused Unit");
    timer("OnCalender=daily", "0:2 Refused OnCalender: is not a known field");
}

#[test]
fn command_lines_are_split_as_by_systemd() {
    exec("a \"b c\" 'd\\te' \\; >f \\\n# comment\n g", r#"["a", "b c", "d\te", ";", ">f", "g"]"#);
    exec("a $B ${B} x${A}$A $$A $C ${C}", r#"["a", "b b", "c", "'b b' c", "x1$A", "$A", ""]"#);
    exec("sh -c 'b ${C:-d} $$1'", r#""b ${C:-d} $1"]"#);
    exec(":a $A", r#"["a", "$A"]"#);
    exec(
        "a %i %I %n %h 5%%",
        r#"["a", "main-db", "main/db", "dump@main-db.service", "/home/ada", "5%"]"#,
    );
    exec("a %m", "Refused ExecStart: the specifier `%m`");
    exec("a\nEnvironment=PATH=/opt", "Warning ExecStart: `a` is looked up in the `PATH`");
    exec("a $PATH", "Refused ExecStart: the value of `$PATH`");
    exec("a 'b", "Refused ExecStart: has a quote");
    exec("@a b", "Refused ExecStart: the prefixes");
    exec("+a\nUser=ada", "Refused ExecStart: `+`");
    exec("", "1:0 Refused job: the service has no");
}

#[test]
fn several_commands_run_in_order_until_one_fails() {
    let run = |fields: &str, expected: (&str, i32)| {
        let import = import("OnCalendar=daily", fields);
        let command = &import.jobs[0].definition.job.tasks[0].command;
        let output = Command::new(&command[0]).args(&command[1..]).output().unwrap();
        assert_eq!(
            (&*String::from_utf8_lossy(&output.stdout), output.status.code().unwrap()),
            expected,
            "{fields}"
        );
    };
    run(
        "ExecStartPost=echo c\nExecStart=echo \"b's;*\" ; -false\nExecStartPre=echo a",
        ("a\nb's;*\nc\n", 0),
    );
    run("ExecStart=sh -c 'exit 7'\nExecStart=echo a", ("", 7));
    run("ExecCondition=false\nExecStart=echo a", ("", 0));
    run("ExecCondition=sh -c 'exit 255'\nExecStart=echo a", ("", 1));
    run("ExecCondition=sh -c 'kill -9 $$$$'\nExecStart=echo a", ("", 1));
    run("ExecStart=echo a\n[Unit]\nConditionPathExists=!/", ("", 0));
    run("ExecStart=echo a\n[Unit]\nAssertPathIsDirectory=/", ("a\n", 0));
    run("ExecStart=echo a\n[Unit]\nAssertPathIsDirectory=/dev/null", ("", 1));
    run("ExecStart=echo a\nSuccessExitStatus=1 2\n[Unit]\nAssertPathExists=!/", ("", 3));
}

#[test]
fn fields_of_the_service_become_the_task() {
    service("WorkingDirectory=~\nUser=postgres", r#"cwd "/home/postgres""#);
    service("TimeoutStartSec=2min\nRuntimeMaxSec=1", "timeout_ms 120000");
    service("Type=simple\nRuntimeMaxSec=1\nTimeoutStartSec=2min", "timeout_ms 1000\n");
    service("SuccessExitStatus=3 TEMPFAIL", "success_codes [3, 75]");
    service("LimitNOFILE=1K:2048", "Nofile, soft: 1024, hard: 2048");
    service("X-Owner=ada", "Taken X-Owner");
    service("IOWeight=10", "1:4 Warning IOWeight");
    service("Restart=on-failure", "Warning Restart");
    service("User=bob", "Warning User: `bob` is not a user of this machine");
    service("User=bob\nWorkingDirectory=~", "Refused WorkingDirectory");
    service("Type=forking", "Refused Type");
    service("RemainAfterExit=yes", "Refused RemainAfterExit");
    service("Nice=40", "Refused job: tasks[0].process.nice");
    service("[Unit]\nConditionHost=a", "Refused ConditionHost");
}

#[test]
fn a_field_without_which_the_job_would_do_harm_needs_a_decision() {
    service(
        "ProtectHome=yes",
        "Refused ProtectHome: the process would run without this sandboxing [--ignore sandboxing]",
    );
    service("ProtectHome=no", "Taken ProtectHome");
    service("[Unit]\nWants=network-online.target", "Warning Wants");
    service("KillMode=mixed", "Warning KillMode");
    for fields in [
        "DynamicUser=yes",
        "Group=mail",
        "SupplementaryGroups=mail",
        "RuntimeDirectory=a",
        "PassEnvironment=A",
        "KillMode=process",
        "StandardOutput=append:/a",
        "[Unit]\nRequiresMountsFor=/backup",
        "[Unit]\nWants=network.target dump.service",
        "[Unit]\nConditionACPower=true",
        "[Unit]\nOnFailure=mail.service",
    ] {
        let (name, _) = fields.trim_start_matches("[Unit]\n").split_once('=').unwrap();
        service(fields, &format!("Refused {name}"));
    }
    timer("OnCalendar=daily\nOnBootSec=5min", "Refused OnBootSec");
    timer("OnCalendar=daily\n[Unit]\nConditionPathExists=/a", "Refused ConditionPathExists");

    let confined = "[Service]\nExecStart=a\nProtectHome=yes\nPrivateTmp=yes";
    let context = choosing(Flag::Ignore, "sandboxing", "");
    let import = systemd("a.timer", "[Timer]\nOnCalendar=daily", confined, &context);
    common::check(&import, confined, "Warning PrivateTmp");
}

#[test]
fn a_service_without_a_user_runs_as_its_manager() {
    for (path, user) in [("/etc/systemd/system/a.timer", "root"), ("a.timer", "ada")] {
        let import =
            systemd(path, "[Timer]\nOnCalendar=daily", "[Service]\nExecStart=a", &context());
        common::check(&import, path, &format!("  run_as {user}\n"));
    }
}

#[test]
fn a_timer_names_its_service() {
    let service_of_timer =
        |path, text| import::service_of_timer(UnitFile { path, text }, false, &context());
    assert_eq!(service_of_timer("a.timer", "[Timer]\nUnit=b.service\nUnit=c.service"), "b.service");
    assert_eq!(service_of_timer("a.timer", "[Timer]\n#Unit=b.service"), "a.service");
    assert_eq!(
        service_of_timer("/etc/a@x.timer", "[Timer]\r\nUnit = b@%i.service\r\n"),
        "/etc/b@x.service"
    );
    common::check(&systemd("a@.timer", "", "", &context()), "", "Refused file: is a template");
}

#[test]
fn a_run_waits_for_its_node_at_most_until_the_next_tick() {
    let on_node = Context { node: Some("db1".to_owned()), ..context() };
    for (fields, minutes) in [
        ("OnCalendar=daily", 720),
        ("OnCalendar=*-*-* *:05:30", 60),
        ("OnCalendar=daily\nOnCalendar=*:0/5", 1),
        ("OnUnitActiveSec=15min", 15),
    ] {
        let timer = format!("[Timer]\n{fields}\n");
        let import = systemd("a.timer", &timer, "[Service]\nExecStart=/a\n", &on_node);
        let task = &import.jobs[0].definition.job.tasks[0];
        assert_eq!(task.pending_timeout_ms, minutes * 60_000, "{fields}");
    }
}

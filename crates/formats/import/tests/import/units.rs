//! What systemd reads besides the two files: drop-ins, files of variables, and whose timer it is.

use import::{Context, Flag, Import, UnitFile};

use crate::common::{Files, check, choosing, context, show};

const TIMER: &str = "[Timer]\nOnCalendar=hourly\n";

/// Imports the first file as the command does.
fn import(files: &[(&str, &str)], is_of_user: bool, context: Context<'_>) -> Import {
    let context = Context { disk: &Files(files), ..context };
    let timer = UnitFile { path: files[0].0, text: files[0].1 };
    let path = import::service_of_timer(timer, is_of_user, &context);
    let text = context.disk.read(&path).expect("it can be imported").expect(&path).text;
    import::systemd(timer, UnitFile { path: &path, text: &text }, is_of_user, &context)
}

fn with_file(fields: &str, path: &str, text: &str, context: Context<'_>) -> Import {
    let service = format!("[Service]\nUser=ada\nExecStart=/a\n{fields}");
    import(&[("a.timer", TIMER), ("a.service", &service), (path, text)], false, context)
}

#[test]
fn drop_ins_replace_and_reset_fields() {
    let files = [
        ("a.timer", TIMER),
        ("a.timer.d/x.conf", "[Timer]\nOnCalendar=\nOnCalendar=Sun 4:00\nUnit=b.service"),
        ("b.service", "[Unit]\nConditionHost=a\n[Service]\nType=forking\nNice=5\nExecStart=@a %m"),
        ("b.service.d/x.conf", "[Unit]\nConditionPathExists=\n[Service]\nType=simple\nNice="),
        ("b.service.d/y.conf", "[Service]\nUser=nobody\nExecStart=\nExecStart=/b"),
        ("b.service.d/z.conf.old", "[Service]\nUser=root"),
    ];
    let import = import(&files, false, context());
    check(&import, "", "4:2 Taken User");
    let shown = show(&import);
    assert!(shown.contains("`a` runs as `nobody` at 04:00") && !shown.contains("nice"), "{shown}");
    assert!(shown.contains(r#"command ["/b"]"#) && shown.matches("  <").count() == 1, "{shown}");
    assert_eq!(import.more_files, [files[1].0, files[3].0, files[4].0]);
}

#[test]
fn drop_ins_are_found_and_ordered_as_by_systemd() {
    let paths = [
        "/usr/lib/systemd/system/service.d/1.conf",
        "/run/systemd/system/a-@.service.d/2.conf",
        "/etc/systemd/system/a-b@.service.d/3.conf",
        "/usr/lib/systemd/system/a-b@x.service.d/4.conf",
    ];
    let hidden =
        ["/usr/lib/systemd/system/a-b@x.service.d/3.conf", "/etc/systemd/system/service.d/4.conf"];
    let mut files = vec![
        ("/etc/systemd/system/timers.target.wants/a-b@x.timer", TIMER),
        ("/usr/lib/systemd/system/a-b@.service", "[Service]\nUser=ada\nExecStart=/a %h %S"),
    ];
    files.extend(hidden.iter().chain(paths.iter().rev()).map(|path| (*path, "")));
    let import = import(&files, false, context());
    check(&import, "", r#"["/a", "/root", "/var/lib"]"#);
    assert_eq!(import.more_files, paths);
}

#[test]
fn a_file_that_overrides_the_given_one_needs_a_decision() {
    let files = [
        ("/usr/lib/systemd/system/a.timer", TIMER),
        ("/usr/lib/systemd/system/a.service", "[Service]\nUser=ada\nExecStart=/a"),
        ("/etc/systemd/system/a.timer", ""),
    ];
    let expected = "Refused file: systemd would load `/etc/systemd/system/a.timer` instead";
    check(&import(&files, false, context()), "", expected);
}

#[test]
fn the_timer_of_a_user_runs_as_that_user_and_in_that_home() {
    let job = |directory: &str, is_of_user| {
        let [timer, service] = ["timer", "service"].map(|kind| format!("{directory}a.{kind}"));
        let files = [(&*timer, TIMER), (&*service, "[Service]\nExecStart=/a %h")];
        let job = import(&files, is_of_user, context()).jobs.remove(0).definition.job;
        format!("{}, {}, {}", job.run_as, job.tasks[0].cwd, job.tasks[0].command[1])
    };
    assert_eq!(job("/home/mail/.config/systemd/user/", false), "mail, /home/mail, /home/mail");
    assert_eq!(job("/usr/lib/systemd/user/", false), "ada, /home/ada, /home/ada");
    assert_eq!(job("", true), "ada, /home/ada, /home/ada");
    assert_eq!(job("/etc/systemd/system/", false), "root, , /root");
}

#[test]
fn files_of_variables_are_read_as_by_systemd() {
    let text = "# A=0 \\\n A = one two # three \r\n;B=0\nB='a\n\\b' \"\\\"\\c\\\n\"$d 'e'\n\
                C=a\\\nb\\ \nexport D=1\nnothing\nE=\nF=\"open";
    let fields = "EnvironmentFile=/e/*.env\nEnvironment=A=0\nExecStart=\nExecStart=/a $A";
    let import = with_file(fields, "/e/a.env", text, context());
    check(&import, "", "Warning EnvironmentFile: `/e/a.env` is copied into the job");
    let task = &import.jobs[0].definition.job.tasks[0];
    let env: Vec<_> = task.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(env, ["A=one two # three", "B=a\n\\b\"\\c$d 'e'", "C=ab ", "E=", "F=open"]);
    assert_eq!(task.command, ["/a", "one", "two", "#", "three"]);
}

#[test]
fn private_values_become_secrets() {
    let secrets = |path: &str| {
        let fields = format!("EnvironmentFile={path}");
        let import = with_file(&fields, path, "A=hunter1\nDB_PASSWORD=hunter2", context());
        assert!(!show(&import).contains("hunter2"));
        let secrets = import.jobs[0].definition.job.tasks[0].secrets.iter();
        secrets.map(|secret| String::from_utf8(secret.value.clone()).unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(secrets("/private"), ["hunter1", "hunter2"]);
    assert_eq!(secrets("/public"), ["hunter2"]);
    let fields = "EnvironmentFile=/private\nExecStartPre=/b ${A}";
    let text = "Refused ExecStartPre: `$A` is a secret";
    check(&with_file(fields, "/private", "A=1", context()), "", text);
    let given = show(&with_file(fields, "/private", "A=1", choosing(Flag::Set, "A", "2")));
    assert!(given.contains("exec /b 2"), "{given}");
}

#[test]
fn a_url_with_a_password_stays_out_of_variables_and_commands() {
    let fields = "EnvironmentFile=/public\nEnvironment=B=amqp://u:hunter2@mq";
    let import = |fields: &str| with_file(fields, "/public", "A=mysql://u:hunter2@db/a", context());
    let found = import(fields);
    assert!(!show(&found).contains("hunter2"));
    assert_eq!(found.jobs[0].definition.job.tasks[0].secrets.len(), 2);
    let in_command = import(&format!("{fields}\nExecStartPre=/b $B"));
    check(&in_command, "", "Refused ExecStartPre: `$B` is a secret");
}

#[test]
fn a_missing_file_of_variables_needs_a_decision_unless_it_is_optional() {
    let import =
        |value, context| with_file(&format!("EnvironmentFile={value}"), "b", "A=1", context);
    check(&import("-/a", context()), "", "Warning EnvironmentFile: `/a` does not exist");
    check(
        &import("/a", context()),
        "",
        "Refused EnvironmentFile: `/a` does not exist [--file /a=FILE]",
    );
    assert!(show(&import("/a", choosing(Flag::File, "/a", "b"))).contains(r#"env [("A", "1")]"#));
}

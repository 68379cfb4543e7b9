//! Single lines of crontabs, names, and taking lines over.

use import::{BYTES_MAX, Context, Cron, Import, Verdict, comment_out};
use model::Moment;

use crate::common::{self, Files, context, show};

pub(crate) fn crontab(text: &str, is_system: bool, context: &Context<'_>) -> Import {
    import::crontab(text, is_system, Cron::Cronie, context)
}

#[track_caller]
fn check(lines: &str, expected: &str) {
    common::check(&crontab(&format!("{lines}\n"), false, &context()), lines, expected);
}

#[track_caller]
fn check_system(lines: &str, expected: &str) {
    common::check(&crontab(&format!("{lines}\n"), true, &context()), lines, expected);
}

fn names(text: &str) -> Vec<String> {
    crontab(text, false, &context()).jobs.into_iter().map(|job| job.definition.job.name).collect()
}

#[test]
fn times_are_read_as_cron_reads_them() {
    check(" 5\t4  * * sat   a", "<5 4 * * sat> Europe/Vienna, overlap allow, catch up skip");
    check("@weekly a", "<0 0 * * 0>");
    check("-1 2 * jul * a", "<1 2 * jul *>");
    check("CRON_TZ=asia/tokyo\nTZ=UTC\n@daily a", "(Asia/Tokyo)");
    check("CRON_TZ=UTC\nCRON_TZ=\n@daily a", "(Europe/Vienna)");
    check("~20 3~ * * * a", "Warning job: cronie draws");
    check("H 3 * * * a", "Warning job: cron does not know `H`");
    check("0 3 L * * a", "Warning job: cron does not know `L`");
}

#[test]
fn mistakes_are_refused_with_their_reason() {
    check("0 24 * * * a", "Refused job: ");
    check("0 3 * * /bin/a", "Refused job: has 4 time fields");
    check("0 0 3 * * MON a", "Refused job: seems to have six");
    check("0 3 * * *", "Refused job: has no command");
    check("0 3 * * * %input", "Refused job: has no command");
    check("0 3 * * * -n a", "Refused job: has `-n`");
    check("0\u{a0}3 * * * a", "Refused job: has the invisible character U+00A0");
    check("@reboot a", "Refused job: `@reboot` has no time");
    check("@Daily a", "Refused job: cron does not know `@Daily`; write `@daily`");
    check("no crontab for ada", "Refused line: is neither");
    check("export A=1", "Refused line: a crontab has no `export`");
    check("# a\r@daily a", "Refused line: has a CR");
    check(
        "@daily a \\\n  b=1 \\\n  c",
        "0:3 Refused line: is not a job, but seems to continue line 1",
    );
    check("CRON_TZ=Nowhere\n@daily a", "Refused job: its time zone, from line 1");
    check("WINDLASS_A=1\n@daily a", "Refused job: tasks[0].env");
}

#[test]
fn a_percent_sign_begins_the_input() {
    check(r"@daily date +\%F '\n'", r#""date +%F '\\n'"]"#);
    check(r"@daily cat%a%%b\%", r#"stdin "a\n\nb%\n""#);
    check("@daily cat%a%", r#"stdin "a\n""#);
    check(r"@daily cat%a\\%b", r#"stdin "a\\%b\n""#);
    check("@daily echo $(date +%F)", "Warning job: the command ends at the first `%`");
    check("@daily curl http://localhost/a%20b", "Warning job: the command ends");
}

#[test]
fn the_import_says_which_cron_it_follows() {
    let read = |cron, text: &str| import::crontab(text, false, cron, &context());
    let line = "@daily echo 'a\\\\.b\\.c' \\\\%d\n";
    let debian = read(Cron::Debian, line);
    let cronie = read(Cron::Cronie, line);
    common::check(&debian, line, r"Warning job: `\\` becomes `\`, as under Debian's cron");
    common::check(&cronie, line, r"Warning job: `\\` stays, as under cronie");
    let [debian, cronie] = [&debian, &cronie].map(|it| &it.jobs[0].definition.job);
    assert_eq!(debian.tasks[0].command[2], r"echo 'a\.b\.c' \");
    assert_eq!(cronie.tasks[0].command[2], r"echo 'a\\.b\.c' \\");
    assert_eq!(debian.name, cronie.name);
    common::check(&read(Cron::Debian, "CRON_TZ=UTC\n@daily a\n"), "", "Warning CRON_TZ");
}

#[test]
fn only_a_leading_star_makes_a_job_periodic_when_clocks_are_changed() {
    check("30 0-23/2 * * * a", "catch up skip, (RunAfter, First)");
    check("30 */2 * * * a", "catch up skip\n");
}

#[test]
fn variables_hold_for_the_lines_below() {
    check(
        "A = ' 1 '\nB=x # y\n@daily a\nA=2",
        r#"[("A", " 1 "), ("B", "x # y"), ("PATH", "/usr/bin:/bin:/usr/sbin:/sbin"), ("SHELL", "/bin/sh")]"#,
    );
    check("SHELL=/bin/bash\n@daily a &> /tmp/log", r#"["/bin/bash", "-c", "a &> /tmp/log"]"#);
    check("HOME=/srv\n@daily a", r#"cwd "/srv""#);
    check("PATH=$PATH:/opt\n@daily a", "Warning PATH: is taken literally");
    check("LOGNAME=b\n@daily a", "Warning LOGNAME");
    check(
        "MAILTO=a@example.org\n@daily a",
        "Warning MAILTO: no mail is sent, since the cluster has no",
    );
}

#[test]
fn failures_and_output_are_mailed_to_those_that_may_receive_mail() {
    let context = Context { mail_domains: Some(vec!["example.org".to_owned()]), ..context() };
    let text =
        "@daily a\nMAILTO=root, ann@example.org,b@other.org\n@daily b\nMAILTO=\"\"\n@daily c\n";
    let found = import::crontab(text, false, import::Cron::Debian, &context);
    let told = |job: &import::ImportedJob| {
        String::from_iter(
            job.definition.alerts().map(|(at, alert)| format!("{at} {};", alert.target)),
        )
    };
    let both = "schedule[0].on.failed ann@example.org;schedule[0].on.printed ann@example.org;";
    let expected = ["", both, ""];
    assert_eq!(Vec::from_iter(found.jobs.iter().map(told)), expected);
    assert!(found.notes.iter().any(|note| note.text.starts_with("`root` gets no mail")));
}

#[test]
fn a_system_crontab_names_users() {
    check_system("@daily postgres a", "run_as postgres");
    check_system("@daily postgres a", r#"cwd "/home/postgres""#);
    check_system("@daily nobody a", r#"cwd "/""#);
    check_system("@daily bob a", "Refused job: `bob` is not a user");
    check_system("@daily /bin/a b", "Refused job: has `/bin/a` where");
    check_system("@daily root", "Refused job: has the user `root`, but no command");
    check("@daily postgres /bin/a", "Warning job: runs the program `postgres`");
    check("@daily mail -s a ada", r#"cwd "/home/ada""#);
    let as_root = Context { run_as: Some("root".to_owned()), ..context() };
    assert_eq!(crontab("@daily a\n", false, &as_root).jobs[0].definition.job.run_as, "root");
}

#[test]
fn workarounds_get_advice() {
    check("@daily flock -n /a b", "Warning advice: `flock -n`");
    check("@daily flock /a b && c", "Warning advice: `flock` holds");
    check("@daily nice timeout 5 a", "Warning advice: `timeout`");
    check("@daily a >/dev/null 2>&1", "Warning advice: output is discarded");
    check("@daily a 2>>a.log", "Warning advice: `a.log` is relative to the home");
    check("@daily sleep $RANDOM; a", "Warning advice: `RANDOM`");
    check("@daily a &>/a", "Warning advice: `&>`");
    check("@daily a &", "Warning advice: `&` puts");
    check("@daily a 'b & c' \"$(d & e)\" --timeout 2>&1 | f # &", "Taken job");
}

#[test]
fn a_line_runs_as_the_user_of_its_crontab() {
    check("@daily a", "  run_as ada\n");
}

#[test]
fn a_run_lasts_until_its_background_processes_have_ended() {
    for command in ["/root/offsite.sh", "a &"] {
        let import = crontab(&format!("@daily {command}\n"), false, &context());
        let task = &import.jobs[0].definition.job.tasks[0];
        assert_eq!(task.command, ["/bin/sh", "-c", command]);
        assert!(task.process.wait_for_background);
    }
}

#[test]
fn a_job_has_the_variables_of_the_machine_and_keeps_passwords_secret() {
    let disk = &Files(&[
        ("/etc/environment", "export A=\"1\"\nB=1\nPATH=/a\n#C=1\n"),
        ("/etc/default/locale", "LANG=de_AT.UTF-8\n"),
    ]);
    let text = "B=2\nPGPASSWORD=hunter2\n@daily a\n";
    let import = import::crontab(text, false, Cron::Debian, &Context { disk, ..context() });
    let expected = r#"env [("A", "1"), ("B", "2"), ("LANG", "de_AT.UTF-8"), ("PATH", "/usr/bin:/bin:/usr/sbin:/sbin"), ("SHELL""#;
    common::check(&import, text, expected);
    assert_eq!(import.jobs[0].definition.job.tasks[0].secrets[0].value, b"hunter2");
}

#[test]
fn a_url_with_a_password_is_a_secret() {
    let disk = &Files(&[("/etc/environment", "http_proxy=http://ada:pw@proxy:3128\n")]);
    let text = "A=ssh://git@host:22/a\nB=http://host:80/a@b\nDB=postgres://u:pw@db/a\n@daily a\n";
    let import = crontab(text, false, &Context { disk, ..context() });
    common::check(&import, text, "Taken DB: is a secret");
    let secrets = import.jobs[0].definition.job.tasks[0].secrets.iter();
    assert_eq!(Vec::from_iter(secrets.map(|secret| secret.name.as_str())), ["DB", "http_proxy"]);
}

#[test]
fn names_are_readable_stable_and_unique() {
    for command in [
        "/opt/sync.sh",
        "cd /a && A=1 nice -n 5 flock -n /a.lock python3 b/sync.py",
        "sudo -u ada sync",
    ] {
        assert!(names(&format!("@daily {command}"))[0].starts_with("cron-sync-"), "{command}");
    }
    let name = &names("@daily a\n")[0];
    assert_eq!(
        names("# b\n@hourly b\n0  0 * * * a\r\n@daily a\n")[1..],
        [name.clone(), format!("{name}-2")]
    );
    for other in ["@hourly a", "@daily a b", "@daily a%b", "A=1\n@daily a", "CRON_TZ=UTC\n@daily a"]
    {
        assert_ne!(&names(other)[0], name, "{other}");
    }
}

#[test]
fn a_name_confirms_no_guess_of_a_password() {
    let name = |variable: &str| names(&format!("{variable}\n@daily a\n")).remove(0);
    assert_eq!(name("PGPASSWORD=a@b"), name("PGPASSWORD=c"));
    assert_eq!(name("DB=postgres://u:a@db/sales"), name("DB=postgres://u:b@db/sales"));
    assert_ne!(name("DB=postgres://u:a@db/sales"), name("DB=postgres://u:a@db/shop"));

    assert_eq!(names("@daily mysqldump -pa sales\n"), names("@daily mysqldump -pb sales\n"));
    assert_ne!(names("@daily mysqldump -pa sales\n"), names("@daily mysqldump -pa shop\n"));

    let first = name("API_KEY=a");
    let both = names("API_KEY=a\n@daily a\nAPI_KEY=b\n@daily a\n");
    assert_eq!(both, [first.clone(), format!("{first}-2")]);
}

#[test]
fn a_line_keeps_the_job_whose_name_counts_its_password() {
    let released = "cron-a-aabbbde5";
    let text = "PGPASSWORD=hunter2\n@daily a\n";
    let context = Context { registered_names: vec![released.to_owned()], ..context() };
    assert_eq!(crontab(text, false, &context).jobs[0].definition.job.name, released);
    assert_ne!(names(text), [released]);
}

#[test]
fn references_of_job_files_stay_text() {
    let import = crontab("A=${params.a}\n@daily echo ${schedule.tick}\n", false, &context());
    let job = import.jobs[0].definition.instantiate(&[], Moment::default()).unwrap();
    assert_eq!(
        (&*job.tasks[0].command[2], &*job.tasks[0].env[0].1),
        ("echo ${schedule.tick}", "${params.a}")
    );
}

#[test]
fn only_the_lines_of_jobs_are_commented_out() {
    let text = "@daily a\r\n@reboot b\n\n  @hourly c";
    let import = crontab(text, false, &context());
    assert!(
        show(&import).contains("0:0 Warning file") && show(&import).contains("0:4 Warning line")
    );
    let [a, c] = [0, 1].map(|at| {
        format!("# taken over by the Windlass job {}: ", import.jobs[at].definition.id())
    });
    let rest = comment_out(text, &import.jobs);
    assert_eq!(rest, format!("{a}@daily a\r\n@reboot b\n\n{c}  @hourly c"));
    assert_eq!(comment_out(&rest, &crontab(&rest, false, &context()).jobs), rest);
}

#[test]
fn a_line_that_was_taken_over_keeps_its_job_and_gets_new_variables() {
    let text = "A=1\n@daily a\n";
    let taken = comment_out(text, &crontab(text, false, &context()).jobs);
    let again = crontab(&taken.replace("A=1", "A=2"), false, &context());
    let job = &again.jobs[0].definition.job;
    assert_eq!(names(text), [job.name.as_str()]);
    assert!(job.tasks[0].env.iter().any(|(name, value)| name == "A" && value == "2"));

    let written_again = crontab(&format!("{taken}@daily a\n"), false, &context());
    assert_eq!(Vec::from_iter(written_again.jobs.iter().map(|job| job.line)), [3]);
}

fn taken_over(text: &str) -> String {
    comment_out(text, &crontab(text, false, &context()).jobs)
}

#[test]
fn different_lines_that_name_one_job_are_all_refused() {
    let sales = taken_over("@daily dump sales\n");
    let import = crontab(&format!("{sales}{}", sales.replace("sales", "shop")), false, &context());
    assert!(import.jobs.is_empty());
    let verdicts = Vec::from_iter(import.notes.iter().map(|note| (note.line, note.verdict)));
    assert_eq!(verdicts, [(1, Verdict::Refused), (2, Verdict::Refused)]);

    assert_eq!(names(&sales.repeat(2)), names(&sales));
}

#[test]
fn a_new_line_does_not_get_the_job_of_one_that_was_edited() {
    let sales = "DB=sales\n@daily dump\n";
    let shop = taken_over(sales).replace("sales", "shop");
    let first = names(sales).remove(0);
    let second = format!("{first}-2");
    assert_eq!(names(&format!("{shop}{sales}")), [first.as_str(), second.as_str()]);
    assert_eq!(names(&format!("{sales}{shop}")), [second.as_str(), first.as_str()]);

    let faulty = shop.replace("@daily", "@never");
    assert_eq!(names(&format!("{faulty}{sales}")), [second]);
}

#[test]
fn files_are_limited() {
    check(&"#".repeat(BYTES_MAX), "Refused file: is larger than 1 MiB");
    let import = crontab(&"@daily a\n".repeat(1_001), false, &context());
    assert_eq!((import.jobs.len(), import.notes[1_000].verdict), (1_000, Verdict::Refused));
}

#[test]
fn runs_for_one_node_do_not_pile_up_while_it_is_off() {
    let on_node = Context { node: Some("db1".to_owned()), ..context() };
    let wait_minutes = |times: &str, context: &Context<'_>| {
        let import = crontab(&format!("{times} backup\n"), false, context);
        import.jobs[0].definition.job.tasks[0].pending_timeout_ms / 60_000
    };
    for (times, minutes) in
        [("*/5 * * * *", 1), ("@hourly", 60), ("0 1,2 * * *", 60), ("@daily", 720)]
    {
        assert_eq!(
            (wait_minutes(times, &on_node), wait_minutes(times, &context())),
            (minutes, 0),
            "{times}"
        );
    }
}

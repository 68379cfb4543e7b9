//! `import` registers what it has read. How each format is read is tested in the crate `import`.

use super::{apply, done, line, read, refused, run_tick, write};
use crate::node::{Home, Node};

/// Its ticks are years apart, and hardly fall into a test.
const CRONTAB: &str = "GREETING=hello\n7 3 29 2 * echo $GREETING; cat%from stdin\n";

fn names(node: &Node) -> Vec<String> {
    let listed = node.windlass(&["job", "ls", "--json"]).json();
    let jobs = listed["jobs"].as_array().unwrap().iter();
    jobs.map(|job| job["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_line_that_is_taken_over_runs_here_and_no_longer_in_cron() {
    let node = Home::new().up();
    write(&node, "crontab", &format!("{CRONTAB}61 * * * * broken\n"));
    node.windlass(&["import", "crontab", "crontab", "--dry-run"]);
    assert!(names(&node).is_empty());

    refused(node.windlass(&["import", "crontab", "crontab", "--take-over"]), "`61`");
    let left = read(&node, "crontab");
    let active: Vec<&str> = left.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(active, ["GREETING=hello", "61 * * * * broken"]);
    let [name] = &names(&node)[..] else { panic!("{:?}", names(&node)) };
    done(run_tick(&node, name));
    assert_eq!(done(node.windlass(&["logs", "last"])), "hello\nfrom stdin\n");
}

#[test]
fn importing_again_updates_what_was_taken_over_but_revives_nothing() {
    let node = Home::new().up();
    let import = || done(line(&node, "import crontab crontab --take-over"));
    write(&node, "crontab", "DB_PASSWORD=first\n7 3 29 2 * echo $DB_PASSWORD | tr a-z A-Z\n");
    import();
    let changed = read(&node, "crontab").replace("first", "second");
    write(&node, "crontab", &changed);
    assert!(import().contains("updated to version 2"));
    assert_eq!(read(&node, "crontab"), changed);
    let [name] = &names(&node)[..] else { panic!("{:?}", names(&node)) };
    assert_eq!(done(node.windlass(&["run", name])), "SECOND\n");

    done(node.windlass(&["job", "rm", name]));
    let again = line(&node, "import crontab crontab --take-over");
    refused(again, "there is no such job; delete the line if the job was renamed");
    assert!(names(&node).is_empty());
}

#[test]
fn an_edited_line_is_refused_until_its_old_job_is_removed_or_kept() {
    let node = Home::new().up();
    let import = |flags: &str| line(&node, &format!("import crontab {flags}"));
    write(&node, "crontab", CRONTAB);
    done(import("crontab"));
    let old = names(&node).remove(0);

    let edited = CRONTAB.replace("hello", "bye");
    write(&node, "crontab", &edited);
    refused(import("crontab --take-over"), &format!("windlass job rm {old}"));
    assert_eq!((read(&node, "crontab"), names(&node).len()), (edited, 1));
    done(node.windlass(&["job", "rm", &old]));
    done(import("crontab --take-over"));

    write(&node, "crontab", &format!("{}7 3 29 2 * echo added\n", read(&node, "crontab")));
    done(import("crontab --take-over"));
    write(&node, "other", "7 3 29 2 * echo other\n");
    done(import("other"));

    write(&node, "crontab", "7 3 29 2 * echo after tidying\n");
    refused(import("crontab"), "--keep");
    done(import("crontab --keep"));
    done(import("crontab"));
    assert_eq!(names(&node).len(), 4);
}

#[test]
fn a_deleted_line_is_refused_until_its_job_is_removed_or_kept() {
    let node = Home::new().up();
    let import = |programs: &[&str], flags: &str| {
        let lines = programs.iter().map(|program| format!("7 3 29 2 * {program}\n"));
        write(&node, "crontab", &lines.collect::<Vec<_>>().concat());
        line(&node, &format!("import crontab crontab {flags}"))
    };
    done(import(&["date", "echo", "id"], ""));
    let [date, echo, id] = &names(&node)[..] else { panic!("{:?}", names(&node)) };

    refused(import(&["date", "echo"], ""), &format!("`windlass job rm {id}`"));
    done(node.windlass(&["job", "rm", id]));
    done(import(&["date", "echo"], ""));

    refused(import(&["date"], ""), "--keep");
    done(import(&["date"], "--keep"));
    done(import(&["date"], ""));

    refused(import(&[], ""), &format!("`windlass job rm {date}`"));
    assert_eq!(names(&node), [date.as_str(), echo.as_str()]);
}

#[test]
fn a_crontab_that_is_moved_keeps_its_job_and_a_copy_does_not_get_it() {
    let node = Home::new().up();
    let import = |file: &str| line(&node, &format!("import crontab {file} --take-over"));
    let text = format!("DB_PASSWORD=first\n{CRONTAB}");
    write(&node, "old", &text);
    done(import("old"));
    let taken = read(&node, "old");
    write(&node, "moved", &taken);
    refused(import("moved"), "uncomment the line that is the copy");
    std::fs::remove_file(node.home().path().join("old")).unwrap();

    for (old, new) in [("hello", "bye"), ("first", "second")] {
        write(&node, "copy", &taken.replace(old, new));
        refused(import("copy"), "comes from another crontab");
    }
    done(import("moved"));
    assert!(done(import("moved")).contains("unchanged"));

    write(&node, "moved", &taken.replace("hello", "bye"));
    done(import("moved"));
    write(&node, "former", &text);
    refused(import("former"), "--prefix");
    assert_eq!(read(&node, "former"), text);
    done(import("former --prefix former"));
    assert_eq!(names(&node).len(), 2);
}

#[test]
fn two_files_of_a_directory_never_share_a_job_that_has_taken_a_line_over() {
    let node = Home::new().up();
    let import = |path: &str| line(&node, &format!("import crontab {path} --system --take-over"));
    let text = format!("7 3 29 2 * {} echo all\n", users::User::own().name);
    std::fs::create_dir(node.home().path().join("cron.d")).unwrap();
    write(&node, "cron.d/shop", &text);
    write(&node, "cron.d/wiki", &text);
    refused(import("cron.d"), "--prefix");
    assert_eq!(read(&node, "cron.d/wiki"), text);

    write(&node, "cron.d/wiki", &read(&node, "cron.d/shop"));
    refused(import("cron.d/wiki"), "uncomment the line that is the copy");
    std::fs::remove_file(node.home().path().join("cron.d/shop")).unwrap();
    done(import("cron.d"));
}

#[test]
fn a_file_that_is_deleted_from_a_directory_is_refused_until_its_job_is_removed() {
    let node = Home::new().up();
    let import = |flags: &str| line(&node, &format!("import crontab cron.d --take-over {flags}"));
    let directory = node.home().path().join("cron.d");
    std::fs::create_dir(&directory).unwrap();
    write(&node, "cron.d/shop", &format!("7 3 29 2 * {} date\n", users::User::own().name));
    done(import(""));
    std::fs::rename(directory.join("shop"), directory.join("store")).unwrap();
    done(import(""));

    let [name] = &names(&node)[..] else { panic!("{:?}", names(&node)) };
    std::fs::remove_file(directory.join("store")).unwrap();
    refused(import(""), &format!("`windlass job rm {name}`"));
    done(import("--keep"));
    done(node.windlass(&["job", "rm", name]));
    done(import(""));
}

#[test]
fn importing_twice_registers_once() {
    let node = Home::new().up();
    write(&node, "crontab", CRONTAB);
    for _ in 0..2 {
        done(node.windlass(&["import", "crontab", "crontab"]));
    }
    let listed = node.windlass(&["job", "ls", "--json"]).json();
    assert_eq!((names(&node).len(), &listed["jobs"][0]["version"]), (1, &1.into()));
    assert_eq!(read(&node, "crontab"), CRONTAB);
}

#[test]
fn cron_keeps_the_lines_that_could_not_be_registered() {
    let node = Home::new().up();
    let token = done(node.windlass(&["token", "create", "v", "--role", "viewer"]));
    write(&node, "crontab", CRONTAB);
    let mut import = node.command(&["import", "crontab", "crontab", "--take-over"]);
    assert!(!import.env("WINDLASS_TOKEN", token.trim()).output().unwrap().status.success());
    assert_eq!(read(&node, "crontab"), CRONTAB);
}

#[test]
fn timers_and_nomad_jobs_are_registered_and_run() {
    let node = Home::new().up();
    write(&node, "hi@moon.timer", "[Timer]\nOnCalendar=*-02-29 03:07\n");
    write(&node, "hi@.service", "[Service]\nType=oneshot\nExecStart=/bin/echo timer %i\n");
    done(node.windlass(&["import", "systemd", "hi@moon.timer"]));
    let nomad = r#"job "nomad" {
      type = "batch"
      periodic { crons = ["7 3 29 2 *"] }
      group "g" {
        task "t" {
          driver = "raw_exec"
          config {
            command = "/bin/echo"
            args    = ["nomad"]
          }
        }
      }
    }"#;
    write(&node, "job.nomad", nomad);
    done(node.windlass(&["import", "nomad", "job.nomad"]));
    let said: Vec<String> =
        names(&node).iter().map(|name| done(node.windlass(&["run", name]))).collect();
    assert_eq!(said, ["timer moon\n", "nomad\n"]);
}

#[test]
fn a_timer_has_its_drop_ins_and_keeps_its_passwords_secret() {
    let node = Home::new().up();
    let home = node.home().path();
    std::fs::create_dir(home.join("a.service.d")).unwrap();
    write(&node, "a.timer", "[Timer]\nOnCalendar=*-02-29 03:07\n");
    write(&node, "a.service", "[Service]\nExecStart=/bin/false\n");
    write(&node, "a.env", "PASSWORD='open sesame'\n");
    let fields = "ExecStart=\nExecStart=/bin/sh -c 'echo $PASSWORD | tr a-z A-Z'\nEnvironmentFile=";
    write(&node, "a.service.d/x.conf", &format!("[Service]\n{fields}{}/a.env\n", home.display()));
    let said = done(node.windlass(&["import", "systemd", "a.timer"]));
    assert!(said.contains("\na.service.d/x.conf:3: taken: ExecStart"), "{said}");
    assert_eq!(done(node.windlass(&["run", "a"])), "OPEN SESAME\n");
    let json = done(node.windlass(&["import", "systemd", "a.timer", "--json"]));
    assert!(!(json + &done(node.windlass(&["job", "show", "a"]))).contains("sesame"));
}

#[test]
fn a_timer_that_is_off_is_paused_unless_its_job_is_registered() {
    let node = Home::new().up();
    let home = node.home().path();
    std::fs::create_dir(home.join("systemd")).unwrap();
    let systemctl = r#"for unit; do :; done; echo "FragmentPath=$PWD/systemd/$unit"; cat shown"#;
    testkit::write_script(&home.join("bin/systemctl"), systemctl);
    let is_paused = |name: &str, file_state: &str, active_state: &str| {
        let timer = format!("systemd/{name}.timer");
        write(&node, &timer, "[Timer]\nOnCalendar=*-02-29 03:07\n");
        write(&node, &format!("systemd/{name}.service"), "[Service]\nExecStart=/bin/true\n");
        write(&node, "shown", &format!("UnitFileState={file_state}\nActiveState={active_state}\n"));
        let mut import = node.command(&["import", "systemd", &timer, "--json"]);
        import.env("PATH", format!("{}/bin:/usr/bin:/bin", home.display()));
        let output = import.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        said["jobs"][0]["paused"] == true
    };

    assert!(!is_paused("a", "enabled", "inactive"));
    assert!(!is_paused("b", "disabled", "active"));
    assert!(!is_paused("a", "disabled", "inactive"), "it was disabled after its import");
    assert!(is_paused("c", "disabled", "inactive"));
    assert!(done(node.windlass(&["schedule", "ls"])).contains("paused"));
}

#[test]
fn a_disabled_job_is_paused_and_has_its_template() {
    let node = Home::new().up();
    let nomad = r##"job "a" {
      periodic {
        cron    = "* * * * * * *"
        enabled = false
      }
      task "t" {
        driver = "raw_exec"
        config { command = "${NOMAD_TASK_DIR}/a.sh" }
        template {
          destination = "local/a.sh"
          data        = "#!/bin/sh\ncd /; ls $NOMAD_TASK_DIR; echo ${var.word}"
        }
      }
    }"##;
    write(&node, "a.hcl", nomad);
    let open = "import again with the flag below each:\n  a.hcl:9: `var.word` has no known value\n      --set var.word=VALUE";
    refused(node.windlass(&["import", "nomad", "a.hcl"]), open);
    let import = || done(node.windlass(&["import", "nomad", "a.hcl", "--set", "var.word=hi"]));
    import();
    let again = import();
    let last = again.lines().last().unwrap();
    assert!(last.starts_with("a: unchanged, version 2; a stays paused ("), "{again}");
    assert!(done(node.windlass(&["schedule", "ls"])).contains("paused"));
    assert_eq!(node.windlass(&["ps", "--all", "--json"]).json()["runs"], serde_json::json!([]));
    assert_eq!(done(node.windlass(&["run", "a"])), "a.sh\nhi\n");
}

#[test]
fn the_same_line_or_timer_of_a_second_server_becomes_a_job_of_its_own() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = crate::node::join(&node, "true", "worker", &[]);
    write(&node, "crontab", CRONTAB);
    write(&node, "trim.timer", "[Timer]\nOnCalendar=*-02-29 03:07\n");
    write(&node, "trim.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n");
    for on in ["alpha", "beta", "beta", "alpha"] {
        done(node.windlass(&["import", "crontab", "crontab", "--on", on]));
        done(node.windlass(&["import", "systemd", "trim.timer", "--on", on]));
    }

    let listed = node.windlass(&["job", "ls", "--json"]).json();
    assert!(listed["jobs"].as_array().unwrap().iter().all(|job| job["version"] == 1), "{listed}");
    let names = names(&node);
    assert_eq!(names[1..], [format!("{}-beta", names[0]), "trim".into(), "trim-beta".into()]);
}

#[test]
fn lines_and_timers_stay_on_their_machine_or_with_cron() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = crate::node::join(&node, "true", "worker", &[]);
    write(&node, "crontab", CRONTAB);
    write(&node, "trim.timer", "[Timer]\nOnCalendar=*-02-29 03:07\n");
    write(&node, "trim.service", "[Service]\nExecStart=/bin/true\n");
    let take_over = ["import", "crontab", "crontab", "--take-over"];

    done(node.windlass(&["node", "drain", "alpha"]));
    refused(node.windlass(&take_over), "the node `alpha` cannot run");
    assert_eq!(read(&node, "crontab"), CRONTAB);

    done(node.windlass(&["node", "resume", "alpha"]));
    done(node.windlass(&take_over));
    done(node.windlass(&["import", "systemd", "trim.timer"]));
    let [of_line, timer] = &names(&node)[..] else { panic!("{:?}", names(&node)) };
    for name in [of_line, timer] {
        let shown = done(node.windlass(&["job", "show", name]));
        assert!(shown.contains("names:") && shown.contains("alpha"), "{shown}");
    }
}

#[test]
fn cron_keeps_the_lines_that_would_run_as_another_user() {
    let node = Home::new().up();
    let create = ["token", "create", "other", "--role", "submitter", "--run-as", "nobody"];
    write(&node, "other", &done(node.windlass(&create)));
    write(&node, "crontab", CRONTAB);
    let take_over = ["import", "crontab", "crontab", "--take-over", "--token-file", "other"];
    refused(node.windlass(&take_over), "may not let jobs run as");
    assert_eq!(read(&node, "crontab"), CRONTAB);

    std::fs::create_dir_all(node.home().path().join("spool/cron/crontabs")).unwrap();
    write(&node, "spool/cron/crontabs/nobody", CRONTAB);
    let said =
        done(node.windlass(&["import", "crontab", "spool/cron/crontabs/nobody", "--dry-run"]));
    assert!(said.contains("runs as `nobody`"), "{said}");
}

#[test]
fn a_directory_is_read_as_cron_reads_it_and_its_jobs_are_removed_together() {
    let node = Home::new().up();
    let user = users::User::own().name;
    for directory in ["cron.d/below", "spool/cron/crontabs"] {
        std::fs::create_dir_all(node.home().path().join(directory)).unwrap();
    }
    for name in ["one", "two", "two.dpkg-old"] {
        write(&node, &format!("cron.d/{name}"), &format!("7 3 29 2 * {user} echo {name}\n"));
    }
    std::fs::write(node.home().path().join("cron.d/binary"), b"\x80\n").unwrap();
    let import = |path, flag| node.windlass(&["import", "crontab", path, "--cron=debian", flag]);

    refused(import("cron.d", "--take-over"), "cron.d/binary: refused");
    let is_taken = |name| read(&node, &format!("cron.d/{name}")).starts_with('#');
    assert_eq!(["one", "two", "two.dpkg-old"].map(is_taken), [true, true, false]);
    refused(import("cron.d/below", "--dry-run"), "neither `cron.d` nor cron's spool");

    for name in [&*user, "tmp.1234"] {
        write(&node, &format!("spool/cron/crontabs/{name}"), "7 3 29 2 * true\n");
    }
    let jobs = import("spool/cron/crontabs", "--json").json()["jobs"].clone();
    assert_eq!(jobs.as_array().unwrap().len(), 1);
    assert_eq!(jobs[0]["file"], format!("spool/cron/crontabs/{user}"));

    let all = names(&node);
    assert_eq!(all.len(), 3);
    refused(node.windlass(&["job", "rm", &all[0], "missing", &all[1]]), "remove `missing`");
    assert_eq!(names(&node), all[2..]);

    std::fs::remove_file(node.home().path().join("spool/cron/crontabs").join(&user)).unwrap();
    refused(import("spool/cron/crontabs", "--take-over"), &format!("`windlass job rm {}`", all[2]));
}

#[test]
fn an_import_changes_only_what_an_import_has_made_for_the_same_user() {
    let node = Home::new().up();
    let import = |program: &str, flags: &str| {
        let task = format!(
            "task \"t\" {{\ndriver = \"raw_exec\"\nconfig {{ command = \"{program}\" }}\n}}"
        );
        let job = format!("job \"a\" {{\nperiodic {{ cron = \"7 3 29 2 *\" }}\n{task}\n}}");
        write(&node, "a.hcl", &job);
        line(&node, &format!("import nomad a.hcl {flags}"))
    };
    apply(&node, "name: a\ntasks: [{script: 'true'}]");
    refused(import("/bin/true", ""), "written or edited by hand");

    done(line(&node, "job rm a"));
    done(import("/bin/true", "--run-as nobody"));
    assert!(done(import("/bin/false", "--run-as nobody")).contains("updated to version"));
    refused(import("/bin/false", "--run-as root"), "runs as `nobody`");
}

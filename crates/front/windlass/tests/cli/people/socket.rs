//! Unix users who call without a token, by the rules of an admin.

use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use serde_json::json;
use testkit::Daemon;
use testkit::site::uid;

use super::*;
use crate::rest::client::Call;

/// A cluster whose users are in LDAP.
struct Lab {
    node: Node,
    site: Site,
}

impl Lab {
    fn start() -> Lab {
        let site = Site::start();
        Lab { node: up(&site), site }
    }

    fn admitting_its_group() -> Lab {
        let lab = Lab::start();
        let allowed = lab.admin("access allow group:lab --role submitter");
        assert_eq!(allowed, "group:lab is allowed as submitter, sees own details");
        lab
    }

    #[track_caller]
    fn admin(&self, line: &str) -> String {
        admin(&self.node, line, "")
    }

    fn command(&self, user: &str, line: &str, script: &str) -> Command {
        let mut command = self.site.command_of(user, &self.site.program());
        command.env("WINDLASS_NODE", self.node.api()).args(words(line, script));
        command
    }

    fn by(&self, user: &str, line: &str, script: &str) -> CommandOutput {
        CommandOutput(self.command(user, line, script).output().unwrap())
    }

    fn apply(&self, user: &str, job: &str) {
        std::fs::write(self.site.home(user).join("job.yaml"), nightly(job)).unwrap();
        done(self.by(user, "apply job.yaml", ""));
    }
}

#[test]
fn a_rule_admits_users_as_themselves_and_nobody_else() {
    let lab = Lab::start();
    let hint = "`user:ann` is admitted by no rule\nhint: ask an admin for `windlass access allow user:ann --role submitter`";
    refused(lab.by("ann", "ps", ""), hint);
    lab.admin("access allow group:lab --role submitter");

    let claimed = lab.command("ann", "run", "id -u").env("USER", "bob").output().unwrap();
    assert_eq!(done(CommandOutput(claimed)), format!("{}\n", uid("ann")));
    let me = lab.by("ann", "whoami --json", "").json();
    assert_eq!(
        [&me["actor"], &me["owner"], &me["known_by"], &me["rules"][0]],
        ["user:ann", "ann", "socket", "group:lab"]
    );
    refused(lab.by("ann", "run --run-as bob", "id"), "may not let jobs run as `bob`");
    refused(lab.by("ann", "access ls", ""), "a Unix user is at most a submitter");
    refused(lab.by("eve", "ps", ""), "admitted by no rule");

    let listed = done(lab.by("bob", "ps --all", ""));
    assert!(listed.contains("succeeded") && !listed.contains("id -u"), "{listed}");
    refused(lab.by("bob", "logs 1", ""), "only the details of its own");

    let viewer = token(&lab.node, "screen", "--role viewer");
    let with_token =
        lab.command("ann", "whoami", "").env("WINDLASS_TOKEN", viewer).output().unwrap();
    assert!(done(CommandOutput(with_token)).starts_with("token:screen"));
    let wrong = lab.command("ann", "ps", "").env("WINDLASS_TOKEN", "wrong").output().unwrap();
    refused(CommandOutput(wrong), "does not accept the token");
}

#[test]
fn a_rule_that_cannot_be_meant_is_refused_or_gets_a_warning() {
    let lab = Lab::start();
    for (line, text) in [
        ("allow group:lab --role operator", "at most a submitter"),
        ("allow group:lab", "needs one of"),
        ("allow lab --role viewer", "`group:NAME`"),
        ("allow user:ann --role submitter --run-as bob", "always run as that user"),
        ("allow user:ann --role viewer --allow-exec", "at least the role submitter"),
        ("allow oidc-group:ops --role submitter --run-as nosuch", "knows no user `nosuch`"),
        ("allow node:alpha", "always vouches"),
        ("rm group:lab", "there is no rule"),
        ("allow group:lba --role viewer", "warning: this node knows no group `lba`"),
        ("allow user:anne --role viewer", "warning: this node knows no user `anne`"),
    ] {
        let said = said(lab.node.windlass(&words(&format!("access {line}"), "")));
        assert!(said.contains(text), "{line}: {said}");
    }
}

#[test]
fn only_a_refused_call_is_logged_as_one() {
    let lab = Lab::admitting_its_group();
    done(lab.by("ann", "pool ls", ""));
    refused(lab.by("ann", "access ls", ""), "at most a submitter");

    let refusals = || lab.node.log().matches("refused for its role").count();
    testkit::until("the refusal is logged", || lab.node.log().contains("needed=admin"));
    assert!(refusals() == 1 && !lab.node.log().contains("pools"), "{}", lab.node.log());
}

#[test]
fn a_call_that_is_refused_for_many_runs_is_logged_once() {
    let lab = Lab::admitting_its_group();
    for _ in 0..3 {
        done(lab.by("bob", "run -d --hold -- true", ""));
    }
    refused(lab.by("ann", "release 1 2 3", ""), "`3`");
    refused(lab.by("ann", "access ls", ""), "at most a submitter");

    testkit::until("the last refusal is logged", || lab.node.log().contains("needed=admin"));
    assert_eq!(lab.node.log().matches("refused for its role").count(), 2, "{}", lab.node.log());
}

#[test]
fn root_is_admitted_only_by_name() {
    let lab = Lab::start();
    let without_token = || {
        CommandOutput(
            lab.node.command(&["whoami"]).env("XDG_STATE_HOME", "/nowhere").output().unwrap(),
        )
    };
    lab.admin("access allow group:root --role submitter");
    refused(without_token(), "admitted by no rule");
    lab.admin("access allow user:root --role viewer");
    assert!(done(without_token()).contains("viewer"));
}

#[test]
fn slurms_commands_and_python_need_no_token() {
    let lab = Lab::admitting_its_group();
    done(lab.by("bob", "slurm link bin", ""));
    let as_bob = |program: &std::path::Path, args: &[&str]| {
        let mut command = lab.site.command_of("bob", program);
        done(CommandOutput(
            command.env("WINDLASS_NODE", lab.node.api()).args(args).output().unwrap(),
        ))
    };
    let home = lab.site.home("bob");
    as_bob(
        &home.join("bin/sbatch"),
        &["--wait", "-o", "out", "--wrap", "echo $USER; bin/squeue -h -o %u"],
    );
    assert_eq!(std::fs::read_to_string(home.join("out")).unwrap(), "bob\nbob\n");
    done(lab.by("ann", "run -d --hold", "true"));
    assert_eq!(as_bob(&home.join("bin/squeue"), &["-h", "-u", "ann", "-o", "%j %u"]), "- ann\n");

    let package = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/python/src/windlass");
    let mut find = Command::new(testkit::needs::python("package"));
    let needed = done(CommandOutput(
        find.args(["-c", "import cloudpickle; print(*cloudpickle.__path__)"]).output().unwrap(),
    ));
    assert!(
        Command::new("cp")
            .args(["-r", package, needed.trim()])
            .arg(&home)
            .status()
            .unwrap()
            .success()
    );
    let script = "import windlass; windlass.Client().submit(['sh', '-c', 'echo $USER > python'], cwd='HOME').wait()";
    as_bob("/usr/bin/python3".as_ref(), &["-c", &script.replace("HOME", home.to_str().unwrap())]);
    assert_eq!(std::fs::read_to_string(home.join("python")).unwrap(), "bob\n");
}

#[test]
fn a_denial_ends_streams_logins_and_the_tokens_of_tasks_at_once() {
    let lab = Lab::admitting_its_group();
    let file = lab.site.home("ann").join("task");
    done(lab.by(
        "ann",
        "run -d --children",
        &format!("echo $WINDLASS_TOKEN > {}; echo; sleep 600", file.display()),
    ));
    let of_task =
        testkit::find(|| std::fs::read_to_string(&file).ok().filter(|text| text.ends_with('\n')));
    let link = done(lab.by("ann", "ui", ""));
    let tokens = [of_task, log_in(lab.node.api(), &link)];
    let statuses = || {
        tokens
            .each_ref()
            .map(|token| crate::dashboard::call(lab.node.api(), token, "/v1/runs", None).0)
    };
    assert_eq!(statuses(), [200; 2]);
    let mut stream = lab
        .command("ann", "logs -f 1", "")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    std::io::Read::read_exact(stream.stdout.as_mut().unwrap(), &mut [0]).unwrap();

    lab.admin("access deny user:ann");
    assert_eq!(statuses(), [401; 2]);
    assert!(!testkit::find(|| stream.try_wait().unwrap()).success());
    refused(lab.by("ann", "ps", ""), "is denied by the rule for `user:ann`");
    done(lab.by("bob", "ps", ""));
    assert!(lab.admin("audit").contains("deny"));
}

#[test]
fn a_command_that_waits_goes_on_if_she_may_still_do_that() {
    let lab = Lab::start();
    lab.admin("access allow group:lab --role submitter --details all");
    let go = lab.site.home("ann").join("go");
    let script =
        format!("echo begun; until test -e {}; do sleep 0.1; done; echo ended", go.display());
    let mut run = lab
        .command("ann", "run", &script)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Read::read_exact(run.stdout.as_mut().unwrap(), &mut [0; 6]).unwrap();
    done(lab.by("bob", "run -d --cpus 0.1", "echo; sleep 600"));
    let mut others = lab
        .command("ann", "logs -f 2", "")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    std::io::Read::read_exact(others.stdout.as_mut().unwrap(), &mut [0]).unwrap();

    lab.admin("access allow group:lab --role submitter --details own");
    assert!(!testkit::find(|| others.try_wait().unwrap()).success());
    std::fs::write(go, "").unwrap();
    assert_eq!(done(CommandOutput(run.wait_with_output().unwrap())), "ended\n");
}

#[test]
fn a_schedule_pauses_with_the_rule_of_its_author_and_goes_on_with_it() {
    let lab = Lab::admitting_its_group();
    lab.apply("ann", "backup");
    let tried = said(lab.node.windlass(&words("access rm group:lab --dry-run", "")));
    assert!(
        tried.contains("would pause the schedules of backup")
            && pause_of(&lab.node, "backup").is_none(),
        "{tried}"
    );
    for (line, why) in [
        ("rm group:lab", "admitted by no rule"),
        ("allow group:lab --role viewer", "no longer has the rights"),
        ("deny group:lab", "is denied"),
    ] {
        let said = said(lab.node.windlass(&words(&format!("access {line}"), "")));
        assert!(said.contains("has paused the schedules of backup"), "{said}");
        assert!(pause_of(&lab.node, "backup").unwrap().contains(why));
        lab.admin("access allow group:lab --role submitter");
        assert_eq!(pause_of(&lab.node, "backup"), None);
    }
    assert_eq!(done(lab.by("ann", "run backup", "")), "ann\n");
}

#[test]
fn triggers_pause_when_their_author_has_left_the_group() {
    let lab = Lab::admitting_its_group();
    let home = lab.site.home("ann");
    std::fs::write(home.join("key"), "open sesame").unwrap();
    done(lab.by("ann", "secret set key --file key", ""));
    let work = "{name: work, script: 'true', cwd: /}";
    for job in [
        format!("{{name: deploy, webhook: {{secret: key}}, tasks: [{work}]}}"),
        format!(
            "{{name: load, params: {{file: {{}}}}, watch: {{task: list, param: file, every: 1h}}, tasks: [{{name: list, script: 'true', cwd: /}}, {work}]}}"
        ),
    ] {
        std::fs::write(home.join("job.yaml"), job).unwrap();
        done(lab.by("ann", "apply job.yaml", ""));
    }
    let deliver = |id: &str| {
        let call = Call::post(&lab.node, "/hooks/deploy", &json!({})).header("authorization", "");
        call.header("x-gitlab-token", "open sesame").header("idempotency-key", id).answer()
    };
    deliver("1").with(201);

    lab.site.change("dn: cn=lab,dc=lab\nchangetype: modify\ndelete: memberUid\nmemberUid: ann\n");
    testkit::until("both are paused", || {
        let listed: serde_json::Value =
            serde_json::from_str(&lab.admin("trigger ls --json")).unwrap();
        [0, 1].iter().all(|at| listed["triggers"][at]["authorized"] == false)
    });
    deliver("2").with(503);
}

#[test]
fn a_denial_lists_her_work_and_ends_it_on_request() {
    let lab = Lab::admitting_its_group();
    lab.apply("ann", "backup");
    done(lab.by("ann", "run -d --hold", "true"));
    done(lab.by("bob", "run -d --hold", "true"));
    // The admin of these tests is `user:ann` too.
    token(&lab.node, "ci", "--role submitter --run-as ann");

    for (flags, run, job) in [
        (" --end-work --dry-run", "run 1 would be canceled", "job backup would be removed"),
        ("", "run 1 is still waiting", "job backup is paused"),
        (" --end-work", "run 1 is canceled", "job backup is removed"),
    ] {
        let listed = lab.admin(&format!("access deny user:ann{flags}"));
        assert!(
            listed.contains(run) && listed.contains(job) && !listed.contains("run 2"),
            "{listed}"
        );
    }
    assert_eq!(
        lab.admin("access deny user:ann"),
        "user:ann is denied\n  token ci is still valid (owner ci, created by them)"
    );

    lab.apply("bob", "load");
    let report = nightly("report").replace("00:00}", "00:00, wait_for: [load]}");
    write(&lab.node, "report.yaml", &report);
    lab.admin("apply report.yaml");
    let tried = said(lab.node.windlass(&words("access deny user:bob --dry-run", "")));
    assert!(tried.contains("`report` of `ann` waits for `load`"), "{tried}");
}

#[test]
fn a_denial_stays_while_another_account_could_get_what_she_has_left() {
    let lab = Lab::admitting_its_group();
    done(lab.by("bob", "run", "true"));
    lab.admin("access deny user:bob");
    lab.admin("access rm user:bob");

    // This name has no account any more.
    lab.admin("access allow user:left --role submitter");
    token(&lab.node, "left", "--role submitter --run-as left");
    write(&lab.node, "key", "sesame");
    done(with(&lab.node, "left", "secret set key --file key", ""));
    done(with(&lab.node, "left", "run -d --hold", "true"));
    let listed = lab.admin("access deny user:left");
    assert!(listed.contains("secret key is still stored"), "{listed}");

    let by_admin = |line: &str| lab.node.windlass(&words(line, ""));
    refused(by_admin("access rm user:left"), "`windlass secret rm key`");
    refused(by_admin("access allow user:left --role viewer"), "stays denied");
    lab.admin("access allow user:left --role submitter --owner left --dry-run");
    lab.admin("secret rm key");
    lab.admin("cancel 2");
    by_admin("wait 2");
    refused(by_admin("access rm user:left"), "`windlass purge --owner left`");
    lab.admin("purge --owner left --yes");
    lab.admin("access rm user:left");
}

#[test]
fn a_later_account_of_a_name_gets_nothing_until_an_admin_decides() {
    let lab = Lab::admitting_its_group();
    done(lab.by("ann", "whoami", ""));
    lab.apply("bob", "backup");
    // `eve` never calls.
    write(&lab.node, "crontab.yaml", &nightly("crontab, run_as: eve"));
    lab.admin("apply crontab.yaml");
    let uids = lab.node.home().path().join("data/uids.json");
    testkit::until("her uid is noted", || {
        std::fs::read_to_string(&uids).is_ok_and(|text| text.contains("eve:"))
    });
    lab.admin("down");
    for (name, uid) in [("ann", 5051), ("bob", 5052), ("eve", 5053)] {
        lab.site.change(&format!(
            "dn: uid={name},dc=lab\nchangetype: modify\nreplace: uidNumber\nuidNumber: {uid}\n"
        ));
    }
    let Lab { node, site } = lab;
    let lab = Lab { node: up_in(node.into_home(), &site), site };
    let whoami = |name: &str, uid: u32| {
        CommandOutput(lab.command(name, "whoami --json", "").uid(uid).output().unwrap())
    };

    let why = testkit::find(|| pause_of(&lab.node, "crontab"));
    assert!(why.contains("`eve` has got another uid"), "{why}");
    lab.admin("apply crontab.yaml");
    assert_eq!(pause_of(&lab.node, "crontab"), None);

    // The admin's job has the owner `ann`. Without it, the former `ann` has left nothing.
    lab.admin("job rm crontab");
    assert_eq!(whoami("ann", 5051).json()["owner"], "ann");
    testkit::until("the schedule pauses", || pause_of(&lab.node, "backup").is_some());
    let hint = "`windlass access allow user:bob --role submitter --owner bob`";
    refused(whoami("bob", 5052), hint);

    for owner in ["bob2", "bob"] {
        assert!(pause_of(&lab.node, "backup").is_some());
        lab.admin(&format!("access allow user:bob --role submitter --owner {owner}"));
        testkit::until("he is admitted", || whoami("bob", 5052).0.status.success());
        assert_eq!(whoami("bob", 5052).json()["owner"], owner);
    }
    testkit::until("the schedule resumes", || pause_of(&lab.node, "backup").is_none());
}

#[test]
fn a_schedule_outlasts_an_absent_directory_but_not_its_author() {
    let mut lab = Lab::admitting_its_group();
    lab.apply("ann", "of-ann");
    lab.apply("bob", "of-bob");
    // A restart forgets all that the directory has said.
    lab.site.stop_server();
    lab.admin("down");
    let restart = |Lab { node, site }| Lab { node: up_in(node.into_home(), &site), site };
    let mut lab = restart(lab);
    lab.admin("access allow user:root --role viewer");
    assert_eq!([pause_of(&lab.node, "of-ann"), pause_of(&lab.node, "of-bob")], [None, None]);

    lab.site.start_server();
    lab.site.change("dn: uid=bob,dc=lab\nchangetype: delete\n");
    let why = testkit::find(|| pause_of(&lab.node, "of-bob"));
    assert!(
        why.contains("`user:bob`, who has applied the job, is no longer in the directory"),
        "{why}"
    );
    // She is looked up before him.
    assert_eq!(pause_of(&lab.node, "of-ann"), None);
}

#[test]
fn a_person_shares_the_owner_of_a_token_only_if_that_runs_as_her() {
    let lab = Lab::admitting_its_group();
    let made =
        said(lab.node.windlass(&words("token create bob --role submitter --run-as bob", "")));
    assert!(made.contains("can act as `bob`"), "{made}");
    token(&lab.node, "ann", "--role submitter --run-as nobody");
    write(&lab.node, "key", "sesame");
    done(with(&lab.node, "ann", "secret set key --file key", ""));
    lab.admin("token revoke ann");

    let owner = |user| lab.by(user, "whoami --json", "").json()["owner"].clone();
    assert_eq!([owner("ann"), owner("bob")], ["user:ann", "bob"]);
    refused(lab.by("ann", "run --secret KEY=key", "true"), "of another user");
    refused(
        lab.node.windlass(&words("token create other --role viewer --owner bob", "")),
        "`--run-as bob`",
    );
    let shared =
        said(lab.node.windlass(&words("access allow user:ann --role submitter --owner ann", "")));
    assert!(shared.contains("secrets stay with `user:ann`"), "{shared}");
    assert_eq!(done(lab.by("ann", "run --secret KEY=key", "echo $KEY | tr a-z A-Z")), "SESAME\n");
}

#[test]
fn a_worker_vouches_for_its_users_only_if_a_rule_says_so() {
    let lab = Lab::admitting_its_group();
    let token = lab.admin("cluster token --roles worker");
    let peer = lab.node.ready["peer"].as_str().unwrap();
    let join = lab.node.home().command(&[
        "join",
        peer,
        "--token",
        &token,
        "--name=login",
        "--api=127.0.0.1:0",
    ]);
    let worker = Daemon::start(lab.node.home().path().join("login"), &mut lab.site.enter(&join));
    let whoami = format!("whoami -N {}", worker.api());
    refused(lab.by("ann", &whoami, ""), "ask an admin for `windlass access allow node:login`");

    lab.admin("access allow node:login");
    assert!(done(lab.by("ann", &whoami, "")).starts_with("user:ann"));
    refused(lab.by("eve", &whoami, ""), "admitted by no rule");
    for api in [worker.api(), lab.node.api()] {
        let claim = || ureq::get(format!("http://{api}/v1/whoami")).header("windlass-user", "ann");
        for answer in [claim().call(), claim().header("authorization", "Bearer none").call()] {
            assert!(matches!(answer, Err(ureq::Error::StatusCode(401))), "{answer:?}");
        }
    }
    let login = log_in(worker.api(), &done(lab.by("ann", &format!("ui -N {}", worker.api()), "")));
    lab.admin("access rm node:login");
    assert_eq!(crate::dashboard::call(lab.node.api(), &login, "/v1/runs", None).0, 401);
}

#[test]
fn a_client_tells_nothing_to_the_socket_of_another_user() {
    let site = Site::start();
    let mut up = site.command_of("eve", &site.program());
    let node = Daemon::start(
        site.home("eve").join("data"),
        &mut site.enter_as("eve", up.args(["up", "--api=127.0.0.1:0"])),
    );
    let by_ann = |flags: &[&str]| {
        let mut ps = site.command_of("ann", &site.program());
        CommandOutput(
            site.enter_as("ann", ps.args(["ps", "-N", node.api()]).args(flags)).output().unwrap(),
        )
    };
    refused(by_ann(&[]), "its socket belongs to `eve`");
    refused(by_ann(&["--socket-owner", "bob"]), "its socket belongs to `eve`");
    refused(by_ann(&["--socket-owner", "eve"]), "admitted by no rule");
}

#[test]
fn a_node_whose_socket_is_taken_serves_its_port() {
    let addr = testkit::unique_addr();
    let _taken =
        UnixListener::bind_addr(&client::socket::address(&addr.to_string()).unwrap()).unwrap();
    assert_eq!(admin(&Home::new().up_at(addr), "run", "echo served"), "served");
}

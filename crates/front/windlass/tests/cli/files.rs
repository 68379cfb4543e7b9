//! Files that travel with a job, and artifacts, on a single node.

use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::jobs::{done, read, refused, write};
use crate::node::{Home, Node, until};

fn project(node: &Node) {
    let dir = node.home().path().join("project");
    std::fs::create_dir_all(dir.join("data")).unwrap();
    write(node, "project/data/in", "hello\n");
    write(node, "project/.gitignore", "*.log\n");
    write(node, "project/big.log", "");
    write(
        node,
        "project/run.sh",
        "#!/bin/sh\nmkdir out; tr a-z A-Z < link > out/loud; ls; echo more >> link\n",
    );
    std::fs::set_permissions(dir.join("run.sh"), std::fs::Permissions::from_mode(0o755)).unwrap();
    symlink("data/in", dir.join("link")).unwrap();
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn sh(node: &Node, flags: &str, script: &str) -> crate::node::CommandOutput {
    node.windlass(&[&["run"], &words(flags)[..], &["--", "sh", "-c", script]].concat())
}

fn no_directory_is_left(node: &Node) {
    let work = node.home().path().join("data/work");
    until(|| (std::fs::read_dir(&work).unwrap().count() == 0).then_some(()));
}

#[test]
fn each_element_gets_a_fresh_copy_and_its_files_come_back() {
    let node = Home::new().up();
    project(&node);
    let listed = done(node.windlass(&words("run --upload project=. --get out -- ./run.sh")));
    assert_eq!(listed, "data\nlink\nout\nrun.sh\n");
    assert_eq!([read(&node, "out/loud"), read(&node, "project/data/in")], ["HELLO\n", "hello\n"]);

    let flags = "--array 1-3 --parallel 1 --upload project --cwd project --get project/out/*=all";
    done(sh(&node, flags, "./run.sh; echo $WINDLASS_INDEX >> out/loud"));
    assert_eq!(read(&node, "all/3/project/out/loud"), "HELLO\n3\n");

    let node = node.crash().up();
    insta::assert_snapshot!(done(node.windlass(&words("artifact ls 2[2-3]"))), @r"
    ELEMENT    SIZE  PATH
    2/main[2]   8 B  project/out/loud
    2/main[3]   8 B  project/out/loud
    ");
    done(node.windlass(&words("artifact get 1 --to again")));
    assert_eq!(read(&node, "again/out/loud"), "HELLO\n");
    assert!(done(node.windlass(&words("status 1/main"))).contains("1 file, 6 B"));
    no_directory_is_left(&node);
}

#[test]
fn a_failed_attempt_leaves_its_artifacts_and_a_missing_one_is_a_failure() {
    let node = Home::new().up();
    let failed = sh(
        &node,
        "--get log=kept --retries 1 --retry-backoff 1ms",
        "echo $WINDLASS_ATTEMPT >> log; exit 3",
    );
    assert_eq!(
        (failed.0.status.code(), read(&node, "kept").as_str()),
        (Some(3), "2\n"),
        "{failed}"
    );
    refused(sh(&node, "--get log --get model", "touch log"), "it has left no `model`");
}

#[test]
fn no_path_leaves_the_directory() {
    let node = Home::new().up();
    project(&node);
    refused(sh(&node, "--upload project=../up", "true"), "within the task's directory");
    refused(sh(&node, "--get ../token", "true"), "within the task's directory");
    refused(sh(&node, "--get up/token", "ln -s ../.. up"), "it has left no `up/token`");
    refused(sh(&node, "--get token", "ln -s ../../token token"), "no `token` that can be kept");
    symlink("/etc/passwd", node.home().path().join("project/outside")).unwrap();
    refused(sh(&node, "--upload project", "true"), "outside");
}

#[test]
fn a_write_above_the_directory_fails() {
    let home = Home::new();
    let is_root = rustix::process::geteuid().is_root();
    let node = if is_root { home.up_as_nobody(&[]) } else { home.up() };
    write(&node, "in", "");
    refused(sh(&node, "--upload in", "echo 1 > ../score"), "Permission denied");
    no_directory_is_left(&node);
}

#[test]
fn another_user_owns_its_copy() {
    testkit::needs::root();
    let node = Home::new().up();
    project(&node);
    done(sh(
        &node,
        "--run-as nobody --upload project=. --get who",
        "./run.sh && stat -c %U . data/in > who",
    ));
    assert_eq!(read(&node, "who"), "nobody\nnobody\n");
}

#[test]
fn tasks_get_the_artifacts_of_those_they_need_also_in_a_rerun() {
    let node = Home::new().up();
    write(&node, "word", "one\n");
    let go = node.home().path().join("go");
    let job = format!(
        "name: flow
files: [word]
tasks:
- {{name: make, array: 1-2, script: 'echo $(cat word) $WINDLASS_INDEX > part', artifacts: [part]}}
- {{name: pair, array: 1-2, needs: ['make[*]'], script: 'rev needs/make/part > part', artifacts: [part]}}
- {{name: join, needs: [pair], script: 'test -e {} && cat word needs/pair/*/part'}}",
        go.display()
    );
    write(&node, "job.yaml", &job);
    done(node.windlass(&words("apply job.yaml")));
    assert_eq!(node.windlass(&words("plan job.yaml")).0.status.code(), Some(0));
    write(&node, "word", "two\n");
    assert_eq!(node.windlass(&words("plan job.yaml")).0.status.code(), Some(1));
    assert_eq!(node.windlass(&words("run flow")).0.status.code(), Some(1));

    std::fs::write(go, "").unwrap();
    let node = node.crash().up();
    done(node.windlass(&words("rerun --failed 1")));
    done(node.windlass(&words("wait 2")));
    assert_eq!(done(node.windlass(&words("logs --raw 2/join"))), "one\n1 eno\n2 eno\n");
    assert_eq!(done(node.windlass(&words("run --raw --file job.yaml"))), "two\n1 owt\n2 owt\n");
}

#[test]
fn artifacts_outlive_daemon_and_supervisor() {
    let mut node = Home::new().up();
    let home = node.home().path();
    let script = format!(
        "echo $$ > {0}/pid; until test -e {0}/go; do sleep 0.01; done; echo $WINDLASS_RUN $WINDLASS_ATTEMPT > out",
        home.display()
    );
    for run in ["1", "2"] {
        let _ = ["go", "pid"].map(|name| std::fs::remove_file(home.join(name)));
        done(sh(&node, "-d --get out", &script));
        let pid: u64 =
            until(|| std::fs::read_to_string(home.join("pid")).ok()?.trim().parse().ok());
        let supervisor = node.ready["supervisor_pid"].as_i64().unwrap() as i32;
        let stopped = node.crash();
        if run == "2" {
            kill_process(Pid::from_raw(supervisor).unwrap(), Signal::KILL).unwrap();
            until(|| (!crate::node::runs(pid)).then_some(()));
        }
        std::fs::write(home.join("go"), "").unwrap();
        until(|| (!crate::node::runs(pid)).then_some(()));
        node = stopped.up();
        done(node.windlass(&["wait", run]));
        done(node.windlass(&["artifact", "get", run]));
        assert_eq!(read(&node, "out"), format!("{run} {run}\n"));
    }
    no_directory_is_left(&node);
}

#[test]
fn files_beyond_the_limit_are_refused_and_the_node_goes_on() {
    let node = Home::new().up_with(&["--files-disk", "1MiB"]);
    write(&node, "large", &"x".repeat(2 << 20));
    refused(sh(&node, "--upload large", "true"), "--files-disk");
    refused(
        sh(&node, "--get large", "head -c 2M /dev/urandom > large"),
        "its artifacts cannot be kept",
    );
    done(sh(&node, "--get small", "echo fits > small"));
}

#[test]
fn curl_uploads_and_downloads() {
    let node = Home::new().up();
    project(&node);
    let curl = |path: &str, args: &[&str]| {
        let mut curl = testkit::needs::command("curl");
        curl.args(["-s", "-H", &format!("authorization: Bearer {}", node.token())]).args(args);
        curl.arg(format!("http://{}/v1/{path}", node.api())).current_dir(node.home().path());
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    let form = ["-F", "executable=@project/run.sh", "-F", "file=@project/data/in;filename=link"];
    let uploaded: Value = serde_json::from_str(&curl("files", &form)).unwrap();
    let submit = |tree: &Value| {
        let job = json!({ "tasks": [{ "command": ["./run.sh"], "files": [{ "tree": tree }], "artifacts": ["out"] }] });
        curl("runs", &["-H", "content-type: application/json", "-d", &job.to_string()])
    };
    assert!(submit(&"0".repeat(64).into()).contains("is not stored"));
    submit(&uploaded["tree"]);
    done(node.windlass(&["wait", "1"]));
    assert!(curl("runs/1/artifacts", &[]).contains(r#""path":"out/loud""#));
    assert_eq!(curl("runs/1/artifacts/file?path=out/loud", &[]), "HELLO\n");
    assert!(curl("runs/1/artifacts/file?path=../token", &[]).contains("404"));
    assert!(curl("files", &["-F", "file=@project/run.sh;filename=../run.sh"]).contains("422"));
    assert!(curl("files", &["-F", "link=../x;filename=up"]).contains("leads out of the directory"));
}

/// Gives a file a mode, and a time in seconds.
fn stamp(node: &Node, path: &str, mode: u32, seconds: u64) {
    let file = std::fs::File::open(node.home().path().join(path)).unwrap();
    file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds)).unwrap();
    file.set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
}

fn mode_and_time(node: &Node, path: &str) -> (u32, i64) {
    let meta = std::fs::metadata(node.home().path().join(path)).unwrap();
    (meta.mode() & 0o777, meta.mtime())
}

#[test]
fn times_and_modes_reach_tasks_and_come_back_but_change_no_job() {
    let node = Home::new().up();
    write(&node, "key", "secret");
    stamp(&node, "key", 0o600, 1_000);
    let go = node.home().path().join("go");
    let job = format!(
        "name: flow
files: [key]
tasks:
- {{name: copy, script: 'cp -p key kept', artifacts: [kept]}}
- {{name: look, needs: [copy], script: 'test -e {} && stat -c %a:%Y key needs/copy/kept'}}",
        go.display()
    );
    write(&node, "job.yaml", &job);
    done(node.windlass(&words("apply job.yaml")));
    let once = "--idempotency-key once --upload key --get k*=back";
    assert_eq!(done(sh(&node, once, "stat -c %a:%Y key")), "600:1000\n");
    assert_eq!(mode_and_time(&node, "back/key"), (0o600, 1_000));

    stamp(&node, "key", 0o640, 2_000);
    assert_eq!(done(sh(&node, once, "stat -c %a:%Y key")), "600:1000\n", "it is the same run");
    assert_eq!(node.windlass(&words("plan job.yaml")).0.status.code(), Some(0));
    assert!(done(node.windlass(&words("apply job.yaml"))).contains("unchanged"));
    write(&node, "edited.yaml", &job.replace("cp -p", "cp -a"));
    let plan = node.windlass(&words("plan edited.yaml")).stdout();
    assert!(plan.contains("cp -a") && !plan.contains("attributes"), "{plan}");

    assert_eq!(node.windlass(&words("run flow")).0.status.code(), Some(1));
    std::fs::write(go, "").unwrap();
    let node = node.crash().up();
    done(node.windlass(&words("rerun --failed 2")));
    done(node.windlass(&words("wait 3")));
    assert_eq!(done(node.windlass(&words("logs --raw 3/look"))), "600:1000\n600:1000\n");
    done(node.windlass(&words("artifact get 2 --succeeded")));
    assert_eq!(mode_and_time(&node, "kept"), (0o600, 1_000));
}

#[test]
fn files_arrive_even_if_their_times_and_modes_are_gone() {
    let node = Home::new().up();
    write(&node, "word", "one\n");
    done(sh(&node, "-d --upload word --get-optional word", "true"));
    done(node.windlass(&words("wait 1")));
    done(node.windlass(&words("node drain alpha")));
    done(sh(&node, "-d --upload word", "cat word"));
    let status = node.windlass(&words("status 1 --json")).json();
    let upload = &status["job"]["tasks"][0]["files"][0];
    let left = &status["elements"][0]["attempts"][0]["outcome"]["artifacts"];
    for root in [upload, left].map(|of| of["attributes"].as_str().unwrap()) {
        let _ = std::fs::remove_file(node.home().path().join("data/files").join(root));
    }
    done(node.windlass(&words("node resume alpha")));
    done(node.windlass(&words("wait 2")));
    assert_eq!(done(node.windlass(&words("logs --raw 2"))), "one\n");
    done(node.windlass(&words("rerun 2")));
    done(node.windlass(&words("wait 3")));
    let got = node.windlass(&words("artifact get 1 --to back"));
    assert!(got.to_string().contains("times and modes of the artifacts of `1/main`"), "{got}");
    assert_eq!(read(&node, "back/word"), "one\n");
}

#[test]
fn a_link_that_cannot_be_kept_is_named_and_costs_nothing_else() {
    let node = Home::new().up();
    let script = "echo costly > model; mkdir out; touch out/log; ln -s $PWD/model out/latest; ln -s ../model out/best";
    let ran = sh(&node, "--get model --get out=results", script);
    insta::assert_snapshot!(String::from_utf8_lossy(&ran.0.stderr), @r"
    windlass: left out of the artifacts of `1/main`: `out/latest` is a link to an absolute path
    windlass: left out of `results`: `best` is a link that leads out of the directory
    ");
    done(ran);
    assert_eq!([read(&node, "model"), read(&node, "results/log")], ["costly\n", ""]);

    let (node, why) = (node.crash().up(), "`out/latest` is a link to an absolute path");
    assert!(done(node.windlass(&words("status 1/main"))).contains(why));
    let status = node.windlass(&words("status 1 --json")).json();
    assert_eq!(status["elements"][0]["attempts"][0]["outcome"]["artifacts_left_out"], why);
    assert_eq!(
        node.windlass(&words("artifact ls 1 --json")).json()["elements"][0]["left_out"],
        why
    );
}

#[test]
fn what_an_upload_leaves_out_is_said() {
    let node = Home::new().up();
    project(&node);
    let run = words("run --upload project -- true");
    let shown = node.windlass(&run).to_string();
    assert!(shown.contains("the upload of `project` leaves out 1 file, 0 B: `big.log`"), "{shown}");
    let both = node.windlass(&words("run --upload project --upload project/big.log -- true"));
    assert!(!both.to_string().contains("leaves out"), "{both}");
    write(&node, "project/.windlassignore", "*\n");
    assert!(node.windlass(&run).to_string().contains("leaves out 6 files"));
}

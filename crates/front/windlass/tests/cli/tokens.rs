//! API tokens: roles, expiry, and that tokens are not stored in plain text.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::node::{CommandOutput, Home, Node, unique_addr};

/// Creates a token named after its role. Its tasks run as the node's user unless `more` names one.
fn token(node: &Node, role: &str, more: &[&str]) -> String {
    let mut args = [&["token", "create", role, "--role", role][..], more].concat();
    if role != "viewer" && !more.contains(&"--run-as") {
        args.push("--run-as=@node");
    }
    let shown = node.windlass(&args);
    assert!(shown.0.status.success(), "{shown}");
    shown.stdout().trim().to_owned()
}

/// Runs a command with a token.
fn with(node: &Node, token: &str, args: &[&str]) -> CommandOutput {
    CommandOutput(node.command(args).env("WINDLASS_TOKEN", token).output().unwrap())
}

fn may(node: &Node, token: &str, args: &[&str]) -> String {
    let shown = with(node, token, args);
    assert!(shown.0.status.success(), "{args:?}: {shown}");
    shown.stdout()
}

fn may_not(node: &Node, token: &str, args: &[&str], why: &str) {
    let shown = with(node, token, args);
    assert!(!shown.0.status.success() && shown.to_string().contains(why), "{args:?}: {shown}");
}

#[test]
fn each_role_has_exactly_its_permissions() {
    let node = Home::new().up();
    let [viewer, submitter, operator, admin] =
        ["viewer", "submitter", "operator", "admin"].map(|role| token(&node, role, &[]));
    let run = ["run", "-d", "--", "sleep", "1000"];
    assert!(node.windlass(&run).0.status.success());

    for read in [&["ps"][..], &["status", "1"], &["node"], &["logs", "1"]] {
        may(&node, &viewer, read);
    }
    may_not(&node, &viewer, &run, "the role submitter is required");
    may_not(&node, &viewer, &["cancel", "1"], "the role submitter is required");

    assert_eq!(may(&node, &submitter, &run), "2\n");
    let status = may(&node, &viewer, &["status", "--json", "2"]);
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    // The owner of a run is determined by the token, not by the calling user.
    assert_eq!(
        (&status["job"]["owner"], &status["job"]["actor"]),
        (&"submitter".into(), &"token:submitter".into())
    );
    may_not(&node, &submitter, &["cancel", "1"], "the role operator is required");
    may_not(&node, &submitter, &["cancel", "2", "1"], "the role operator is required");
    may_not(&node, &submitter, &["purge", "--all", "-y"], "the role operator is required");
    may_not(&node, &submitter, &["down"], "the role operator is required");
    for verb in ["drain", "resume", "rm"] {
        may_not(&node, &submitter, &["node", verb, "alpha"], "the role operator is required");
    }
    let force = ["node", "rm", "alpha", "--force", "-y"];
    may_not(&node, &operator, &force, "the role admin is required");
    may_not(&node, &admin, &force, "it is connected");
    may(&node, &operator, &["node", "drain", "alpha", "--no-deadline", "-d"]);
    may(&node, &operator, &["node", "resume", "alpha"]);
    may(&node, &submitter, &["cancel", "2"]);
    node.windlass(&["wait", "2"]);
    may(&node, &submitter, &["rerun", "2"]);

    may(&node, &operator, &["cancel", "1", "3"]);
    node.windlass(&["wait", "1", "3"]);
    may_not(&node, &submitter, &["rerun", "1"], "the role operator is required");
    may(&node, &operator, &["purge", "--all", "-y"]);
    may_not(&node, &operator, &["token", "ls"], "the role admin is required");
    may_not(
        &node,
        &operator,
        &["token", "create", "x", "--role", "admin", "--run-as=@node"],
        "the role admin is required",
    );

    may(&node, &admin, &["token", "create", "x", "--role", "viewer"]);
    let listed = may(&node, &admin, &["token", "ls", "--json"]);
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["tokens"].as_array().unwrap().len(), 5);
    assert_eq!(listed["tokens"][4]["created_by"], "token:admin");
    may_not(&node, &admin, &["token", "create", "x", "--role", "viewer"], "a token named `x`");
    may(&node, &operator, &["down"]);
}

#[test]
fn jobs_only_run_as_users_of_the_token() {
    testkit::needs::root();
    let node = Home::new().up();
    let plain = token(&node, "submitter", &[]);
    let listed = token(&node, "operator", &["--run-as", "nobody"]);
    let id = ["--cwd", "/", "--", "id", "-un"];
    let run = |user: &[&'static str]| [&["run"][..], user, &id].concat();
    may_not(&node, &plain, &run(&["--run-as", "nobody"]), "may not let jobs run as `nobody`");
    assert_eq!(may(&node, &listed, &run(&["--run-as", "nobody"])), "nobody\n");
    assert_eq!(may(&node, &listed, &run(&[])), "nobody\n");
    may_not(&node, &listed, &run(&["--run-as", "root"]), "it may as nobody");
    // They may change runs of the node's own user, but not repeat them.
    assert!(node.windlass(&run(&[])).0.status.success());
    may_not(&node, &listed, &["rerun", "3"], "which the token `operator` does not allow");
}

#[test]
fn a_token_gets_the_nodes_user_only_if_that_is_named() {
    let node = Home::new().up();
    let create = |name, more: &[&str]| {
        let args = ["token", "create", name, "--role", "submitter", "--json"];
        let mut command = node.command(&[&args, more].concat());
        command.env("WINDLASS_CONFIG", "settings.yaml");
        CommandOutput(command.output().unwrap())
    };
    let settings = node.home().path().join("settings.yaml");
    std::fs::write(&settings, "").unwrap();
    let plain = create("plain", &[]);
    assert!(!plain.0.status.success() && plain.to_string().contains("--run-as nobody"), "{plain}");
    let named = create("named", &["--run-as", "@node"]);
    assert!(named.to_string().contains("warning: anyone who has this token"), "{named}");
    assert!(named.json()["warning"].is_string(), "{named}");
    let quiet = create("bob", &["--run-as", "nobody"]);
    assert!(quiet.0.stderr.is_empty() && quiet.json().get("warning").is_none(), "{quiet}");
    // The configuration installed by the package: a default user for new tokens.
    std::fs::write(&settings, "token:\n  create:\n    run-as: [nobody]\n").unwrap();
    let set = create("set", &[]);
    assert!(set.0.stderr.is_empty(), "{set}");
    assert_eq!(set.json()["token"]["run_as"], serde_json::json!(["nobody"]));
    let created = create("said", &["--run-as", "daemon"]).json();
    assert_eq!(created["token"]["run_as"], serde_json::json!(["daemon"]));
    let tokens = node.windlass(&["token", "ls", "--json"]).json();
    let of_named = tokens["tokens"].as_array().unwrap().iter().find(|one| one["name"] == "named");
    assert_eq!(of_named.unwrap()["run_as"], serde_json::json!(["@node"]));

    let found = node.windlass(&["doctor"]).stdout();
    assert!(found.contains("token named reaches more") && !found.contains("token bob"), "{found}");
    let viewer = token(&node, "viewer", &[]);
    assert!(!with(&node, &viewer, &["doctor"]).stdout().contains("token named"));
}

#[test]
fn revoking_a_token_also_ends_its_streams() {
    let node = Home::new().up();
    let viewer = token(&node, "viewer", &[]);
    let submit = ["run", "-d", "--", "sh", "-c", "echo begun; sleep 1000"];
    assert!(node.windlass(&submit).0.status.success());
    let mut follow = node.command(&["logs", "-f", "1"]);
    follow.env("WINDLASS_TOKEN", &viewer).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut follow = follow.spawn().unwrap();
    let mut begun = [0; 6];
    std::io::Read::read_exact(follow.stdout.as_mut().unwrap(), &mut begun).unwrap();

    let shown = node.windlass(&["token", "revoke", "viewer", "--reason", "it leaked"]);
    assert!(shown.stdout().contains("is revoked"), "{shown}");
    may_not(&node, &viewer, &["ps"], "does not accept the token");
    let deadline = Instant::now() + Duration::from_secs(30);
    while follow.try_wait().unwrap().is_none() {
        assert!(Instant::now() < deadline, "the stream continues");
        assert!(!with(&node, &viewer, &["ps"]).0.status.success());
    }
    assert!(!follow.wait().unwrap().success());
    let gone = node.windlass(&["token", "revoke", "viewer"]);
    assert!(gone.to_string().contains("there is no token `viewer`"), "{gone}");
}

#[test]
fn tokens_survive_a_crash_and_expire_on_an_idle_node() {
    let addr = unique_addr();
    let node = Home::new().up_at(addr);
    let asked = Instant::now();
    let [viewer, brief] = [("viewer", &[][..]), ("submitter", &["--expires", "3s"])]
        .map(|(role, more)| token(&node, role, more));
    let accepted = with(&node, &brief, &["ps"]);
    let has_expired = asked.elapsed() >= Duration::from_secs(2);
    assert!(accepted.0.status.success() || has_expired, "{accepted}");
    let addr = node.api().parse().unwrap();
    let node = node.crash().up_at(addr);
    may(&node, &viewer, &["ps"]);
    testkit::find_within(Duration::from_secs(30), || {
        !with(&node, &brief, &["ps"]).0.status.success()
    });
    may(&node, &viewer, &["ps"]);
    // Only hashes are stored on disk.
    for text in [&viewer, &brief] {
        let secret = text.rsplit('_').next().unwrap();
        assert_eq!(secret.len(), 64);
        assert_eq!(holding(&node.home().path(), secret), Vec::<String>::new());
    }
}

/// The files below `dir` that contain a text. Unoptimized code would search a journal for seconds.
pub(crate) fn holding(dir: &Path, text: &str) -> Vec<String> {
    let mut grep = std::process::Command::new("grep");
    grep.env("LC_ALL", "C").args(["--recursive", "--files-with-matches", "--fixed-strings", "--"]);
    let output = grep.arg(text).arg(dir).output().unwrap();
    // Files may disappear during the search.
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.lines().all(|line| line.ends_with("No such file or directory")), "{errors}");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

//! People: the users of the machine's directory, how they get in, and what they may do.

mod approvals;
mod directory;
mod narrowed;
mod rotation;
mod routes;
mod sign_on;
mod socket;
mod strangers;
mod team;

use testkit::site::Site;
use testkit::{CommandOutput, Home, Node};

use crate::jobs::{done, refused, write};

/// A node that runs as root on a machine with a directory.
fn up(site: &Site) -> Node {
    up_in(Home::new(), site)
}

fn up_in(home: Home, site: &Site) -> Node {
    home.up_by(|command| {
        *command = site.enter(command.args([
            "up",
            "--api=127.0.0.1:0",
            "--name=alpha",
            "--peer=127.0.0.1:0",
            "--cpus=4",
            "--memory=1GiB",
        ]));
        command
    })
}

/// The words of a line without quotes, and then a script if there is one.
fn words<'a>(line: &'a str, script: &'a str) -> Vec<&'a str> {
    let script = ["--cwd=/", "--", "sh", "-c", script].into_iter().filter(|_| !script.is_empty());
    line.split(' ').chain(script).collect()
}

/// What a command of the admin prints. It has to succeed.
#[track_caller]
fn admin(node: &Node, line: &str, script: &str) -> String {
    done(node.windlass(&words(line, script))).trim().to_owned()
}

/// Everything that a command has printed, and its exit code.
fn said(output: CommandOutput) -> String {
    output.to_string()
}

/// Creates a token in a file of its name.
fn token(node: &Node, name: &str, flags: &str) -> String {
    let text = admin(node, &format!("token create {name} {flags}"), "");
    write(node, name, &text);
    text
}

/// A command with the token in this file.
fn with(node: &Node, token: &str, line: &str, script: &str) -> CommandOutput {
    node.windlass(&[&["--token-file", token], &words(line, script)[..]].concat())
}

/// Changes the ticket in a link of `windlass ui` for the token of a browser.
fn log_in(api: &str, link: &str) -> String {
    let (_, login) = crate::dashboard::call(
        api,
        link.split_once("ticket=").unwrap().1,
        "/v1/logins",
        Some("{}"),
    );
    login["token"].as_str().unwrap_or_else(|| panic!("{login}")).to_owned()
}

/// Applies a job with the token in this file.
#[track_caller]
fn apply_with(node: &Node, token: &str, text: &str) -> String {
    write(node, "job.yaml", text);
    let applied = with(node, token, "apply job.yaml", "");
    assert!(applied.0.status.success(), "{applied}");
    said(applied)
}

/// Why the only schedule of a job is paused.
fn pause_of(node: &Node, job: &str) -> Option<String> {
    let schedules = node.windlass(&["schedule", "ls", job, "--json"]).json();
    schedules["schedules"][0]["paused"]["reason"].as_str().map(str::to_owned)
}

/// A job whose schedule has no tick while a test runs.
fn nightly(name: &str) -> String {
    format!(
        "{{name: {name}, schedule: {{at: 2099-01-01 00:00}}, tasks: [{{script: echo $USER, cwd: /}}]}}"
    )
}

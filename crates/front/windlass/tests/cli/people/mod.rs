//! People: the users of the machine's directory, how they get in, and what they may do.

mod directory;

use testkit::site::Site;
use testkit::{CommandOutput, Home, Node};

use crate::jobs::done;

/// A node that runs as root on a machine with a directory.
fn up(site: &Site) -> Node {
    Home::new().up_by(|command| {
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

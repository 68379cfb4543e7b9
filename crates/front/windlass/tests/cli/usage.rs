//! Usage errors and unreachable nodes: messages and exit codes.

use crate::node::{CommandOutput, Filtered, Home, filters};

/// A home without a node, and an address without a listener.
struct NoNode {
    home: Home,
    api: String,
}

impl NoNode {
    fn new() -> NoNode {
        // Bind a port and release it, so that nothing listens there.
        let listener = std::net::TcpListener::bind(crate::node::unique_addr()).unwrap();
        NoNode { home: Home::new(), api: listener.local_addr().unwrap().to_string() }
    }

    fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.home.command(args).env("WINDLASS_NODE", &self.api).output().unwrap())
    }
}

impl Filtered for NoNode {
    fn filters(&self) -> insta::Settings {
        filters(&self.home, &self.api)
    }
}

#[test]
fn without_a_node_there_is_a_hint() {
    let no_node = NoNode::new();
    check!(no_node, ["ps"], @r"
    exit code: 3
    --- stderr ---
    error: no node answers at [API]: connection refused
    hint: start one with `windlass up`, or name another with `--node ADDR`
    ");
    check!(no_node, ["run", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: no node answers at [API]: connection refused
    hint: start one with `windlass up`, or name another with `--node ADDR`
    ");
    check!(no_node, ["run", "-d", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: no node answers at [API]: connection refused
    hint: start one with `windlass up`, or name another with `--node ADDR`
    ");
    check!(no_node, ["wait", "1"], @r"
    exit code: 125
    --- stderr ---
    error: no node answers at [API]: connection refused
    hint: start one with `windlass up`, or name another with `--node ADDR`
    ");
    for verb in [&["status", "1"][..], &["logs", "1"], &["cancel", "1"], &["node", "ls"], &["down"]]
    {
        assert_eq!(no_node.windlass(verb).0.status.code(), Some(3), "{verb:?}");
    }
}

#[test]
fn invalid_arguments_of_run_exit_with_2() {
    let (node, no_node) = (Home::new().up(), NoNode::new());
    check!(node, ["run", "ls"], @r"
    exit code: 2
    --- stderr ---
    error: `ls` is not a registered job
    hint: to run a command, put `--` before it: windlass run -- ls
    ");
    check!(no_node, ["run"], @r"
    exit code: 2
    --- stderr ---
    error: nothing to run
    hint: put a command after `--`: windlass run -- echo hello
    ");
    check!(no_node, ["run", "--array", "5-1", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: invalid value '5-1' for '--array <INDICES>': `5-1` is not an array such as `1-1000`, `1,3,5-7`, `0-98:2` (step) or `1-1000%50` (at most 50 at once)

    For more information, try '--help'.
    ");
    check!(no_node, ["run", "--env", "NOT_SET_HERE", "--env", "A=1", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: `--env NOT_SET_HERE`: this variable is not set
    hint: give its value: `--env NOT_SET_HERE=VALUE`
    ");
    check!(no_node, ["run", "--name", "8x", "--env", "WINDLASS_X=1", "--array", "1-20000000", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: name: `8x` is not a name: the letters a to z and A to Z, digits, `.`, `_` and `-`, at most 200, not `last`, and not like a number
    error: env: `WINDLASS_X`: names that begin with WINDLASS_ are reserved
    error: array: has 20000000 elements; 1 to 10000000 are allowed
    ");
    check!(no_node, ["run", "--timeout", "5", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: invalid value '5' for '--timeout <TIME>': `5` is not a duration with a unit: write `s`, `m`, `h`, `d` or `ms` after the number, as in `90s`

    For more information, try '--help'.
    ");
}

#[test]
fn invalid_arguments_of_other_commands_exit_with_2() {
    let no_node = NoNode::new();
    check!(no_node, ["wait", "8 12"], @r"
    exit code: 2
    --- stderr ---
    error: `8 12` is not a valid id: expected a run number (`812`), a task (`812/crunch`), elements (`812/crunch[3,7-9]`), an attempt (`812#2`), `last`, a job's name, or an element's UUID
    ");
    check!(no_node, ["ps", "-N", "a b"], @r"
    exit code: 2
    --- stderr ---
    error: `a b` is not the address of a node
    hint: write HOST:PORT, such as `127.0.0.1:7400`
    ");
    check!(no_node, ["up", "--api-name", "alpha"], @r"
    exit code: 2
    --- stderr ---
    error: `--api-name` has no effect at 127.0.0.1:7400
    hint: a node issues its own certificate only if other machines can reach it, as with `--api 0.0.0.0:7400`
    ");
    check!(no_node, ["up", "--label", "novalue"], @r"
    exit code: 2
    --- stderr ---
    error: invalid value 'novalue' for '--label <KEY=VALUE>': a label is written KEY=VALUE, the key of letters, digits and `._-/`

    For more information, try '--help'.
    ");
    check!(no_node, ["purge", "last"], @r"
    exit code: 2
    --- stderr ---
    error: `last` is not the number of a run
    hint: `windlass ps --all` shows the numbers, and `--name NAME` selects by name
    ");
    check!(no_node, ["purge", "--older-than", "5", "--dry-run"], @r"
    exit code: 2
    --- stderr ---
    error: invalid value '5' for '--older-than <TIME>': `5` is not a duration with a unit: write `s`, `m`, `h`, `d` or `ms` after the number, as in `90s`

    For more information, try '--help'.
    ");
    for line in [
        &["fly"][..],
        &[],
        &["cancel", "8 12"],
        &["run", "ls", "-l"],
        &["wait"],
        &["logs", "--stdout", "--stderr", "1"],
    ] {
        assert_eq!(no_node.windlass(line).0.status.code(), Some(2), "{line:?}");
    }
}

#[test]
fn the_version_is_printed_to_stdout() {
    let no_node = NoNode::new();
    check!(no_node, ["version"], @r"
    exit code: 0
    --- stdout ---
    client  0.4.0, level [LEVEL]
    --- stderr ---
    windlass: no node answers at [API]: connection refused
    ");
    check!(no_node, ["--version"], @r"
    exit code: 0
    --- stdout ---
    windlass 0.4.0 (debug build)
    ");
}

//! Installs the package in `clients/python` from a wheel, and runs its tests against real nodes.

use std::path::Path;
use std::process::Command;

use testkit::needs::python;

use crate::containers::engine::Engine;
use crate::jobs::{done, refused};
use crate::node::{CommandOutput, Home, Node};

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/python");
const PYTEST: &[&str] =
    &["-m", "pytest", "-p", "no:cacheprovider", "--tb=short", "--basetemp", "tests"];
/// For the tests of other projects, which wait without a timeout.
const END_A_HANG: &[&str] =
    &["-o", "faulthandler_timeout=300", "-o", "faulthandler_exit_on_timeout=true"];

/// Python as the user of `home`, who has installed the package.
pub(crate) fn with_package(home: &Home) -> Command {
    let (dir, program) = (home.path(), python("package"));
    let pip = |args: &[&str]| {
        let mut pip = testkit::command(&program, &dir);
        done(CommandOutput(
            pip.args(["-m", "pip"]).args(args).args(["--no-index", "--no-deps"]).output().unwrap(),
        ));
    };
    if !dir.join("site").exists() {
        pip(&["wheel", "--no-build-isolation", "--wheel-dir", "wheels", PACKAGE]);
        pip(&["install", "--find-links", "wheels", "--target", "site", "windlass-scheduler"]);
    }
    let mut command = testkit::command(&program, &dir);
    command.env("PYTHONPATH", dir.join("site")).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

fn pytest_at(node: &Node) -> Command {
    let mut command = with_package(node.home());
    command.env("WINDLASS_NODE", node.api()).env("BINARY", testkit::binary());
    command.args(PYTEST);
    command
}

fn pytest(file: &str) {
    let node = Home::new().up();
    let mut command = pytest_at(&node);
    if ["test_executor.py", "test_warm.py"].contains(&file) && !rustix::process::geteuid().is_root()
    {
        // A limit of memory takes cgroups.
        command.args(["-k", "not lack_of_memory"]);
        testkit::skip(testkit::needs::ROOT);
    }
    done(CommandOutput(command.arg(Path::new(PACKAGE).join("tests").join(file)).output().unwrap()));
}

#[test]
fn the_client_submits_and_follows_runs() {
    pytest("test_client.py");
}

#[test]
fn the_client_keeps_commands_from_stale_copies() {
    pytest("test_named_files.py");
}

#[test]
fn the_client_lists_runs() {
    pytest("test_listing.py");
}

#[test]
fn uploads_exclude_the_same_files_as_the_command_line() {
    testkit::needs::programs(&["git"]);
    pytest("test_uploads.py");
}

#[test]
fn the_client_keeps_runs_and_reports_removed_results() {
    let node = Home::new().up();
    let mut command = pytest_at(&node);
    command.env("FILES", node.home().path().join("data/files"));
    command.arg(Path::new(PACKAGE).join("tests/test_retention.py"));
    done(CommandOutput(command.output().unwrap()));
}

#[test]
fn the_executor_runs_functions() {
    pytest("test_executor.py");
}

#[test]
fn warm_workers_make_many_calls() {
    pytest("test_warm.py");
}

#[test]
fn both_kinds_of_executor_do_what_people_expect() {
    pytest("test_both_kinds.py");
}

#[test]
fn a_map_or_search_uses_one_version_of_the_files() {
    pytest("test_edits.py");
}

#[test]
fn a_trial_of_optuna_never_loses_its_suggestions() {
    pytest("test_optuna.py");
}

#[test]
fn the_parts_of_the_package_work_alone() {
    let home = Home::new();
    let files = ["test_parts.py", "test_overload.py"].map(|file| format!("{PACKAGE}/tests/{file}"));
    let mut command = testkit::command(&python("package"), &home.path());
    command.env("PYTHONPATH", format!("{PACKAGE}/src")).env("PYTHONDONTWRITEBYTECODE", "1");
    command.args(PYTEST).args(files);
    done(CommandOutput(command.output().unwrap()));
}

#[test]
fn suite_of_cpython_passes_except_for_the_documented_differences() {
    let cpython = testkit::needs::fetched("cpython");
    let node = Home::new().up();
    let mut command = pytest_at(&node);
    command.env("CPYTHON", cpython).args(END_A_HANG);
    command.arg(format!("{PACKAGE}/tests/suite_of_cpython.py"));
    done(CommandOutput(command.output().unwrap()));
}

#[test]
fn suite_of_joblib_passes_except_for_the_documented_differences() {
    let node = Home::new().up();
    let mut command = pytest_at(&node);
    command.env("PYTHONPATH", format!("{PACKAGE}/src:{PACKAGE}/tests")).args(END_A_HANG);
    command.args(["-p", "suite_of_joblib", "--pyargs", "joblib.test.test_parallel"]);
    done(CommandOutput(command.output().unwrap()));
}

#[test]
fn the_examples_of_the_guide_run() {
    pytest("test_guide.py");
}

#[test]
fn the_executor_runs_the_python_of_an_image() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    let script = Path::new(PACKAGE).join("tests/in_image.py");
    done(CommandOutput(with_package(node.home()).arg(script).arg(node.api()).output().unwrap()));
}

#[test]
fn the_token_is_sent_only_to_a_node_that_proves_who_it_is() {
    let node: Node = Home::new().up_listening_at("0.0.0.0:0", &[]);
    let (address, elsewhere) = (node.api().replace("0.0.0.0", "127.0.0.1"), Home::new());
    let call = |home: &Home, arguments: &str| {
        let script = format!(
            "import windlass; print(windlass.Client({arguments}).submit(['true']).wait().state)"
        );
        CommandOutput(with_package(home).args(["-c", &script]).output().unwrap())
    };
    assert_eq!(done(call(node.home(), &format!("'{address}'"))), "succeeded\n");
    let remote = format!("'https://{address}', token='{}'", node.token().trim());
    refused(call(&elsewhere, &remote), "cannot trust the node");
    let authority = node.windlass(&["cluster", "ca"]).0.stdout;
    std::fs::write(elsewhere.path().join("ca.crt"), &authority).unwrap();
    assert_eq!(done(call(&elsewhere, &format!("{remote}, ca='ca.crt'"))), "succeeded\n");
    let published = format!("state/windlass/nodes/{}.crt", address.replace(':', "_"));
    std::fs::write(node.home().path().join(published), authority).unwrap();
    refused(call(node.home(), &format!("'{address}'")), "not the one that the node has published");
}

//! Every route and call by every kind of caller: who gets through, and that nobody who is narrowed gets a marker that
//! is in all of another owner's work.

mod call;
mod table;

use std::collections::BTreeSet;
use std::path::Path;

use testkit::{find, until};

use super::*;
use crate::jobs::read;
use call::Answer;
use table::{GRPC, REST, Who};

/// The kinds of callers. The last four are narrowed. The task is one of `own`, and the person a Unix user in a browser.
const CALLERS: [&str; 7] = ["viewer", "submitter", "operator", "own", "job", "task", "person"];
const NARROWED_FROM: usize = 3;
const RUNS: [&str; 7] = ["1", "2", "3", "4", "5", "6", "7"];

const WORK: &str = r#"
name: work
description: MARKER
labels: {team: MARKER, title: MARKER}
params: {word: {default: MARKER}}
schedule: {at: 2099-01-01 00:00, params: {word: MARKER}, on: {failed: "http://127.0.0.1:1/MARKER"}}
on: {failed: "http://127.0.0.1:1/MARKER"}
files: [MARKER.txt]
tasks:
  - name: main
    each: [MARKER, MARKER2]
    env: {WORD: "${params.word}"}
    script: echo MARKER | tee "$WINDLASS_RESULT"; exit 1
    artifacts: [MARKER.txt, MARKER.missing]
"#;

/// A node on which `bob` has runs in every state, and the hashes of his files.
fn with_work_of_bob() -> (Node, Vec<String>) {
    let node = Home::new().up();
    let bob = |line: &str, script| drop(with(&node, "bob", line, script));
    token(&node, "bob", "--role submitter --run-as @node");
    write(&node, "MARKER.txt", "MARKER");
    write(&node, "job.yaml", WORK);
    done(with(&node, "bob", "apply job.yaml --reason MARKER", ""));
    done(with(&node, "bob", "secret set key --file MARKER.txt", ""));
    bob("run work", "");
    bob("run --name lost -- /MARKER", "");
    bob("run -d --title MARKER --env A=MARKER --cpus 0.1", "echo MARKER; sleep 600");
    write(
        &node,
        "ask.yaml",
        "tasks: [{name: main, approval: MARKER}, {name: next, script: MARKER, needs: [main]}]",
    );
    bob("run -d --file ask.yaml", "");
    bob("run -d --hold --each-line MARKER.txt", "MARKER");
    bob("hold 5 --reason MARKER", "");
    bob("run -d --hold", "MARKER");
    bob("cancel 6 --reason MARKER", "");
    done(node.windlass(&["slurm", "link", "bin"]));
    let mut sbatch = testkit::command(&node.home().path().join("bin/sbatch"), &node.home().path());
    sbatch.env("WINDLASS_NODE", node.api()).env("WINDLASS_TOKEN", read(&node, "bob"));
    done(CommandOutput(
        sbatch
            .args(["-JMARKER", "--comment=MARKER", "-AMARKER", "-H", "--wrap=MARKER"])
            .output()
            .unwrap(),
    ));
    bob("schedule pause work --reason MARKER", "");
    until("all of them are there", || admin(&node, "logs 3", "") == "MARKER");
    let shown = admin(&node, "status 1 --json", "") + &admin(&node, "artifact ls 1 --json", "");
    let hashes = shown.split('"').filter(|word| word.len() == 64 && hex::decode(word).is_ok());
    let hashes = Vec::from_iter(hashes.map(str::to_owned));
    assert!(hashes.len() > 1 && admin(&node, "status 7", "").contains("MARKER"), "{shown}");
    (node, hashes)
}

fn tokens(node: &Node) -> [String; 7] {
    apply_with(node, "data/token", &nightly("restart"));
    let flags = [
        "viewer",
        "submitter --run-as @node --details all",
        "operator --run-as @node",
        "submitter --run-as @node",
        "submitter --job restart",
    ];
    for (name, flags) in CALLERS.iter().zip(flags) {
        token(node, name, &format!("--role {flags}"));
    }
    let script = format!("echo $WINDLASS_TOKEN > {}/task; sleep 600", node.home().path().display());
    done(with(node, "own", "run -d --cpus 0.1 --children", &script));
    find(|| read(node, "task").ends_with('\n'));
    admin(node, &format!("access allow user:{} --role submitter", users::User::own().name), "");
    let link = done(CommandOutput(
        node.command(&["ui"]).env("XDG_STATE_HOME", "/nowhere").output().unwrap(),
    ));
    write(node, "person", &log_in(node.api(), &link));
    CALLERS.map(|name| read(node, name).trim().to_owned())
}

#[test]
fn each_caller_gets_what_the_table_says_and_no_marker() {
    let (node, hashes) = with_work_of_bob();
    let (tokens, runtime) = (tokens(&node), tokio::runtime::Runtime::new().unwrap());
    let mut secrets = vec![b"MARKER".to_vec()];
    secrets.extend(
        hashes.iter().flat_map(|hash| [hash.clone().into_bytes(), hex::decode(hash).unwrap()]),
    );
    let has_secret = |answer: &Answer| {
        secrets.iter().any(|it| answer.bytes.windows(it.len()).any(|part| part == *it))
    };
    let (mut faults, mut with_marker) = (Vec::new(), BTreeSet::new());
    let mut check = |(name, more, who): (&'static str, &str, Who),
                     call: &dyn Fn(&str, &str, &str) -> Answer| {
        let runs = if [name, more].concat().contains("{id}") { &RUNS[..] } else { &RUNS[..1] };
        for run in runs {
            let (filled, more) = (fill(name, run), more.replace("{id}", run));
            faults.extend(
                (call("none", &filled, &more).is_unknown == (who == table::ANYBODY))
                    .then(|| format!("{filled}: without a token")),
            );
            for (at, expected) in who.chars().enumerate().filter(|(_, expected)| *expected != '?') {
                let answer = call(&tokens[at], &filled, &more);
                // What is found by the marker gives it away too.
                let is_found =
                    more.contains("MARKER") && testkit::text(&answer.bytes).contains("\"run\":");
                let has_marker = has_secret(&answer) || is_found;
                with_marker.extend((at == 0 && has_marker).then_some(name));
                if answer.is_unknown
                    || answer.is_forbidden != (expected == '-')
                    || (at >= NARROWED_FROM && has_marker)
                {
                    faults.push(format!(
                        "{filled} {more} by {}: {:.600}",
                        CALLERS[at],
                        testkit::text(&answer.bytes)
                    ));
                }
            }
        }
    };
    for row in REST {
        check(*row, &|token, route, more| call::rest(node.api(), token, route, more));
    }
    for row in GRPC {
        check(*row, &|token, name, more| {
            runtime.block_on(call::grpc(node.api(), token, name, more))
        });
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(
        with_marker.len() >= 35,
        "the marker is in too few answers for a viewer: {with_marker:#?}"
    );
}

#[test]
fn the_end_of_a_page_confirms_no_guess_of_a_label() {
    let node = Home::new().up();
    let [bob, ann] =
        ["bob", "ann"].map(|name| token(&node, name, "--role submitter --run-as @node"));
    for _ in 0..2 {
        done(with(&node, "bob", "run -d --hold --label team=right", "true"));
    }

    let page = |token: &str, query: String| {
        testkit::text(&call::rest(node.api(), token, "GET /v1/runs", &query).bytes)
    };
    for owner in ["", "&owner=bob"] {
        let guess = |token, value| page(token, format!("limit=1&label=team={value}{owner}"));
        assert_eq!(guess(&ann, "right"), guess(&ann, "wrong"));
        assert_ne!(guess(&bob, "right"), guess(&bob, "wrong"));
    }
}

fn fill(route: &str, run: &str) -> String {
    let names = [
        ("{id}", run),
        ("{task}", "main"),
        ("{index}", "0"),
        ("{job}", "work"),
        ("{schedule}", "work"),
    ];
    let names = names.into_iter().chain([("{secret}", "key"), ("{node}", "alpha"), ("{gpu}", "0")]);
    names
        .fold(route.to_owned(), |route, (name, value)| route.replace(name, value))
        .replace(['{', '}'], "")
}

#[test]
fn each_route_and_call_has_a_row() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = |path: &Path| std::fs::read_to_string(crates.join(path)).unwrap();
    let mut all = BTreeSet::new();
    for (path, item) in api::openapi().paths.paths {
        all.extend(
            item.get
                .map(|_| format!("GET {path}"))
                .into_iter()
                .chain(item.post.map(|_| format!("POST {path}"))),
        );
    }
    // The routes outside of `/v1` are in no description.
    for file in ["rest/routes.rs", "rest/scripts/mod.rs", "server/scrape.rs"] {
        for line in text(&Path::new("front/api/src").join(file)).lines() {
            let Some(path) =
                line.split('"').nth(1).filter(|it| it.starts_with('/') && !it.starts_with("/v1"))
            else {
                continue;
            };
            let methods = [("get(", "GET"), ("post(", "POST")]
                .into_iter()
                .filter(|(call, _)| line.contains(call));
            all.extend(methods.map(|(_, method)| format!("{method} {path}")));
        }
    }
    for file in crates.join("core/proto/proto/windlass/v1").read_dir().unwrap() {
        let mut service = String::new();
        for line in text(&file.unwrap().path()).lines() {
            match line.trim().split([' ', '(']).collect::<Vec<_>>()[..] {
                ["service", name, ..] => service = name.to_owned(),
                ["rpc", name, ..] => _ = all.insert(format!("{service}/{name}")),
                _ => {}
            }
        }
    }
    let rows = REST.iter().chain(GRPC).map(|(name, ..)| name.split('?').next().unwrap().to_owned());
    let wrong: Vec<_> = all.symmetric_difference(&rows.collect()).cloned().collect();
    assert!(wrong.is_empty(), "without a row, or without a route: {wrong:#?}");
}

//! `windlass tasks`: elements across runs, by state and node.

use serde_json::Value;

use crate::jobs::{done, refused};
use crate::node::{Home, Node, join, until};
use crate::rest::client::Call;

fn ids(page: &Value) -> Vec<&str> {
    page["elements"].as_array().unwrap().iter().map(|one| one["id"].as_str().unwrap()).collect()
}

/// The ids that these flags list, in pages of two.
fn listed(node: &Node, flags: &str) -> String {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    loop {
        let line = format!("tasks --json -n 2 {flags} {cursor}");
        let page = node.windlass(&line.split_whitespace().collect::<Vec<_>>()).json();
        all.extend(ids(&page).iter().map(|id| id.replace("/main", "")));
        let Some(next) = page["next_cursor"].as_str() else { return all.join(" ") };
        cursor = format!("--cursor {next}");
    }
}

#[test]
fn elements_are_listed_by_state_and_node_in_pages() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let run = |line: &str| node.windlass(&line.split(' ').collect::<Vec<_>>());
    assert!(run("tasks").to_string().contains("nothing is queued or running"));
    done(run("run --array 1-2 -- true"));
    run("run -- false");
    done(run("run -d --array 1-5%3 -- sleep 600"));
    until(|| listed(&node, "--state running") == "3[1] 3[2] 3[3]");
    let _beta = join(&node, "true", "worker", &["--label", "far=yes"]);
    done(run("run -d --constraint far=yes -- sleep 600"));
    until(|| listed(&node, "--state running --on beta") == "4");

    for (flags, expected) in [
        ("", "4 3[1] 3[2] 3[3] 3[4] 3[5]"),
        ("--all", "4 3[1] 3[2] 3[3] 3[4] 3[5] 2 1[1] 1[2]"),
        ("--state queued,failed", "3[4] 3[5] 2"),
        ("--on alpha", "3[1] 3[2] 3[3]"),
        ("--on alpha --all", "3[1] 3[2] 3[3] 2 1[1] 1[2]"),
        ("--on beta --state failed,queued", ""),
    ] {
        assert_eq!(listed(&node, flags), expected, "{flags}");
    }
    let table = done(run("tasks --state failed"));
    assert!(
        table.contains("2/main   failed  alpha") && table.ends_with("exit code 1\n"),
        "{table}"
    );
    refused(run("tasks --on gamma"), "there is no node `gamma`");
    refused(run("tasks --cursor 3.x"), "is not the cursor of a page");

    let page = Call::get(&node, "/v1/elements?node=alpha&state=running&limit=2").answer();
    assert!(page.header("link").contains("cursor=3.0.1"));
    assert_eq!(ids(&page.with(200)), ["3/main[1]", "3/main[2]"]);
}

//! Storage that owners share.

use super::*;
use crate::jobs::{refused, write};
use crate::node::Home;

#[test]
fn one_upload_does_not_fail_the_artifacts_of_others_and_usage_shows_both() {
    let node = Home::new().up_with(&["--files-disk", "1MiB"]);
    let [ann, bob] = ["ann", "bob"].map(|name| Owner::new(&node, name));
    write(&node, "large", &"x".repeat(900 << 10));
    write(&node, "more", &"y".repeat(200 << 10));
    done(bob.line("run --upload large -- true"));
    let script = "seq 50000 | tee out";
    done(ann.windlass(&["run", "--get", "out", "--", "sh", "-c", script]));
    refused(bob.line("run --upload more -- true"), "of which `bob` may use");

    until(|| {
        let rows = line(&node, "usage --json").json()["storage"].clone();
        let is_counted = rows[0]["owner"] == "bob"
            && rows[0]["files_bytes"].as_u64() >= Some(900 << 10)
            && rows[1]["owner"] == "ann"
            && rows[1]["files_bytes"].as_u64() >= Some(280_000)
            && rows[1]["output_bytes"].as_u64() >= Some(280_000);
        is_counted.then_some(()).ok_or(rows.to_string())
    });

    let token = done(line(&node, "token create cy --role submitter --run-as @node --details own"));
    let cy = Owner { node: &node, token: token.trim().to_owned() };
    assert_eq!(cy.line("usage --json").json()["storage"], serde_json::json!([]));
}

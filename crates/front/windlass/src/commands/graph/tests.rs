//! The three drawings of a graph.

use proto::api::{self, GetGraphResponse, GraphOfRun, RunSummary, StateCount, TaskStatus};
use proto::job::TaskGraph;

use super::*;

fn task(name: &str, needs: &[&str], counts: &[(&str, u64)]) -> api::GraphTask {
    let count = |(state, count): &(&str, u64)| StateCount { state: (*state).into(), count: *count };
    let status = TaskStatus {
        name: name.into(),
        elements: counts.iter().map(|(_, count)| count).sum(),
        counts: counts.iter().map(count).collect(),
    };
    let needs = needs.iter().map(|name| (*name).to_owned()).collect();
    let graph = Some(TaskGraph { needs, ..Default::default() });
    api::GraphTask {
        status: Some(status),
        state: counts[0].0.into(),
        graph,
        awaits_approval: false,
    }
}

fn run(run: u64, name: &str, tasks: Vec<api::GraphTask>) -> GraphOfRun {
    let run = RunSummary { run, name: name.into(), state: "running".into(), ..Default::default() };
    GraphOfRun { run: Some(run), tasks, ..Default::default() }
}

/// A diamond whose join comes first in the job, and a child with a name that looks like markup.
fn example() -> Graph {
    let tasks = vec![
        task("report", &["crunch", "fetch"], &[("waiting", 1)]),
        task("fetch", &[], &[("succeeded", 1)]),
        task("crunch", &["fetch"], &[("running", 4), ("succeeded", 496)]),
        task("lint", &["fetch"], &[("failed", 1)]),
    ];
    let name = "a\"] <b> \\";
    let child = api::Child {
        run: 8,
        name: name.into(),
        state: "running".into(),
        task: "crunch".into(),
        index: 3,
    };
    let parent = GraphOfRun { children: vec![child], ..run(7, "nightly", tasks) };
    let child = run(8, name, vec![task("main", &[], &[("running", 1)])]);
    Graph::from(&GetGraphResponse { runs: vec![parent, child] })
}

#[test]
fn a_task_stands_below_its_last_parent() {
    insta::assert_snapshot!(tree::text(&example()), @r#"
    run 7 (nightly)             running
    └─ fetch                    succeeded
       ├─ crunch ×500           running    4 running, 496 succeeded
       │  ├─ report             waiting    also needs fetch
       │  └─ run 8 (a"] <b> \)  running
       └─ lint                  failed
    "#);
}

#[test]
fn a_long_chain_stays_on_the_screen() {
    let link = |at: usize| task(&format!("t{at}"), &[&format!("t{}", at - 1)], &[("waiting", 1)]);
    let mut tasks = vec![task("t0", &[], &[("running", 1)])];
    tasks.extend((1..20_000).map(link));
    let text = tree::text(&Graph::from(&GetGraphResponse { runs: vec![run(1, "", tasks)] }));
    assert_eq!(text.lines().count(), 20_001);
    assert!(text.lines().all(|line| line.chars().count() <= 80));
}

#[test]
fn names_stay_text_in_mermaid() {
    insta::assert_snapshot!(diagram::mermaid(&example()), @r#"
    flowchart TD
      subgraph r0 ["run 7 (nightly)"]
        t0["report<br>waiting"]
        t1["fetch<br>succeeded"]:::good
        t2["crunch ×500<br>running"]:::busy
        t3["lint<br>failed"]:::bad
      end
      subgraph r1 ["run 8 (a#34;#93; #60;b#62; #92;)"]
        t4["main<br>running"]:::busy
      end
      t2 --> t0
      t1 --> t0
      t1 --> t2
      t1 --> t3
      t2 -.-> t4
      classDef good fill:#c8e6c9,color:#000
      classDef bad fill:#ffcdd2,color:#000
      classDef busy fill:#b3e5fc,color:#000
      classDef warning fill:#ffe082,color:#000
    "#);
}

#[test]
fn names_stay_text_in_dot() {
    insta::assert_snapshot!(diagram::dot(&example()), @r##"
    digraph {
      node [shape=box, style=filled]
      subgraph cluster_0 {
        label="run 7 (nightly)"
        t0 [label="report\nwaiting", fillcolor="white"]
        t1 [label="fetch\nsucceeded", fillcolor="#c8e6c9"]
        t2 [label="crunch ×500\nrunning", fillcolor="#b3e5fc"]
        t3 [label="lint\nfailed", fillcolor="#ffcdd2"]
      }
      subgraph cluster_1 {
        label="run 8 (a\"] <b> \\)"
        t4 [label="main\nrunning", fillcolor="#b3e5fc"]
      }
      t2 -> t0
      t1 -> t0
      t1 -> t2
      t1 -> t3
      t2 -> t4 [style=dashed]
    }
    "##);
}

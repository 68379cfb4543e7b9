//! Graphs, arrays with a lock and gangs, and what their witnesses must have said.

use std::path::Path;

use serde_json::{Value, json};

use crate::client::Call;
use crate::node::Node;
use crate::witness::{Line, task};

/// Each task of the graph with those that it needs. It gets the result of the first.
const GRAPH: [(&str, &[&str]); 4] = [("a", &[]), ("b", &["a"]), ("c", &["a"]), ("d", &["b", "c"])];

/// A kind of job.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// One short task.
    Plain,
    /// Four tasks that need each other's results.
    Graph,
    /// An array whose elements take the same lock.
    Locked,
    /// A gang of two.
    Gang,
}

/// Fails unless all these runs have succeeded and kept their rules, and nothing else has run but ticks.
pub fn check(runs: &[(u64, Kind)], seen: &[Line], nodes: &[impl Node]) {
    let beside = Vec::from_iter(seen.iter().filter(|line| !line.is_alone));
    assert!(beside.is_empty(), "these ran beside what they must not: {beside:#?}");
    let is_known =
        |line: &&Line| line.tick_ms.is_some() || runs.iter().any(|(run, _)| *run == line.run);
    assert_eq!(seen.iter().find(|line| !is_known(line)), None, "nobody has submitted it");
    for (run, kind) in runs {
        for control in nodes.iter().filter(|node| node.is_control()) {
            let shown = Call::get(format!("/v1/runs/{run}")).answered_by(control).json();
            assert_eq!(
                shown["run"]["state"],
                "succeeded",
                "{kind:?} on {}: {shown:#}",
                control.name()
            );
        }
        let lines = Vec::from_iter(seen.iter().filter(|line| line.run == *run));
        kind.check(&lines).unwrap_or_else(|fault| panic!("run {run}: {fault}: {lines:#?}"));
    }
    for kind in [Kind::Graph, Kind::Locked, Kind::Gang] {
        let count = runs.iter().filter(|(_, own)| *own == kind).count();
        println!("{count} runs of the kind {kind:?}");
        assert!(count > 0, "too few runs to prove anything");
    }
}

impl Kind {
    /// The request body for REST. Its tasks write to the witness in `ground`.
    pub fn job(self, ground: &Path) -> Value {
        let main = |seconds, more| vec![task("main", seconds, ground, more)];
        let of_graph = |(name, needs): (&str, &[&str])| {
            let got = needs
                .first()
                .map_or_else(String::new, |first| format!("${{tasks.{first}.result}}"));
            task(name, 0.7, ground, json!({ "needs": needs, "env": { "GOT": got } }))
        };
        let array = json!({ "first": 1, "last": 3, "step": 1 });
        let tasks = match self {
            Kind::Plain => main(0.0, json!({})),
            Kind::Graph => GRAPH.map(of_graph).into(),
            Kind::Locked => {
                main(1.0, json!({ "array": array, "locks": { "db": 1 }, "env": { "LOCK": "db" } }))
            }
            Kind::Gang => main(3.0, json!({ "gang": { "size": 2 } })),
        };
        json!({ "tasks": tasks })
    }

    /// Checks the lines of a run that has succeeded.
    fn check(self, lines: &[&Line]) -> Result<(), String> {
        // The position of the end of the last attempt, and its number.
        let end = |task: &str, index: Option<u32>| {
            let is_own =
                |line: &&Line| line.task == task && index.is_none_or(|index| line.index == index);
            let at = lines.iter().rposition(is_own).filter(|at| !lines[*at].is_start);
            at.map(|at| (at, lines[at].attempt))
                .ok_or(format!("{task} {index:?} did not run to its end"))
        };
        match self {
            Kind::Plain => end("main", None).map(drop),
            Kind::Locked => (1..=3).try_for_each(|index| end("main", Some(index)).map(drop)),
            Kind::Gang => {
                if end("main", Some(0))?.1 == end("main", Some(1))?.1 {
                    Ok(())
                } else {
                    Err("its members have ended in different attempts".to_owned())
                }
            }
            Kind::Graph => GRAPH.into_iter().try_for_each(|(name, needs)| {
                end(name, None)?;
                let ends =
                    needs.iter().map(|need| end(need, None)).collect::<Result<Vec<_>, _>>()?;
                let is_right = |(at, line): (usize, &&Line)| {
                    ends.iter().all(|(end, _)| *end < at)
                        && line.got == ends.first().map(|end| end.1)
                };
                let mut own = lines.iter().enumerate().filter(|(_, line)| line.task == name);
                own.all(is_right)
                    .then_some(())
                    .ok_or(format!("{name} ran too early, or with a wrong result"))
            }),
        }
    }
}

#[test]
fn a_graph_out_of_order_or_with_an_old_result_is_found() {
    let line = |task: &str, got| Line { task: task.into(), attempt: 2, got, ..Line::default() };
    let [a, b, c, d] =
        [line("a", None), line("b", Some(2)), line("c", Some(2)), line("d", Some(2))];
    assert_eq!(Kind::Graph.check(&[&a, &c, &b, &d]), Ok(()));
    assert!(Kind::Graph.check(&[&a, &b, &d, &c]).is_err());
    assert!(Kind::Graph.check(&[&a, &b, &c]).is_err());
    assert!(Kind::Graph.check(&[&a, &line("b", Some(1)), &c, &d]).is_err());
}

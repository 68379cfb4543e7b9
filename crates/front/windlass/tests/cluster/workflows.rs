//! Graphs with the shapes of scientific workflows, made from a seed. Each task checks that its parents
//! have left their marks, and leaves its own.

use std::path::{Path, PathBuf};

pub(crate) struct Workflow {
    /// The text of its job file.
    pub(crate) job: String,
    marks: PathBuf,
    tasks: usize,
}

impl Workflow {
    /// Stages that split, go on side by side, overlap or join, with at least `size` tasks together.
    pub(crate) fn new(mut seed: u64, size: usize, marks: &Path) -> Workflow {
        let mut below = |bound: usize| {
            seed = seed
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) as usize % bound
        };
        let mut parents: Vec<Vec<usize>> = vec![Vec::new(); 1 + below(8)];
        let mut last = 0..parents.len();
        while parents.len() < size {
            let any = |below: &mut dyn FnMut(usize) -> usize| last.start + below(last.len());
            let stage: Vec<Vec<usize>> = match below(4) {
                0 => (0..5 + below(30)).map(|_| vec![any(&mut below)]).collect(),
                1 => last.clone().map(|parent| vec![parent]).collect(),
                2 => last
                    .clone()
                    .map(|parent| vec![parent, any(&mut below), below(last.end)])
                    .collect(),
                _ => vec![last.clone().collect(); 1 + below(3)],
            };
            last = parents.len()..parents.len() + stage.len();
            parents.extend(stage);
        }
        let task = |(at, parents): (usize, &Vec<usize>)| {
            let names: std::collections::BTreeSet<_> =
                parents.iter().map(|of| format!("t{of}")).collect();
            let checks: String = names.iter().map(|name| format!("test -s {name} && ")).collect();
            let script = format!("{checks}echo ran >> t{at}");
            serde_json::json!({ "name": format!("t{at}"), "needs": names, "cwd": marks, "script": script })
        };
        let tasks: Vec<_> = parents.iter().enumerate().rev().map(task).collect();
        std::fs::create_dir(marks).unwrap();
        let job = serde_json::json!({ "tasks": tasks }).to_string();
        Workflow { job, marks: marks.to_owned(), tasks: parents.len() }
    }

    /// Each task has run exactly once.
    pub(crate) fn check_marks(&self) {
        for at in 0..self.tasks {
            let mark = std::fs::read_to_string(self.marks.join(format!("t{at}")));
            assert_eq!(mark.ok().as_deref(), Some("ran\n"), "t{at}");
        }
    }
}

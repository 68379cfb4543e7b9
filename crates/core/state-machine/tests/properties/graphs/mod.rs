//! Random graphs under failures, retries, losses, cancels, snapshots and reruns: after every command the
//! machine agrees with a naive reference about each element.

mod awaited_elements;
mod limits;
mod pending_timeouts;
mod reference;
mod run;
mod submits;

use model::Rule;
use proptest::prelude::*;
use reference::Task;
pub(crate) use run::execute;
use run::{GraphRun, Step};

const TASKS_MAX: usize = 9;
const ARRAY: usize = 3;

/// Tasks with random bits for their parents. The last ones may be `finally`.
fn graph() -> impl Strategy<Value = Vec<Task>> {
    let rarely = || prop::bool::weighted(0.2);
    let rule = prop_oneof![Just(Rule::AllSuccess), prop::sample::select(&Rule::ALL)];
    let task = (any::<[u16; 3]>(), rule, any::<bool>(), [rarely(), rarely(), rarely()], 0..2u32);
    (prop::collection::vec(task, 2..=TASKS_MAX), 0..3usize).prop_map(|(drawn, finally)| {
        let main = drawn.len().saturating_sub(finally).max(1);
        let mut tasks: Vec<Task> = Vec::new();
        for (at, (bits, rule, is_array, flags, retries)) in drawn.into_iter().enumerate() {
            let [allow_failure, needs_approval, has_condition] = flags;
            let is_parent =
                |parent: &usize| (bits[0] & (bits[1] | 1 << at >> 1)) >> parent & 1 == 1;
            let is_paired = |parent: usize| {
                is_array && tasks[parent].elements == ARRAY && bits[2] >> parent & 1 == 1
            };
            let parents = (if at < main { 0 } else { main }..at).filter(is_parent);
            let parents: Vec<_> = parents.map(|parent| (parent, is_paired(parent))).collect();
            let whole = parents.iter().find(|(_, is_element_wise)| !is_element_wise);
            tasks.push(Task {
                rule: if parents.is_empty() { Rule::default() } else { rule },
                only_after: whole.filter(|_| has_condition).map(|(parent, _)| *parent),
                elements: if is_array { ARRAY } else { 1 },
                is_finally: at >= main,
                parents,
                allow_failure,
                needs_approval,
                retries,
            });
        }
        tasks
    })
}

fn step() -> impl Strategy<Value = Step> {
    let task = || 0..TASKS_MAX;
    prop_oneof![
        30 => any::<u8>().prop_map(Step::Place),
        20 => any::<u8>().prop_map(|which| Step::End { which, how: 1 }),
        10 => (any::<u8>(), prop::sample::select(&[3u8, 3, 5, 7, 11][..])).prop_map(|(which, how)| Step::End { which, how }),
        10 => task().prop_map(Step::Approve),
        2 => (task(), 0..ARRAY).prop_map(|(task, at)| Step::CancelElement { task, at }),
        1 => prop::bool::weighted(0.3).prop_map(|force| Step::Cancel { force }),
        2 => Just(Step::LoseSupervisor),
        3 => Just(Step::Snapshot),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, ..ProptestConfig::default() })]

    #[test]
    fn graphs_follow_their_rules(
        tasks in graph(),
        is_reversed in any::<bool>(),
        steps in prop::collection::vec(step(), 0..80),
        rerun_from in 0..TASKS_MAX,
    ) {
        let mut run = GraphRun::submit(tasks, is_reversed);
        for step in &steps {
            run.step(*step);
        }
        run.finish();
        run.rerun_from(rerun_from);
        steps.iter().rev().for_each(|step| run.step(*step));
        run.finish();
    }
}

//! Tasks whose list the leader has yet to get.

use model::{Items, ItemsKind, JobSpec, TaskSpec};
use proto::record::{SubmitJob, command::Kind};
use reactor::placement::plan;

use super::support::{NOW_MS, Task, apply, cluster, input, placed, submit};

#[test]
fn only_the_task_with_an_awaited_list_is_left_out() {
    let mut state = cluster(&[(4000, 0)]);
    let mut task = TaskSpec::new(vec!["cat".into()]);
    task.process.stdin = Some([7; 32]);
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(&mut state, NOW_MS, Kind::SubmitJob(SubmitJob { job, ..Default::default() }));
    let (reads, other) = (state.last_run(), submit(&mut state, NOW_MS, &Task::of(1, 1000, "pack")));
    for (blob_sha256, runs) in [([7; 32], vec![other]), ([8; 32], vec![reads, other])] {
        let mut input = input(1, 0);
        input.awaited_lists.insert(Items { blob_sha256, kind: ItemsKind::File });
        let placed = placed(&plan(&state, &input), false);
        assert_eq!(placed.keys().map(|(run, _)| *run).collect::<Vec<_>>(), runs);
    }
}

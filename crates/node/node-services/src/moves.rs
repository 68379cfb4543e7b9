//! Moving elements to another node by way of a checkpoint.
//!
//! A move that would stop a task for nothing is refused before the task is asked.

use model::{Cause, Hinted, NodeId, RangeSet, Refused, TaskPosition};
use node_cluster::commit::{check_lengths, unexpected};
use proto::api::MoveElementsResponse;
use proto::record::{MoveElements, command::Kind};
use query::View;
use state_machine::{Answer, Demand, Misfit, Room, Run};

use crate::run_control::RunControl;

/// The ordinals of each task that has any.
type Elements = Vec<(TaskPosition, RangeSet)>;

impl RunControl<'_> {
    /// Moves the placed elements that `id` refers to: to the node with this name or id, or to any.
    pub async fn move_elements(
        &self,
        id: &str,
        to: Option<&str>,
        because: Cause,
    ) -> Result<MoveElementsResponse, Refused> {
        check_lengths(&because)?;
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        if let Some(number) = resolved.attempt {
            return Err(Refused::invalid(format!(
                "cannot move a single attempt: leave out `#{number}` to move its element"
            )));
        }
        let run =
            view.state.run(resolved.run).ok_or_else(|| Refused::has_ended(resolved.run, "move"))?;

        let to = match to {
            Some(name) => Some(crate::nodes::find(query::nodes(&view), name)?.node_id()),
            None => None,
        };
        let (placed, elements) = movable(&run, &resolved.tasks, to)?;
        if run.held.is_some() {
            let run = resolved.run;
            return Err(Refused::Conflict(Hinted::new(
                format!("run {run} is held, so it would not start again"),
                format!("`windlass release {run}` lets it continue"),
            )));
        }
        if let Some(node) = to {
            check_room(&view, node, &run, &elements)?;
        }

        let mut moving = 0;
        for (task, ordinals) in elements {
            let command = MoveElements {
                run: resolved.run.0,
                task,
                ordinals: proto::ranges(&ordinals),
                node_id: to.map(|node| node.to_bytes()).unwrap_or_default(),
                because: Some(because.clone().into()),
                from: self.committer.source(),
            };
            match self.commit_for_run(resolved.run, "move", Kind::MoveElements(command)).await? {
                Answer::Reached { count } => moving += count,
                other => return Err(unexpected(other)),
            }
        }
        Ok(MoveElementsResponse {
            run: resolved.run.0,
            moving,
            staying: placed - moving,
            other_owners: Vec::new(),
        })
    }
}

/// How many of the selected elements are placed, and those that can move.
pub(crate) fn movable(
    run: &Run,
    selected: &Elements,
    to: Option<NodeId>,
) -> Result<(u64, Elements), Refused> {
    let has_checkpoints = |task: TaskPosition| run.spec.tasks[task as usize].checkpoint.is_some();
    if !selected.iter().any(|(task, _)| has_checkpoints(*task)) {
        let why = Hinted::new(
            "it has no checkpoints, so it would start from the beginning",
            "submit it with `--checkpoint`; see `windlass help checkpoints`",
        );
        return Err(Refused::conflict(why));
    }

    let mut placed = 0;
    let mut is_there = false;
    let mut elements = Elements::new();
    for (task, ordinals) in selected {
        let mut moving = RangeSet::new();
        for (ordinal, live) in
            ordinals.ranges().flat_map(|range| run.tasks[*task as usize].live.range(range))
        {
            placed += 1;
            is_there |= has_checkpoints(*task) && Some(live.node) == to;
            if has_checkpoints(*task) && live.may_move(to) {
                moving.insert(*ordinal);
            }
        }
        if !moving.is_empty() {
            elements.push((*task, moving));
        }
    }
    if !elements.is_empty() {
        return Ok((placed, elements));
    }

    let why = if is_there {
        "it is on that node already".into()
    } else {
        Hinted::new(
            "nothing of it that has checkpoints is running",
            "`windlass why` says what it is doing",
        )
    };
    Err(Refused::conflict(why))
}

/// Checks that the node could take all these elements now.
fn check_room(view: &View, id: NodeId, run: &Run, elements: &Elements) -> Result<(), Refused> {
    let refuse = |why: Hinted| Refused::conflict(format!("node {} {why}", view.node_name(id)));
    let node = view.state.node(id).ok_or_else(|| refuse("runs no tasks".into()))?;
    if node.drain.is_some() {
        return Err(refuse("is drained".into()));
    }
    if node.is_lost || !view.is_ready(id) {
        return Err(refuse("does not respond".into()));
    }
    if let Some(why) = &node.degraded {
        return Err(refuse(format!("is degraded: {why}").into()));
    }

    let mut allocated = node.allocated;
    let mut counted = node.counted_in_use.clone();
    for (task, ordinals) in elements {
        let live = &run.tasks[*task as usize].live;
        let spec = &run.spec.tasks[*task as usize];
        if let Some(work) = node.unmet_need_of(spec).and_then(model::UnfitFor::some_work) {
            return Err(refuse(format!("is degraded, and takes no {work}").into()));
        }

        let raised = ordinals.iter().filter_map(|at| Some(live.get(&at)?.raised_memory_bytes));
        let requirements = spec.requirements();
        let count = ordinals.len();
        let demand = Demand::new(&run.spec, spec, requirements.as_deref());
        let demand = demand.raised(spec, raised.max().unwrap_or(0));

        let room = Room { allocated, counted: &counted, ..Room::now(node, view.limits(id)) };
        let fit = room.fit(&demand, count).map_err(|misfit| refuse(describe(&misfit)))?;
        if fit != count {
            return Err(refuse(Hinted::new(
                format!("has room for only {fit} of {count} elements"),
                "move fewer, as `ID[FIRST-LAST]`",
            )));
        }
        if let Some((other, _)) =
            view.state.task_with_conflicting_reservation(node, spec.priority, &demand, count)
        {
            return Err(refuse(Hinted::new(
                format!("keeps its room for run {other}"),
                "without `--to`, it waits in the queue for any node",
            )));
        }

        allocated.add(demand.wants.times(count));
        counted.add(&spec.counted.times(count));
    }
    Ok(())
}

fn describe(misfit: &Misfit) -> Hinted {
    match misfit {
        Misfit::OtherNode => "is not among those that the job names".into(),
        Misfit::Constraint(constraint) => {
            format!("does not meet the constraint `{constraint}`").into()
        }
        Misfit::Unsupported(lacking) => {
            format!("does not support {}", proto::foreign::describe(*lacking)).into()
        }
        Misfit::Version => "has an older version, which lacks an option of this task".into(),
        Misfit::NotEnforced(limits) => format!("does not enforce its limits of {limits}").into(),
        Misfit::TooSmall | Misfit::TooSmallForHeadroom | Misfit::TooFew(_) => {
            "is too small for it".into()
        }
        _ => Hinted::new(
            "has no room for it now",
            "without `--to`, it waits in the queue for any node",
        ),
    }
}

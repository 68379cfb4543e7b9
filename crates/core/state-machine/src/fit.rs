//! Decides whether a node can take elements of a task. The planner, the commit of its plan, the
//! validation of jobs and the explanations for users all ask here.

use std::borrow::Cow;

use model::{
    Amounts, By, Capabilities, Constraint, Controllers, Counted, GpuSet, GpuUse, JobSpec, NodeId,
    Placement, RefusedSizes, Requirements, Resources, TaskSpec, UnfitFor, gpus,
};
use proto::foreign;

use crate::node::Node;
use crate::queue::Shape;

/// What a task asks of a node, for each of its elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demand<'a> {
    /// The CPUs and the memory.
    pub wants: Resources,
    /// How much has to stay free.
    pub placement: Placement,
    /// Everything else; `None` for nothing, as for most tasks.
    pub requirements: Option<&'a Requirements>,
    /// The one node that may run it, if its task runs on each.
    pub only: Option<NodeId>,
    /// The nodes that the task avoids because it keeps failing there, sorted.
    pub avoided: &'a [NodeId],
    /// What it needs and some node cannot provide. Only the demand of a shape has these, because a
    /// fault that passes must not make a job invalid.
    pub(crate) unmet_needs: &'a [UnfitFor],
    /// How much time it needs before a planned drain, in milliseconds. Only the demand of a shape has any.
    pub time_needed_ms: u64,
    /// What the node must be able to do. That depends on its job too, so nothing outside of this
    /// crate can make a demand without one.
    pub(crate) capabilities: Capabilities,
}

/// A node, and how much of it is taken.
#[derive(Clone, Copy, Debug)]
pub struct Room<'a> {
    /// The node.
    pub node: &'a Node,
    /// The CPUs and the memory that are allocated.
    pub allocated: Resources,
    /// The counted resources that are reserved.
    pub counted: &'a Counted,
    /// How much of each GPU is reserved.
    pub gpus: &'a GpuUse,
    /// The number of tasks that run there.
    pub running: u64,
    /// What its session has reported.
    pub limits: NodeLimits,
}

/// What is taken of a node, as a value that a plan can change.
#[derive(Clone, Debug, Default)]
pub struct Taken {
    /// The CPUs and the memory that are allocated.
    pub allocated: Resources,
    counted: Counted,
    gpus: GpuUse,
    /// The number of tasks.
    pub running: u64,
}

impl Taken {
    /// What the attempts on a node have now.
    pub fn of(node: &Node) -> Taken {
        Taken {
            allocated: node.allocated,
            counted: node.counted_in_use.clone(),
            gpus: node.gpus_in_use.clone(),
            running: node.running(),
        }
    }

    /// The node with this much taken.
    pub fn room<'a>(&'a self, node: &'a Node, limits: NodeLimits) -> Room<'a> {
        let Taken { allocated, counted, gpus, running } = self;
        Room { node, allocated: *allocated, counted, gpus, running: *running, limits }
    }

    /// Adds elements, and returns the GPUs of each if they have any.
    pub fn add(&mut self, node: &Node, demand: &Demand<'_>, count: u64) -> Vec<GpuSet> {
        self.allocated.add(demand.wants.times(count));
        self.running += count;
        let wants = demand.counted();
        self.counted.add(&wants.times(count));
        let with_gpus = if wants.get(gpus::NAME) > 0 { count } else { 0 };
        let take = |_| {
            let chosen = self.gpus.choose(node.gpus(), wants);
            self.gpus.add(chosen, wants);
            chosen
        };
        (0..with_gpus).map(take).collect()
    }

    /// Adds up to `count` elements that start while `now` is taken, and still run at the later time
    /// that `self` describes. Returns how many of them get GPUs that have room at both times.
    pub fn add_early(&mut self, now: &Taken, node: &Node, demand: &Demand<'_>, count: u64) -> u64 {
        let wants = demand.counted();
        let mut added = if wants.get(gpus::NAME) == 0 { count } else { 0 };
        let mut gpus_now = now.gpus.clone();
        while added < count && self.gpus.try_add_early(&mut gpus_now, node.gpus(), wants) {
            added += 1;
        }

        self.allocated.add(demand.wants.times(added));
        self.running += added;
        self.counted.add(&wants.times(added));
        added
    }

    /// Removes an element.
    pub fn remove(&mut self, amounts: &Amounts, gpus: GpuSet) {
        self.allocated.sub(amounts.resources);
        self.running -= 1;
        self.counted.sub(&amounts.counted);
        self.gpus.sub(gpus, &amounts.counted);
    }
}

/// What only the sessions know about a node, and what holds only for one plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLimits {
    /// How many tasks it can run at once, whatever they reserve.
    pub tasks_max: u64,
    /// The sizes for which its service has no room at the moment.
    pub refused_sizes: RefusedSizes,
    /// The highest level of tasks that it supports.
    pub task_level: u32,
    /// The limits of tasks that it enforces.
    pub enforced: Controllers,
    /// Those that its container engine enforces.
    pub enforced_by_engine: Controllers,
    /// The part of its capacity that other things than its tasks were measured to use.
    pub foreign: Resources,
    /// The share of its disk that was measured to be free; `None` if it has not reported that.
    pub free_disk_percent: Option<u32>,
    /// Whether it takes only tasks that may run on a drained node.
    pub is_drained: bool,
    /// How long it is until its planned drain, in milliseconds.
    pub time_left_ms: u64,
}

/// Why a node cannot take an element. If several reasons apply, it is the first in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Misfit {
    /// The job names other nodes, or the task avoids this one, or a fault or a drain keeps it away from there.
    OtherNode,
    /// The labels of the node do not meet this constraint.
    Constraint(Constraint),
    /// The node costs money, and the job does not ask for it.
    NotAsked,
    /// The task needs these capabilities, which the node lacks.
    Unsupported(Capabilities),
    /// The node, or its supervisor, has a version that is too old for the task.
    Version,
    /// The task requires these limits to be enforced, and the node cannot do that.
    NotEnforced(Controllers),
    /// It would not fit even if the node were empty.
    TooSmall,
    /// It would fit on the empty node, but not keep the headroom.
    TooSmallForHeadroom,
    /// The node does not have enough of this counted resource, even if none is in use.
    TooFew(String),
    /// Its service has just had no room for a task that was no larger.
    RefusedSize,
    /// Too much of the node is allocated.
    Full,
    /// Too much of this counted resource is in use.
    InUse(String),
    /// The node runs as many tasks as it can.
    TasksMax,
    /// It would fit, but not keep the headroom.
    Headroom,
    /// It would fit, but the machine is busy with other things.
    Busy,
    /// It would fit, but too little of the disk is known to be free.
    Disk,
}

impl<'a> Demand<'a> {
    /// The demand of a task of this job. The requirements are those of the same task.
    pub fn new(job: &JobSpec, task: &TaskSpec, requirements: Option<&'a Requirements>) -> Self {
        Demand {
            wants: task.resources,
            placement: task.placement,
            requirements,
            only: None,
            avoided: &[],
            unmet_needs: &[],
            time_needed_ms: 0,
            capabilities: foreign::needs(job, task),
        }
    }

    /// The same for an element whose limit of memory was raised to `bytes`; 0 if it was not.
    pub fn raised(self, task: &TaskSpec, bytes: u64) -> Demand<'a> {
        // An avoided node may be the only one with that much memory.
        let avoided = if bytes > 0 { &[] } else { self.avoided };
        Demand { wants: task.resources_at(bytes), avoided, ..self }
    }

    /// The same on one node only.
    pub fn on(self, node: NodeId) -> Demand<'a> {
        Demand { only: Some(node), ..self }
    }

    /// The demand of all tasks of a shape.
    pub fn of(shape: &'a Shape) -> Demand<'a> {
        let requirements = shape.requirements.as_deref();
        Demand {
            wants: shape.wants,
            placement: shape.placement,
            requirements,
            only: None,
            avoided: shape.suspects.as_deref().map_or(&[], |suspects| &suspects.avoided),
            unmet_needs: &shape.unmet_needs,
            time_needed_ms: shape.time_needed_ms(),
            capabilities: shape.capabilities,
        }
    }

    /// The counted resources of an element.
    pub fn counted(&self) -> &'a Counted {
        self.requirements.map_or(&NOTHING, |requirements| &requirements.counted)
    }

    /// All that an element reserves.
    pub fn amounts(&self) -> Amounts {
        Amounts { resources: self.wants, counted: self.counted().clone() }
    }

    /// Whether elements may run on a node that is drained.
    pub fn allows_drained(&self) -> bool {
        self.requirements.is_some_and(|requirements| requirements.nodes.allow_drained)
    }

    /// Whether elements may be placed on a node that has no room yet, and wait there.
    pub fn allows_prefetch(&self, level: u32) -> bool {
        let allow = self.requirements.is_none_or(|required| {
            required.allow_prefetch()
                && (!required.has_own_files || level >= model::level::PREFETCH_WITHOUT_UPLOADS)
        });
        allow && self.placement.allows_prefetch()
    }
}

impl Default for NodeLimits {
    /// No limits, for a node whose session is not known.
    fn default() -> NodeLimits {
        NodeLimits {
            tasks_max: u64::MAX,
            refused_sizes: RefusedSizes::default(),
            task_level: u32::MAX,
            enforced: Controllers::ALL,
            enforced_by_engine: Controllers::ALL,
            foreign: Resources::default(),
            free_disk_percent: Some(100),
            is_drained: false,
            time_left_ms: u64::MAX,
        }
    }
}

impl NodeLimits {
    /// The limits that hold for a task with or without an image.
    pub fn enforced_for(&self, has_image: bool) -> Controllers {
        if has_image { self.enforced_by_engine } else { self.enforced }
    }
}

static NOTHING: Counted = Counted::NONE;
static NO_GPUS: GpuUse = GpuUse::NONE;

impl<'a> Room<'a> {
    /// The node as it is now.
    pub fn now(node: &'a Node, limits: NodeLimits) -> Room<'a> {
        Room {
            node,
            allocated: node.allocated,
            counted: &node.counted_in_use,
            gpus: &node.gpus_in_use,
            running: node.running(),
            limits,
        }
    }

    /// The node without any tasks.
    pub fn empty(node: &'a Node) -> Room<'a> {
        Room {
            node,
            allocated: Resources::default(),
            counted: &NOTHING,
            gpus: &NO_GPUS,
            running: 0,
            limits: NodeLimits::default(),
        }
    }

    /// What has to be unallocated beside a task when it is placed: its headroom, and other load if it counts that.
    pub fn headroom_and_load(&self, demand: &Demand<'_>) -> Resources {
        let capacity = self.node.capacity;
        let mut headroom_and_load = capacity.beyond(demand.placement.limit(capacity));
        if demand.placement.by == By::Measured {
            headroom_and_load.add(self.limits.foreign);
        }
        headroom_and_load
    }

    /// How many elements fit, at most `most`, or why none does.
    pub fn fit(&self, demand: &Demand<'_>, most: u64) -> Result<u64, Misfit> {
        if demand.only.is_some_and(|only| only != self.node.id) {
            return Err(Misfit::OtherNode);
        }
        if demand.avoided.binary_search(&self.node.id).is_ok() {
            return Err(Misfit::OtherNode);
        }
        if demand.unmet_needs.iter().any(|need| self.node.unmet_needs.contains(need)) {
            return Err(Misfit::OtherNode);
        }
        if (self.limits.is_drained && !demand.allows_drained())
            || demand.time_needed_ms > self.limits.time_left_ms
        {
            return Err(Misfit::OtherNode);
        }

        let missing = demand.capabilities.without(self.node.capabilities());
        let is_unasked = self.node.takes() == foreign::Takes::IfAsked
            && !self.node.is_asked_for(demand.requirements);
        if is_unasked || missing != Capabilities::NONE {
            // An unmet constraint is reported first.
            if let Some(requirements) = demand.requirements {
                self.node.accepts(requirements)?;
            }
            return Err(if is_unasked { Misfit::NotAsked } else { Misfit::Unsupported(missing) });
        }
        let most = match demand.requirements {
            Some(requirements) => self.fit_requirements(requirements, most)?,
            None => most,
        };

        if self.limits.refused_sizes.excludes(demand.wants)
            && self.node.capacity.covers(demand.wants)
        {
            return Err(Misfit::RefusedSize);
        }

        let limit = demand.placement.limit(self.node.capacity);
        let mut taken = self.allocated;
        if demand.placement.by == By::Measured {
            taken.add(self.limits.foreign);
        }
        if !limit.has_room(taken, demand.wants) || self.running >= self.limits.tasks_max {
            return Err(self.why_no_room(demand.wants, limit));
        }

        let Placement { count_disk, headroom_percent, .. } = demand.placement;
        if count_disk && self.limits.free_disk_percent.unwrap_or(0) < headroom_percent.max(1) {
            return Err(Misfit::Disk);
        }

        let count = limit.fit_count(taken, demand.wants, most);
        Ok(count.min(self.limits.tasks_max - self.running))
    }

    /// Why an element does not fit within `limit`, which is the capacity of the node less the headroom.
    fn why_no_room(&self, wants: Resources, limit: Resources) -> Misfit {
        let capacity = self.node.capacity;
        let nothing = Resources::default();
        if !capacity.has_room(nothing, wants) {
            Misfit::TooSmall
        } else if !limit.has_room(nothing, wants) {
            Misfit::TooSmallForHeadroom
        } else if !capacity.has_room(self.allocated, wants) {
            Misfit::Full
        } else if self.running >= self.limits.tasks_max {
            Misfit::TasksMax
        } else if !limit.has_room(self.allocated, wants) {
            Misfit::Headroom
        } else {
            Misfit::Busy
        }
    }

    fn fit_requirements(&self, requirements: &Requirements, most: u64) -> Result<u64, Misfit> {
        self.node.accepts(requirements)?;
        if requirements.level > self.limits.task_level {
            return Err(Misfit::Version);
        }
        let enforced = self.limits.enforced_for(requirements.is_enforced_by_engine);
        let unenforced = requirements.enforced.without(enforced);
        if !unenforced.is_empty() {
            return Err(Misfit::NotEnforced(unenforced));
        }
        let all = &self.node.counted;
        let wants = &requirements.counted;
        all.fit_count(&NOTHING, wants, most).map_err(Misfit::TooFew)?;

        // What attempts hold of missing GPUs takes nothing from the others.
        let mut in_use = Cow::Borrowed(self.counted);
        let on_missing: u64 = self.node.missing_gpus.iter().map(|at| self.gpus.used(at)).sum();
        if on_missing > 0 {
            in_use.to_mut().sub(&Counted::of_gpus(on_missing));
        }
        let count = all.fit_count(&in_use, wants, most).map_err(Misfit::InUse)?;
        match self.gpus.fit_count(self.node.gpus(), wants) {
            0 => Err(Misfit::InUse(gpus::NAME.to_owned())),
            on_gpus => Ok(count.min(on_gpus)),
        }
    }
}

impl Node {
    /// Whether this is its name or its id.
    pub fn is_named(&self, name: &str) -> bool {
        name == self.name || name.parse() == Ok(self.id)
    }

    /// Whether the job names this node, if it names any, and whether its constraints are met.
    pub fn accepts(&self, requirements: &Requirements) -> Result<(), Misfit> {
        let nodes = &requirements.nodes;
        if !nodes.names.is_empty() && !nodes.names.iter().any(|name| self.is_named(name)) {
            return Err(Misfit::OtherNode);
        }
        let unmet = nodes.constraints.iter().find(|constraint| !constraint.is_met(&self.labels));
        unmet.map_or(Ok(()), |constraint| Err(Misfit::Constraint(constraint.clone())))
    }

    /// Whether a task that accepts this node names it, or requires or prefers a label that it has.
    /// The label that every task with an image requires does not count, nor does one that it lacks.
    pub fn is_asked_for(&self, requirements: Option<&Requirements>) -> bool {
        let Some(requirements) = requirements else { return false };
        let names_label = |constraint: &Constraint| {
            matches!(constraint, Constraint::Is(..) | Constraint::Has(_))
                && !constraint.is_implied()
        };
        let nodes = &requirements.nodes;
        !nodes.names.is_empty()
            || nodes.constraints.iter().any(names_label)
            || (nodes.prefer.iter().any(names_label) && self.is_preferred(requirements))
    }

    /// Whether it is one of the nodes that a task prefers.
    pub fn is_preferred(&self, requirements: &Requirements) -> bool {
        requirements.nodes.prefer.iter().all(|constraint| constraint.is_met(&self.labels))
    }
}

//! Names every field of a job and of a task, and says where it is drawn or why it is not.
//!
//! Nothing here may use `..`: a new field must not compile until somebody has decided about it.
//! The same holds for the quota in `sharing`, the node in `daemon` and the pool in `features::pools`.

use model::{
    Counted, JobGraph, JobSpec, OnLost, Placement, Rare, Resources, Rule, Runner, TaskGraph,
    TaskSpec,
};

/// A job before anything is drawn for it.
pub(super) fn job(tasks: Vec<TaskSpec>) -> JobSpec {
    let graph = JobGraph {
        // Drawn in `graphs`.
        parallel_max: 0,
        start_delay_ms: 0,
        // Drawn in `features`.
        starts_held: false,
        parent: None,
        // Drawn in `schedules::triggers`.
        in_order: false,
        // Not drawn: these are timers and links within the state machine, whose tests cover them.
        locks: Default::default(),
        timeout_ms: 0,
        finally_timeout_ms: 0,
        after: Vec::new(),
        not_before_ms: 0,
    };
    JobSpec {
        tasks,
        graph: graph.into(),
        // Drawn in `sharing`, `client` and `schedules`.
        owner: "ann".to_owned(),
        run_as: String::new(),
        name: String::new(),
        // Set by each request, and by the state machine.
        actor: String::new(),
        source: None,
        // Not drawn: only queries and history tell jobs apart by these.
        namespace: "default".to_owned(),
        origin: String::new(),
        description: String::new(),
        labels: Vec::new(),
        retention: None,
        // Not drawn: the API and the delivery of alerts are not modelled.
        narrowing: Rare::default(),
        alerts: Vec::new(),
        // Set by `PinImage`, for what nodes find in `features::images`.
        images: Vec::new(),
    }
}

/// A task before anything but its command is drawn.
pub(super) fn task(name: String, command: Vec<String>) -> TaskSpec {
    let graph = TaskGraph {
        // Drawn in `graphs`.
        needs: Vec::<String>::new().into(),
        rule: Rule::default(),
        allow_failure: false,
        is_finally: false,
        // Drawn in `features`.
        approval: None,
        children: false,
        // Not drawn: the modelled tasks write no results, and the API checks who approves.
        condition: String::new(),
        each: None,
        approvers: None,
    };
    TaskSpec {
        name,
        command,
        graph: graph.into(),
        // Drawn in `task`.
        array: None,
        max_failed: None,
        resources: Resources::default(),
        priority: TaskSpec::PRIORITY_DEFAULT,
        placement: Placement::default(),
        pending_timeout_ms: 0,
        start_timeout_ms: 0,
        timeout_ms: 0,
        total_timeout_ms: 0,
        grace_ms: TaskSpec::GRACE_MS_DEFAULT,
        success_codes: Vec::new(),
        retries: Rare::default(),
        losses_max: TaskSpec::LOSSES_MAX_DEFAULT,
        on_lost: OnLost::default(),
        at_most_once: false,
        // Drawn in `sharing`.
        preemptible: false,
        gang: None,
        // Drawn in `schedules`.
        locks: Counted::default(),
        each_node: None,
        // Drawn in `outages`.
        outlast_ms: None,
        // Drawn in `features`.
        counted: Counted::default(),
        poll_ms: 0,
        checkpoint: None,
        container: Rare::default(),
        // Set by the state machine.
        has_default_timeout: false,
        // Not drawn: beside the real supervisor, they only concern the choice of a node, which
        // `progress` tests.
        nodes: Rare::default(),
        limits: Rare::default(),
        // Not drawn: they describe the process and its input, which the modelled supervisor ignores.
        env: Vec::new(),
        secrets: Vec::new(),
        named_secrets: Vec::new(),
        cwd: String::new(),
        files: Rare::default(),
        items: None,
        sweep: Rare::default(),
        runner: Runner::Process,
        process: Rare::default(),
        warn: None,
    }
}

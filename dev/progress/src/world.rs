//! Plays a scenario second by second.

use proto::record::{self, command::Kind};

use crate::checks::{self, Checks};
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::draw::{BUSY_S, Incident, Scenario, Setting, setup};
use crate::incidents::Incidents;
use crate::machines::Machines;
use crate::nodes::{self, Nodes};
use crate::random::Random;
use crate::{Fault, Seen, registered};

/// By then all jobs have started that can run beside the tasks that never end.
const SETTLED_S: u64 = 3_000;
/// A leader that needs more plans in a row than this would never stop.
const PLANS_MAX: usize = 200;

struct World<'a> {
    random: &'a Random,
    scenario: &'a Scenario,
    cluster: Cluster,
    clients: Clients<'a>,
    incidents: Incidents<'a>,
    nodes: Nodes<'a>,
    machines: Machines,
    checks: Checks,
}

pub(crate) fn run(seed: u64, trace: bool) -> Result<Seen, Fault> {
    let random = Random::new(seed);
    let scenario = Scenario::draw(&random);
    let mut world = World::new(&random, &scenario, trace);

    for second in 0..=SETTLED_S {
        let at = |fault: Fault| format!("{fault} (after {second} s)");
        world.play(second).map_err(at)?;
        let is_calm = second >= BUSY_S && !world.incidents.is_pending();
        let is_last = second == SETTLED_S;
        if is_calm
            && world.checks.is_settled(&world.cluster, &scenario.programs, is_last).map_err(at)?
        {
            break;
        }
    }

    world.checks.check_usage(&world.cluster)?;
    Ok(world.cluster.seen)
}

impl<'a> World<'a> {
    fn new(random: &'a Random, scenario: &'a Scenario, trace: bool) -> World<'a> {
        let mut cluster = Cluster::new(trace);
        cluster.trace(|| format!("the cluster has {:?}", scenario.settings));
        for (registration, limits) in setup::nodes(random, scenario) {
            cluster.add_node(registration, limits);
        }
        if scenario.has(Setting::Processor) || scenario.has(Setting::RefusedSize) {
            let id = setup::node_id(9);
            cluster.commit(setup::processor(random, id));
            cluster.connect(id, setup::processor_limits(scenario));
        }
        for command in setup::commands(random, scenario) {
            cluster.commit(command);
        }
        registered::create_token(&mut cluster);

        World {
            random,
            scenario,
            clients: Clients::new(random, scenario),
            incidents: Incidents::new(random, scenario),
            nodes: Nodes::new(scenario),
            machines: Machines::new(&cluster),
            checks: Checks::default(),
            cluster,
        }
    }

    fn play(&mut self, second: u64) -> Result<(), Fault> {
        self.cluster.pass_second();
        if self.incidents.follow_up(&mut self.cluster) {
            // A task that could run nowhere may be ahead now.
            self.checks.note_incident(Incident::DegradePart);
        }
        for (_, incident) in self.scenario.incidents.iter().filter(|(at, _)| *at == second) {
            self.suffer(*incident)?;
        }

        if second == BUSY_S {
            registered::remove_all(&mut self.cluster);
        }
        if let Some(ticks) = registered::due_ticks(&self.cluster) {
            let stuck = checks::each_node::runs_that_must_make_way(&self.cluster);
            self.cluster.commit(ticks);
            checks::each_node::check_made_way(&self.cluster, &stuck)?;
        }
        registered::look(self.random, &mut self.cluster);
        self.clients.act(&mut self.cluster, second);

        self.nodes.report_ends(&mut self.cluster, &self.clients)?;
        nodes::reboot(&mut self.cluster);
        self.machines.scale(&mut self.cluster);
        self.plan()?;
        self.nodes.report_starts(&mut self.cluster);

        // This is a fifth of a world's cost if it is done each second, and what is broken stays so.
        if second.is_multiple_of(4)
            && let Some(what) = self.cluster.state().check_invariants().pop()
        {
            return Err(format!("broken invariant: {what}"));
        }
        self.checks.check(self.random, &mut self.cluster, &self.scenario.programs)
    }

    fn suffer(&mut self, incident: Incident) -> Result<(), Fault> {
        let cluster = &mut self.cluster;
        cluster.trace(|| format!("incident: {incident:?}"));
        self.checks.note_incident(incident);
        match incident {
            Incident::NewLeader => {
                cluster.change_leader();
                self.machines.change_leader(cluster);
            }
            Incident::ShiftTime => cluster.shift_time_and_back(),
            Incident::LoseNode
            | Incident::RestartNode
            | Incident::LoseGpu
            | Incident::DegradeNode
            | Incident::DegradePart
            | Incident::HangDirectory
            | Incident::DrainNode
            | Incident::PlanDrain
            | Incident::DrainGpu
            | Incident::RemoveNode => self.incidents.hit_node(cluster, incident),
            Incident::ResizePool | Incident::RemovePool => {
                self.incidents.hit_pool(cluster, incident)
            }
            Incident::ProviderFails => self.machines.fails_next_call = true,
            Incident::ChangeQuota => {
                _ = cluster.commit(setup::set_quota(self.random, self.scenario))
            }
            Incident::Hold
            | Incident::Cancel
            | Incident::Move
            | Incident::Requeue
            | Incident::Signal
            | Incident::SetPriority => _ = self.incidents.hit_run(cluster, incident),
            Incident::SetTimeout | Incident::SetArrayLimit | Incident::SetAfter => {
                // The check of reruns knows only the settings that were submitted.
                if let Some(run) = self.incidents.hit_run(cluster, incident) {
                    self.clients.submitted.remove(&run);
                }
            }
            Incident::Rerun => self.clients.rerun(cluster)?,
            Incident::ControlSchedule => {
                if let Some(command) = registered::control(self.random, cluster) {
                    cluster.commit(command);
                }
            }
            Incident::RevokeToken => {
                let id = registered::TOKEN.to_owned();
                cluster.commit(Kind::RevokeToken(record::RevokeToken { id, ..Default::default() }));
            }
        }
        Ok(())
    }

    /// Commits plans until there is nothing more to do.
    fn plan(&mut self) -> Result<(), Fault> {
        let cluster = &mut self.cluster;
        cluster.withdraw_parked();
        for _ in 0..PLANS_MAX {
            let Some(plan) = cluster.next_plan() else { return Ok(()) };
            checks::plans::check(cluster, &plan)?;
            let first_event = cluster.events.len();
            for command in plan.commands() {
                if let Kind::Preempt(preempt) = &command {
                    checks::plans::check_preemption(cluster, preempt)?;
                }
                let before = cluster.events.len();
                cluster.commit(command);
                checks::plans::check_refusals(
                    cluster,
                    &cluster.events[first_event..],
                    before - first_event,
                )?;
            }
            checks::plans::check_gpu_quotas(cluster, &cluster.events[first_event..])?;
        }
        Err("endless planning: each plan leads to another".to_owned())
    }
}

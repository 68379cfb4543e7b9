//! Clients that register jobs and operate their schedules, and outages of the whole cluster.

use model::definition::{CatchUp, CatchUpPolicy, Overlap, Timing};
use model::{JobDefinition, JobSpec, ScheduleSpec, level};
use proto::record::{self, DueTick, command::Kind};

use super::grid::EXPRESSIONS;
use crate::rng::Rng;
use crate::world::request::ClientRequest;
use crate::world::{MS, SECOND, World, note, task};

const JOBS: usize = 3;
const OWNER: &str = "ann";
/// The names of schedules. They are not positions, so a schedule goes on as long as it keeps its name.
const NAMES: [&str; 2] = ["a", "b"];
/// The lock whose size is never set, and the one of which a task may need two.
const SINGLE: &str = "single";
const POOL: &str = "pool";
/// The most outages in one world. After each, it takes a while until anything runs again.
const OUTAGES_MAX: u32 = 3;
/// How long ticks may stay unrecorded after the disruptions have ended.
const LATE_US_MAX: u64 = 60 * SECOND;

#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The latest definition of each job.
    definitions: Vec<JobDefinition>,
    /// The number of definitions so far.
    drawn: u128,
    outages: u32,
    /// When the disruptions ended, on the monotonic clock and on the wall clock.
    healed: Option<(u64, u64)>,
}

impl World {
    /// Whether the cluster accepts registered jobs and locks.
    fn has_jobs(&self) -> bool {
        self.profile.schedules && self.oracle.state.level() == level::HIGHEST
    }

    /// Perhaps does something with a registered job. Returns whether it has.
    pub(in crate::world) fn act_on_schedules(&mut self) -> bool {
        if !self.has_jobs() {
            return false;
        }
        if self.schedules.clients.definitions.is_empty() {
            for at in 0..JOBS {
                let definition = self.draw_definition(at);
                self.schedules.clients.definitions.push(definition);
            }
            self.apply_jobs(0..JOBS);
            return true;
        }
        let at = self.rng.below(JOBS as u64) as usize;
        match self.rng.below(40) {
            0..4 => self.apply_again(at),
            4 => self.outage(),
            5..22 => {
                let command = self.draw_command(at);
                self.request(ClientRequest::Jobs(command));
            }
            22..28 => self.act_on_triggers(),
            28..35 => {} // Leaves room on the nodes for the runs of ticks.
            _ => return false,
        }
        true
    }

    /// Lets some tasks of a job need locks.
    pub(in crate::world) fn add_locks(&mut self, job: &mut JobSpec) {
        if !self.has_jobs() {
            return;
        }
        for task in &mut job.tasks {
            let single = self.rng.chance(150).then(|| (SINGLE.to_owned(), 1));
            let pool = self.rng.chance(200).then(|| (POOL.to_owned(), self.rng.skewed(1, 3)));
            task.locks = pool.into_iter().chain(single).collect();
        }
    }

    fn draw_definition(&mut self, at: usize) -> JobDefinition {
        let mut job = task::draw_job(&mut self.rng, &self.profile);
        job.name = format!("job{at}");
        // There is a run every few seconds, so each has to be small.
        job.tasks.truncate(2);
        for array in job.tasks.iter_mut().filter_map(|task| task.array.as_mut()) {
            array.last = array.last.min(array.first + array.step);
        }
        self.add_locks(&mut job);
        let count = if self.rng.chance(300) { 2 } else { 1 };
        let schedules =
            NAMES[..count].iter().map(|name| draw_schedule(&mut self.rng, name)).collect();
        JobDefinition { schedules, ..JobDefinition::new(job) }
    }

    /// Applies another version of a job, usually with the same ticks.
    fn apply_again(&mut self, at: usize) {
        let mut definition = self.draw_definition(at);
        let before = &mut self.schedules.clients.definitions[at];
        if self.rng.chance(700) {
            let both = definition.schedules.iter_mut().zip(&before.schedules);
            both.for_each(|(spec, before)| spec.timing = before.timing.clone());
        }
        *before = definition;
        self.apply_jobs(at..at + 1);
    }

    fn apply_jobs(&mut self, positions: std::ops::Range<usize>) {
        let clients = &mut self.schedules.clients;
        clients.drawn += 1;
        let job = |definition| record::JobToApply {
            definition: proto::encode_definition(definition),
            digest: clients.drawn.to_be_bytes().to_vec(),
            if_version: None,
        };
        let jobs = clients.definitions[positions.clone()].iter().map(job).collect();
        for JobDefinition { job, schedules, .. } in &clients.definitions[positions] {
            for ScheduleSpec { name, timing, overlap, catch_up, .. } in schedules {
                note!(self, "client: {}:{name} is {timing:?}, {overlap}, {catch_up:?}", job.name);
            }
        }
        let apply = record::ApplyJobs { jobs, ..Default::default() };
        self.request(ClientRequest::Jobs(Kind::ApplyJobs(apply)));
    }

    /// Pauses, resumes, runs or backfills a schedule, removes its job, or sets the size of a lock.
    fn draw_command(&mut self, at: usize) -> Kind {
        let (job, owner) = (format!("job{at}"), OWNER.to_owned());
        let schedule = if self.rng.chance(800) { NAMES[0] } else { NAMES[1] }.to_owned();
        let second_ms = self.right_ms() / 1_000 * 1_000;
        let tick = |ago_s: u64| DueTick { at_ms: second_ms - ago_s * 1_000, ..DueTick::default() };
        let (because, from) = (None, None);
        match self.rng.below(24) {
            choice @ 0..10 => {
                let schedule = if self.rng.chance(500) { String::new() } else { schedule };
                let resume = choice > 1;
                Kind::PauseSchedule(record::PauseSchedule {
                    job,
                    schedule,
                    owner,
                    resume,
                    because,
                    from,
                })
            }
            10..16 => {
                let (tick, force) = (Some(tick(0)), self.rng.chance(200));
                Kind::RunSchedule(record::RunSchedule {
                    job,
                    schedule,
                    owner,
                    tick,
                    force,
                    because,
                    from,
                })
            }
            16..19 => {
                // These lie between the due ticks. `progress --days` has the backfills that meet a due tick.
                let between = |tick: DueTick| DueTick { at_ms: tick.at_ms - 500, ..tick };
                let ticks = (0..self.rng.below(4)).rev().map(tick).map(between).collect();
                Kind::BackfillSchedule(record::BackfillSchedule {
                    job,
                    schedule,
                    owner,
                    ticks,
                    because,
                    from,
                    parallel: 0,
                    params: Vec::new(),
                    starts_jobs: false,
                })
            }
            19 => remove(job),
            _ => set_pool(self.rng.within(1, 3)),
        }
    }

    /// Stops all control parts, for about as long as a failover may take, or for minutes to weeks.
    /// Nothing else happens meanwhile, because workers would only try to connect.
    fn outage(&mut self) {
        if self.schedules.clients.outages == OUTAGES_MAX {
            return;
        }
        self.schedules.clients.outages += 1;
        let (low_s, high_s) = match self.rng.below(4) {
            0 => (2, 40),
            1 => (60, 600),
            2 => (600, 2 * 86_400),
            _ => (2 * 86_400, 30 * 86_400),
        };
        let lasts_us = self.rng.within(low_s * SECOND, high_s * SECOND);
        note!(self, "all control parts are down for {} ms", lasts_us / MS);
        (0..self.hosts.len()).for_each(|host| self.crash_control(host, 0));
        if self.rng.chance(300) {
            (0..self.nodes.len()).for_each(|node| self.reboot(node));
        }
        self.give_up_keys();
        self.skip_time(lasts_us);
    }

    /// Removes the jobs once all ticks up to the end of the disruptions have become due, and makes the
    /// locks large enough for every task.
    pub(in crate::world) fn wind_down_jobs(&mut self) {
        if !self.has_jobs() {
            return;
        }
        let wall_ms =
            if self.hosts.len() == 1 { self.control_now(0).unix_ms } else { self.right_ms() };
        let (healed_us, healed_ms) =
            *self.schedules.clients.healed.get_or_insert((self.now_us, wall_ms));
        if let Some(id) = self.oracle.ledger.due.overdue(healed_ms) {
            if self.now_us > healed_us + LATE_US_MAX {
                self.broken(format!("the ticks of {id} are overdue"));
            }
            return;
        }
        if self.is_changing_jobs() {
            return;
        }
        let jobs = self.oracle.state.jobs().iter();
        let mut commands: Vec<Kind> = jobs.map(|(id, _)| remove(id.to_string())).collect();
        if self.oracle.state.locks().size(POOL) < 2 && !self.oracle.state.runs().is_empty() {
            commands.push(set_pool(3));
        }
        for command in commands {
            self.request(ClientRequest::Jobs(command));
        }
    }
}

fn draw_schedule(rng: &mut Rng, name: &str) -> ScheduleSpec {
    let timing = if rng.chance(500) {
        Timing::Every(*rng.pick(&[1, 1, 2, 3, 7, 90]).expect("there are choices") * 1_000)
    } else {
        let (expression, ..) = EXPRESSIONS[rng.below(EXPRESSIONS.len() as u64) as usize];
        Timing::Cron { expression: expression.to_owned(), seconds: true }
    };
    let overlap = match rng.below(8) {
        0 => Overlap::Allow,
        1 => Overlap::QueueOne,
        2 => Overlap::QueueAll(rng.within(1, 4) as u32),
        3 | 4 => Overlap::Replace,
        5 => Overlap::Terminate,
        _ => Overlap::Skip,
    };
    let catch_up = CatchUp {
        policy: *rng.pick(&CatchUpPolicy::ALL).expect("there are choices"),
        window_ms: *rng.pick(&[0, 0, 2_000, 45_000, 3_600_000]).expect("there are choices"),
        max: rng.within(1, 4) as u32,
    };
    let pause_after_failures = if rng.chance(150) { rng.within(1, 2) as u32 } else { 0 };
    let name = name.to_owned();
    ScheduleSpec { name, overlap, catch_up, pause_after_failures, ..ScheduleSpec::new(timing) }
}

fn remove(job: String) -> Kind {
    Kind::RemoveJob(record::RemoveJob { job, owner: OWNER.to_owned(), ..Default::default() })
}

fn set_pool(size: u64) -> Kind {
    Kind::SetLock(record::SetLock { name: POOL.to_owned(), size, ..Default::default() })
}

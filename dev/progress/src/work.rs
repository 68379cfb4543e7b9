//! The jobs of a world: what they ask for, and what they then do.

use model::{ArraySpec, Constraint, Counted, Gang, RunId, TaskSpec};

use crate::cluster::SECOND;
use crate::random::Random;

pub(crate) const GIB: u64 = 1 << 30;
pub(crate) const LOCK: &str = "db";
/// The longest that a task runs which ends by itself, in seconds.
pub(crate) const LONGEST_S: u64 = 20;

/// How long the elements of a task run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lasts {
    /// Each has its own number of seconds in this range.
    Between(u64, u64),
    ForEver,
    /// It submits a job, and waits for that.
    UntilEnded(Option<RunId>),
}

/// What only the task knows about itself.
#[derive(Clone, Debug)]
pub(crate) struct Work {
    pub(crate) lasts: Lasts,
    /// It takes a second from its placement to its start, as for an image.
    pub(crate) starts_slowly: bool,
    /// With less than this it runs out of memory.
    pub(crate) memory_bytes: u64,
    /// It is one of the small tasks that never stop coming.
    pub(crate) is_stream: bool,
}

pub(crate) fn counted(name: &str, amount: u64) -> Counted {
    [(name.to_owned(), amount)].into_iter().collect()
}

/// A task with one CPU that runs for this long.
pub(crate) fn small(lasts: Lasts) -> (TaskSpec, Work) {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.resources.cpu_milli = 1_000;
    (task, Work { lasts, starts_slowly: false, memory_bytes: 0, is_stream: false })
}

/// A task that ends by itself, with any needs.
pub(crate) fn finite(random: &mut Random) -> (TaskSpec, Work) {
    let most_s = random.pick(&[1, 3, 8, LONGEST_S]);
    let (mut task, mut work) = small(Lasts::Between(random.within(1, most_s), most_s));
    task.resources.cpu_milli = random.pick(&[1, 1, 1, 2, 2, 3, 4, 4, 8]) * 1_000;
    task.timeout_ms = random.pick(&[0, 0, 0, most_s + 1, 3_600]) * SECOND;
    task.preemptible = random.chance(200);
    work.starts_slowly = random.chance(100);

    if random.chance(150) {
        task.counted = counted(model::gpus::NAME, random.within(1, 2) * model::gpus::WHOLE);
    }
    if random.chance(150) {
        task.locks = counted(LOCK, random.within(1, 2));
    }
    if random.chance(250) {
        let constraint = Constraint::parse(random.pick(&["kind=a", "kind=b", "pool", "!pool"]));
        task.nodes.constraints = vec![constraint.expect("it is a constraint")];
    }

    match random.within(0, 9) {
        0 | 1 => {
            task.array = Some(ArraySpec { last: random.within(1, 6) as u32, ..ArraySpec::SINGLE })
        }
        2 => {
            let size = random.within(2, 3) as u32;
            let share_nodes = random.chance(500);
            task.gang = Some(Gang { size, share_nodes, first_only: false });
            task.resources.cpu_milli = task.resources.cpu_milli.min(4_000);
            task.fill_gang();
        }
        3 => {
            task.resources.memory_bytes = GIB;
            task.limits.memory_bytes = GIB;
            task.limits.on_oom = Some(model::OnOom::parse("x2,max=64GiB").expect("it is a rule"));
            task.array = Some(ArraySpec { last: random.within(0, 2) as u32, ..ArraySpec::SINGLE });
            work.memory_bytes = random.pick(&[2, 4, 8]) * GIB;
        }
        4 => task.resources.memory_bytes = random.within(1, 4) * GIB,
        _ => {}
    }
    (task, work)
}

/// Any job: most end by themselves, some never, and some wait for a job of their own.
pub(crate) fn any(random: &mut Random) -> (TaskSpec, Work) {
    let (mut task, work) = match random.within(0, 11) {
        0 => small(Lasts::ForEver),
        1 => small(Lasts::UntilEnded(None)),
        _ => finite(random),
    };
    if !matches!(work.lasts, Lasts::Between(..)) {
        task.timeout_ms = random.pick(&[0, 0, 48 * 3_600 * SECOND]);
        task.graph.children = work.lasts != Lasts::ForEver && random.chance(600);
        task.preemptible = work.lasts == Lasts::ForEver && random.chance(300);
        task.locks = if random.chance(150) { counted(LOCK, 1) } else { Counted::NONE };
    }
    if task.gang.is_none() && random.chance(200) {
        let every_ms = random.pick(&[0, 4 * SECOND]);
        task.checkpoint = Some(Box::new(model::Checkpoint { signal: 10, criu: false, every_ms }));
    }
    (task, work)
}

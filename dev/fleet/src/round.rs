//! Injects the events of a plan one after the other, and checks the fleet after each.

use std::time::Instant;

use testkit::Rng;

use crate::events::Load;
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::plan::Step;
use crate::work::{self, Work};
use crate::{doctor, probe};

/// Fails at the first thing that is wrong.
pub(crate) fn run(fleet: &Fleet, steps: Vec<Step>, rng: &mut Rng) {
    let steps = Vec::from_iter(steps.into_iter().map(|step| step.placed(fleet, rng)));
    let words = Vec::from_iter(steps.iter().map(Step::to_string));
    println!("the round: {}", words.join(" "));

    let round = Round { fleet, begun: Instant::now() };
    for steps in steps.chunk_by(|one, next| one.load == next.load) {
        // The checker draws as many numbers as there were runs, which must not change later events.
        let rng = &mut rng.fork();
        match steps[0].load {
            Load::Idle => steps.iter().for_each(|step| round.inject(step, rng)),
            Load::Busy => work::during(fleet, rng, |work, rng| {
                for step in steps {
                    round.inject_while_busy(step, work, rng);
                }
                round.say("the work is judged");
            }),
        }
    }
    fleet.machines.iter().for_each(assert_no_crash);
    round.say("all is as it must be");
}

struct Round<'a> {
    fleet: &'a Fleet,
    begun: Instant,
}

impl Round<'_> {
    fn inject(&self, step: &Step, rng: &mut Rng) {
        self.say(&step.to_string());
        (step.event.inject)(self.fleet, self.machine_of(step), rng);
        probe::all(self.fleet);
        doctor::until_healthy(self.fleet);
    }

    fn inject_while_busy(&self, step: &Step, work: &Work<'_>, rng: &mut Rng) {
        // The clients draw a number for each request that they repeat.
        let mut of_event = rng.fork();
        let event = || self.inject(step, &mut of_event);
        let starts = work.with_long_task(self.machine_of(step), &mut rng.fork(), event);
        assert!(starts == 1 || !step.event.keeps_tasks, "a task has started {starts} times");
        work.until_tick();
    }

    fn machine_of(&self, step: &Step) -> &Machine {
        let name = step.machine.as_ref().expect("the step is placed");
        self.fleet.machine(name).expect("the name was checked")
    }

    fn say(&self, what: &str) {
        println!("{:7.1} {what}", self.begun.elapsed().as_secs_f64());
    }
}

/// systemd restarts a daemon that has crashed, so only the log shows it.
fn assert_no_crash(machine: &Machine) {
    let signs = ["panicked at", "result 'core-dump'", "result 'signal'", "result 'watchdog'"];
    let log = machine.log().unwrap();
    let crash = log.lines().find(|line| signs.iter().any(|sign| line.contains(sign)));
    assert_eq!(crash, None, "the node of {} has crashed", machine.name);
}

//! Decides which attempt starts next on a node: attempts wait in order until their resources are
//! free.
//!
//! It is used by the supervisor and by its model in the simulation. Attempts are ordered by
//! priority and then by assignment number. One that does not fit is overtaken by those that do, so
//! a large task never leaves the node idle. The resources of started attempts must never exceed the
//! capacity.
//!
//! Attempts that need the same resources have the same *shape*: if the first of them does not fit,
//! none of them does. Only the first attempt of each shape is considered, so a hundred thousand
//! waiting attempts of one shape cost no more than one.

mod heads;
mod last_assignment;

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use heads::Heads;
pub use last_assignment::LastAssignment;

use crate::ids::Attempt;
use crate::resources::Resources;

/// The waiting and started attempts of a node.
#[derive(Debug)]
pub struct Slots {
    capacity: Resources,
    used: Resources,
    shapes: Shapes,
    held: BTreeMap<Attempt, Held>,
}

/// The order of waiting attempts: priority, assignment number, attempt.
type QueueKey = (Reverse<u32>, u64, Attempt);

#[derive(Clone, Copy, Debug)]
struct Held {
    wants: Resources,
    key: QueueKey,
    started: bool,
}

impl Slots {
    /// Creates the queue of a node without attempts.
    pub fn new(capacity: Resources) -> Slots {
        Slots {
            capacity,
            used: Resources::default(),
            shapes: Shapes::default(),
            held: BTreeMap::new(),
        }
    }

    /// Changes the capacity. Attempts that have started are not affected.
    pub fn set_capacity(&mut self, capacity: Resources) {
        self.capacity = capacity;
    }

    /// Adds an attempt to the queue, unless it is already waiting or started. `seq` is its
    /// assignment number.
    pub fn enqueue(&mut self, attempt: Attempt, seq: u64, priority: u32, wants: Resources) {
        let key = (Reverse(priority), seq, attempt);
        if let Entry::Vacant(entry) = self.held.entry(attempt) {
            entry.insert(Held { wants, key, started: false });
            self.shapes.insert(wants, key);
        }
    }

    /// Starts the next attempt that fits and returns it.
    pub fn start_next(&mut self) -> Option<Attempt> {
        let (key, wants) = self.shapes.first_that_fits(self.capacity, self.used)?;
        self.shapes.remove(wants, key);
        let attempt = key.2;
        self.held.get_mut(&attempt).expect("every waiting attempt is in `held`").started = true;
        self.used.add(wants);
        Some(attempt)
    }

    /// Removes an attempt, waiting or started, and frees its resources.
    pub fn remove(&mut self, attempt: Attempt) {
        let Some(held) = self.held.remove(&attempt) else { return };
        if held.started {
            self.used.sub(held.wants);
        } else {
            self.shapes.remove(held.wants, held.key);
        }
    }

    /// The number of waiting attempts.
    pub fn waiting(&self) -> usize {
        self.shapes.count
    }

    /// The highest priority of any waiting attempt.
    pub fn waiting_priority_max(&self) -> Option<u32> {
        self.shapes.heads.first().map(|(Reverse(priority), ..)| priority)
    }

    /// The priority of a waiting or started attempt.
    pub fn priority(&self, attempt: Attempt) -> Option<u32> {
        self.held.get(&attempt).map(|held| held.key.0.0)
    }

    /// The resources used by started attempts.
    pub fn used(&self) -> Resources {
        self.used
    }
}

/// The waiting attempts, grouped by shape.
#[derive(Debug, Default)]
struct Shapes {
    /// The queue of each shape; never empty.
    queues: BTreeMap<Resources, BTreeSet<QueueKey>>,
    /// The first attempt of each queue.
    heads: Heads,
    count: usize,
}

impl Shapes {
    fn insert(&mut self, wants: Resources, key: QueueKey) {
        let queue = self.queues.entry(wants).or_default();
        let head = queue.first().copied();
        self.count += usize::from(queue.insert(key));
        if head.is_none_or(|head| key < head) {
            if let Some(head) = head {
                self.heads.remove(head);
            }
            self.heads.insert(key, wants);
        }
    }

    fn remove(&mut self, wants: Resources, key: QueueKey) {
        let Some(queue) = self.queues.get_mut(&wants) else { return };
        let head = queue.first().copied();
        self.count -= usize::from(queue.remove(&key));
        let next = queue.first().copied();
        if next.is_none() {
            self.queues.remove(&wants);
        }
        if head == Some(key) {
            self.heads.remove(key);
            if let Some(next) = next {
                self.heads.insert(next, wants);
            }
        }
    }

    /// The first attempt, in overall order, that fits.
    fn first_that_fits(
        &self,
        capacity: Resources,
        used: Resources,
    ) -> Option<(QueueKey, Resources)> {
        // If the capacity was reduced, more may be in use than there is. Nothing fits then.
        let free = Resources {
            cpu_milli: capacity.cpu_milli.checked_sub(used.cpu_milli)?,
            memory_bytes: capacity.memory_bytes.checked_sub(used.memory_bytes)?,
        };
        self.heads.first_within(free)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::{Element, RunId};

    fn attempt(index: u32) -> Attempt {
        Attempt { element: Element { run: RunId(1), task: 0, index }, number: 1 }
    }

    fn cpus(cpu_milli: u64) -> Resources {
        Resources { cpu_milli, memory_bytes: 0 }
    }

    #[test]
    fn attempts_start_by_priority_and_then_by_age() {
        let mut slots = Slots::new(cpus(1000));
        slots.enqueue(attempt(1), 1, 50, cpus(1000));
        slots.enqueue(attempt(2), 2, 50, cpus(1000));
        slots.enqueue(attempt(3), 3, 90, cpus(1000));
        assert_eq!(
            (slots.waiting_priority_max(), slots.priority(attempt(2))),
            (Some(90), Some(50))
        );
        for expected in [3, 1, 2] {
            assert_eq!(slots.start_next(), Some(attempt(expected)));
            assert_eq!(slots.start_next(), None, "the node is full");
            slots.remove(attempt(expected));
        }
        assert_eq!((slots.used(), slots.waiting()), (cpus(0), 0));
        assert_eq!((slots.waiting_priority_max(), slots.priority(attempt(2))), (None, None));
    }

    #[test]
    fn attempts_that_fit_overtake_those_that_do_not() {
        let mut slots = Slots::new(cpus(1000));
        slots.enqueue(attempt(1), 1, 50, cpus(600));
        slots.enqueue(attempt(2), 2, 50, cpus(600));
        slots.enqueue(attempt(3), 3, 50, cpus(400));
        assert_eq!(slots.start_next(), Some(attempt(1)));
        assert_eq!(slots.start_next(), Some(attempt(3)));
        assert_eq!(slots.start_next(), None);
        slots.remove(attempt(2));
        slots.remove(attempt(1));
        slots.remove(attempt(3));
        assert_eq!((slots.used(), slots.waiting()), (cpus(0), 0));
    }

    #[test]
    fn after_a_shrink_any_number_of_large_attempts_is_overtaken() {
        let mut slots = Slots::new(cpus(4000));
        (0..10_000).for_each(|at| slots.enqueue(attempt(at), at.into(), 90, cpus(2000)));
        slots.enqueue(attempt(10_000), 10_000, 10, cpus(500));
        slots.set_capacity(cpus(1000));
        assert_eq!(slots.start_next(), Some(attempt(10_000)));
        assert_eq!(slots.start_next(), None);
        slots.set_capacity(cpus(400));
        slots.enqueue(attempt(10_001), 10_001, 90, cpus(0));
        assert_eq!(slots.start_next(), None, "more is in use than the capacity");
    }

    #[test]
    fn a_started_attempt_is_not_queued_again() {
        let mut slots = Slots::new(cpus(1000));
        slots.enqueue(attempt(1), 1, 50, cpus(600));
        slots.start_next();
        slots.enqueue(attempt(1), 2, 50, cpus(100));
        assert_eq!((slots.waiting(), slots.start_next()), (0, None));
        slots.remove(attempt(1));
        assert_eq!(slots.used(), cpus(0));
    }

    /// A naive model with a single queue that is searched from the front.
    #[derive(Default)]
    struct Naive {
        capacity: Resources,
        used: Resources,
        queue: Vec<(QueueKey, Resources)>,
        started: Vec<(Attempt, Resources)>,
    }

    impl Naive {
        fn enqueue(&mut self, at: Attempt, seq: u64, priority: u32, wants: Resources) {
            let waits = self.queue.iter().any(|(key, _)| key.2 == at);
            if !waits && !self.started.iter().any(|(started, _)| *started == at) {
                self.queue.push(((Reverse(priority), seq, at), wants));
                self.queue.sort_unstable();
            }
        }

        fn start_next(&mut self) -> Option<Attempt> {
            let fits =
                |(_, wants): &(QueueKey, Resources)| self.capacity.has_room(self.used, *wants);
            let (key, wants) = self.queue.remove(self.queue.iter().position(fits)?);
            self.used.add(wants);
            self.started.push((key.2, wants));
            Some(key.2)
        }

        fn remove(&mut self, at: Attempt) {
            self.queue.retain(|(key, _)| key.2 != at);
            if let Some(found) = self.started.iter().position(|(started, _)| *started == at) {
                self.used.sub(self.started.remove(found).1);
            }
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Wait { index: u32, seq: u64, priority: u32, wants: Resources },
        Start,
        Leave(u32),
        Capacity(Resources),
    }

    fn amounts(most: u64) -> impl Strategy<Value = Resources> {
        (0..=most, 0..=most)
            .prop_map(|(cpu_milli, memory_bytes)| Resources { cpu_milli, memory_bytes })
    }

    fn step() -> impl Strategy<Value = Step> {
        let enqueue = (0..400_u32, 0..40_u64, 0..3_u32, amounts(30));
        prop_oneof![
            8 => enqueue.prop_map(|(index, seq, priority, wants)| {
                Step::Wait { index, seq, priority, wants }
            }),
            4 => Just(Step::Start),
            2 => (0..400_u32).prop_map(Step::Leave),
            1 => amounts(100).prop_map(Step::Capacity),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn behaves_like_a_single_queue(steps in prop::collection::vec(step(), 0..600)) {
            let (mut slots, mut naive) = (Slots::new(cpus(0)), Naive::default());
            for step in steps {
                match step {
                    Step::Wait { index, seq, priority, wants } => {
                        slots.enqueue(attempt(index), seq, priority, wants);
                        naive.enqueue(attempt(index), seq, priority, wants);
                    }
                    Step::Start => prop_assert_eq!(slots.start_next(), naive.start_next()),
                    Step::Leave(index) => {
                        slots.remove(attempt(index));
                        naive.remove(attempt(index));
                    }
                    Step::Capacity(capacity) => {
                        slots.set_capacity(capacity);
                        naive.capacity = capacity;
                    }
                }
                let first = naive.queue.first().map(|(key, _)| key.0.0);
                prop_assert_eq!(slots.waiting_priority_max(), first);
                prop_assert_eq!((slots.used(), slots.waiting()), (naive.used, naive.queue.len()));
            }
        }
    }
}

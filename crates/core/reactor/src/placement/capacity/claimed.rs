//! The claims of one plan, summed up for each quota and each lock.
//!
//! Thousands of tasks may wait for one lock, and each of them asks what the earlier ones have claimed. Claims
//! whose windows admit the same tasks are therefore added up, so that an answer costs one step for each different window.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use model::{Amounts, Counted};
use state_machine::queue::QueuedTask;

use super::window::BackfillWindow;
use crate::placement::request::Request;

/// Something that can be claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit<'a> {
    /// The quota of this owner.
    Quota(&'a str),
    /// The lock with this name.
    Lock(&'a str),
}

/// The quota and locks that are kept for a waiting task's next element, or for its whole gang.
pub(crate) struct Claim<'a> {
    pub(crate) request: Request<'a>,
    pub(crate) window: Rc<BackfillWindow>,
    pub(super) generation: u32,
}

/// What one or several claims keep of a quota or a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kept {
    pub(super) locks: Counted,
    pub(super) amounts: Amounts,
    /// The number of elements in each generation.
    pub(super) elements: BTreeMap<u32, u64>,
    /// The number of claims that need CPUs, and may not use the quota of waiting parents for them.
    pub(super) cpu_claims: u64,
}

/// All claims of a plan.
pub(super) struct Claims<'a> {
    now_ms: u64,
    /// In the order in which they were made. The other fields hold positions in this list.
    all: Vec<Claim<'a>>,
    /// The claim of each element, by its task and ordinal.
    by_element: BTreeMap<(QueuedTask, u32), usize>,
    by_limit: BTreeMap<Limit<'a>, OnLimit>,
}

/// The claims on one quota or lock.
#[derive(Default)]
struct OnLimit {
    positions: Vec<usize>,
    /// The same claims, by [`BackfillWindow::as_seen_at`].
    groups: BTreeMap<Rc<BackfillWindow>, Group>,
}

/// Claims on one quota or lock that admit the same tasks.
#[derive(Default)]
struct Group {
    positions: BTreeSet<usize>,
    /// The same, by the time from which their windows accept guesses.
    by_guesses: BTreeSet<(u64, usize)>,
    kept: Kept,
}

impl<'a> Claims<'a> {
    pub(super) fn new(now_ms: u64) -> Claims<'a> {
        Claims { now_ms, all: Vec::new(), by_element: BTreeMap::new(), by_limit: BTreeMap::new() }
    }

    /// Adds a claim on these limits.
    pub(super) fn add(&mut self, claim: Claim<'a>, limits: impl Iterator<Item = Limit<'a>>) {
        let position = self.all.len();
        let earlier = self.by_element.insert(element_of(&claim.request), position);
        debug_assert!(earlier.is_none(), "a task claims once in a plan");

        let window = Rc::new(claim.window.as_seen_at(self.now_ms));
        for limit in limits {
            let on_limit = self.by_limit.entry(limit).or_default();
            on_limit.positions.push(position);

            let group = on_limit.groups.entry(window.clone()).or_default();
            group.positions.insert(position);
            group.by_guesses.insert((claim.window.guesses_from_ms, position));
            group.kept.add(&claim.kept_of(limit));
        }
        self.all.push(claim);
    }

    /// Returns the claims on `limit` that `request` must respect, in the order in which they were made. These are the
    /// claims of other elements, unless `request` qualifies as backfill ahead of them.
    pub(super) fn against(
        &self,
        request: &Request<'a>,
        limit: Limit<'a>,
    ) -> impl Iterator<Item = &Claim<'a>> {
        let own = self.position_of(request);
        let positions = self.by_limit.get(&limit).into_iter().flat_map(|on| &on.positions);
        let others = positions.filter(move |position| Some(**position) != own);
        others
            .map(|position| &self.all[*position])
            .filter(move |claim| !claim.window.admits(self.now_ms, request.run_time))
    }

    /// Returns the sum of what the claims of [`Self::against`] keep.
    pub(super) fn kept_from(&self, request: &Request<'a>, limit: Limit<'a>) -> Kept {
        let own = self.position_of(request);
        let mut kept = Kept::default();
        for group in self.groups_against(request, limit) {
            kept.add(&group.kept);
            if let Some(own) = own.filter(|own| group.positions.contains(own)) {
                kept.sub(&self.all[own].kept_of(limit));
            }
        }
        kept
    }

    /// Returns some windows of the claims of [`Self::against`]. No other one of them admits `request` earlier.
    pub(super) fn first_to_open(
        &self,
        request: &Request<'a>,
        limit: Limit<'a>,
    ) -> impl Iterator<Item = &BackfillWindow> {
        let own = self.position_of(request);
        self.groups_against(request, limit).filter_map(move |group| {
            let (_, first) = group.by_guesses.iter().find(|(_, other)| Some(*other) != own)?;
            Some(&*self.all[*first].window)
        })
    }

    /// Returns the window that closes last among the claims of [`Self::against`] on any of `limits`. If
    /// several close together, it is that of the latest claim.
    pub(super) fn last_to_close(
        &self,
        request: &Request<'a>,
        limits: impl Iterator<Item = Limit<'a>>,
    ) -> Option<&Rc<BackfillWindow>> {
        let own = self.position_of(request);
        let groups = limits.flat_map(|limit| self.groups_against(request, limit));
        let latest =
            groups.filter_map(|group| group.positions.iter().rfind(|other| Some(**other) != own));
        let last =
            latest.max_by_key(|position| (self.all[**position].window.closes_ms, **position))?;
        Some(&self.all[*last].window)
    }

    /// Returns the groups of claims on `limit` that do not admit `request`. One may include its own claim.
    fn groups_against(
        &self,
        request: &Request<'a>,
        limit: Limit<'a>,
    ) -> impl Iterator<Item = &Group> {
        let groups = self.by_limit.get(&limit).into_iter().flat_map(|on| &on.groups);
        groups
            .filter(move |(window, _)| !window.admits(self.now_ms, request.run_time))
            .map(|(_, group)| group)
    }

    fn position_of(&self, request: &Request<'_>) -> Option<usize> {
        self.by_element.get(&element_of(request)).copied()
    }
}

fn element_of(request: &Request<'_>) -> (QueuedTask, u32) {
    (request.task(), request.first_ordinal)
}

impl Claim<'_> {
    /// Returns what this claim keeps of one of its limits.
    pub(crate) fn kept_of(&self, limit: Limit<'_>) -> Kept {
        let request = &self.request;
        let count = request.shape.at_once();
        match limit {
            Limit::Lock(name) => {
                let units = request.locks().get(name).saturating_mul(count);
                Kept { locks: Counted::from_iter([(name.to_owned(), units)]), ..Kept::default() }
            }
            Limit::Quota(_) => {
                let needs_cpus = request.demand.wants.cpu_milli > 0;
                Kept {
                    locks: Counted::NONE,
                    amounts: request.demand.amounts().times(count),
                    elements: BTreeMap::from([(self.generation, count)]),
                    cpu_claims: u64::from(needs_cpus && !request.shape.is_distributed_child()),
                }
            }
        }
    }
}

impl Kept {
    fn add(&mut self, other: &Kept) {
        self.locks.add(&other.locks);
        self.amounts.add(&other.amounts);
        for (generation, count) in &other.elements {
            *self.elements.entry(*generation).or_default() += count;
        }
        self.cpu_claims += other.cpu_claims;
    }

    /// Subtracts a part that was added before.
    fn sub(&mut self, part: &Kept) {
        self.locks.sub(&part.locks);
        self.amounts.resources = self.amounts.resources.beyond(part.amounts.resources);
        self.amounts.counted.sub(&part.amounts.counted);
        for (generation, count) in &part.elements {
            *self.elements.entry(*generation).or_default() -= count;
        }
        self.elements.retain(|_, count| *count > 0);
        self.cpu_claims -= part.cpu_claims;
    }
}

#[cfg(test)]
mod tests {
    use model::{JobSpec, RunId, TaskSpec};
    use state_machine::Shape;

    use super::*;
    use crate::placement::estimate::RunTime;

    const NOW_MS: u64 = 1_000;
    const DB: Limit<'_> = Limit::Lock("db");

    /// A task of `ann` that needs the lock `db`, and the lock of a tenant.
    fn shape(tenant: u64) -> Shape {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.resources.cpu_milli = tenant % 3 * 1_000;
        task.locks =
            Counted::from_iter([("db".to_owned(), 1 + tenant % 2), (format!("t{tenant}"), 1)]);
        Shape::of(&JobSpec { owner: "ann".into(), ..JobSpec::default() }, &task)
    }

    fn limits<'a>(request: &Request<'a>) -> impl Iterator<Item = Limit<'a>> + use<'a> {
        request.locks().iter().map(|(name, _)| Limit::Lock(name)).chain([Limit::Quota("ann")])
    }

    /// A claim for each shape, with the window that its number is given.
    fn claims_of(shapes: &[Shape], window: impl Fn(u64) -> BackfillWindow) -> Claims<'_> {
        let mut claims = Claims::new(NOW_MS);
        for (shape, number) in shapes.iter().zip(0..) {
            let timeout_ms = 100 * (1 + number % 7);
            let run_time =
                RunTime { timeout_ms, estimate_ms: timeout_ms / 4, ..RunTime::UNBOUNDED };
            let request = Request { run: RunId(number + 1), run_time, ..Request::for_shape(shape) };
            let generation = number as u32 % 2;
            let claim = Claim { request, window: Rc::new(window(number)), generation };
            claims.add(claim, limits(&request));
        }
        claims
    }

    fn window(closes_ms: u64, guesses_from_ms: u64) -> BackfillWindow {
        BackfillWindow {
            guesses_from_ms,
            priority: 0,
            is_guaranteed: false,
            ..BackfillWindow::closed(closes_ms)
        }
    }

    #[test]
    fn the_claims_of_a_long_queue_for_one_lock_are_read_in_two_steps() {
        let shapes = Vec::from_iter((0..3_000).map(shape));
        // Each task was submitted at another time, and so accepts guesses from another time.
        let claims = claims_of(&shapes, |number| window(NOW_MS, number));

        let request = Request::for_shape(&shapes[0]);
        assert_eq!(claims.groups_against(&request, DB).count(), 2);
        assert_eq!(claims.kept_from(&request, DB).locks.get("db"), 4_500);
    }

    #[test]
    fn sums_give_the_same_answers_as_single_claims() {
        let shapes = Vec::from_iter((0..60).map(|number| shape(number % 25)));
        let claims = claims_of(&shapes, |number| BackfillWindow {
            is_guaranteed: number % 11 == 0,
            ..window(NOW_MS + number % 4 * 130, number * 37 % 60 * 40)
        });

        for Claim { request, .. } in &claims.all {
            let next_chance =
                |window: &BackfillWindow| window.next_chance_ms(NOW_MS, request.run_time);
            let mut against = Vec::new();
            for limit in limits(request) {
                let single = Vec::from_iter(claims.against(request, limit));
                assert!(single.iter().all(|claim| claim.request.run != request.run));

                let mut kept = Kept::default();
                for claim in &single {
                    kept.add(&claim.kept_of(limit));
                }
                assert_eq!(claims.kept_from(request, limit), kept);
                assert_eq!(
                    claims.first_to_open(request, limit).filter_map(next_chance).min(),
                    single.iter().filter_map(|claim| next_chance(&claim.window)).min()
                );
                against.extend(single);
            }

            let last =
                against.iter().max_by_key(|claim| (claim.window.closes_ms, claim.request.run));
            assert_eq!(
                claims.last_to_close(request, limits(request)),
                last.map(|claim| &claim.window)
            );
        }
    }
}

//! Which jobs wait for which. The schedules that wait for each other never form a cycle.

use std::collections::{BTreeMap, BTreeSet};

use model::{JobDefinition, JobId, ScheduleSpec};

use super::{Jobs, RegisteredJob};

/// A job, and the position of one of its schedules.
type Node = (JobId, usize);

/// The schedules of all jobs as they would be after an `apply`. Registered jobs are decoded on demand.
struct Graph<'a> {
    jobs: &'a Jobs,
    schedules: BTreeMap<JobId, Vec<ScheduleSpec>>,
}

impl Jobs {
    /// The other jobs that wait for this one directly.
    pub fn downstream(&self, id: &JobId) -> impl Iterator<Item = &JobId> {
        self.waiting_for(id).filter(move |job| *job != id)
    }

    /// The same, and the job itself if it waits for its own ticks.
    pub fn waiting_for(&self, id: &JobId) -> impl Iterator<Item = &JobId> {
        self.waiters.get(id).into_iter().flatten()
    }

    /// The schedules of jobs that wait or are awaited whose past the leader has not recalled yet, with their positions.
    pub fn unrecalled(&self) -> impl Iterator<Item = (&JobId, usize)> {
        let ids = BTreeSet::from_iter(self.waiters.keys().chain(self.waiters.values().flatten()));
        ids.into_iter().filter_map(|id| Some((id, self.get(id)?))).flat_map(|(id, job)| {
            let lacks_past = move |at: &usize| job.schedules[*at].tick_states().known_after_ms > 0;
            (0..job.schedules.len()).filter(lacks_past).map(move |position| (id, position))
        })
    }

    /// Says why these jobs cannot be applied together, if one would wait for an unknown schedule or in a cycle.
    pub fn check_waits(&self, definitions: &[JobDefinition]) -> Result<(), String> {
        let waiting = Vec::from_iter(definitions.iter().filter(|job| !job.upstream().is_empty()));
        if waiting.is_empty() {
            return Ok(());
        }

        let schedules = definitions.iter().map(|job| (job.id(), job.schedules.clone())).collect();
        let mut graph = Graph { jobs: self, schedules };
        let mut checked = BTreeSet::new();
        for definition in waiting {
            graph.check_names(definition)?;
            for position in 0..definition.schedules.len() {
                graph.check_cycles((definition.id(), position), &mut checked)?;
            }
        }
        Ok(())
    }

    pub(super) fn index_waits(&mut self, id: &JobId, job: &RegisteredJob) {
        for upstream in &job.current().upstream {
            self.waiters.entry(upstream.clone()).or_default().insert(id.clone());
        }
    }

    pub(super) fn unindex_waits(&mut self, id: &JobId, job: &RegisteredJob) {
        for upstream in &job.current().upstream {
            let Some(waiters) = self.waiters.get_mut(upstream) else { continue };
            waiters.remove(id);
            if waiters.is_empty() {
                self.waiters.remove(upstream);
            }
        }
    }
}

impl Graph<'_> {
    fn check_names(&mut self, definition: &JobDefinition) -> Result<(), String> {
        for upstream in definition.schedules.iter().flat_map(|schedule| &schedule.wait_for) {
            let job = &upstream.job;
            let problem = match self.schedules_of(job) {
                None => format!("there is no job `{job}`"),
                Some([]) => format!("`{job}` has no schedule"),
                Some(all) if all.iter().any(|one| upstream.includes(&one.name)) => continue,
                Some(_) => format!("`{job}` has no schedule of that name"),
            };
            return Err(format!("`{}` cannot wait for `{upstream}`: {problem}", definition.id()));
        }
        Ok(())
    }

    /// Searches depth first, without recursion, since a chain may be long.
    fn check_cycles(&mut self, start: Node, checked: &mut BTreeSet<Node>) -> Result<(), String> {
        let mut entered = BTreeSet::from([start.clone()]);
        let mut path = vec![(start.clone(), self.awaited_by(&start))];
        while let Some((node, awaited)) = path.last_mut() {
            let Some(next) = awaited.pop() else {
                checked.insert(node.clone());
                path.pop();
                continue;
            };
            if checked.contains(&next) {
                continue;
            }

            if !entered.insert(next.clone()) {
                let cycle = path.iter().map(|(node, _)| node).skip_while(|node| **node != next);
                let names = Vec::from_iter(cycle.chain([&next]).map(|node| self.label(node)));
                let rest = names[1..].join(", which waits for ");
                return Err(format!(
                    "`wait_for` would form a cycle: {} waits for {rest}",
                    names[0]
                ));
            }
            path.push((next.clone(), self.awaited_by(&next)));
        }
        Ok(())
    }

    /// The other schedules that a schedule waits for.
    fn awaited_by(&mut self, (id, position): &Node) -> Vec<Node> {
        let spec = self.schedules[id][*position].clone();
        let mut awaited = Vec::new();
        for upstream in spec.wait_for.iter().filter(|upstream| !upstream.is_own(id, &spec.name)) {
            let all = self.schedules_of(&upstream.job).unwrap_or_default();
            let named = (0..all.len()).filter(|at| upstream.includes(&all[*at].name));
            awaited.extend(named.map(|at| (upstream.job.clone(), at)));
        }
        awaited
    }

    fn schedules_of(&mut self, id: &JobId) -> Option<&[ScheduleSpec]> {
        if !self.schedules.contains_key(id) {
            let registered = self.jobs.get(id)?.current().definition();
            self.schedules.insert(id.clone(), registered.schedules);
        }
        self.schedules.get(id).map(Vec::as_slice)
    }

    fn label(&self, (id, position): &Node) -> String {
        match &self.schedules[id][..] {
            [_] => format!("`{id}`"),
            all => format!("`{id}:{}`", all[*position].name),
        }
    }
}

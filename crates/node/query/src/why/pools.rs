//! Explains what the pools do for an element that no node has room for.

use model::{TaskSpec, text};
use reactor::placement::Needs;
use state_machine::{Demand, Pool};

use super::answer::{Reason, ReasonCode, count_of};
use super::context::Context;

impl Context<'_> {
    /// The pools whose machines would fit it.
    pub(super) fn suitable_pools(&self, task: &TaskSpec) -> Vec<&Pool> {
        let requirements = task.requirements();
        let demand = Demand::new(&self.resolved.spec, task, requirements.as_deref());
        crate::pools::suitable(&self.view.state, demand).collect()
    }

    /// What a pool does for it, if anything. `is_served` says whether it would get a machine of any pool.
    pub(super) fn pool(&self, pool: &Pool, needs: &Needs, is_served: bool) -> Option<Reason> {
        let name = &pool.spec.name;
        let max = pool.spec.max;
        let starting = reactor::pools::starting(&self.view.state, pool);
        let retry_ms = reactor::pools::retry_ms(pool);
        let cannot = |text, change| Reason::new(ReasonCode::PoolCannotGrow, text, change);
        Some(if !pool.problem.is_empty() {
            let text = format!("pool {name} is blocked: {}", pool.problem);
            cannot(text, "the leader keeps trying; `windlass pool ls` shows the pool".to_owned())
        } else if starting > 0 && is_served {
            let text = format!("pool {name} is starting {}", count_of(starting, "machine"));
            Reason::new(
                ReasonCode::PoolStarting,
                text,
                "none needed: a machine takes work once it has joined",
            )
        } else if retry_ms > self.conditions.now_ms {
            let text = format!("pool {name} could not start a machine: {}", pool.failures.reason);
            let wait = text::duration_ms(retry_ms - self.conditions.now_ms);
            Reason { until_ms: retry_ms, ..cannot(text, format!("it tries again in {wait}")) }
        } else if pool.machines.len() >= max as usize {
            let text =
                format!("pool {name} has its maximum of {}", count_of(max.into(), "machine"));
            cannot(text, format!("`windlass pool add {name} --replace …` with a higher `--max`"))
        } else if is_served && needs.new.get(name).is_some_and(|count| *count > 0) {
            let text = format!("pool {name} can add a machine that is suitable for it");
            Reason::new(ReasonCode::PoolStarting, text, "none needed: it is about to start one")
        } else if is_served {
            return None;
        } else {
            let text = format!(
                "pool {name} starts no machine for it: tasks ahead in the queue would get the machine, or the machine would not be enough for its gang"
            );
            cannot(
                text,
                format!(
                    "tasks end, or `windlass pool add {name} --replace …` with a higher `--max`"
                ),
            )
        })
    }
}

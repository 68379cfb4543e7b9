//! Explains what the pools do for an element that no node has room for.

use machine::{Demand, Pool};
use model::{TaskSpec, text};

use super::answer::{Reason, ReasonCode, count_of};
use super::context::Context;

impl Context<'_> {
    /// A reason for each pool whose machines would fit it.
    pub(super) fn pools(&self, task: &TaskSpec) -> Vec<Reason> {
        let requirements = task.requirements();
        let demand = Demand::new(&self.resolved.spec, task, requirements.as_deref());
        crate::pools::suitable(&self.view.state, demand).map(|pool| self.pool(pool)).collect()
    }

    fn pool(&self, pool: &Pool) -> Reason {
        let (name, max) = (&pool.spec.name, pool.spec.max);
        let starting = reactor::pools::starting(&self.view.state, pool);
        let retry_ms = reactor::pools::retry_ms(pool);
        let cannot = |text, change| Reason::new(ReasonCode::PoolCannotGrow, text, change);
        if !pool.problem.is_empty() {
            let text = format!("pool {name} is held up: {}", pool.problem);
            cannot(text, "the leader keeps trying; `windlass pool ls` shows the pool".to_owned())
        } else if starting > 0 {
            let text = format!("pool {name} is starting {}", count_of(starting, "machine"));
            Reason::new(
                ReasonCode::PoolStarting,
                text,
                "nothing has to: a machine takes work once it has joined",
            )
        } else if retry_ms > self.conditions.now_ms {
            let text = format!("pool {name} could not start a machine: {}", pool.failures.reason);
            let wait = text::duration_ms(retry_ms - self.conditions.now_ms);
            Reason { until_ms: retry_ms, ..cannot(text, format!("it tries again in {wait}")) }
        } else if pool.machines.len() >= max as usize {
            let text =
                format!("pool {name} has its maximum of {}", count_of(max.into(), "machine"));
            cannot(text, format!("`windlass pool add {name} --replace …` with a higher `--max`"))
        } else {
            let text = format!("pool {name} has room for a machine that would fit it");
            let change = "nothing has to: it starts one within seconds, unless tasks further ahead use up its maximum";
            Reason::new(ReasonCode::PoolStarting, text, change)
        }
    }
}

//! The calls for working by hand. They stream in both directions, and REST has only the one for ports.

mod port;
mod terminal;

use model::{Hinted, Purpose, Role};
use node_services::{ExecStreams, Refused};
use proto::api::ExecStart;

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn start_exec(
        &self,
        caller: &Caller,
        ExecStart { id, command, actor }: ExecStart,
    ) -> Result<ExecStreams, Refused> {
        let command = command.unwrap_or_default();
        if let Some(task) = caller.task
            && (caller.is_member || caller.is_slurm_job)
        {
            // A task learns nothing about other runs, not even whether they exist.
            if model::Selector::parse(&id)?.run != model::RunSelector::Id(task.attempt.element.run)
            {
                return Err(Refused::forbidden(format!("`{id}` is not a member of the same gang")));
            }
            let cause = caller.cause("", String::new())?;
            return self.handle_for(caller).execs().start(&id, command, Some(task), cause).await;
        }

        require_exec(caller)?;
        let (_, id) = self.locate_for(caller, &id, Purpose::Control).await?;
        let spec = self.handle.runs().job_spec(&id).await?;
        caller.require_run_of(&spec, "run a command inside of another user's task")?;
        if caller.token.is_some() {
            caller.require_run_as(&spec.run_as, &format!("run `{id}`"))?;
        }

        let cause = caller.cause(&actor, String::new())?;
        self.handle_for(caller).execs().start(&id, command, None, cause).await
    }
}

/// Denies callers who may not run commands inside of tasks.
fn require_exec(caller: &Caller) -> Result<(), Refused> {
    let what = "run a command inside of a task";
    caller.require_role(Role::Submitter, what)?;
    if caller.allow_exec {
        return Ok(());
    }

    if caller.person.is_some() {
        let hint = "ask an admin for a rule with `--allow-exec`";
        return Err(Refused::Forbidden(Hinted::new(
            format!("{} may not {what}", caller.who()),
            hint,
        )));
    }
    let hint =
        "an admin can create a token with this permission: `windlass token create --allow-exec`";
    Err(Refused::Forbidden(Hinted::new(format!("this token may not {what}"), hint)))
}

//! Rerunning a finished run: which elements run again, and which results are carried over.
//!
//! A finished run never changes. A rerun is a new run that refers to the old one and carries over
//! the results of the elements it does not repeat, so that its own result covers all elements. Only
//! history knows those results, so [`query::rerun`] looks them up, and they are committed with the
//! new run.

use std::collections::BTreeSet;

use history::History;
use model::{After, JobId, JobSpec, Refused, Source, TaskSpec, TaskState, Upload};
use node_cluster::read::StateReader;
use query::rerun::{Plan, Undone};
use query::{HistoryReader, Resolved, View, ticks};

use super::files::FileService;
use super::rerun_chains;
use super::rerun_uploads::has_uploads_per_element;
use super::submit::{Origin, Submissions, Submitted};

/// What is different in a rerun.
#[derive(Debug, Default)]
pub struct Changes {
    /// Its job, which is valid and authorized; `None` for that of the old run.
    pub job: Option<JobSpec>,
    /// Whether the caller has just uploaded files for that job.
    pub has_new_files: bool,
    /// The uploads that have replaced those of that job, or parts of them.
    pub uploads: Vec<Upload>,
    /// The memory that the repeated tasks reserve.
    pub memory_bytes: Option<u64>,
    /// The timeout of the repeated tasks.
    pub timeout_ms: Option<u64>,
    /// How the tokens of its tasks are narrowed.
    pub narrowing: model::Narrowing,
}

/// Repeats runs that have ended.
#[derive(Clone, Copy)]
pub struct Reruns<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) submissions: Submissions<'a>,
}

impl Reruns<'_> {
    /// Reruns what `id` selects, or only the elements of it that ended in one of `states`. Returns
    /// once the new run is committed; the same key returns the same run again.
    pub async fn rerun(
        &self,
        id: &str,
        states: &[TaskState],
        changes: Changes,
        actor: String,
        key: &str,
    ) -> Result<Submitted, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let run = resolved.run;
        if view.state.run_by_idempotency_key(&resolved.spec.owner, key) == Some(run) {
            // This is a retry with a name or `last`, which now resolves to the run created by the
            // first attempt.
            return Ok(Submitted::before(run));
        }
        if let Some(number) = resolved.attempt {
            return Err(Refused::invalid(format!(
                "cannot repeat an attempt alone: without `#{number}` its element is repeated"
            )));
        }
        if resolved.ended.is_none() {
            return Err(Refused::invalid(format!(
                "run {run} has not ended: wait for it with `windlass wait {run}`, or end it with `windlass cancel {run}`"
            )));
        }

        let check = |history: &History| {
            ticks::check_rerun(&view, history, run, &resolved.spec)?;
            ticks::check_rerun_of_child(&view, history, &resolved)
        };
        self.history.read(check).await?;

        let of_tick = |spec: &JobSpec| spec.source.as_ref().is_some_and(|from| from.tick_ms > 0);
        let leaves_tick =
            of_tick(&resolved.spec) && changes.job.as_ref().is_some_and(|job| !of_tick(job));
        let old_trees = BTreeSet::from_iter(resolved.spec.tasks.iter().flat_map(trees));

        let older = self.history.read(|history| query::older_runs(&view, history, &resolved)).await;
        let history = self.history.unlimited();
        let chosen = states.to_vec();
        let Changes { mut job, has_new_files, uploads, memory_bytes, timeout_ms, narrowing } =
            changes;
        let mut has_other_day = false;
        if let Some(job) = &mut job {
            has_other_day = ticks::is_for_another_day(&view, &history, &resolved.spec, job);
            if has_other_day && let Some(source) = &mut job.source {
                let nodes = std::mem::take(&mut source.nodes);
                **source = Source { version: source.version, nodes, ..Source::default() };
            }
            // Results can be matched with the new job's elements only once those are known.
            job.keep_nodes_of(&resolved.spec);
            state_machine::each_node::fill(&view.state, job).map_err(Refused::invalid)?;
        }
        let new_job: &JobSpec = job.as_ref().unwrap_or(&resolved.spec);
        let unstarted = rerun_chains::warnings(&view, &resolved.spec, new_job);
        let old = resolved.clone();
        let plan = move || query::rerun::plan(&history, &resolved, &chosen, job);
        let read = tokio::task::spawn_blocking(plan);
        let plan = read.await.map_err(|error| Refused::failed(error.to_string()))??;
        let mut plan = plan.ok_or_else(|| nothing_to_repeat(id, states))?;
        check_chain(&plan, older.len())?;
        system::blocking::in_place(|| {
            plan.check_later_runs(&view, &self.history.unlimited(), &old.spec)
        })?;
        FileService(self.submissions.files.clone()).refuse_hidden_uploads(&plan, &uploads).await?;
        plan.spec.graph.after = self.dependencies(&view, &old, &plan, key)?;

        let tasks = plan.spec.tasks.iter_mut().zip(&plan.rerun.tasks);
        let mut has_old_files = false;
        let repeated = tasks.filter(|(_, rerun)| !rerun.ordinals.is_empty());
        for (task, _) in repeated {
            has_old_files |= !has_new_files && trees(task).any(|tree| old_trees.contains(&tree));
            if let Some(bytes) = memory_bytes {
                set_memory(task, bytes);
            }
            if let Some(timeout_ms) = timeout_ms
                && !task.is_gate()
            {
                task.timeout_ms = timeout_ms;
            }
        }
        let mut warnings = warnings(&view, &plan, has_old_files);
        let files = FileService(self.submissions.files.clone());
        warnings.extend(files.warning_of_old_uploads(&plan, uploads).await?);

        let job_id = JobId::new(&plan.spec.namespace, &plan.spec.name);
        let spec =
            JobSpec { actor, origin: "rerun".to_owned(), narrowing: narrowing.into(), ..plan.spec };
        let mut submitted =
            self.submissions.submit_with(spec, key, Origin::Rerun(plan.rerun)).await?;
        submitted.warnings.extend(warnings.into_iter().chain(unstarted));
        if leaves_tick {
            submitted.warnings.push(format!(
                "a job from a file does not repair the tick of run {run}; for that, use `windlass apply` and then `--latest`"
            ));
        }
        if has_other_day {
            submitted.warnings.push(format!(
                "with another date it counts for no tick; `windlass schedule backfill {job_id} --period DAY` runs the tick of a day"
            ));
        }
        Ok(submitted)
    }

    /// The runs that a rerun waits for. A repeated request is not refused for what has become of them since.
    fn dependencies(
        &self,
        view: &View,
        old: &Resolved,
        plan: &Plan,
        key: &str,
    ) -> Result<Vec<After>, Refused> {
        let history = self.history.unlimited();
        let found = system::blocking::in_place(|| query::rerun_after(view, &history, old, plan));
        if found.is_err() && view.state.run_by_idempotency_key(&old.spec.owner, key).is_some() {
            return Ok(old.spec.graph.after.clone());
        }
        found
    }
}

/// Refuses a rerun that could inherit from further back than readers look.
fn check_chain(plan: &Plan, older_runs: usize) -> Result<(), Refused> {
    let inherits = plan.rerun.tasks.iter().any(|task| !task.carried_over.is_empty());
    if inherits && older_runs >= query::OLDER_RUNS_MAX {
        return Err(Refused::invalid(format!(
            "it is the last of {older_runs} reruns in a row, which is the limit; submit the job again with `windlass run`"
        )));
    }
    Ok(())
}

/// Identifies the content of each upload.
fn trees(task: &TaskSpec) -> impl Iterator<Item = [u8; 32]> {
    task.files.uploads.iter().filter_map(|upload| upload.tree)
}

fn set_memory(task: &mut TaskSpec, bytes: u64) {
    task.resources.memory_bytes = bytes;
    if (1..bytes).contains(&task.limits.memory_bytes) {
        task.limits.memory_bytes = bytes;
    }
}

/// What is not as new as somebody who has fixed a job may think.
fn warnings(view: &View, plan: &Plan, has_old_files: bool) -> Vec<String> {
    let mut all = Vec::new();
    let id = JobId::new(&plan.spec.namespace, &plan.spec.name);
    let latest = view.state.jobs().get(&id).map(|job| job.current().number);
    match plan.spec.source.as_ref().map(|source| source.version).zip(latest) {
        Some((used, latest)) if used != latest => all.push(format!(
            "this repeats version {used} of `{id}`, although there is version {latest}; `--latest` uses that version"
        )),
        None if has_old_files && plan.spec.tasks.iter().any(has_uploads_per_element) => all.push(format!(
            "this uses the files that were uploaded for run {}; a new run uploads them again",
            plan.rerun.of
        )),
        None if has_old_files => all.push(format!(
            "this uses the files that were uploaded for run {}; `--upload PATH` or `--file FILE` uploads them again",
            plan.rerun.of
        )),
        Some(_) if has_old_files => all.push(format!(
            "this uses the same files as run {}; `--upload PATH` uploads them again, and so does `windlass apply` before `--latest`",
            plan.rerun.of
        )),
        _ => {}
    }
    if let Some(name) = kept_image(plan) {
        all.push(format!(
            "this uses the image that `{name}` stood for in run {}; `--image {name}` resolves the name again",
            plan.rerun.of
        ));
    }
    if let [first, others @ ..] = &plan.changed_but_kept[..] {
        let who = match others.len() {
            0 => format!("`{first}`"),
            more => format!("`{first}` and {more} more tasks"),
        };
        all.push(format!(
            "the old results of {who} are kept, although the command, parameters or files have changed; `--from {first}` repeats it"
        ));
    }
    if let Some(Undone { kept, by }) = &plan.undone {
        all.push(format!(
            "`{by}` may have undone kept tasks such as `{kept}`; `--from {kept}` repeats it"
        ));
    }
    all
}

/// The first name of a repeated task's image that may stand for another image by now.
fn kept_image(plan: &Plan) -> Option<&str> {
    let repeated = plan.rerun.tasks.iter().zip(0..).filter(|(rerun, _)| !rerun.ordinals.is_empty());
    let kept = repeated.filter_map(|(_, task)| plan.spec.pinned_image(task));
    kept.map(|pinned| pinned.name.as_str()).find(|name| !name.contains('@'))
}

/// The refusal of a rerun if no element of `id` has ended in one of `states`.
fn nothing_to_repeat(id: &str, states: &[TaskState]) -> Refused {
    let ended = match states {
        [] | TaskState::UNSUCCESSFUL => "failed".to_owned(),
        states => {
            let names: Vec<_> = states.iter().map(|state| state.name()).collect();
            format!("ended as {}", names.join(" or "))
        }
    };
    Refused::invalid(format!("nothing that `{id}` selects {ended}: there is nothing to repeat"))
}

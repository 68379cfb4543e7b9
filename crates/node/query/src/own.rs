//! What `last` and names mean to a caller.
//!
//! Neither shows whose run it selects, so neither may lead a caller to act on a colleague's run by mistake.

use history::{History, Lookup, RunFilter};
use model::definition::MANUAL_ORIGIN;
use model::selector::TaskSelector;
use model::{
    Actor, Hinted, JobId, Missing, Observer, Purpose, Refused, RunId, RunSelector, Selector, Sight,
};
use prost::Message;

use crate::resolve::{copy_pending_error, damaged, no_run_named};
use crate::{NamedRuns, View, resolve};

/// The most ended runs that are fetched in one step.
const PAGE_MAX: usize = 1_000;
/// The most ended runs that `last` looks through. Schedules may have started millions.
const SEARCHED_MAX: usize = 100_000;

/// The selector with the number of the run that it means to the observer. A bare name is read in `namespace`.
pub fn locate(
    view: &View,
    history: &History,
    observer: &Observer,
    namespace: &str,
    selector: Selector,
    purpose: Purpose,
) -> Result<Selector, Refused> {
    let run_of = |wanted: &Selector, purpose: Purpose| match &wanted.run {
        RunSelector::Name(name) => {
            named_run(view, history, observer, &JobId::read_in(namespace, name), purpose)
        }
        other => latest_of(view, history, observer, other, purpose),
    };
    let look = |wanted: &Selector| run_of(wanted, Purpose::Look);
    let in_namespace = selector.in_namespace().and_then(|other| Some((look(&other).ok()?, other)));
    let selector = match in_namespace {
        None => selector,
        Some((run, other)) => {
            if let Ok(with_task) = look(&selector)
                && let Some(TaskSelector::Name(task)) = &selector.task
                && resolve(view, history, &format!("{with_task}/{task}")).is_ok()
            {
                return Err(Refused::Conflict(Hinted::new(
                    format!("`{selector}` names both a job in a namespace and a task of a job"),
                    format!(
                        "write `{run}` for that job's run, or `{with_task}/{task}` for the task"
                    ),
                )));
            }
            other
        }
    };
    let run = run_of(&selector, purpose)?;
    Ok(Selector { run: RunSelector::Id(run), ..selector })
}

/// The run that `wanted` means to the observer.
pub(crate) fn latest_of(
    view: &View,
    history: &History,
    observer: &Observer,
    wanted: &RunSelector,
    purpose: Purpose,
) -> Result<RunId, Refused> {
    match wanted {
        RunSelector::Id(run) => Ok(*run),
        RunSelector::Last => last_run(view, history, observer),
        RunSelector::Name(name) => named_run(view, history, observer, name, purpose),
    }
}

fn named_run(
    view: &View,
    history: &History,
    observer: &Observer,
    name: &str,
    purpose: Purpose,
) -> Result<RunId, Refused> {
    if history.is_copy_pending() {
        return Err(copy_pending_error());
    }

    let id: JobId = name.parse().map_err(|_| no_run_named(name))?;
    let named = NamedRuns::of_job(view, history, observer, &id);
    let run = match named.latest() {
        None if !named.has_job() => named.everybodys().latest(),
        run => run,
    };
    let run = run.ok_or_else(|| no_run_of(view, observer, &id))?;
    if purpose == Purpose::Control
        && view.state.run(run).is_none()
        && let Some(unfinished) = named.latest_active_of_observer()
    {
        return Ok(unfinished);
    }
    // Somebody who may only start given jobs must not learn whose the other runs are.
    if purpose == Purpose::Look || observer.narrowing.is_only_jobs {
        return Ok(run);
    }

    let job = resolve(view, history, &run.to_string())?.spec;
    if observer.owner == job.owner {
        return Ok(run);
    }

    let selected = format!("the latest run named `{name}` is run {run} of `{}`", job.owner);
    if !named.has_job() {
        return Err(Refused::Conflict(Hinted::new(
            format!("{selected}, and you have none"),
            format!("if you mean that run, give its number, `{run}`"),
        )));
    }

    // The run is one of the registered job, which is meant unless the caller may mean their own.
    let own = named.only_own();
    let own = if purpose == Purpose::Depend { own.latest_active() } else { own.latest() };
    match own {
        None => Ok(run),
        Some(own) => Err(Refused::Conflict(Hinted::new(
            format!("{selected}, but yours is run {own}"),
            format!("give the number of the run that you mean, `{own}` or `{run}`"),
        ))),
    }
}

/// Points to a job that has the name in another namespace.
fn no_run_of(view: &View, observer: &Observer, id: &JobId) -> Refused {
    let mut namesakes = view.state.jobs().iter().filter(|(other, job)| {
        other.name() == id.name()
            && *other != id
            && observer.of_run(&job.owner, other.namespace(), other.name()) != Sight::Nothing
    });
    let Some((other, _)) = namesakes.next() else { return no_run_named(id.as_str()) };
    Refused::NotFound(
        Missing::Run,
        Hinted::new(
            format!("no run of a job named `{id}`"),
            format!("the job in the namespace `{}` is called `{other}`", other.namespace()),
        ),
    )
}

/// The latest run that the observer has submitted.
fn last_run(view: &View, history: &History, observer: &Observer) -> Result<RunId, Refused> {
    let newest = view.state.last_run();
    let active = last_active(view, observer);
    if active == Some(newest) {
        return Ok(newest);
    }
    // It may be the observer's, and an earlier run must not pass for it.
    if view.state.run(newest).is_none() && matches!(history.head(newest), Lookup::Damaged) {
        return Err(damaged(newest));
    }

    let latest = active.max(last_ended(history, observer, active.unwrap_or(RunId(0)))?);
    if latest != Some(newest) && history.is_copy_pending() {
        return Err(copy_pending_error());
    }
    latest.ok_or_else(|| {
        no_last_run(format!("`{}` has no run yet that was submitted by hand", observer.owner))
    })
}

fn no_last_run(message: String) -> Refused {
    let hint = "`last` means only runs that you have submitted; give a number, or a job's name";
    Refused::NotFound(Missing::Run, Hinted::new(message, hint))
}

fn last_active(view: &View, observer: &Observer) -> Option<RunId> {
    // A colleague may have queued very many, and each would have to be decoded.
    if view.state.owner_run_count(&observer.owner) == 0 {
        return None;
    }

    view.state.runs().ids().rev().find(|id| {
        view.state.run(*id).is_some_and(|run| {
            let job = &run.spec;
            observer.owner == job.owner
                && observer.of_run(&job.owner, &job.namespace, &job.name) != Sight::Nothing
                && has_submitted(observer, &job.actor, &job.origin)
        })
    })
}

/// The observer's latest run in history, if it is later than `after`.
fn last_ended(
    history: &History,
    observer: &Observer,
    after: RunId,
) -> Result<Option<RunId>, Refused> {
    let owner = &observer.owner;
    let filter = RunFilter { owner: Some(owner.clone()), ..RunFilter::default() };

    // The first run is usually the right one, so the pages begin small and double.
    let mut page_size = 1;
    let mut before = RunId::MAX;
    let mut searched = 0;
    while before > after {
        if searched >= SEARCHED_MAX {
            return Err(no_last_run(format!(
                "you have submitted none of the latest {SEARCHED_MAX} runs of `{owner}`"
            )));
        }

        let page = history.list(&filter, before, page_size);
        for head in page.heads.iter().take_while(|head| head.run > after) {
            let job = &head.profile;
            if observer.of_run(owner, &job.namespace, &job.name) != Sight::Nothing
                && has_submitted_ended(history, observer, head.run)?
            {
                return Ok(Some(head.run));
            }
        }

        let Some(next) = page.next else { break };
        before = next;
        searched += page.heads.len();
        page_size = (2 * page_size).min(PAGE_MAX);
    }
    Ok(None)
}

/// Whether a run of the observer's owner is one that they have asked for. Any other may appear between
/// their submission and their next command.
fn has_submitted(observer: &Observer, actor: &str, origin: &str) -> bool {
    let author = Actor::parse(actor);
    if let Some(own) = observer.run {
        return author == Actor::Run(own);
    }
    match author {
        Actor::Schedule => origin == MANUAL_ORIGIN,
        Actor::Other(_) => !observer.is_colleague(actor),
        _ => false,
    }
}

/// Two fields of an encoded job. Decoding this skips the tasks, of which there may be 100,000.
#[derive(Message)]
struct AuthorOfJob {
    #[prost(string, tag = "4")]
    actor: String,
    #[prost(string, tag = "5")]
    origin: String,
}

fn has_submitted_ended(
    history: &History,
    observer: &Observer,
    run: RunId,
) -> Result<bool, Refused> {
    let job = match history.job(run) {
        Lookup::Found(job) => job,
        Lookup::NotFound => return Ok(false),
        Lookup::Damaged => return Err(damaged(run)),
    };
    let job = AuthorOfJob::decode(&*job).map_err(|_| damaged(run))?;
    Ok(has_submitted(observer, &job.actor, &job.origin))
}

//! Questions about runs: lists, details, output, the reasons for their state, and their end.

use std::sync::Arc;

use futures::FutureExt;
use model::{
    Hinted, JobSpec, Observer, Parent, Purpose, Refused, RunId, RunSelector, Selector, TaskState,
};
use node_base::disk::Disk;
use node_base::stopping::StopReason;
use node_cluster::read::StateReader;
use output_reader::OutputSources;
use output_reader::logs::{self, Logs, LogsRequest, ReaderContext, Start};
use proto::api::{RunEnd, RunOwner};
use query::{
    ElementPage, ElementPosition, HistoryReader, NodeConditions, Progress, RunDetail, RunFilter,
    RunPage, Watchers, Why,
};
use tokio::sync::watch;

use crate::awaited::Awaited;
use crate::hearsay::Hearsay;
use crate::items::ItemReader;

/// How much `why` quotes of a task's output, and how long it waits for that.
const QUOTED_BYTES_MAX: usize = 300;
const QUOTE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
/// How often the wait of a task is compared with its owner's quota.
const QUOTA_CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// Answers questions about runs.
#[derive(Clone, Copy)]
pub struct Runs<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) watchers: &'a Arc<Watchers>,
    pub(crate) outputs: &'a Arc<OutputSources>,
    pub(crate) hearsay: Hearsay<'a>,
    pub(crate) awaited: Awaited<'a>,
    pub(crate) disk: &'a Disk,
    pub(crate) journal: &'a dyn journal::Group,
    pub(crate) down: &'a watch::Sender<bool>,
    pub(crate) stopped: &'a watch::Sender<Option<StopReason>>,
}

impl Runs<'_> {
    fn items<'a>(&'a self, view: &'a query::View) -> ItemReader<'a> {
        ItemReader { view, history: self.history, lists: self.awaited.lists }
    }

    /// Returns runs with ids below `before` (0: no bound) that match the filter, latest first. With
    /// `all`, ended runs are included.
    pub async fn list(
        &self,
        filter: &RunFilter,
        all: bool,
        before: u64,
        limit: usize,
    ) -> Result<RunPage, Refused> {
        let before = if before == 0 { RunId(u64::MAX) } else { RunId(before) };
        let view = self.state.view().await?;
        if all {
            self.history.require_complete()?;
        }
        Ok(self
            .history
            .read(|history| query::runs(&view, history, filter, all, before, limit))
            .await)
    }

    /// Returns a run and at most `limit` of the elements that `id` refers to, restricted to these
    /// states if any are given.
    pub async fn get(
        &self,
        id: &str,
        states: &[TaskState],
        limit: usize,
    ) -> Result<RunDetail, Refused> {
        let view = self.state.view().await?;
        let read = |history: &_| {
            let resolved = query::resolve(&view, history, id)?;
            Ok::<_, Refused>(query::detail(&view, history, &resolved, states, limit))
        };
        let mut detail = self.history.read(read).await?;
        self.items(&view).of_elements(&mut detail.elements).await;
        Ok(detail)
    }

    /// Answers a query from the state and from history.
    pub async fn read<T>(
        &self,
        query: impl FnOnce(&query::View, &history::History) -> Result<T, Refused>,
    ) -> Result<T, Refused> {
        let view = self.state.view().await?;
        self.history.read(|history| query(&view, history)).await
    }

    /// Begins a listing for Slurm's commands.
    pub async fn slurm_listing(
        &self,
        observer: Observer,
        request: proto::api::ListSlurmJobsRequest,
    ) -> Result<query::slurm::Listing, Refused> {
        let view = query::View::clone(&*self.state.view().await?);
        if request.ended_since_ms.is_some() {
            self.history.require_complete()?;
        }
        self.history
            .read(|history| query::slurm::Listing::new(view, history, observer, request))
            .await
    }

    /// The next page of such a listing; empty at its end.
    pub async fn slurm_page(
        &self,
        listing: &mut query::slurm::Listing,
    ) -> Result<Vec<proto::api::SlurmJob>, Refused> {
        self.history.read(|history| listing.next_page(history)).await
    }

    /// The graph of the run that `id` refers to, followed by those of its descendants.
    pub async fn graph(&self, id: &str) -> Result<Vec<query::RunGraph>, Refused> {
        let view = self.state.view().await?;
        self.history.read(|history| query::graph(&view, history, id)).await
    }

    /// The job of the run that `id` refers to, with its owner and the user that it runs as.
    pub async fn job_spec(&self, id: &str) -> Result<Arc<JobSpec>, Refused> {
        let view = self.state.view().await?;
        Ok(self.history.resolve(&view, id).await?.spec)
    }

    /// The run that `id` refers to, unless it is the observer's own. An id without a run gives `None`
    /// too, since the change that follows reports that.
    pub async fn other_owner(
        &self,
        observer: &Observer,
        id: &str,
    ) -> Result<Option<RunOwner>, Refused> {
        let view = self.state.view().await?;
        let Ok(resolved) = self.history.resolve(&view, id).await else { return Ok(None) };
        if observer.owner == resolved.spec.owner {
            return Ok(None);
        }
        Ok(Some(RunOwner { run: resolved.run.0, owner: resolved.spec.owner.clone() }))
    }

    /// Replaces `last` or a name in `id` by the number of the run that it means to the observer in this namespace.
    pub async fn locate(
        &self,
        observer: &Observer,
        namespace: &str,
        id: &str,
        purpose: Purpose,
    ) -> Result<String, Refused> {
        let selector = Selector::parse(id)?;
        if matches!(selector.run, RunSelector::Id(_)) {
            return Ok(id.to_owned());
        }

        let located = self
            .read(|view, history| {
                query::locate(view, history, observer, namespace, selector, purpose)
            })
            .await?;
        Ok(located.to_string())
    }

    /// The progress of what `id` refers to.
    pub async fn progress(&self, id: &str) -> Result<Progress, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        Ok(query::progress(&view, &resolved))
    }

    /// Waits until everything that `id` refers to has ended. Calls `progress` on each change.
    pub async fn wait(
        self,
        id: &str,
        mut progress: impl FnMut(Progress),
    ) -> Result<RunEnd, Refused> {
        let view = self.state.view().await?;
        let mut resolved = self.history.resolve(&view, id).await?;
        resolved.refuse_attempt("wait for")?;
        let mut news = self.watchers.subscribe(resolved.run);
        let mut shown = None;

        loop {
            news.mark_unchanged();
            let view = self.state.applied_view();
            self.history.refresh(&view, &mut resolved).await?;

            let now = query::progress(&view, &resolved);
            if shown != Some(now) {
                progress(now);
                shown = Some(now);
            }
            if now.is_done {
                return Ok(self
                    .history
                    .read_selected(&resolved, |history| query::end(&view, history, &resolved))
                    .await);
            }

            let mut stopped = self.stopped.subscribe();
            tokio::select! {
                changed = news.changed() => changed.map_err(|_| Refused::stopping())?,
                _ = stopped.wait_for(|stopped| stopped.is_some()) => return Err(Refused::stopping()),
            }
        }
    }

    /// Awaits `waiting`, which lasts until the end of `id`. If `waiter` is a task, this fails as soon
    /// as `id` needs quota that the task holds, because the two would wait for each other for ever.
    pub async fn unless_deadlocked<T>(
        self,
        waiter: Option<Parent>,
        id: &str,
        waiting: impl Future<Output = T>,
    ) -> Result<T, Refused> {
        tokio::select! {
            biased;
            done = waiting => Ok(done),
            Some(refused) = self.until_deadlocked(waiter, id) => Err(refused),
        }
    }

    async fn until_deadlocked(self, waiter: Option<Parent>, id: &str) -> Option<Refused> {
        let waiter = waiter?;
        // Half an interval, so that a wait with a timeout of one second is checked too.
        tokio::time::sleep(QUOTA_CHECK_INTERVAL / 2).await;
        loop {
            let view = self.state.applied_view();
            let has_quotas = view.state.sharing().quotas().next().is_some();
            if has_quotas
                && let Ok(awaited) = self.history.resolve(&view, id).await
                && let Err(refused) = query::check_wait(&view.state, waiter, &awaited)
            {
                return Some(refused);
            }
            drop(view);
            tokio::time::sleep(QUOTA_CHECK_INTERVAL).await;
        }
    }

    /// The output of what `id` refers to, merged by time.
    pub async fn logs(&self, id: &str, request: LogsRequest) -> Result<Logs, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let mut stopped = self.stopped.subscribe();
        let context = ReaderContext {
            views: self.state.views(),
            watchers: self.watchers.clone(),
            history: self.history.clone(),
            sources: self.outputs.clone(),
            stopped: async move { _ = stopped.wait_for(Option::is_some).await }.boxed().shared(),
        };
        Ok(logs::start(context, resolved, request))
    }

    /// The last bytes of that output.
    pub async fn end_of_output(
        &self,
        id: &str,
        streams: crate::Streams,
        bytes_max: usize,
    ) -> Result<Vec<u8>, Refused> {
        let start = Start::NearEnd(2 * bytes_max as u64);
        let mut request = LogsRequest { streams, start, ..LogsRequest::default() };
        loop {
            let mut logs = self.logs(id, request.clone()).await?;
            let mut end = Vec::new();
            let mut is_all = true;
            while let Some(chunk) = logs.next().await {
                let chunk = chunk?;
                if chunk.skipped.is_some() {
                    is_all = false;
                    end.clear();
                }
                end.extend(chunk.data);
                end.drain(..end.len().saturating_sub(bytes_max));
            }

            if is_all || end.len() == bytes_max {
                return Ok(end);
            }
            request.start = request.start.earlier();
        }
    }

    /// The elements that `id` selects after the position `after`, sorted by task and index. A
    /// non-empty `states` limits them to those states. Returns at most `limit`, which may be up to
    /// 10,000.
    pub async fn elements(
        &self,
        id: &str,
        states: &[TaskState],
        after: Option<ElementPosition>,
        limit: usize,
    ) -> Result<ElementPage, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        resolved.refuse_attempt("select")?;
        if after.is_some_and(|position| !query::contains_position(&resolved, position)) {
            return Err(Refused::Invalid(Hinted::new(
                "after: this position is from another list of elements",
                "start with the first page",
            )));
        }
        let read = |history: &_| query::elements(&view, history, &resolved, states, after, limit);
        let mut page = self.history.read(read).await;
        self.items(&view).of_elements(&mut page.elements).await;
        Ok(page)
    }

    /// At most `limit` elements of all runs that are in one of these states and, if `node` is given,
    /// on the node with that name or id.
    pub async fn find_elements(
        &self,
        states: Vec<TaskState>,
        node: Option<&str>,
        owner: Option<String>,
        cursor: Option<query::Cursor>,
        limit: usize,
    ) -> Result<query::FoundElements, Refused> {
        let view = self.state.view().await?;
        let node = node.map(|node| crate::nodes::find(query::nodes(&view), node)).transpose()?;
        let filter = query::ElementFilter { states, owner, node: node.map(|node| node.node_id()) };
        if filter.needs_history() {
            self.history.require_complete()?;
        }
        let read = |history: &_| query::find_elements(&view, history, filter, cursor, limit);
        let mut found = self.history.read(read).await?;
        self.items(&view).of_elements(&mut found.elements).await;
        Ok(found)
    }

    /// Explains the state of what `id` selects. Elements with the same explanation form one group,
    /// up to [`query::GROUPS_MAX`] groups.
    pub async fn why(&self, id: &str) -> Result<Vec<Why>, Refused> {
        let view = self.state.view().await?;
        let disk = self.disk;
        let conditions = NodeConditions {
            full_disk: disk.is_critical().then(|| disk.path().to_string()),
            closing: *self.down.borrow(),
            journal_outage: self.journal.outage().map(|outage| outage.cause),
            now_ms: system::now_ms(),
        };
        let resolved = self.history.resolve(&view, id).await?;
        let mut groups =
            self.history.read(|history| query::why(&view, history, &resolved, &conditions)).await;
        self.hearsay.explain(&view, &mut groups);
        self.items(&view).of_groups(resolved.run, &mut groups).await;
        if let Some(run) = view.state.run(resolved.run) {
            self.awaited.explain(&run, &mut groups).await;
            let polls = |group: &&mut Why| {
                run.spec.tasks.iter().any(|task| task.poll_ms > 0 && task.name == group.task)
            };
            let looks = groups.iter_mut().filter(polls).map(|group| self.quote_last_look(group));
            let _ = tokio::time::timeout(QUOTE_TIMEOUT, futures::future::join_all(looks)).await;
        }
        Ok(groups)
    }

    /// Adds the last line that a task has printed which waits for its command to succeed.
    async fn quote_last_look(&self, group: &mut Why) -> Option<()> {
        let reason =
            group.reasons.iter_mut().find(|reason| reason.code == query::ReasonCode::Backoff)?;
        let look = format!("{}#{}", group.id, group.attempts.last()?.number);
        let end = self.end_of_output(&look, crate::Streams::Both, QUOTED_BYTES_MAX).await.ok()?;
        let end = String::from_utf8_lossy(&end);
        let line = end.trim().lines().next_back()?.replace(char::is_control, " ");
        reason.text.push_str(&format!("; its last look printed: {line}"));
        Some(())
    }
}

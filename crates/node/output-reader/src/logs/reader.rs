//! Controls the reading of one run: which nodes are read when, and what to show if a node cannot be
//! read.
//!
//! First it reads the existing output and, when following, new output as it is written. After all
//! selected elements have ended, it reads what is still missing: output of attempts that ended
//! unobserved, and output that was never reported because a supervisor sends no reports while its
//! daemon is slow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use model::{Attempt, NodeId, RangeSet, Refused, TaskPosition};
use query::{HistoryReader, Resolved, View, Watchers};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::locations::{self, Attempts, EndedByNode};
use super::retries::{PendingRead, RetryAction, RetryQueue, Silences};
use super::start::Start;
use crate::grep::{Grep, Pattern};
use crate::{
    BufferPermit, Chunk, EndedAttempt, Finished, Forwarded, LISTED_MAX, OutputIndex, OutputMerger,
    OutputSources, ReadRequest, ReaderBudget, Step, Streams, UnreachableNode,
};

/// How long to wait for output in transit after everything has ended. What is still missing then is
/// requested.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Which output to read, and for how long.
#[derive(Clone, Debug, Default)]
pub struct LogsRequest {
    /// Continue until all selected elements have ended.
    pub follow: bool,
    /// Which streams to read.
    pub streams: Streams,
    /// Only the lines that match this.
    pub grep: Option<Pattern>,
    /// Where to begin in each attempt.
    pub start: Start,
    /// How long this request and its clones have waited for nodes.
    pub silences: Silences,
}

/// The parts of the node that a reader needs.
#[derive(Clone)]
pub struct ReaderContext {
    /// The published views.
    pub views: watch::Receiver<Arc<View>>,
    /// Reports the changes of a run.
    pub watchers: Arc<Watchers>,
    /// Has the attempts that have ended.
    pub history: HistoryReader,
    /// Where the output is read from.
    pub sources: Arc<OutputSources>,
    /// Completes when the node stops.
    pub stopped: Shared<BoxFuture<'static, ()>>,
}

/// The client has disconnected.
struct ReaderGone;

/// Why reading stopped early.
enum Interrupted {
    ReaderGone,
    Refused(Refused),
}

impl From<Refused> for Interrupted {
    fn from(refused: Refused) -> Interrupted {
        Interrupted::Refused(refused)
    }
}

impl From<ReaderGone> for Interrupted {
    fn from(ReaderGone: ReaderGone) -> Interrupted {
        Interrupted::ReaderGone
    }
}

/// Reads one run for one client.
pub(super) struct Reader {
    context: ReaderContext,
    resolved: Resolved,
    attempts: Attempts,
    options: LogsRequest,
    sender: mpsc::Sender<Result<(Chunk, BufferPermit), Refused>>,
    budget: ReaderBudget,
    merger: OutputMerger,
    grep: Option<Grep>,
    retries: RetryQueue,
    /// The selected indices by task.
    selected: BTreeMap<TaskPosition, RangeSet>,
    /// Nodes whose active attempts are being read.
    followed: BTreeSet<NodeId>,
    /// Attempts of lost nodes for which a mark was shown in place of their output.
    marked_lost: BTreeSet<Attempt>,
}

impl Reader {
    pub(super) fn new(
        context: ReaderContext,
        resolved: Resolved,
        options: LogsRequest,
        sender: mpsc::Sender<Result<(Chunk, BufferPermit), Refused>>,
    ) -> Reader {
        let merger = match &options.start {
            Start::At(positions) => OutputMerger::starting_at(positions),
            Start::Beginning | Start::NearEnd(_) => OutputMerger::default(),
        };
        Reader {
            retries: RetryQueue::new(&context.sources, options.silences.clone()),
            selected: locations::indices(&resolved),
            merger,
            grep: options.grep.clone().map(Grep::new),
            followed: BTreeSet::new(),
            marked_lost: BTreeSet::new(),
            context,
            resolved,
            attempts: Attempts::All,
            options,
            sender,
            budget: ReaderBudget::new(),
        }
    }

    /// Reads only these attempts of a run that has ended.
    pub(super) fn of_attempts(mut self, attempts: Attempts) -> Reader {
        self.attempts = attempts;
        self
    }

    /// Reads until the end, or until the client disconnects.
    pub(super) async fn run(mut self) -> Result<(), Refused> {
        match self.read().await {
            Ok(()) => {
                for chunk in self.grep.take().map(Grep::finish).unwrap_or_default() {
                    let _ = self.send(chunk).await; // The client may have disconnected.
                }
                Ok(())
            }
            Err(Interrupted::ReaderGone) => Ok(()),
            Err(Interrupted::Refused(refused)) => Err(refused),
        }
    }

    async fn read(&mut self) -> Result<(), Interrupted> {
        let mut changes = self.context.watchers.subscribe(self.resolved.run);
        let view = self.view();
        let had_ended = self.has_ended(&view).await?;
        self.mark_restored(&view).await?;
        let guard = self.context.sources.local.live.keep(self.resolved.run);
        let ended = self.ended().await;
        self.start_reads(&view, ended, !had_ended);
        drop(guard);
        if had_ended {
            return self.finish().await;
        }
        if self.options.follow {
            self.follow(&mut changes).await?
        } else {
            self.finish().await?
        }
        self.read_missing().await
    }

    /// Shows one mark for all elements of which a restore has kept no attempt.
    async fn mark_restored(&mut self, view: &View) -> Result<(), ReaderGone> {
        let is_restored = view.state.cluster().is_some_and(|cluster| cluster.incarnation > 1);
        if !is_restored || self.options.start != Start::Beginning {
            return Ok(());
        }
        let resolved = &self.resolved;
        let history = &self.context.history;
        let first = history.read_selected(resolved, |all| locations::first_restored(resolved, all));
        let Some(element) = first.await else { return Ok(()) };
        let words = "[windlass: the output of elements that had ended before the restored snapshot is missing: their nodes are gone]";
        let mut mark = Chunk::mark(Attempt { element, number: 1 }, 0, words);
        mark.gap.is_node_absent = true;
        self.send(mark).await
    }

    /// Starts to read finished attempts and, with `with_live`, the attempts that are still active.
    fn start_reads(&mut self, view: &View, mut ended: EndedByNode, with_live: bool) {
        if with_live {
            // This node's supervisor may have reported output of attempts that the state does not
            // show as placed yet.
            ended.entry(self.context.sources.own).or_default();
            for node in locations::placed(&self.resolved, view).into_keys() {
                ended.entry(node).or_default();
            }
            self.followed = ended.keys().copied().collect();
        }
        for (node, ended) in ended {
            self.start_node_reads(node, ended, with_live);
        }
    }

    /// Starts to read nodes on which an attempt was placed since.
    fn read_new_nodes(&mut self, view: &View) {
        if view.state.nodes().keys().all(|node| self.followed.contains(node)) {
            return;
        }
        for node in locations::placed(&self.resolved, view).into_keys() {
            if self.followed.insert(node) {
                self.start_node_reads(node, Vec::new(), true);
            }
        }
    }

    fn start_node_reads(&mut self, node: NodeId, ended: Vec<EndedAttempt>, mut with_live: bool) {
        let mut rest = ended;
        loop {
            let next = rest.split_off(rest.len().min(LISTED_MAX));
            self.start_read(node, self.request(rest, std::mem::take(&mut with_live)));
            rest = next;
            if rest.is_empty() {
                return;
            }
        }
    }

    fn request(&self, ended: Vec<EndedAttempt>, with_live: bool) -> ReadRequest {
        let last_bytes = match self.options.start {
            // A search needs the beginning of each line, and its offsets count the matches.
            Start::NearEnd(bytes) if self.options.grep.is_none() => bytes,
            _ => 0,
        };
        ReadRequest {
            run: self.resolved.run,
            live: if with_live { self.selected.clone() } else { BTreeMap::new() },
            attempt: self.resolved.attempt,
            streams: self.options.streams,
            grep: self.options.grep.iter().map(|pattern| pattern.text.as_str()).collect(),
            last_bytes,
            follow: with_live && self.options.follow,
            ended,
            positions: BTreeMap::new(),
        }
    }

    /// Starts to read from a node, after what was already read of each attempt.
    fn start_read(&mut self, node: NodeId, mut request: ReadRequest) {
        request.ended.retain(|ended| self.is_unread(ended));
        self.set_positions(node, &mut request);
        match self.context.sources.read(node, &request) {
            Some(mut reader) => {
                if let Some(forwarded) = self.forwarded(node) {
                    let sources = self.context.sources.clone();
                    let ask_again = move |request: &ReadRequest| sources.read(node, request);
                    reader = forwarded.fill(ask_again, request.clone(), reader);
                }
                self.merger.add(node, request, reader);
            }
            None => self.retries.add(node, request, "it has no session".to_owned(), false),
        }
    }

    /// `None` if this node knows no archive.
    fn forwarded(&self, node: NodeId) -> Option<Forwarded> {
        let archives = Some(self.context.sources.archives.clone()).filter(|all| !all.is_empty())?;
        Some(Forwarded { archives, cluster: self.view().state.cluster()?.id, node })
    }

    fn set_positions(&self, node: NodeId, request: &mut ReadRequest) {
        let known = |attempt: Attempt| Some((attempt, self.merger.position(attempt)?));
        request.positions = request.ended.iter().filter_map(|ended| known(ended.attempt)).collect();
        if !request.live.is_empty() && self.merger.has_positions() {
            let mut placed = locations::placed(&self.resolved, &self.view());
            let placed = placed.remove(&node).unwrap_or_default();
            request.positions.extend(placed.into_iter().filter_map(known));
        }
    }

    /// Reads new output until everything selected has ended.
    async fn follow(&mut self, changes: &mut watch::Receiver<()>) -> Result<(), Interrupted> {
        let mut ended_since = None;
        loop {
            changes.mark_unchanged();
            let view = self.view();
            if ended_since.is_none() && self.has_ended(&view).await? {
                ended_since = Some(Instant::now());
            }
            match ended_since {
                Some(_) if self.merger.is_caught_up() => return Ok(()),
                Some(_) => {}
                None => self.read_new_nodes(&view),
            }
            while let Some(()) = self.next(Some(changes), ended_since).await? {
                if ended_since.is_some() && self.merger.is_caught_up() {
                    return Ok(());
                }
            }
            if ended_since.is_some_and(|since| since.elapsed() >= DRAIN_TIMEOUT) {
                return Ok(());
            }
        }
    }

    /// Reads until all readers have finished.
    async fn finish(&mut self) -> Result<(), Interrupted> {
        while !self.merger.is_empty() || !self.retries.is_empty() {
            self.next(None, None).await?;
        }
        Ok(())
    }

    /// Reads what is still missing of finished attempts.
    async fn read_missing(&mut self) -> Result<(), Interrupted> {
        self.merger.clear();
        self.retries.clear();
        let mut ended = self.ended().await;
        for ended in ended.values_mut() {
            ended.retain(|ended| self.is_unread(ended));
        }
        ended.retain(|_, ended| !ended.is_empty());
        self.start_reads(&self.view(), ended, false);
        self.finish().await
    }

    /// Whether a finished attempt may have more output than was read.
    fn is_unread(&self, ended: &EndedAttempt) -> bool {
        match ended.output_index {
            OutputIndex::Lost { .. } => !self.marked_lost.contains(&ended.attempt),
            OutputIndex::End(_) | OutputIndex::Unwritten | OutputIndex::Damaged => {
                self.merger.position(ended.attempt).unwrap_or_default().bytes < ended.bytes
            }
        }
    }

    /// Performs one step. Returns `None` if the run changed, or if the time to wait for output in
    /// transit is over.
    async fn next(
        &mut self,
        changes: Option<&mut watch::Receiver<()>>,
        ended_since: Option<Instant>,
    ) -> Result<Option<()>, Interrupted> {
        let run_changed = async {
            match changes {
                Some(changes) if ended_since.is_none() => _ = changes.changed().await,
                _ => std::future::pending().await,
            }
        };
        let drain_timeout = async {
            match ended_since {
                Some(since) => tokio::time::sleep_until(since + DRAIN_TIMEOUT).await,
                None => std::future::pending().await,
            }
        };
        let stops = self.context.stopped.clone();
        tokio::select! {
            step = self.merger.next() => self.step(step).await?,
            () = self.retries.ready() => self.process_retries(),
            () = run_changed => return Ok(None),
            () = drain_timeout => return Ok(None),
            () = self.sender.closed() => return Err(Interrupted::ReaderGone),
            () = stops => return Err(Refused::stopping().into()),
        }
        Ok(Some(()))
    }

    async fn step(&mut self, step: Step) -> Result<(), Interrupted> {
        match step {
            Step::Chunk(chunk) => Ok(self.send(chunk).await?),
            Step::CaughtUp => Ok(()),
            Step::Finished(finished) => self.handle_finished(*finished).await,
        }
    }

    async fn handle_finished(&mut self, finished: Finished) -> Result<(), Interrupted> {
        let Finished { node, request, had_output, end } = finished;
        match end {
            Ok(()) => self.mark_unwritten(&request.ended).await?,
            Err(error) if error.retry => self.retries.add(node, request, error.why, had_output),
            Err(error) if node == self.context.sources.own => {
                return Err(Refused::failed(error.why).into());
            }
            Err(error) => {
                let name = self.view().node_name(node);
                let why = format!("node {name} cannot read some output: {}", error.why);
                return Err(Refused::failed(why).into());
            }
        }
        Ok(())
    }

    /// Shows how much output is missing at the end of these attempts. A full disk stores neither
    /// the last output nor a mark for it.
    async fn mark_unwritten(&mut self, ended: &[EndedAttempt]) -> Result<(), ReaderGone> {
        for ended in ended.iter().filter(|ended| ended.output_index != OutputIndex::Damaged) {
            if let Some(missing) = self.merger.skip_rest(ended.attempt, ended.bytes) {
                let size = model::text::size(missing);
                let description = format!(
                    "[windlass: {size} of output missing here: writing to the disk failed]"
                );
                let mut mark = Chunk::mark(ended.attempt, ended.ended_us, &description);
                mark.gap.is_certain = true;
                self.send(mark).await?;
            }
        }
        Ok(())
    }

    /// Handles the reads that wait for their nodes.
    fn process_retries(&mut self) {
        let view = self.view();
        for entry in self.retries.take() {
            let is_gone = view.state.node(entry.node).is_none_or(|node| node.is_lost);
            match self.retries.next_action(&entry, &self.context.sources, is_gone) {
                RetryAction::Wait => self.retries.requeue(entry),
                RetryAction::Retry => self.start_read(entry.node, entry.request),
                RetryAction::GiveUp => self.show_fallback(&view, entry, is_gone),
            }
        }
    }

    /// Shows the retained tail of a node's output, and marks for what is missing.
    fn show_fallback(&mut self, view: &View, mut entry: PendingRead, is_gone: bool) {
        let node = entry.node;
        let name = view.node_name(entry.node);
        // A lost node keeps the attempts that the cluster still waits for. After a restore, it is no member.
        let is_awaited = view.state.members().get(node).is_some()
            && view.state.node(node).is_some_and(|node| !node.assigned.is_empty());
        let description = if is_gone && is_awaited {
            format!("node {name}, which does not respond")
        } else if is_gone {
            format!("node {name}, which is gone")
        } else {
            format!("node {name}, which cannot be reached: {}", entry.why)
        };

        for ended in &entry.request.ended {
            if matches!(ended.output_index, OutputIndex::Lost { .. }) {
                self.marked_lost.insert(ended.attempt);
            }
        }

        let live = std::mem::take(&mut entry.request.live);
        let ended = std::mem::take(&mut entry.request.ended);
        let running = if live.is_empty() {
            BTreeSet::new()
        } else {
            locations::placed(&self.resolved, view).remove(&node).unwrap_or_default()
        };
        let mut request = self.request(ended, false);
        self.set_positions(node, &mut request);
        let known = |attempt: &Attempt| Some((*attempt, self.merger.position(*attempt)?));
        request.positions.extend(running.iter().filter_map(known));

        let is_followed = entry.request.follow;
        let unreachable = UnreachableNode { node, description, running, is_followed };
        let forwarded = self.forwarded(node);
        let reader = self.context.sources.read_fallback(unreachable, forwarded, request.clone());
        self.merger.add(node, request, reader);

        if entry.request.follow {
            // New output can still be read if the node returns.
            entry.request.live = live;
            entry.is_given_up = true;
            self.retries.requeue(entry);
        }
    }

    async fn send(&mut self, chunk: Chunk) -> Result<(), ReaderGone> {
        let chunk = match &mut self.grep {
            Some(grep) => grep.add(chunk),
            None => Some(chunk),
        };
        let Some(mut chunk) = chunk else { return Ok(()) };
        chunk.is_continued = self.attempts == Attempts::Continued;
        let permit = self.budget.take(chunk.data.len());
        self.sender.send(Ok((chunk, permit))).await.map_err(|_| ReaderGone)?;
        tokio::select! {
            () = self.budget.wait_for_room() => Ok(()),
            () = self.sender.closed() => Err(ReaderGone),
        }
    }

    fn view(&self) -> Arc<View> {
        self.context.views.borrow().clone()
    }

    /// The selected attempts in history.
    async fn ended(&self) -> EndedByNode {
        let own = self.context.sources.own;
        let attempts = self.attempts;
        self.context
            .history
            .read_selected(&self.resolved, |history| {
                locations::ended(&self.resolved, history, own, attempts)
            })
            .await
    }

    async fn has_ended(&mut self, view: &View) -> Result<bool, Refused> {
        self.context.history.refresh(view, &mut self.resolved).await?;
        Ok(query::progress(view, &self.resolved).is_done)
    }
}

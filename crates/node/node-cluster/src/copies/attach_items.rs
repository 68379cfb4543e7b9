//! Adds the items of a list, and files for standard input, to the assignments that are sent to a
//! worker.
//!
//! The reactor decides without reading files, so its messages pass through here. Reading may block
//! on a disk; it happens in a separate task, in order, and the control part never waits for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use files::lists::{Fault, Lists};
use model::{Items, ItemsKind};
use prost::Message;
use proto::job::AssignedElement;
use proto::session::to_worker::Kind;
use proto::session::{Assign, Assignment, ToWorker};
use tokio::sync::mpsc;

use super::fill_names::for_each_element;
use crate::files::ItemLists;

/// Bytes of items in one message. A supervisor accepts messages of up to 16 MiB.
const ITEMS_BYTES_MAX: usize = 1 << 20;

/// Sends messages to a worker in order, with the items added. If an item cannot be read, its element
/// is sent without it and the supervisor refuses to start it.
pub(crate) struct ItemAttacher {
    worker: mpsc::UnboundedSender<ToWorker>,
    queue: mpsc::UnboundedSender<Queued>,
    /// Each queued message has a clone.
    in_queue: Arc<()>,
}

type Queued = (ToWorker, Arc<()>);

impl ItemAttacher {
    /// Starts the task that reads items. It ends with the session, from either side.
    pub(crate) fn start(lists: Arc<ItemLists>, worker: mpsc::UnboundedSender<ToWorker>) -> Self {
        // The task never waits for the worker: only for the disk, and a short time for a missing list.
        #[expect(clippy::disallowed_methods, reason = "bounded by the attempts of the node")]
        let (queue, messages) = mpsc::unbounded_channel();
        background::Essential.spawn("item attacher", attach(lists, messages, worker.clone()));
        ItemAttacher { worker, queue, in_queue: Arc::default() }
    }

    /// Sends a message: directly, unless it needs items or would overtake one that does.
    pub(crate) fn send(&mut self, message: ToWorker) {
        let wants_items =
            matches!(&message.kind, Some(Kind::Assign(assign)) if assign.wants_items());
        // Sending fails only if the session is over.
        if wants_items || Arc::get_mut(&mut self.in_queue).is_none() {
            _ = self.queue.send((message, self.in_queue.clone()));
        } else {
            _ = self.worker.send(message);
        }
    }
}

async fn attach(
    lists: Arc<ItemLists>,
    mut messages: mpsc::UnboundedReceiver<Queued>,
    worker: mpsc::UnboundedSender<ToWorker>,
) {
    let mut postponed = VecDeque::new();
    loop {
        let queued = match postponed.pop_front() {
            Some(queued) => Some(queued),
            None => messages.recv().await,
        };
        let Some((message, _in_queue)) = queued else { return };
        let complete = match message {
            ToWorker { kind: Some(Kind::Assign(assign)) } if assign.wants_items() => {
                let stored = lists.local.clone();
                let missing_lists = assign.missing_lists(&stored);
                if !missing_lists.is_empty() {
                    fetch(&lists, missing_lists, &mut messages, &worker, &mut postponed).await;
                }
                let fill = tokio::task::spawn_blocking(move || fill(&stored, assign));
                fill.await.unwrap_or_default()
            }
            message => vec![message],
        };
        if complete.into_iter().any(|message| worker.send(message).is_err()) {
            return;
        }
    }
}

/// Waits a short time for lists. Other messages are `postponed` meanwhile, except for
/// acknowledgements of heartbeats: a node that misses them ends its tasks.
async fn fetch(
    lists: &ItemLists,
    missing_lists: BTreeSet<Items>,
    messages: &mut mpsc::UnboundedReceiver<Queued>,
    worker: &mpsc::UnboundedSender<ToWorker>,
    postponed: &mut VecDeque<Queued>,
) {
    // A list that stays missing is reported when it is read.
    let fetching = lists.need(missing_lists);
    tokio::pin!(fetching);
    loop {
        tokio::select! {
            _ = &mut fetching => return,
            Some((message, in_queue)) = messages.recv() => match message.kind {
                Some(Kind::LeaseAck(_)) => _ = worker.send(message),
                _ => postponed.push_back((message, in_queue)),
            },
        }
    }
}

trait WantsItems {
    fn wants_items(&self) -> bool;
    /// The lists that the assignments need and that are not stored here.
    fn missing_lists(&self, stored: &Lists) -> BTreeSet<Items>;
}

impl WantsItems for Assign {
    fn wants_items(&self) -> bool {
        let has_names =
            |one: &Assignment| one.spec.as_ref().is_some_and(|task| task.sweep.is_some());
        self.assignments.iter().any(|one| has_names(one) || uploads_of(one).next().is_some())
    }

    fn missing_lists(&self, stored: &Lists) -> BTreeSet<Items> {
        let wanted = self.assignments.iter().flat_map(uploads_of);
        let mut wanted: BTreeSet<Items> = wanted.collect();
        wanted.retain(|items| !stored.exists(*items));
        wanted
    }
}

fn items_of(assignment: &Assignment) -> Option<Items> {
    assignment.spec.as_ref()?.items.clone()?.try_into().ok()
}

fn stdin_of(assignment: &Assignment) -> Option<[u8; 32]> {
    assignment.spec.as_ref()?.process.as_ref()?.stdin.as_slice().try_into().ok()
}

fn uploads_of(assignment: &Assignment) -> impl Iterator<Item = Items> + use<> {
    let file = |blob_sha256| Items { blob_sha256, kind: ItemsKind::File };
    items_of(assignment).into_iter().chain(stdin_of(assignment).map(file))
}

/// Returns the assignments with their items, split into messages of limited size.
fn fill(stored: &Lists, assign: Assign) -> Vec<ToWorker> {
    let epoch = assign.epoch;
    let mut messages = vec![Vec::new()];
    let mut size = 0;
    // Keyed by list, since one run's elements come in many assignments.
    let mut faults = BTreeMap::new();

    for mut assignment in assign.assignments {
        if let Some(items) = items_of(&assignment)
            && let Err(fault) = fill_in(stored, items, &mut assignment.items)
        {
            faults.entry(items.blob_sha256).or_insert((assignment.run, fault));
        }
        if let Some(blob) = stdin_of(&assignment) {
            match stored.file(blob) {
                Ok(content) => assignment.stdin = Some(content),
                Err(fault) => _ = faults.entry(blob).or_insert((assignment.run, fault)),
            }
        }

        for part in for_each_element(assignment).into_iter().flat_map(parts) {
            let bytes = part.encoded_len();
            if size > 0 && size + bytes > ITEMS_BYTES_MAX {
                messages.push(Vec::new());
                size = 0;
            }
            size += bytes;
            if let Some(last) = messages.last_mut() {
                last.push(part);
            }
        }
    }

    for (blob, (run, fault)) in faults {
        tracing::warn!(
            run,
            list = hex::encode(blob),
            "elements are not started without their items or their standard input: {fault}"
        );
    }

    let message =
        |assignments| ToWorker { kind: Some(Kind::Assign(Assign { epoch, assignments })) };
    messages.into_iter().map(message).collect()
}

fn fill_in(stored: &Lists, items: Items, elements: &mut [AssignedElement]) -> Result<(), Fault> {
    let numbers: Vec<u32> = elements.iter().map(|element| element.index).collect();
    let items = stored.list(items)?.items(&numbers)?;
    for (element, item) in elements.iter_mut().zip(items) {
        element.item = Some(item);
    }
    Ok(())
}

/// Splits an assignment so that the items of each part fit into a message. The sequence numbers
/// continue.
fn parts(mut assignment: Assignment) -> Vec<Assignment> {
    let mut parts = Vec::new();
    loop {
        let mut size = 0;
        let fits = assignment.items.iter().take_while(|item| {
            size += item_bytes(item);
            size <= ITEMS_BYTES_MAX
        });
        // A single item always fits.
        let count = fits.count().max(1);
        if count >= assignment.items.len() {
            parts.push(assignment);
            return parts;
        }
        let rest = assignment.items.split_off(count);
        let after =
            Assignment { seq: assignment.seq + count as u64, items: rest, ..assignment.clone() };
        parts.push(std::mem::replace(&mut assignment, after));
    }
}

fn item_bytes(item: &AssignedElement) -> usize {
    item.item.as_ref().map_or(0, Vec::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_message_overtakes_one_that_waits_for_items() {
        let (worker, mut received) = mpsc::unbounded_channel();
        let (queue, mut queued) = mpsc::unbounded_channel();
        let mut attacher = ItemAttacher { worker, queue, in_queue: Arc::default() };
        let items = Some(Items { blob_sha256: [1; 32], kind: ItemsKind::Lines }.into());
        let spec = Some(proto::job::Task { items, ..Default::default() });
        let assignments = vec![Assignment { spec, ..Default::default() }];
        attacher.send(ToWorker { kind: Some(Kind::Assign(Assign { epoch: 1, assignments })) });
        attacher.send(ToWorker::default());
        assert_eq!((received.len(), queued.len()), (0, 2));
        while queued.try_recv().is_ok() {}
        attacher.send(ToWorker::default());
        assert!(received.try_recv().is_ok() && queued.is_empty());
    }

    #[test]
    fn large_items_are_split_without_changing_sequence_numbers() {
        let item = |index| AssignedElement { index, attempt: 1, item: Some(vec![b'x'; 400_000]) };
        let assignment =
            Assignment { seq: 7, items: (1..=6).map(item).collect(), ..Default::default() };
        let parts = parts(assignment);
        let found: Vec<(u64, Vec<u32>)> = (parts.iter())
            .map(|part| (part.seq, part.items.iter().map(|item| item.index).collect()))
            .collect();
        assert_eq!(found, [(7, vec![1, 2]), (9, vec![3, 4]), (11, vec![5, 6])]);
    }
}

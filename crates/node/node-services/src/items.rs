//! Reads the items of elements from their lists, for answers that show them.

use std::time::Duration;

use model::{Items, RunId};
use node_cluster::files::ItemLists;
use query::{ElementStatus, HistoryReader, Item, View, Why};
use system::blocking::in_place;

/// How long an answer waits for a list that has to be fetched or indexed first.
const PATIENCE: Duration = Duration::from_secs(5);

/// The run and the index of an element, and its item.
type Wanted<'a> = (RunId, u32, &'a mut Item);

/// Reads items. Those of a list that cannot be read are left as they are.
#[derive(Clone, Copy)]
pub(crate) struct ItemReader<'a> {
    pub(crate) view: &'a View,
    pub(crate) history: &'a HistoryReader,
    pub(crate) lists: &'a ItemLists,
}

impl ItemReader<'_> {
    pub(crate) async fn of_elements(self, elements: &mut [ElementStatus]) {
        let mut wanted = Vec::new();
        for ElementStatus { element, item, .. } in elements {
            wanted.extend(item.as_mut().map(|item| (element.run, element.index, item)));
        }
        self.read(wanted).await;
    }

    pub(crate) async fn of_groups(self, run: RunId, groups: &mut [Why]) {
        let mut wanted = Vec::new();
        for (index, item) in groups.iter_mut().flat_map(|group| &mut group.items) {
            wanted.push((run, *index, item));
        }
        self.read(wanted).await;
    }

    async fn read(self, mut wanted: Vec<Wanted<'_>>) {
        wanted.retain(|(.., item)| !matches!(item, Item::Text(_)));
        while let Some((run, place)) =
            wanted.first().map(|(run, _, item)| (*run, Item::clone(item)))
        {
            let of_list: Vec<_>;
            (of_list, wanted) = wanted.into_iter().partition(|one| one.0 == run && *one.2 == place);
            let numbers = Vec::from_iter(of_list.iter().map(|(_, index, _)| *index));
            let found = match place {
                Item::Uploaded(list) => self.uploaded(list, &numbers).await,
                Item::Written(task) => self.written(run, &task, &numbers).await,
                Item::Text(_) => None,
            };
            for ((.., item), text) in of_list.into_iter().zip(found.unwrap_or_default()) {
                *item = text;
            }
        }
    }

    async fn uploaded(self, list: Items, numbers: &[u32]) -> Option<Vec<Item>> {
        tokio::time::timeout(PATIENCE, self.lists.count(list)).await.ok()?.ok()?;
        in_place(|| {
            let list = self.lists.local.list(list).ok()?;
            let mut found = Vec::new();
            // Items may be large until they are shortened.
            for numbers in numbers.chunks(256) {
                found.extend(list.items(numbers).ok()?.iter().map(|item| Item::text(item)));
            }
            Some(found)
        })
    }

    async fn written(self, run: RunId, task: &str, numbers: &[u32]) -> Option<Vec<Item>> {
        let list =
            self.history.read(|history| query::written_list(self.view, history, run, task)).await?;
        let item = |number: &u32| Some(Item::text(list.get(number.checked_sub(1)?)?.as_bytes()));
        numbers.iter().map(item).collect()
    }
}

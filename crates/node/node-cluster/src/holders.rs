//! The one rule for who holds what is kept outside the journal: every control node does, and data
//! counts as stored once it is on as many of them as it takes to survive what the journal survives.
//!
//! Which of them these are does not matter, so nothing has to move when the voters change.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::contacts::Contacts;

/// How often the number of copies is looked at again while some are under way.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The control nodes, as holders of copies.
#[derive(Clone)]
pub struct Holders {
    contacts: Arc<Contacts>,
    copies_needed: Arc<dyn Fn() -> usize + Send + Sync>,
    patience: Duration,
}

/// Data has not reached enough holders.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooFew<E> {
    copies: usize,
    needed: usize,
    holders: usize,
    /// The name of the last of the others that has not taken it, and why.
    pub(crate) failure: Option<(String, E)>,
}

impl Holders {
    /// `copies_needed` includes the copy on this node. If it falls when a holder has gone,
    /// `patience` is how long that may take.
    pub fn new(
        contacts: Arc<Contacts>,
        copies_needed: impl Fn() -> usize + Send + Sync + 'static,
        patience: Duration,
    ) -> Holders {
        Holders { contacts, copies_needed: Arc::new(copies_needed), patience }
    }

    /// All but this node.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        self.contacts.all().into_iter().map(|(node, _)| node).collect()
    }

    /// Copies what this node has to all others, and returns once enough of them have it.
    pub(crate) async fn replicate<E, F>(&self, copy: impl Fn(NodeId) -> F) -> Result<(), TooFew<E>>
    where
        E: Send + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
    {
        let named = |node| {
            let name = self.contacts.name(node);
            let copied = copy(node);
            async move { copied.await.map_err(|error| (name, error)) }
        };
        let mut under_way = JoinSet::new();
        for node in self.others() {
            background::Isolated.spawn_in(&mut under_way, "copy", named(node));
        }
        wait_for_copies(&*self.copies_needed, self.patience, under_way).await
    }
}

async fn wait_for_copies<E: 'static>(
    needed: &(dyn Fn() -> usize + Send + Sync),
    patience: Duration,
    mut under_way: JoinSet<Result<(), (String, E)>>,
) -> Result<(), TooFew<E>> {
    let holders = 1 + under_way.len();
    let mut so_far = TooFew { copies: 1, needed: needed(), holders, failure: None };
    let mut until = Instant::now() + patience;
    while so_far.copies < so_far.needed {
        match tokio::time::timeout(CHECK_INTERVAL, under_way.join_next()).await {
            Ok(Some(Ok(Ok(())))) => so_far.copies += 1,
            Ok(Some(Ok(Err(error)))) => {
                so_far.failure = Some(error);
                until = Instant::now() + patience;
            }
            Ok(None) if Instant::now() >= until => return Err(so_far),
            Ok(None) => tokio::time::sleep(CHECK_INTERVAL).await,
            Ok(Some(Err(_))) | Err(_) => {}
        }
        so_far.needed = needed();
    }
    under_way.detach_all();
    Ok(())
}

impl<E: fmt::Display> fmt::Display for TooFew<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TooFew { copies, needed, holders, failure } = self;
        write!(f, "on {copies} of {holders} control nodes, and {needed} copies are needed")?;
        failure
            .iter()
            .try_for_each(|(name, why)| write!(f, "; node {name} does not accept a copy: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The other holders take the data (`+`), refuse it (`-`) or never answer (`?`).
    async fn check(needed: usize, others: &str) -> Result<(), String> {
        check_with(&|| needed, Duration::ZERO, others).await
    }

    async fn check_with(
        needed: &(dyn Fn() -> usize + Send + Sync),
        patience: Duration,
        others: &str,
    ) -> Result<(), String> {
        let copy = async |answer| match answer {
            '+' => Ok(()),
            '-' => Err(("b".to_owned(), "it is full")),
            _ => std::future::pending().await,
        };
        let under_way = others.chars().map(copy).collect();
        wait_for_copies(needed, patience, under_way).await.map_err(|too_few| too_few.to_string())
    }

    #[tokio::test(start_paused = true)]
    async fn one_copy_is_enough_only_once_the_other_holder_counts_as_gone() {
        let gone_after = Duration::from_secs(3);
        let patience = Duration::from_secs(10);
        for other in ["?", "-"] {
            let begun = Instant::now();
            let needed = || if begun.elapsed() < gone_after { 2 } else { 1 };
            assert_eq!(check_with(&needed, patience, other).await, Ok(()));
            assert!(begun.elapsed() >= gone_after);
        }
        assert!(check_with(&|| 2, patience, "-").await.is_err(), "it is alive, and refuses");
    }

    #[tokio::test]
    async fn any_holders_count_and_the_slow_ones_are_not_waited_for() {
        for (needed, others) in [(1, ""), (1, "?"), (2, "?+"), (2, "--+"), (3, "-?++")] {
            assert_eq!(check(needed, others).await, Ok(()), "{needed} of {others}");
        }
        let refusal = "on 2 of 4 control nodes, and 3 copies are needed; node b does not accept a copy: it is full";
        assert_eq!(check(3, "-+-").await.unwrap_err(), refusal);
    }
}

//! The one rule for who holds what is kept outside the journal: every control node does, and data
//! counts as stored once it is on as many of them as it takes to survive what the journal survives.
//!
//! Which of them these are does not matter, so nothing has to move when the voters change.

use std::fmt;
use std::sync::Arc;

use model::NodeId;
use tokio::task::JoinSet;

use super::contacts::Contacts;

/// The control nodes, as holders of copies.
#[derive(Clone)]
pub struct Holders {
    contacts: Arc<Contacts>,
    copies_needed: Arc<dyn Fn() -> usize + Send + Sync>,
}

/// Data has not reached enough holders.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooFew<E> {
    copies: usize,
    needed: usize,
    holders: usize,
    /// Why the last of the others has not taken it.
    pub(crate) failure: Option<E>,
}

impl Holders {
    /// `copies_needed` includes the copy on this node.
    pub fn new(
        contacts: Arc<Contacts>,
        copies_needed: impl Fn() -> usize + Send + Sync + 'static,
    ) -> Holders {
        Holders { contacts, copies_needed: Arc::new(copies_needed) }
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
        let under_way = self.others().into_iter().map(copy).collect();
        wait_for_copies((self.copies_needed)(), under_way).await
    }
}

async fn wait_for_copies<E: 'static>(
    needed: usize,
    mut under_way: JoinSet<Result<(), E>>,
) -> Result<(), TooFew<E>> {
    let mut so_far = TooFew { copies: 1, needed, holders: 1 + under_way.len(), failure: None };
    while so_far.copies < needed {
        match under_way.join_next().await {
            Some(Ok(Ok(()))) => so_far.copies += 1,
            Some(Ok(Err(error))) => so_far.failure = Some(error),
            Some(Err(_)) => {}
            None => return Err(so_far),
        }
    }
    under_way.detach_all();
    Ok(())
}

impl<E: fmt::Display> fmt::Display for TooFew<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TooFew { copies, needed, holders, failure } = self;
        write!(f, "on {copies} of {holders} control nodes, and {needed} copies are needed")?;
        failure.iter().try_for_each(|why| write!(f, ": {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The other holders take the data (`+`), refuse it (`-`) or never answer (`?`).
    async fn check(needed: usize, others: &str) -> Result<(), String> {
        let copy = async |answer| match answer {
            '+' => Ok(()),
            '-' => Err("it is full"),
            _ => std::future::pending().await,
        };
        let under_way = others.chars().map(copy).collect();
        wait_for_copies(needed, under_way).await.map_err(|too_few| too_few.to_string())
    }

    #[tokio::test]
    async fn any_holders_count_and_the_slow_ones_are_not_waited_for() {
        for (needed, others) in [(1, ""), (1, "?"), (2, "?+"), (2, "--+"), (3, "-?++")] {
            assert_eq!(check(needed, others).await, Ok(()), "{needed} of {others}");
        }
        let refusal = "on 2 of 4 control nodes, and 3 copies are needed: it is full";
        assert_eq!(check(3, "-+-").await.unwrap_err(), refusal);
    }
}

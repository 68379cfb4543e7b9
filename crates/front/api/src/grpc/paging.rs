//! Limits the size of pages, so that every gRPC client accepts them.
//!
//! By default clients reject messages of more than 4 MiB, and a client cannot know how large a page
//! will be. A page that is too large is requested again with fewer entries; the rest follows on the
//! next page. REST has no such limit.

use std::future::Future;

use node_services::Refused;
use prost::Message;

use crate::calls;

/// What clients accept unless they are configured otherwise.
const CLIENT_BYTES_MAX: usize = 4 << 20;
/// Bytes of a message, somewhat below the clients' limit to leave room for framing.
const BYTES_MAX: usize = 4_000_000;

/// A page of at most `limit` entries, 0 for the default, or of as many as fit.
pub(super) async fn page<T: Message, F: Future<Output = Result<T, Refused>>>(
    limit: u32,
    entries: impl Fn(&T) -> usize,
    ask: impl Fn(u32) -> F,
) -> Result<T, Refused> {
    page_beside(limit, entries, |_| 0, ask).await
}

/// The same for an answer with a `rest` of this many bytes. If that alone is too large, the client has to
/// accept more anyway, and only the entries are limited.
pub(super) async fn page_beside<T: Message, F: Future<Output = Result<T, Refused>>>(
    limit: u32,
    entries: impl Fn(&T) -> usize,
    rest: impl Fn(&T) -> usize,
    ask: impl Fn(u32) -> F,
) -> Result<T, Refused> {
    let mut limit = calls::page_limit(limit) as u32;
    loop {
        let answer = ask(limit).await?;
        let exempt = Some(rest(&answer)).filter(|rest| *rest > CLIENT_BYTES_MAX).unwrap_or(0);
        let bytes = answer.encoded_len() - exempt;
        let has = entries(&answer) as u32;
        if bytes <= BYTES_MAX || has <= 1 {
            return Ok(answer);
        }
        // As many as would fit if all had the same size, but at most half, so that the loop ends
        // soon.
        let fit = u64::from(has) * BYTES_MAX as u64 / bytes as u64;
        limit = (fit as u32).clamp(1, has / 2);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use proto::api::{AuditResponse, Change};

    use super::*;

    #[tokio::test]
    async fn a_page_is_reduced_to_what_every_client_accepts() {
        // The first entry is by far the largest.
        let change = |at: u32| Change {
            reason: "x".repeat(if at == 0 { 3_000_000 } else { 1_000 }),
            ..Change::default()
        };
        let asked = RefCell::new(Vec::new());
        let ask = |limit: u32| {
            asked.borrow_mut().push(limit);
            let changes = (0..limit.min(5_000)).map(change).collect();
            std::future::ready(Ok(AuditResponse { changes, ..AuditResponse::default() }))
        };
        let entries = |answer: &AuditResponse| answer.changes.len();
        let answer = page(10_000, entries, ask).await.unwrap();
        assert!(answer.encoded_len() <= BYTES_MAX && answer.changes.len() > 1, "{asked:?}");
        assert!(asked.borrow().len() < 10, "{asked:?}");
        assert_eq!(page(0, entries, ask).await.unwrap().changes.len(), 100);
    }
}

//! Selects the elements to show: failed ones first, then active ones, then the rest.
//!
//! A node returns elements by task and index. For an array larger than the screen the important states are requested
//! first, so that responses stay small.

use client::Client;
use proto::api::{ElementStatus, GetRunRequest, GetRunResponse};

use crate::failure::Failure;
use crate::show::table::screen_height;

/// Used if the output is not a terminal.
pub(super) const DEFAULT_LIMIT: u32 = 50;
/// The most elements shown.
pub(super) const ALL: u32 = 10_000;
/// Lines needed for everything else: facts about the run, the heading, notes and the prompt.
const RESERVED_LINES: usize = 14;
/// Shown even on a tiny screen.
const ELEMENTS_MIN: usize = 5;

/// States in the order they are shown; all others come last.
const RANKS: [&[&str]; 2] =
    [&["failed", "timed_out", "lost", "dead", "unknown"], &["running", "stopping", "scheduled"]];

/// Fetches the run with at most `limit` elements in one of these states, by task and index.
pub(super) async fn fetch(
    client: &mut Client,
    id: &str,
    limit: u32,
    states: &[String],
) -> Result<GetRunResponse, Failure> {
    let request =
        GetRunRequest { id: id.to_owned(), limit, states: states.to_vec(), ..Default::default() };
    let answer = client.rpc.get_run(request).await;
    Ok(answer.map_err(|status| client.failure(&format!("show `{id}`"), &status))?.into_inner())
}

/// Fetches the run with as many elements as fit, most important first.
pub(super) async fn worst_first(
    client: &mut Client,
    id: &str,
    room: Option<u32>,
    states: &[String],
) -> Result<GetRunResponse, Failure> {
    let limit = room.unwrap_or_else(|| limit_for_screen(screen_height()));
    let mut answer = fetch(client, id, limit, states).await?;
    let mut elements = std::mem::take(&mut answer.elements);
    if states.is_empty() && (elements.len() as u64) < answer.elements_total {
        let mut first: Vec<ElementStatus> = Vec::new();
        for rank in RANKS {
            let states: Vec<_> = rank.iter().map(|state| (*state).to_owned()).collect();
            let left = limit.saturating_sub(first.len() as u32);
            if left > 0 {
                first.extend(fetch(client, id, left, &states).await?.elements);
            }
        }
        // Elements may have changed their state between the requests; the earlier response wins.
        let known: std::collections::HashSet<_> = first.iter().map(|one| one.id.clone()).collect();
        first.extend(elements.into_iter().filter(|one| !known.contains(&one.id)));
        elements = first;
    }
    elements.sort_by_key(|element| rank(&element.state));
    elements.truncate(limit as usize);
    answer.elements = elements;
    Ok(answer)
}

/// Reserves this many lines of the screen for notes.
pub(super) fn shrink(elements: &mut Vec<ElementStatus>, lines: usize) {
    if screen_height().is_some() && elements.len() > ELEMENTS_MIN {
        elements.truncate(elements.len().saturating_sub(lines).max(ELEMENTS_MIN));
    }
}

fn rank(state: &str) -> usize {
    RANKS.iter().position(|states| states.contains(&state)).unwrap_or(RANKS.len())
}

/// The number of elements that fit on a screen of this height.
fn limit_for_screen(lines: Option<usize>) -> u32 {
    let room = lines.map(|lines| lines.saturating_sub(RESERVED_LINES).max(ELEMENTS_MIN));
    room.and_then(|room| u32::try_from(room).ok()).unwrap_or(DEFAULT_LIMIT).min(ALL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_elements_come_first() {
        let mut states = ["succeeded", "running", "queued", "failed", "stopping", "timed_out"];
        states.sort_by_key(|state| rank(state));
        assert_eq!(states, ["failed", "timed_out", "running", "stopping", "succeeded", "queued"]);
        let known = |state: &&str| state.parse::<model::TaskState>().is_ok();
        assert!(RANKS.iter().flat_map(|states| states.iter()).all(known));
    }

    #[test]
    fn the_limit_leaves_room_for_other_lines() {
        assert_eq!(limit_for_screen(Some(24)), 10);
        assert_eq!(limit_for_screen(Some(60)), 46);
        assert_eq!(limit_for_screen(Some(3)), 5);
        assert_eq!(limit_for_screen(None), 50);
    }
}

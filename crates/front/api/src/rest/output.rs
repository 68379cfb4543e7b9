//! The output of a run: as bytes, as JSON lines, or as events.
//!
//! It is read as the client consumes it. A slow client delays only itself: the rest stays on disk.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::State;
use axum::response::sse::Event;
use axum::response::{IntoResponse, Response};
use futures::Stream;
use futures::stream::unfold;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use json::{Line as JsonLine, Output};
use model::lines::{Line, LineAssembler};
use node_services::{Logs, LogsRequest, Refused, Streams};
use proto::api::OutputChunk;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::negotiate::{BYTES, EVENTS, NDJSON, choose};
use super::positions::Positions;
use super::query::instant;
use super::request::{Id, Params};
use super::sse;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::calls::transfer::output::Offsets;
use crate::calls::transfer::tail::is_since;
use crate::reply::problem::Problem;
use crate::reply::unsent::Unsent;

/// The output to return.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ReadOutput {
    /// Only output of this part of the run, such as `main[3-7]` or `main[3]#2`.
    select: Option<String>,
    /// Whether to continue until everything that is selected has ended.
    follow: bool,
    /// Only output that was written at this time or later, such as `2026-11-20T16:50:03Z`.
    since: Option<String>,
    /// Only the lines that match this regular expression, of at most 1,000 bytes.
    grep: Option<String>,
    /// The streams to return.
    #[param(inline)]
    stream: Wanted,
}

/// The streams to return. Notes by Windlass are always included, except if the response consists of
/// the written bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Wanted {
    /// Standard output and standard error.
    #[default]
    Both,
    /// Only standard output.
    Stdout,
    /// Only standard error.
    Stderr,
}

impl From<Wanted> for Streams {
    fn from(wanted: Wanted) -> Streams {
        match wanted {
            Wanted::Both => Streams::Both,
            Wanted::Stdout => Streams::Stdout,
            Wanted::Stderr => Streams::Stderr,
        }
    }
}

/// Read the output of a run, merged by time
///
/// `Accept` selects one of three formats: the bytes as they were written (the default; if several
/// elements are merged, their lines stay whole), an `Output` per line (`application/x-ndjson`), or
/// Server-Sent Events (`text/event-stream`). These are `output` with an `Output` as data, and
/// finally `end`, or `error` with a `Problem`. `Last-Event-ID` resumes after that event without
/// repeating anything. Output of more than 100 streams of attempts has no event ids.
#[utoipa::path(get, path = "/v1/runs/{id}/output", tag = "output", operation_id = "read_output",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), ReadOutput,
        ("Last-Event-ID" = Option<String>, Header, description = "The id of the last event received")),
    responses((status = 200, description = "The output", content(
        (inline(super::binary::Binary) = "application/octet-stream"), (JsonLine = "application/x-ndjson"), (super::sse::ServerSentEvent = "text/event-stream")))))]
pub(super) async fn read(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    headers: HeaderMap,
    Params(params): Params<ReadOutput>,
) -> Result<Response, Problem> {
    let form = choose(&headers, &[BYTES, NDJSON, EVENTS])?;
    let seen = match headers.get("last-event-id") {
        Some(id) if form == EVENTS => {
            id.to_str().ok().and_then(Positions::parse).ok_or_else(|| {
                Problem::parameter("Last-Event-ID", "it is not the id of an output event")
            })?
        }
        _ => Positions::default(),
    };
    let since_ms = instant("since", params.since.as_deref())?;

    let grep = node_services::Pattern::parse(&params.grep.unwrap_or_default())?;
    let request = LogsRequest {
        follow: params.follow,
        streams: params.stream.into(),
        grep,
        ..Default::default()
    };
    let id = rest.service.locate_output(&caller, &id.select(params.select.as_deref())).await?;
    let logs = rest.service.handle.runs().logs(&id, request).await?;
    let unsent = Unsent::default();
    let output =
        OutputStream { logs, since_ms, offsets: Offsets::default(), seen, unsent: unsent.clone() };

    let kind = [(CONTENT_TYPE, form)];
    let response = match form {
        EVENTS => sse::response(events(output)),
        NDJSON => (kind, Body::from_stream(lines(output))).into_response(),
        _ => (kind, Body::from_stream(bytes(output))).into_response(),
    };
    Ok(unsent.attach_to(response))
}

/// A stream of output, which counts towards the limit for streams.
struct OutputStream {
    logs: Logs,
    since_ms: u64,
    offsets: Offsets,
    seen: Positions,
    unsent: Unsent,
}

impl OutputStream {
    async fn next(&mut self) -> Option<Result<OutputChunk, Refused>> {
        // The previous chunk may have been a note, or the beginning of a line.
        self.unsent.clear();
        loop {
            let (chunk, permit) = match self.logs.next_with_permit().await? {
                Ok(next) => next,
                Err(refused) => return Some(Err(refused)),
            };
            let new = self.seen.take(self.offsets.message(&self.logs, chunk));
            if let Some(chunk) = new.filter(|chunk| is_since(chunk.time_us, self.since_ms)) {
                self.unsent.add(Box::new(permit));
                return Some(Ok(chunk));
            }
        }
    }
}

/// A failure aborts the response, so that the client does not mistake a part for the whole.
fn cut_off(refused: &Refused) -> std::io::Error {
    std::io::Error::other(refused.to_string())
}

/// The output of a single element is passed on as it arrives; of several it is assembled to whole
/// lines.
fn bytes(output: OutputStream) -> impl Stream<Item = std::io::Result<Vec<u8>>> {
    let lines = output.logs.is_merged().then(LineAssembler::for_server);
    unfold(Some((output, lines)), async |reading| {
        let (mut output, mut lines) = reading?;
        loop {
            let (data, is_end) = match (output.next().await, &mut lines) {
                // Messages of Windlass could not be distinguished from the task's own output.
                (Some(Ok(chunk)), _) if !(1..=2).contains(&chunk.stream) => continue,
                (Some(Ok(chunk)), None) => (chunk.data, false),
                (Some(Ok(chunk)), Some(lines)) => {
                    let of = (chunk.task, chunk.index, chunk.attempt, chunk.stream);
                    (joined(lines.add(of, "", &chunk.data)), false)
                }
                (Some(Err(refused)), _) => return Some((Err(cut_off(&refused)), None)),
                (None, lines) => {
                    (lines.as_mut().map(|of| joined(of.rest())).unwrap_or_default(), true)
                }
            };
            match (data.is_empty(), is_end) {
                (true, true) => return None,
                (true, false) => {}
                (false, _) => return Some((Ok(data), (!is_end).then_some((output, lines)))),
            }
        }
    })
}

fn joined(lines: Vec<Line>) -> Vec<u8> {
    Vec::from_iter(lines.into_iter().map(|line| line.text)).concat()
}

fn lines(output: OutputStream) -> impl Stream<Item = std::io::Result<Vec<u8>>> {
    unfold(Some(output), async |output| {
        let mut output = output?;
        let line = match output.next().await? {
            Ok(chunk) => line(&chunk),
            Err(refused) => return Some((Err(cut_off(&refused)), None)),
        };
        Some((Ok((line + "\n").into_bytes()), Some(output)))
    })
}

fn line(chunk: &OutputChunk) -> String {
    let line = JsonLine::Output(Output::new(None, chunk));
    serde_json::to_string(&line).expect("the value is valid JSON")
}

fn events(output: OutputStream) -> impl Stream<Item = Result<Event, Infallible>> {
    unfold(Some(output), async |output| {
        let mut output = output?;
        let event = match output.next().await {
            Some(Ok(chunk)) => {
                let event = Event::default().event("output").data(line(&chunk));
                let event = match output.seen.id() {
                    Some(id) => event.id(id),
                    None => event,
                };
                return Some((Ok(event), Some(output)));
            }
            Some(Err(refused)) => {
                let problem = Problem::from(refused);
                let text = serde_json::to_string(&problem).expect("a problem is valid JSON");
                Event::default().event("error").data(text)
            }
            // Without this event a browser would reconnect forever.
            None => Event::default().event("end").data("{}"),
        };
        Some((Ok(event), None))
    })
}

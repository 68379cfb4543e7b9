//! The output of tasks, and the lines that report a run while it is followed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::at_us;
use crate::run::Ended;

/// A line that reports on a run: first `submitted`, then any number of `output`, and finally
/// `ended`.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Line {
    /// The run was submitted.
    Submitted {
        /// The number of the run.
        run: u64,
    },
    /// A task wrote output.
    Output(Output),
    /// The run has ended.
    Ended(Ended),
}

/// A piece of output. It can begin and end anywhere, even within a line.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Output {
    /// The number of the run, if it is known.
    pub run: Option<u64>,
    /// The name of the task.
    pub task: String,
    /// The index of the element.
    pub index: u32,
    /// The number of the attempt; 0 for what earlier runs have written before the checkpoint of a rerun.
    pub attempt: u32,
    /// The stream that it was written to.
    pub stream: Stream,
    /// The position of `data` in this stream of this attempt, in bytes.
    pub offset: u64,
    /// When it was written.
    #[schema(format = "date-time")]
    pub at: Option<String>,
    /// The encoding of `data`.
    pub encoding: Encoding,
    /// The output.
    pub data: String,
}

/// A stream of output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Stream {
    /// Standard output of the task.
    Stdout,
    /// Standard error of the task.
    Stderr,
    /// Not a stream of the task, but notes by Windlass, for example about dropped output.
    Mark,
}

/// The encoding of output in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub enum Encoding {
    /// The output is valid UTF-8, and is included as text.
    #[serde(rename = "utf-8")]
    Utf8,
    /// The output is not valid UTF-8, and is encoded as Base64.
    #[serde(rename = "base64")]
    Base64,
}

impl Output {
    /// A piece of output; `run` is given if it is known.
    pub fn new(run: Option<u64>, chunk: &api::OutputChunk) -> Output {
        let (encoding, data) = match std::str::from_utf8(&chunk.data) {
            Ok(text) => (Encoding::Utf8, text.to_owned()),
            Err(_) => (Encoding::Base64, BASE64.encode(&chunk.data)),
        };
        Output {
            run,
            task: chunk.task_name.clone(),
            index: chunk.index,
            attempt: chunk.attempt,
            stream: match chunk.stream {
                1 => Stream::Stdout,
                2 => Stream::Stderr,
                _ => Stream::Mark,
            },
            offset: chunk.offset,
            at: at_us(chunk.time_us),
            encoding,
            data,
        }
    }
}

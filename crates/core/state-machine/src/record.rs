//! Encodes and decodes batches, the records of the journal.

use model::level;
use prost::Message;
use proto::record::Batch;

/// Why a record cannot be applied by this binary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The record is not a valid batch.
    #[error("the record at journal index {index} is no batch: {why}")]
    Malformed {
        /// Its journal index.
        index: u64,
        /// The decoder's message.
        why: String,
    },
    /// The batch was written by a newer version.
    #[error(
        "the batch at journal index {index} needs level {level}, this binary knows {known}; start the newer version that wrote it"
    )]
    TooNew {
        /// Its journal index.
        index: u64,
        /// The level it needs.
        level: u32,
        /// The level this binary supports.
        known: u32,
    },
}

/// Encodes a batch.
pub fn encode(batch: &Batch) -> Vec<u8> {
    batch.encode_to_vec()
}

/// Decodes the batch in `record`, which was read at `index`.
pub fn decode(index: u64, record: &[u8]) -> Result<Batch, DecodeError> {
    decode_up_to(level::HIGHEST, index, record)
}

/// Like [`decode`], for a binary that supports levels up to `known`.
pub fn decode_up_to(known: u32, index: u64, record: &[u8]) -> Result<Batch, DecodeError> {
    let malformed = |why: String| DecodeError::Malformed { index, why };
    let batch = Batch::decode(record).map_err(|error| malformed(error.to_string()))?;
    let Some(header) = &batch.header else { return Err(malformed("it has no header".to_owned())) };
    if header.level > known {
        return Err(DecodeError::TooNew { index, level: header.level, known });
    }
    Ok(batch)
}

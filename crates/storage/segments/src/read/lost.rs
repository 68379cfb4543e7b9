//! Lists of extents for attempts whose supervisor was killed before it wrote their ends.
//!
//! Without an end frame nothing lists the output of such an attempt. So when the next supervisor
//! starts, the last segments are searched, and the result is stored in a small file per attempt,
//! before newer segments push the old ones out of the search. Like all output these files are not
//! synced, and are trusted only if their checksum matches.
//!
//! ```text
//! lost/RUN-TASK-INDEX-ATTEMPT    "windlass lost" 13 | version 1 | crc of the list 4 | list
//! ```

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use model::Attempt;
use prost::Message as _;
use proto::supervisor::Extent;

use super::error::{ReadError, SaveError};
use super::scan::scan_frames;
use crate::extents::Extents;
use crate::frame::{FILE_HEADER, FileId, attempt_dir, attempt_name, own_number};

const LIST_HEADER: [u8; 14] = *b"windlass lost\x01";
/// Lists are far shorter. A longer file is not valid.
const LIST_BYTES_MAX: u64 = 64 << 10;

/// The list itself.
#[derive(Clone, PartialEq, prost::Message)]
struct List {
    #[prost(message, repeated, tag = "1")]
    extents: Vec<Extent>,
}

/// All extents of an attempt: the given ones, which may overlap, and its own files.
pub(super) fn all(dir: &Path, attempt: Attempt, shared: Vec<Extent>) -> Vec<Extent> {
    let mut all = shared;
    // For own files the directory is more accurate: the oldest are deleted, and the newest may not
    // have been reported.
    all.retain(|extent| extent.own_file == 0);
    all.extend(own_files(dir, attempt));
    Extents::covering(all).take()
}

/// Stores a list, unless there is a valid one: that was made when more output was left.
pub(super) fn save(dir: &Path, attempt: Attempt, extents: &[Extent]) -> Result<(), SaveError> {
    if matches!(load(dir, attempt), Ok(Some(_))) {
        return Ok(());
    }
    let path = path(dir, attempt);
    let list = List { extents: extents.to_vec() }.encode_to_vec();
    let mut bytes = LIST_HEADER.to_vec();
    bytes.extend_from_slice(&crc32c::crc32c(&list).to_le_bytes());
    bytes.extend_from_slice(&list);
    let new = path.with_extension("new");
    fs::create_dir_all(dir.join("lost"))
        .and_then(|()| system::durable::write_unsynced(new, &path, &bytes))
        .map_err(|source| SaveError { path, source })
}

/// The list that was stored for an attempt, if there is one.
pub(super) fn load(dir: &Path, attempt: Attempt) -> Result<Option<Vec<Extent>>, ReadError> {
    let path = path(dir, attempt);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(ReadError::Open { path, source }),
    };
    let mut bytes = Vec::new();
    match file.take(LIST_BYTES_MAX + 1).read_to_end(&mut bytes) {
        Ok(_) => decode(&bytes).map(Some).ok_or(ReadError::NoList { path }),
        Err(source) => Err(ReadError::Read { path, offset: bytes.len() as u64, source }),
    }
}

pub(super) fn decode(bytes: &[u8]) -> Option<Vec<Extent>> {
    let (crc, list) = bytes.strip_prefix(&LIST_HEADER)?.split_first_chunk()?;
    if bytes.len() as u64 > LIST_BYTES_MAX || u32::from_le_bytes(*crc) != crc32c::crc32c(list) {
        return None;
    }
    Some(List::decode(list).ok()?.extents)
}

pub(super) fn path(dir: &Path, attempt: Attempt) -> PathBuf {
    dir.join("lost").join(attempt_name(attempt))
}

/// The extents of an attempt's own files, oldest first.
fn own_files(dir: &Path, attempt: Attempt) -> Vec<Extent> {
    let names = fs::read_dir(attempt_dir(dir, attempt)).into_iter().flatten().flatten();
    let mut numbers: Vec<u32> =
        names.filter_map(|entry| own_number(entry.file_name().to_str()?)).collect();
    numbers.sort_unstable();

    let begin = FILE_HEADER.len() as u64;
    let mut extents = Vec::new();
    for number in numbers.into_iter().rev() {
        let id = FileId::PerAttempt(attempt, number);
        // The output may end in half a frame, and a disk that has failed may leave further files
        // without any frame.
        let end = if extents.is_empty() {
            last_frame_end(dir, id)
        } else {
            fs::metadata(id.path(dir)).map_or(0, |metadata| metadata.len())
        };
        if end > begin {
            extents.push(id.extent(begin, end - begin));
        }
    }
    extents.reverse();
    extents
}

/// Where the last complete frame of a file ends. What follows it was being written.
fn last_frame_end(dir: &Path, id: FileId) -> u64 {
    let mut end = 0;
    // On an error the list ends there, and the reader will report the rest.
    let _ = scan_frames(dir, id, |_, offset, header| {
        end = offset + header.frame_length();
        Ok(())
    });
    end
}

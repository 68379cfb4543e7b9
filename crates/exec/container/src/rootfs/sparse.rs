//! Files with holes, in the three forms that GNU tar has for POSIX archives. The library knows only that of GNU archives,
//! and would unpack these under another name and without their holes.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use tar::Entry;

use super::compression::{BLOCK_BYTES, first_block};

/// The most parts with data in one file.
const PARTS_MAX: u64 = 1 << 20;

/// What the extended header says about a file with holes.
#[derive(Default)]
pub(super) struct Sparse {
    /// Its name, if its entry has a made-up one.
    pub(super) name: Option<PathBuf>,
    size: u64,
    /// The offset and the length of each part, in turn. In version 1.0 they precede the data instead.
    map: Vec<u64>,
    has_map_in_data: bool,
}

impl Sparse {
    /// `None` for an entry without holes.
    pub(super) fn of(entry: &mut Entry<'_, impl Read>) -> io::Result<Option<Sparse>> {
        let mut found = None::<Sparse>;
        for record in entry.pax_extensions()?.into_iter().flatten().flatten() {
            let Some(key) = record.key_bytes().strip_prefix(b"GNU.sparse.") else { continue };
            let sparse = found.get_or_insert_default();
            let value = record.value_bytes();
            match key {
                b"name" => sparse.name = Some(OsStr::from_bytes(value).into()),
                b"size" | b"realsize" => sparse.size = number(value)?,
                b"major" => sparse.has_map_in_data = number(value)? > 0,
                b"offset" | b"numbytes" | b"map" => {
                    for part in value.split(|byte| *byte == b',') {
                        sparse.map.push(number(part)?);
                    }
                }
                _ => {}
            }
        }
        Ok(found)
    }

    pub(super) fn unpack(self, mut data: impl Read, path: &Path) -> io::Result<()> {
        let map = if self.has_map_in_data { read_map(&mut data)? } else { self.map };
        let mut file = File::create_new(path)?;
        for [offset, length] in map.as_chunks().0 {
            file.seek(SeekFrom::Start(*offset))?;
            if io::copy(&mut data.by_ref().take(*length), &mut file)? < *length {
                return Err(invalid());
            }
        }
        file.set_len(self.size)
    }
}

/// Reads lines with the number of parts and then the map, which fill whole blocks.
fn read_map(mut data: impl Read) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    let mut line = Vec::new();
    while line.len() < BLOCK_BYTES {
        let block = first_block(&mut data)?;
        if block.is_empty() {
            break;
        }
        for byte in block {
            if byte != b'\n' {
                line.push(byte);
                continue;
            }
            numbers.push(number(&std::mem::take(&mut line))?);
            if numbers[0] > PARTS_MAX {
                return Err(io::Error::other(format!(
                    "a file in it has more than {PARTS_MAX} holes"
                )));
            }
            if numbers.len() as u64 > numbers[0] * 2 {
                return Ok(numbers.split_off(1));
            }
        }
    }
    Err(invalid())
}

fn number(text: &[u8]) -> io::Result<u64> {
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(invalid)
}

fn invalid() -> io::Error {
    io::Error::other("a file with holes in it is damaged")
}

//! Splits a snapshot into its parts, and verifies the checksum of each.

use std::io::{self, Read};

use model::level;
use state_machine::snapshot::SnapshotError;

use super::fault::Fault;
use super::format::{Head, Kind, MAGIC, PART_HEAD, PartHead};

pub(super) struct Parts<R> {
    source: R,
    /// Position and number of the next part.
    pub(super) at: u64,
    number: u64,
    seed: u32,
    last_crc: u32,
    /// The head says that a later version has written it.
    is_newer: bool,
}

impl<R: Read> Parts<R> {
    pub(super) fn open(mut source: R) -> Result<Parts<R>, Fault> {
        let mut magic = [0; MAGIC.len()];
        let got = fill(&mut source, &mut magic)?;
        if &magic == MAGIC {
            return Ok(Parts {
                source,
                at: magic.len() as u64,
                number: 0,
                seed: 0,
                last_crc: 0,
                is_newer: false,
            });
        }
        let found = match (got, magic[..6] == MAGIC[..6]) {
            (0, _) => "it is empty".to_owned(),
            (8, true) => "it has the format of another version".to_owned(),
            _ => "it begins with other bytes".to_owned(),
        };
        Err(Fault::Other { found })
    }

    /// Reads and verifies the next part.
    pub(super) fn next(&mut self) -> Result<(Kind, Vec<u8>), Fault> {
        let mut fixed = [0; PART_HEAD];
        let got = fill(&mut self.source, &mut fixed)?;
        if got < PART_HEAD {
            return Err(Fault::Truncated { at: self.at + got as u64 });
        }
        let head = PartHead::decode(&fixed, self.number, self.is_newer)
            .map_err(|found| self.damaged(found))?;
        let mut body = vec![0; head.length];
        let got = fill(&mut self.source, &mut body)?;
        let crc = match head.verify(&fixed, &body, self.seed) {
            Some(crc) if got == head.length => crc,
            _ if got < head.length => {
                return Err(Fault::Truncated { at: self.at + (PART_HEAD + got) as u64 });
            }
            _ => return Err(self.damaged("a part with a wrong checksum")),
        };
        self.at += (PART_HEAD + head.length) as u64;
        self.number += 1;
        self.last_crc = crc;
        Ok((head.kind, body))
    }

    /// Reads the first part, whose checksum seeds all others.
    pub(super) fn head(&mut self) -> Result<Head, Fault> {
        let (Kind::Head, body) = self.next()? else {
            return Err(self.damaged("its first part is not a header"));
        };
        let head: Head = serde_json::from_slice(&body)
            .map_err(|error| Fault::Other { found: format!("its header is invalid: {error}") })?;
        self.seed = self.last_crc;
        self.is_newer = head.level > level::HIGHEST;
        Ok(head)
    }

    pub(super) fn expect_end(&mut self) -> Result<(), Fault> {
        match fill(&mut self.source, &mut [0])? {
            0 => Ok(()),
            _ => Err(self.damaged("extra bytes after its end")),
        }
    }

    pub(super) fn damaged(&self, found: &str) -> Fault {
        Fault::Damaged { at: self.at, found: found.to_owned() }
    }

    pub(super) fn fault(&self, head: &Head, error: SnapshotError) -> Fault {
        match error {
            SnapshotError::TooNew { level } => {
                Fault::TooNew { version: head.version.clone(), level, is_whole: false }
            }
            other => self.damaged(&other.to_string()),
        }
    }
}

/// Reads until `out` is full or the source ends. Returns the number of bytes.
fn fill(source: &mut impl Read, out: &mut [u8]) -> io::Result<usize> {
    let mut got = 0;
    while got < out.len() {
        match source.read(&mut out[got..]) {
            Ok(0) => break,
            Ok(count) => got += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(got)
}

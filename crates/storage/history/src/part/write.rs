//! Writing parts: under a temporary name until they are complete and durable.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::usage::summarize;
use super::{Flushes, Part, Summaries, TRAILER_MAGIC, format_name};
use crate::block::{self, HEADER_BYTES, Heads, Key, Kind, Meta, Table};
use crate::bytes::Encoder;
use crate::fact::StateSet;
use crate::ranges::Ranges;

/// Bytes buffered before a write.
const BUFFER_BYTES: usize = 256 << 10;

/// A part that is being written. If it is dropped before it is finished, the file is removed.
pub(crate) struct Writer {
    dir: PathBuf,
    interim: PathBuf,
    file: Option<File>,
    buffer: Vec<u8>,
    offset: u64,
    metas: Vec<Meta>,
    cover: Ranges,
    pub(crate) oldest_ms: u64,
    summaries: Summaries,
    /// The parts before this one, which count for the sizes in its summaries.
    earlier_parts: Vec<Arc<Part>>,
    deleted: Arc<Ranges>,
}

impl Writer {
    /// Begins a part that covers these journal entries. Only one part at a time may use a temporary
    /// name. Heads must be added after attempts, spans and jobs, whose sizes their summaries need.
    pub(crate) fn begin(
        dir: &Path,
        interim: &str,
        cover: Ranges,
        earlier_parts: &[Arc<Part>],
        deleted: Arc<Ranges>,
    ) -> io::Result<Writer> {
        let interim = dir.join(interim);
        let file =
            File::options().create(true).truncate(true).read(true).write(true).open(&interim)?;
        let mut writer = Writer {
            dir: dir.to_owned(),
            interim,
            file: Some(file),
            buffer: Vec::with_capacity(BUFFER_BYTES),
            offset: 0,
            metas: Vec::new(),
            cover,
            oldest_ms: u64::MAX,
            summaries: Summaries::new(),
            earlier_parts: earlier_parts.to_vec(),
            deleted,
        };
        let mut out = Encoder::default();
        writer.cover.write(&mut out);
        writer.put(Kind::Cover, out.0)?;
        Ok(writer)
    }

    /// Adds rows as one block, if there are any; they must follow the previous rows of their table.
    pub(crate) fn rows<T: Table>(&mut self, rows: &[&T::Row]) -> io::Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let (meta, block) = block::pack_rows::<T>(rows, self.offset);
        self.add(meta, &block)
    }

    /// Adds rows in as many blocks as necessary.
    pub(crate) fn all_rows<T: Table>(&mut self, rows: &[&T::Row]) -> io::Result<()> {
        let mut rest = rows;
        while !rest.is_empty() {
            let mut memory_bytes = 0;
            let fits = rest.iter().take(block::ROWS_MAX).take_while(|row| {
                memory_bytes += T::memory_bytes(row);
                memory_bytes <= block::MEMORY_BYTES_MAX
            });
            let (some, others) = rest.split_at(fits.count().max(1));
            self.rows::<T>(some)?;
            rest = others;
        }
        Ok(())
    }

    /// Adds an existing block unchanged.
    pub(crate) fn copy(&mut self, meta: &Meta, payload: &[u8]) -> io::Result<()> {
        let meta = Meta { offset: self.offset, ..*meta };
        let mut block = meta.header().to_vec();
        block.extend_from_slice(payload);
        self.add(meta, &block)
    }

    fn put(&mut self, kind: Kind, raw: Vec<u8>) -> io::Result<()> {
        let (meta, block) =
            block::pack(kind, raw, 0, Key::MIN, Key::MIN, StateSet::default(), self.offset);
        self.add(meta, &block)
    }

    fn add(&mut self, meta: Meta, block: &[u8]) -> io::Result<()> {
        self.metas.push(meta);
        if meta.kind == Kind::Heads
            && let Some(heads) = block::rows::<Heads>(&meta, &block[HEADER_BYTES..])
        {
            let own_blocks = self.metas.iter().copied();
            let summary = summarize(&heads, own_blocks, &self.earlier_parts, &self.deleted);
            self.summaries.insert(meta.offset, summary);
        }

        self.offset += block.len() as u64;
        self.write(block)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES { self.write_buffer() } else { Ok(()) }
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        if let Some(file) = &mut self.file {
            file.write_all(&self.buffer)?;
        }
        self.buffer.clear();
        Ok(())
    }

    fn put_summaries(&mut self) -> io::Result<()> {
        if self.summaries.is_empty() {
            return Ok(());
        }

        let mut out = Encoder::default();
        for (offset, summary) in &self.summaries {
            out.number(*offset);
            summary.write(&mut out);
        }
        self.put(Kind::Summaries, out.0)
    }

    /// Makes the part durable and gives it its final name.
    pub(crate) fn finish(mut self, flushes: Flushes) -> io::Result<Part> {
        let index_at = self.offset;
        let metas = std::mem::take(&mut self.metas);
        let mut out = Encoder::default();
        self.cover.write(&mut out);
        out.number(if self.oldest_ms == u64::MAX { 0 } else { self.oldest_ms });
        let tables = || metas.iter().filter(|meta| Kind::TABLES.contains(&meta.kind));
        out.number(tables().count() as u64);
        for meta in tables() {
            out.number(meta.offset);
            out.0.extend_from_slice(&meta.header());
        }
        self.put(Kind::Index, out.0)?;
        self.put_summaries()?;

        let mut trailer = index_at.to_le_bytes().to_vec();
        trailer.extend_from_slice(&crc32c::crc32c(&trailer).to_le_bytes());
        trailer.extend_from_slice(&TRAILER_MAGIC);
        self.write(&trailer)?;
        self.write_buffer()?;

        let file = self.file.take().expect("only this function takes the file");
        file.sync_all()?;
        let path = self.dir.join(format_name(flushes));
        fs::rename(&self.interim, &path)?;
        system::durable::sync_directory(&self.dir)?;

        let bytes = self.offset + trailer.len() as u64;
        let cover = std::mem::take(&mut self.cover);
        let part = Part::new(path, flushes, file, bytes, cover, self.oldest_ms, metas);
        *part.summaries() = std::mem::take(&mut self.summaries);
        Ok(part)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if self.file.is_some() {
            let _ = fs::remove_file(&self.interim); // Otherwise the next start removes it.
        }
    }
}

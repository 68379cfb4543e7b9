//! Reads a tar file, however it is compressed.
//!
//! The two kinds that the OCI specifies are built in. For the others a program of the node is started, as GNU tar does.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::process::{Child, Command, Stdio};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::init::PATH;

/// The unit of a tar file.
pub(super) const BLOCK_BYTES: usize = 512;
const BUFFER_BYTES: usize = 256 << 10;
/// The word by which the error for a wrong checksum is recognized.
const CHECKSUM: &str = "checksum";
/// How a file begins, and the program that reads it.
const PROGRAMS: [(&[u8], &str); 6] = [
    (b"\xfd7zXZ\0", "xz"),
    (b"\x5d\0\0", "xz"),
    (b"BZh", "bzip2"),
    (b"LZIP", "lzip"),
    (b"\x89LZO", "lzop"),
    (b"\x1f\x9d", "gzip"),
];

/// A file that is open, and the program that reads it if it needs one.
pub(super) struct Source {
    file: File,
    program: Option<(&'static str, Child)>,
}

impl Source {
    /// Call this while the programs of the node can still be reached.
    pub(super) fn new(mut file: File) -> io::Result<Source> {
        let start = first_block(&mut file)?;
        file.rewind()?;
        if is_tar(&start) {
            return Ok(Source { file, program: None });
        }
        let program = PROGRAMS.iter().find(|(magic, _)| start.starts_with(magic));
        let Some((_, name)) = program else {
            return Ok(Source { file, program: None });
        };

        let mut command = Command::new(name);
        command.arg("-d").env_clear().env("PATH", PATH).stdin(file.try_clone()?);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().map_err(|error| {
            io::Error::other(format!(
                "it needs `{name}`, which cannot be started: {error}; install that on the node, or use gzip or zstd"
            ))
        })?;
        Ok(Source { file, program: Some((name, child)) })
    }

    /// Has `unpack` read the content, and then checks that it was whole.
    pub(super) fn read(
        mut self,
        unpack: impl FnOnce(&mut dyn Read) -> io::Result<()>,
    ) -> io::Result<()> {
        let output = self.program.as_mut().and_then(|(_, child)| child.stdout.take());
        let mut file = BufReader::with_capacity(BUFFER_BYTES, self.file);
        let content: Box<dyn Read> = match output {
            Some(output) => Box::new(output),
            None => match file.fill_buf()? {
                start if is_tar(start) => return unpack(&mut file),
                [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(file)),
                [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                    Box::new(Zstd { file, frame: FrameDecoder::new() })
                }
                _ => Box::new(file),
            },
        };

        let mut content = BufReader::with_capacity(BUFFER_BYTES, content);
        unpack(&mut content)?;

        // The checksum comes last. Behind it some programs add zeros, which are no error.
        // `flate2` gives both errors the same kind, so only the text tells them apart.
        if let Err(error) = io::copy(&mut content, &mut io::sink())
            && error.to_string().contains(CHECKSUM)
        {
            return Err(error);
        }
        if let Some((name, mut child)) = self.program
            && !child.wait()?.success()
        {
            return Err(io::Error::other(format!("`{name}` says that it is damaged")));
        }
        Ok(())
    }
}

/// The next block, or what is left.
pub(super) fn first_block(content: impl Read) -> io::Result<Vec<u8>> {
    let mut block = Vec::new();
    content.take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
    Ok(block)
}

/// Whether a tar file begins like this. Its oldest form and its label have no magic number, so the checksum decides.
pub(super) fn is_tar(start: &[u8]) -> bool {
    let Some(block) = start.get(..BLOCK_BYTES) else { return false };
    let header = tar::Header::from_byte_slice(block);
    let mut expected = tar::Header::new_old();
    expected.as_mut_bytes().copy_from_slice(block);
    expected.set_cksum();
    block.iter().all(|byte| *byte == 0)
        || &block[257..262] == b"ustar"
        || header.cksum().ok() == expected.cksum().ok()
}

/// All frames of a file. The library reads one, but layers for partial pulls have one for each file, and others to skip.
struct Zstd {
    file: BufReader<File>,
    frame: FrameDecoder,
}

impl Read for Zstd {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let damaged =
            |error| io::Error::other(format!("its compression with zstd cannot be read: {error}"));
        let Zstd { file, frame } = self;
        while frame.can_collect() == 0 {
            if !frame.is_finished() {
                frame
                    .decode_blocks(&mut *file, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(damaged)?;
                continue;
            }

            if let Some(checksum) = frame.get_checksum_from_data()
                && Some(checksum) != frame.get_calculated_checksum()
            {
                return Err(io::Error::other(format!("it is damaged: its {CHECKSUM} is wrong")));
            }
            if file.fill_buf()?.is_empty() {
                return Ok(0);
            }

            match frame.reset(&mut *file) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    file.seek_relative(length.into())?;
                }
                begun => begun.map_err(damaged)?,
            }
        }
        frame.read(buffer)
    }
}

//! Limits of the output files.

use std::path::PathBuf;

/// Where output goes, and how much of it is kept.
#[derive(Clone, Debug)]
pub struct Config {
    /// The directory of segments and own files. It is created if needed.
    pub dir: PathBuf,
    /// The longest segment.
    pub segment_bytes: u64,
    /// How much of an attempt's output goes to shared segments, and is never rotated away. The rest
    /// goes to its own files.
    pub shared_bytes_max: u64,
    /// The longest own file.
    pub own_file_bytes: u64,
    /// How many own files an attempt may have. Beyond that, the oldest is deleted for the next.
    pub own_files: u32,
    /// The most memory for data that waits for the disk.
    pub queue_bytes_max: usize,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            dir: PathBuf::from("output"),
            segment_bytes: 64 << 20,
            shared_bytes_max: 1 << 20,
            own_file_bytes: 10 << 20,
            own_files: 10,
            queue_bytes_max: 32 << 20,
        }
    }
}

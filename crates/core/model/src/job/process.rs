//! How the process of a task is started, where this differs from the defaults.

use std::fmt;

use super::expected_file::ExpectedFile;
use super::output::OutputFiles;
use super::slurm::SlurmJob;
use crate::text::InvalidAmount;

/// Options for the process of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessOptions {
    /// The SHA-256 of the uploaded file that it reads as standard input; `None` for an empty one.
    pub stdin: Option<[u8; 32]>,
    /// Whether standard error goes to the same pipe as standard output, so that both keep their
    /// order.
    pub merge_output: bool,
    /// The file mode creation mask; `None` for 022.
    pub umask: Option<u32>,
    /// The nice value, from -20 to 19; `None` for that of the node.
    pub nice: Option<i32>,
    /// Resource limits of the process. Each resource occurs once.
    pub ulimits: Vec<Ulimit>,
    /// The text that is replaced in the command by the element's item, or by its index if there are
    /// no items; empty for none.
    pub replace: String,
    /// The words of the command that are not UTF-8. The command itself has them in a readable form.
    pub raw_words: Vec<RawWord>,
    /// The files that get a copy of its output.
    pub output: OutputFiles,
    /// What it has as a job of `sbatch` or `srun`.
    pub slurm: Option<SlurmJob>,
    /// Whether it runs at a terminal, which only the call that has submitted it is attached to.
    pub terminal: bool,
    /// Whether each attempt gets a TCP port that no other has, in `WINDLASS_PORT` and for `{port}`.
    pub port: bool,
    /// Whether an attempt whose main process has exited with 0 lasts until all its processes have ended.
    pub wait_for_background: bool,
    /// Files that its command names, of which a node must not have a stale copy.
    pub expected_files: Vec<ExpectedFile>,
}

impl ProcessOptions {
    /// The name that stands in braces for the port of a task.
    pub const PORT: &str = "port";
}

/// A word of the command that is not UTF-8, such as the name of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawWord {
    /// Its position in the command, counted from 0.
    pub position: u32,
    /// Its bytes.
    pub bytes: Vec<u8>,
}

/// A resource limit, as set by `ulimit` or `setrlimit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ulimit {
    /// The limited resource.
    pub resource: UlimitResource,
    /// The soft limit; [`Ulimit::UNLIMITED`] for none.
    pub soft: u64,
    /// The hard limit, which is at least as high.
    pub hard: u64,
}

/// A resource that `setrlimit` can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "these are the names in setrlimit(2)")]
pub enum UlimitResource {
    As,
    Core,
    Cpu,
    Data,
    Fsize,
    Memlock,
    Msgqueue,
    Nofile,
    Nproc,
    Rss,
    Rtprio,
    Rttime,
    Sigpending,
    Stack,
}

impl UlimitResource {
    /// All resources, by name.
    pub const ALL: [UlimitResource; 14] = [
        UlimitResource::As,
        UlimitResource::Core,
        UlimitResource::Cpu,
        UlimitResource::Data,
        UlimitResource::Fsize,
        UlimitResource::Memlock,
        UlimitResource::Msgqueue,
        UlimitResource::Nofile,
        UlimitResource::Nproc,
        UlimitResource::Rss,
        UlimitResource::Rtprio,
        UlimitResource::Rttime,
        UlimitResource::Sigpending,
        UlimitResource::Stack,
    ];

    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            UlimitResource::As => "as",
            UlimitResource::Core => "core",
            UlimitResource::Cpu => "cpu",
            UlimitResource::Data => "data",
            UlimitResource::Fsize => "fsize",
            UlimitResource::Memlock => "memlock",
            UlimitResource::Msgqueue => "msgqueue",
            UlimitResource::Nofile => "nofile",
            UlimitResource::Nproc => "nproc",
            UlimitResource::Rss => "rss",
            UlimitResource::Rtprio => "rtprio",
            UlimitResource::Rttime => "rttime",
            UlimitResource::Sigpending => "sigpending",
            UlimitResource::Stack => "stack",
        }
    }

    /// The resource with this name.
    pub fn named(name: &str) -> Option<UlimitResource> {
        UlimitResource::ALL.into_iter().find(|resource| resource.name() == name)
    }
}

impl Ulimit {
    /// The value for "no limit".
    pub const UNLIMITED: u64 = u64::MAX;

    /// Parses `nofile=4096`, `nofile=1024:4096` (soft and hard limit) or `core=unlimited`. The
    /// numbers are in the units of setrlimit(2).
    pub fn parse(text: &str) -> Result<Ulimit, InvalidAmount> {
        let fault = || InvalidAmount {
            text: text.to_owned(),
            expected: "a limit such as `nofile=4096`, `nofile=1024:4096` or `core=unlimited`; the names are as, core, cpu, data, fsize, memlock, msgqueue, nofile, nproc, rss, rtprio, rttime, sigpending and stack",
        };
        let limit = |text: &str| match text {
            "unlimited" => Ok(Ulimit::UNLIMITED),
            number => number.parse().map_err(|_| fault()),
        };
        let (name, limits) = text.split_once('=').ok_or_else(fault)?;
        let resource = UlimitResource::named(name).ok_or_else(fault)?;
        let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
        let soft = limit(soft)?;
        let hard = limit(hard)?;
        if soft > hard { Err(fault()) } else { Ok(Ulimit { resource, soft, hard }) }
    }
}

impl fmt::Display for Ulimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = |value: u64| match value {
            Ulimit::UNLIMITED => "unlimited".to_owned(),
            number => number.to_string(),
        };
        write!(f, "{}={}", self.resource.name(), limit(self.soft))?;
        if self.hard == self.soft { Ok(()) } else { write!(f, ":{}", limit(self.hard)) }
    }
}

/// Parses a file mode creation mask in octal digits: `027`.
pub fn parse_umask(text: &str) -> Result<u32, InvalidAmount> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    if is_digits && let Ok(mask @ ..=0o777) = u32::from_str_radix(text, 8) {
        return Ok(mask);
    }
    Err(InvalidAmount {
        text: text.to_owned(),
        expected: "a file mode creation mask in octal digits, such as `027`",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_round_trip() {
        for text in ["nofile=4096", "nofile=1024:4096", "core=unlimited", "stack=0:unlimited"] {
            assert_eq!(Ulimit::parse(text).unwrap().to_string(), text);
        }
        for bad in
            ["", "nofile", "files=1", "nofile=", "nofile=9:8", "nofile=unlimited:1", "cpu=-1"]
        {
            assert!(Ulimit::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn masks_are_octal() {
        assert_eq!(parse_umask("027"), Ok(0o27));
        assert_eq!(parse_umask("0"), Ok(0));
        for bad in ["", "8", "1777", "+27", "0x1"] {
            assert!(parse_umask(bad).is_err(), "{bad}");
        }
    }
}

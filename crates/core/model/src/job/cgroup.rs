//! The limits of an attempt, which its node enforces, with cgroups if it has them.

use std::fmt;

use crate::controllers::Controllers;
use crate::rare::shared_default;
use crate::resources::Resources;
use crate::text::{self, InvalidAmount};

/// The most that an attempt may use, with all its processes. 0 means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Memory, including page cache and files in tmpfs. It gets no swap.
    pub memory_bytes: u64,
    /// CPUs, in thousandths.
    pub cpu_milli: u64,
    /// Processes and threads.
    pub pids: u64,
    /// Rates of block devices.
    pub io: Vec<IoLimit>,
    /// Whether only nodes that enforce all of them may run it.
    pub is_required: bool,
    /// How the limit of memory grows for an element that has exceeded it.
    pub on_oom: Option<OnOom>,
}

shared_default!(Limits);

/// The rates at which an attempt may use a block device. 0 means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IoLimit {
    /// A path below `/dev`, or `MAJOR:MINOR`.
    pub device: String,
    /// The values for [`IoLimit::RATES`].
    pub rates: [u64; 4],
}

/// Retries an element that ran out of memory with more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnOom {
    /// The factor by which the limit grows, in thousandths.
    pub factor_milli: u32,
    /// The highest limit, in bytes.
    pub max_bytes: u64,
}

impl Limits {
    /// The lowest limit of memory. With less, the kernel cannot even start a process.
    pub const MEMORY_BYTES_MIN: u64 = 4 << 20;
    /// The lowest limit of CPUs: the kernel's shortest quota in its default period.
    pub const CPU_MILLI_MIN: u64 = 10;
    /// The highest limit of processes that the kernel takes.
    pub const PIDS_MAX: u64 = 1 << 22;
    /// The maximum number of devices.
    pub const DEVICES_MAX: usize = 16;

    /// The controllers that enforce them.
    pub fn controllers(&self) -> Controllers {
        let amounts = [self.memory_bytes, self.cpu_milli, self.pids, self.io.len() as u64];
        let each = Controllers::EACH.into_iter().zip(amounts);
        each.filter(|(_, amount)| *amount > 0).map(|((one, _), _)| one).collect()
    }

    /// What a task reserves unless it says so: as much as its limits allow.
    pub fn default_resources(&self) -> Resources {
        let cpu_milli = if self.cpu_milli > 0 { self.cpu_milli } else { 1000 };
        Resources { cpu_milli, memory_bytes: self.memory_bytes }
    }

    /// The limit of memory after an attempt has exceeded `bytes`; `None` if it may not grow.
    pub fn raised_memory(&self, bytes: u64) -> Option<u64> {
        let OnOom { factor_milli, max_bytes } = self.on_oom?;
        let grown = u128::from(bytes) * u128::from(factor_milli) / 1000;
        let grown = grown.next_multiple_of(1 << 20).min(max_bytes.into()) as u64;
        (grown > bytes).then_some(grown)
    }
}

impl IoLimit {
    /// The names of the rates: bytes and operations per second, read and written.
    pub const RATES: [&str; 4] = ["rbps", "wbps", "riops", "wiops"];

    /// Parses `/dev/sda:rbps=10MiB,wiops=100`.
    pub fn parse(text: &str) -> Result<IoLimit, InvalidAmount> {
        let parse = || {
            let (device, given) = text.rsplit_once(':')?;
            let mut rates = [0; 4];
            for rate in given.split(',') {
                let (name, value) = rate.trim().split_once('=')?;
                let at = Self::RATES.iter().position(|known| *known == name)?;
                rates[at] =
                    if at < 2 { text::parse_size(value).ok()? } else { value.parse().ok()? };
            }
            Some(IoLimit { device: device.to_owned(), rates })
        };
        parse().ok_or_else(|| InvalidAmount {
            text: text.to_owned(),
            expected: "a device with its `rbps`, `wbps`, `riops` or `wiops`, such as `/dev/sda:rbps=10MiB,wiops=100`",
        })
    }

    /// The numbers of the device, if it is given by them.
    pub fn device_numbers(&self) -> Option<(u32, u32)> {
        let (major, minor) = self.device.split_once(':')?;
        Some((major.parse().ok()?, minor.parse().ok()?))
    }
}

impl fmt::Display for IoLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = |at: usize| match at {
            ..2 => format!("{}={}", Self::RATES[at], text::exact_size(self.rates[at])),
            _ => format!("{}={}", Self::RATES[at], self.rates[at]),
        };
        let given: Vec<String> = (0..4).filter(|at| self.rates[*at] > 0).map(rate).collect();
        write!(f, "{}:{}", self.device, given.join(","))
    }
}

impl OnOom {
    /// The lowest factor, in thousandths. It bounds the number of attempts.
    pub const FACTOR_MILLI_MIN: u32 = 1_100;

    /// Parses `x1.5,max=8GiB`.
    pub fn parse(text: &str) -> Result<OnOom, InvalidAmount> {
        let (factor, max) = text.split_once(",max=").ok_or_else(|| InvalidAmount {
            text: text.to_owned(),
            expected: "a factor and the most memory, such as `x1.5,max=8GiB`",
        })?;
        Ok(OnOom { factor_milli: OnOom::parse_factor(factor)?, max_bytes: text::parse_size(max)? })
    }

    /// Parses `x1.5` into thousandths.
    pub fn parse_factor(text: &str) -> Result<u32, InvalidAmount> {
        let milli = text::parse_cpus(text.strip_prefix(['x', '×']).unwrap_or(text));
        milli.ok().and_then(|milli| milli.try_into().ok()).ok_or_else(|| InvalidAmount {
            text: text.to_owned(),
            expected: "a factor such as `x1.5`",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_grows_in_whole_mebibytes_up_to_the_maximum() {
        let limits = Limits { on_oom: OnOom::parse("x1.5,max=50MiB").ok(), ..Limits::default() };
        let steps = std::iter::successors(Some(15 << 20), |bytes| limits.raised_memory(*bytes));
        assert_eq!(steps.map(|bytes| bytes >> 20).collect::<Vec<_>>(), [15, 23, 35, 50]);
        assert_eq!(Limits::default().raised_memory(1 << 30), None);
    }

    #[test]
    fn a_device_is_named_by_path_or_numbers() {
        for text in
            ["/dev/sda:rbps=10MiB,wiops=100", "8:0:wbps=1000", "/dev/disk/by-path/a:b:riops=5"]
        {
            assert_eq!(IoLimit::parse(text).unwrap().to_string(), text);
        }
        assert_eq!(IoLimit::parse("8:16:rbps=1K").unwrap().device_numbers(), Some((8, 16)));
        for bad in ["/dev/sda", "/dev/sda:", "/dev/sda:bps=1", "/dev/sda:riops=1K", "rbps=1"] {
            assert!(IoLimit::parse(bad).is_err(), "{bad}");
        }
    }
}

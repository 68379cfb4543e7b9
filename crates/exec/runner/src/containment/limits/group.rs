//! The cgroups that limit and measure one attempt at a time.
//!
//! Their settings never change, and they are used again only while their counters say nothing: no
//! kill, no refused fork, and a peak below what is reported as the least. So no attempt can tell
//! from them that it was not the first, on any kernel.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use model::{Controllers, Oom, Usage};
use rustix::event::{EventfdFlags, eventfd};

use super::super::cgroupfs;
use super::Hierarchy;
use super::settings::{Settings, Write};

/// With a lower limit, a file that an earlier attempt has left in tmpfs would take a noticeable part.
const REUSED_LIMIT_BYTES_MIN: u64 = 16 * Usage::MEMORY_PEAK_BYTES_MIN;

/// The cgroups that limit and measure an attempt.
#[derive(Debug)]
pub struct ResourceGroup {
    settings: Settings,
    unenforced: Controllers,
    /// Its directories in v1.
    dirs: Vec<PathBuf>,
    /// The file `tasks` of each. Unlike `cgroup.procs`, it takes no lock that all forks share.
    entries: Vec<ControlFile>,
    memory: Option<MemoryCounters>,
    pids_events: Option<ControlFile>,
    is_untouched: bool,
}

#[derive(Debug)]
struct MemoryCounters {
    peak: ControlFile,
    events: ControlFile,
    is_v2: bool,
    /// In v1, becomes readable when this cgroup or one above it is out of memory.
    notified: Option<OwnedFd>,
}

/// A file that stays open while short attempts follow each other.
#[derive(Debug)]
struct ControlFile {
    path: PathBuf,
    file: Option<File>,
}

impl ControlFile {
    fn new(dir: &Path, name: &str) -> ControlFile {
        ControlFile { path: dir.join(name), file: None }
    }

    fn open(&mut self, write: bool) -> io::Result<&File> {
        let open = || OpenOptions::new().read(!write).write(write).open(&self.path);
        let file = self.file.take().map_or_else(open, Ok)?;
        Ok(self.file.insert(file))
    }

    /// The number after each of these beginnings of a line; 0 for those that are missing.
    fn numbers<const N: usize>(&mut self, keys: [&str; N]) -> io::Result<[u64; N]> {
        let mut buffer = [0; 256];
        let length = self.open(false)?.read_at(&mut buffer, 0)?;
        let text = std::str::from_utf8(&buffer[..length]).unwrap_or_default();
        Ok(keys.map(|key| {
            text.lines().find_map(|line| line.strip_prefix(key)?.parse().ok()).unwrap_or(0)
        }))
    }
}

impl ResourceGroup {
    pub(super) fn make(
        hierarchies: &[Hierarchy],
        name: &str,
        settings: &Settings,
    ) -> io::Result<ResourceGroup> {
        let enforced = hierarchies.iter().map(|one| one.controller).collect();
        let mut group = ResourceGroup {
            settings: settings.clone(),
            unenforced: settings.limits.controllers().without(enforced),
            dirs: Vec::new(),
            entries: Vec::new(),
            memory: None,
            pids_events: None,
            is_untouched: true,
        };
        let mut used = hierarchies.iter().filter(|one| settings.uses(one.controller));
        match used.try_for_each(|hierarchy| group.add(hierarchy, hierarchy.base.join(name))) {
            Ok(()) => Ok(group),
            Err(error) => {
                group.remove();
                Err(error)
            }
        }
    }

    fn add(&mut self, hierarchy: &Hierarchy, dir: PathBuf) -> io::Result<()> {
        let Hierarchy { controller, is_v2, .. } = *hierarchy;
        if !is_v2 && !self.dirs.contains(&dir) {
            cgroupfs::make(&dir)?;
            self.dirs.push(dir.clone());
            self.entries.push(ControlFile::new(&dir, "tasks"));
        }

        for Write { file, value, is_needed } in self.settings.writes(controller, is_v2) {
            if let Err(error) = fs::write(dir.join(file), &value)
                && is_needed
            {
                return Err(io::Error::other(format!(
                    "the kernel refuses `{value}` for `{file}`: {error}"
                )));
            }
        }

        if controller == Controllers::MEMORY {
            let (peak, events) = if is_v2 {
                ("memory.peak", "memory.events")
            } else {
                ("memory.max_usage_in_bytes", "memory.oom_control")
            };
            let peak = ControlFile::new(&dir, peak);
            let events = ControlFile::new(&dir, events);
            let is_limited = !is_v2 && self.settings.limits.memory_bytes > 0;
            let notified = if is_limited { notify_of_oom(&dir, &events.path).ok() } else { None };
            self.memory = Some(MemoryCounters { peak, events, is_v2, notified });
        } else if controller == Controllers::PIDS {
            self.pids_events = Some(ControlFile::new(&dir, "pids.events"));
        }
        Ok(())
    }

    /// Its directories in v1.
    pub fn dirs(&self) -> impl Iterator<Item = &Path> {
        self.dirs.iter().map(PathBuf::as_path)
    }

    /// Whether it is for attempts with these settings.
    pub(in crate::containment) fn has(&self, settings: &Settings) -> bool {
        self.settings == *settings
    }

    /// Opens the files by which a process enters it.
    pub(in crate::containment) fn open_entries(&mut self) -> io::Result<()> {
        self.entries.iter_mut().try_for_each(|entry| entry.open(true).map(drop))
    }

    /// The files to which the first process writes `0`; -1 for each that is not needed.
    pub fn entries(&self) -> [RawFd; 4] {
        std::array::from_fn(|at| {
            let file = self.entries.get(at).and_then(|entry| entry.file.as_ref());
            file.map_or(-1, AsRawFd::as_raw_fd)
        })
    }

    /// Saves descriptors while an attempt runs for long, or none does.
    pub fn close_files(&mut self) {
        let memory =
            self.memory.iter_mut().flat_map(|memory| [&mut memory.peak, &mut memory.events]);
        self.entries
            .iter_mut()
            .chain(memory)
            .chain(&mut self.pids_events)
            .for_each(|one| one.file = None);
    }

    /// What was counted for the attempt, whose processes must be gone.
    pub fn usage(&mut self) -> Usage {
        let mut usage = Usage { unenforced: self.unenforced, ..Usage::default() };
        let limits = &self.settings.limits;
        if let Some(memory) = &mut self.memory {
            usage.memory_limit_bytes = limits.memory_bytes;
            // Linux has `memory.peak` from 5.19 on. Without it, only a limit needs a fresh cgroup.
            let peak = memory.peak.numbers([""]).ok().map(|[peak]| peak);
            usage.memory_peak_bytes = peak.map_or(0, |peak| peak.max(Usage::MEMORY_PEAK_BYTES_MIN));
            let events = memory.events.numbers(["oom ", "oom_kill "]);
            let [at_limit, kills] = *events.as_ref().unwrap_or(&[0; 2]);
            usage.oom = (kills > 0).then(|| memory.cause(&usage, at_limit));
            self.is_untouched &= events.is_ok_and(|events| events == [0; 2])
                && peak
                    .map_or(limits.memory_bytes == 0, |peak| peak <= Usage::MEMORY_PEAK_BYTES_MIN)
                && !(1..REUSED_LIMIT_BYTES_MIN).contains(&limits.memory_bytes);
        }
        if let Some(events) = &mut self.pids_events
            && events.numbers(["max "]).is_ok_and(|[refused]| refused > 0)
        {
            usage.pids_limit_reached = limits.pids;
            self.is_untouched = false;
        }
        usage
    }

    /// Whether the next attempt would find it as if it were new.
    pub(in crate::containment) fn is_reusable(&self) -> bool {
        self.is_untouched
    }

    pub(in crate::containment) fn remove(self) {
        for dir in &self.dirs {
            let _ = fs::remove_dir(dir).or_else(|_| cgroupfs::remove(dir));
        }
    }
}

impl MemoryCounters {
    /// Why a process was killed. `at_limit` is the count of v2 for its own limit.
    fn cause(&self, usage: &Usage, at_limit: u64) -> Oom {
        let is_own = if self.is_v2 {
            at_limit > 0
        } else {
            // Page cache alone also takes the peak to the limit, so that is not enough to tell.
            let is_notified = |event| rustix::io::read(event, &mut [0; 8]).is_ok();
            usage.memory_peak_bytes + Usage::MEMORY_PEAK_BYTES_MIN >= usage.memory_limit_bytes
                && self.notified.as_ref().is_none_or(is_notified)
        };
        if is_own && usage.memory_limit_bytes > 0 { Oom::Limit } else { Oom::Machine }
    }
}

/// See "OOM Control" in the kernel's documentation of the memory controller of v1.
fn notify_of_oom(dir: &Path, oom_control: &Path) -> io::Result<OwnedFd> {
    let event = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
    let control = File::open(oom_control)?;
    fs::write(
        dir.join("cgroup.event_control"),
        format!("{} {}", event.as_raw_fd(), control.as_raw_fd()),
    )?;
    Ok(event)
}

//! The directories that this node cannot serve: they hang, return errors, or are missing.
//!
//! A start that fails or is slow only causes a [`Probe`], and only that establishes a fault. Each fault is probed again
//! until it is gone. Any user can cause faults, by a mistyped path or a mount of their own, so each user has a share of
//! the list. Times are in microseconds since boot.

pub(super) mod probe;

use std::cmp::Reverse;

use model::job::output::OutputFiles;
use model::{NodeCondition, NodeFault, UnfitFor};
use probe::Probe;
use proto::job::Task;

/// The most faults in all, and of those that one user's tasks have found. The same limits hold for probes.
const FAULTS_MAX: usize = NodeCondition::UNMET_NEEDS_MAX;
const FAULTS_OF_USER_MAX: usize = 8;
/// The shortest and the longest pause between two probes of a fault. It grows with the fault's age.
const PAUSE_US_MIN: u64 = 1_000_000;
const PAUSE_US_MAX: u64 = 30_000_000;
/// A missing directory is forgotten this long after a task has last lacked it. Nobody may ever create it.
const MISSING_US_MAX: u64 = 3_600_000_000;
/// How often the loop looks for the answers of probes.
const POLL_US: u64 = 100_000;

/// The directories that the start of a task opens, and whose task that is.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Needs {
    uid: u32,
    /// All are absolute, or empty for `/`.
    directories: Vec<String>,
}

impl Needs {
    /// `mounted` are the paths of the node that its container mounts.
    pub(super) fn new(spec: &Task, output: &OutputFiles, mounted: &[String], uid: u32) -> Needs {
        // The other paths of a container are not those of the node, and its shim starts in `/`.
        if spec.container.is_some() {
            return Needs { uid, directories: [&["/".to_owned()], mounted].concat() };
        }
        let cwd = if spec.cwd.starts_with('/') { spec.cwd.as_str() } else { "/" };
        // From its first placeholder on, a name differs between attempts.
        let patterns = [&output.stdout, &output.stderr].map(|file| file.split('%').next());
        let files = spec
            .command
            .first()
            .map(String::as_str)
            .into_iter()
            .chain(patterns.into_iter().flatten());
        let absolute = files.filter(|file| file.starts_with('/'));
        let parents = absolute.filter_map(|file| Some(file.rsplit_once('/')?.0));
        Needs { uid, directories: [cwd].into_iter().chain(parents).map(str::to_owned).collect() }
    }
}

/// How far the directories of one start have been examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// The start has not found its working directory, or that of an output file.
    WantedForMissing,
    /// The start hangs, or has got the error of a file server.
    Wanted,
    /// The probe with this number is under way.
    Probing(u64),
    Done,
}

/// The faults, and the probes that starts wait for.
#[derive(Debug, Default)]
pub(super) struct Directories {
    faults: Vec<WatchedFault>,
    inquiries: Vec<Inquiry>,
    inquiries_begun: u64,
}

/// A probe for the starts that have the same needs.
#[derive(Debug)]
struct Inquiry {
    number: u64,
    needs: Needs,
    probe: Probe,
}

#[derive(Debug)]
struct WatchedFault {
    fault: NodeFault,
    /// The user whose task has found it.
    uid: u32,
    /// When a task has last run into it.
    met_at: u64,
    probe_at: u64,
    probe: Option<Probe>,
    /// Earlier probes that are stuck in the kernel. Each of them doubles the pause, so that they stay few.
    stuck: Vec<Probe>,
}

impl WatchedFault {
    fn is_missing(&self) -> bool {
        self.fault.unfit_for.is_missing_directory()
    }
}

impl Directories {
    pub(super) fn faults(&self) -> impl Iterator<Item = &NodeFault> {
        self.faults.iter().map(|watched| &watched.fault)
    }

    /// Why a start with these needs would hang or fail. A missing directory is no such reason: it may just have been
    /// created, and trying costs nothing.
    pub(super) fn obstacle(&self, needs: &Needs) -> Option<String> {
        let is_obstacle = |watched: &&WatchedFault| {
            !watched.is_missing()
                && needs.directories.iter().any(|path| watched.fault.unfit_for.covers(path))
        };
        let fault = &self.faults.iter().find(is_obstacle)?.fault;
        Some(format!("its node cannot reach `{}`: {fault}", fault.unfit_for.directory()?))
    }

    /// Takes the next step of a check, if there is room for another probe.
    pub(super) fn advance_check(&mut self, check: Check, needs: &Needs, now: u64) -> Check {
        match check {
            Check::Probing(number) if self.inquiries.iter().any(|one| one.number == number) => {
                check
            }
            Check::Probing(_) | Check::Done => Check::Done,
            Check::WantedForMissing if self.meet_missing(needs, now) => Check::Done,
            _ if needs.directories.is_empty() || self.obstacle(needs).is_some() => Check::Done,
            _ => self.inquire(needs, now).map_or(check, Check::Probing),
        }
    }

    /// Takes the answers of probes, and begins those that are due. Returns whether the faults may have changed.
    pub(super) fn advance(&mut self, now: u64) -> bool {
        let answered: Vec<Inquiry> =
            self.inquiries.extract_if(.., |inquiry| inquiry.probe.has_answered(now)).collect();
        let mut has_changed = !answered.is_empty();
        for Inquiry { needs, probe, .. } in answered {
            if let Some(fault) = probe.fault() {
                self.add(fault, needs.uid, now);
            }
        }

        self.faults.retain_mut(|watched| {
            let Some(probe) = watched.probe.take_if(|probe| probe.has_answered(now)) else {
                if watched.probe.is_none() && now >= watched.probe_at {
                    let directory = watched.fault.unfit_for.directory().unwrap_or("/");
                    watched.probe = Some(Probe::begin(vec![directory.to_owned()], now));
                }
                return true;
            };
            has_changed = true;
            let Some(fault) = probe.fault() else { return false };
            watched.fault = fault;

            let age_us = now - watched.met_at;
            watched.stuck.retain(|earlier| !earlier.is_gone());
            let pause_us = if watched.is_missing() { age_us / 8 } else { 0 };
            let pause_us =
                pause_us.clamp(PAUSE_US_MIN, PAUSE_US_MAX) << watched.stuck.len().min(12);
            watched.probe_at = now + pause_us;
            watched.stuck.push(probe);
            !watched.is_missing() || age_us < MISSING_US_MAX
        });
        has_changed
    }

    /// When [`Directories::advance`] has something to do.
    pub(super) fn next(&self, now: u64) -> Option<u64> {
        let poll_at = (now + 1).next_multiple_of(POLL_US);
        let of_fault = |watched: &WatchedFault| {
            if watched.probe.is_some() { poll_at } else { watched.probe_at }
        };
        let of_inquiries = self.inquiries.first().map(|_| poll_at);
        self.faults.iter().map(of_fault).chain(of_inquiries).min()
    }

    /// Returns whether one of the directories is known to be missing, and then has that verified soon.
    fn meet_missing(&mut self, needs: &Needs, now: u64) -> bool {
        let known = self.faults.iter_mut().find(|watched| {
            needs.directories.iter().any(|path| watched.fault.unfit_for.covers(path))
        });
        let Some(watched) = known else { return false };
        watched.met_at = now;
        watched.probe_at = watched.probe_at.min(now + PAUSE_US_MIN);
        true
    }

    /// The number of a probe for these needs; `None` if too many are under way.
    fn inquire(&mut self, needs: &Needs, now: u64) -> Option<u64> {
        if let Some(same) = self.inquiries.iter().find(|inquiry| inquiry.needs == *needs) {
            return Some(same.number);
        }
        let of_user = self.inquiries.iter().filter(|inquiry| inquiry.needs.uid == needs.uid);
        if of_user.count() >= FAULTS_OF_USER_MAX || self.inquiries.len() >= FAULTS_MAX {
            return None;
        }

        self.inquiries_begun += 1;
        self.inquiries.push(Inquiry {
            number: self.inquiries_begun,
            needs: Needs { uid: needs.uid, directories: needs.directories.clone() },
            probe: Probe::begin(needs.directories.clone(), now),
        });
        Some(self.inquiries_begun)
    }

    fn add(&mut self, fault: NodeFault, uid: u32, now: u64) {
        let directory = fault.unfit_for.directory();
        let same =
            self.faults.iter_mut().find(|known| known.fault.unfit_for.directory() == directory);
        if let Some(known) = same {
            known.fault = fault;
            known.met_at = now;
        } else if self.make_room(&fault, uid) {
            let probe_at = now + PAUSE_US_MIN;
            let stuck = Vec::new();
            self.faults.push(WatchedFault {
                fault,
                uid,
                met_at: now,
                probe_at,
                probe: None,
                stuck,
            });
        }
    }

    /// Returns whether a user's fault can be added. Only a missing directory gives way: one of the same user, or in
    /// a full list one of a user who has more, or any for a directory that hangs or fails.
    fn make_room(&mut self, new: &NodeFault, uid: u32) -> bool {
        let count = |uid: u32| self.faults.iter().filter(|watched| watched.uid == uid).count();
        let has_share_left = count(uid) < FAULTS_OF_USER_MAX;
        if has_share_left && self.faults.len() < FAULTS_MAX {
            return true;
        }

        let gives_way = |watched: &WatchedFault| {
            let is_weaker =
                !new.unfit_for.is_missing_directory() || count(watched.uid) > count(uid) + 1;
            watched.is_missing() && (watched.uid == uid || (has_share_left && is_weaker))
        };
        let may_be_typo = |watched: &WatchedFault| {
            matches!(
                watched.fault.unfit_for,
                UnfitFor::MissingDirectory { is_unmounted: false, .. }
            )
        };
        let candidates = self.faults.iter().enumerate().filter(|(_, watched)| gives_way(watched));
        let replaced = candidates.max_by_key(|(_, watched)| {
            (count(watched.uid), may_be_typo(watched), Reverse(watched.met_at))
        });
        let Some((position, _)) = replaced else { return false };
        self.faults.remove(position);
        true
    }
}

#[cfg(test)]
mod tests {
    use model::FaultKind;

    use super::*;

    fn hanging(path: &str) -> NodeFault {
        NodeFault::from(FaultKind::DirectoryHangs)
            .keeping_away(UnfitFor::Directory(path.to_owned()))
    }

    fn missing(path: &str) -> NodeFault {
        let missing = UnfitFor::MissingDirectory { path: path.to_owned(), is_unmounted: false };
        NodeFault::from(FaultKind::DirectoryMissing).keeping_away(missing)
    }

    #[test]
    fn no_user_can_push_out_the_faults_of_others() {
        let mut directories = Directories::default();
        directories.add(hanging("/home"), 1, 0);
        directories.add(missing("/data"), 2, 0);
        for number in 0..1_000 {
            directories.add(
                missing(&format!("/typo{number}")),
                1 + 2 * (number % 20),
                number.into(),
            );
            directories.add(hanging(&format!("/mount{number}")), 4, number.into());
        }
        directories.add(hanging("/srv"), 6, 1_000);

        assert_eq!(directories.faults().count(), FAULTS_MAX);
        for real in [hanging("/home"), missing("/data"), hanging("/srv")] {
            assert!(directories.faults().any(|fault| *fault == real), "{real:?}");
        }
    }
}

//! The file in which the steps of an attempt note what they use, so that later ones wait for them.
//!
//! A step never removes its entry: that stops counting when its process is gone, however it has ended.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};

use backoff::Backoff;
use model::job::slurm::STEP_PARENT;
use task_variables::slurm::STEPS;

use super::allocation::{Allocation, Share, Step};

/// The first and the longest pause between two looks at it.
const PAUSES: Backoff = Backoff::ms(5, 200);
/// How many processes, from this one upwards, are searched for its descriptor.
const GENERATIONS_MAX: usize = 64;
/// Where its descriptor leads.
const LINK: &str = "/memfd:steps (deleted)";

/// The number of the next step, and the pid and the shares of each one that may be running.
type Content = (u32, Vec<(u32, Vec<Share>)>);

/// Waits until the step has room, and returns its number and its shares.
pub(super) async fn enter(
    job: &Allocation,
    step: &Step,
    overlaps: bool,
) -> io::Result<(u32, Vec<Share>)> {
    let mut pauses = PAUSES;
    loop {
        if let Some(entered) = try_to_enter(job, step, overlaps)? {
            return Ok(entered);
        }
        tokio::time::sleep(pauses.failed()).await;
    }
}

fn try_to_enter(
    job: &Allocation,
    step: &Step,
    overlaps: bool,
) -> io::Result<Option<(u32, Vec<Share>)>> {
    // Only the first node has the file. A step that is started on another is part of one that has room.
    let Some(path) = std::env::var_os(STEPS) else {
        return Ok(job.place(step, &[]).map(|shares| (0, shares)));
    };

    let mut file = open(path.as_ref())?;
    file.lock()?;
    let (number, mut steps): Content =
        serde_json::from_str(&io::read_to_string(&file)?).unwrap_or_default();
    steps.retain(|(pid, _)| is_running(*pid));

    let taken: Vec<Share> = if overlaps {
        Vec::new()
    } else {
        steps.iter().flat_map(|(_, shares)| shares.clone()).collect()
    };
    let Some(shares) = job.place(step, &taken) else { return Ok(None) };
    if !overlaps {
        steps.push((std::process::id(), shares.clone()));
    }

    file.set_len(0)?;
    file.rewind()?;
    file.write_all(&serde_json::to_vec(&(number + 1, steps))?)?;
    Ok(Some((number, shares)))
}

/// `path` is a descriptor of the job's main process, which Linux closes to a process with another group, as under
/// `sg`. That process has inherited the descriptor, or else one of its ancestors with the same group has.
fn open(path: &Path) -> io::Result<File> {
    let open_at = |path: &Path| File::options().read(true).write(true).open(path);
    let refusal = match open_at(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => error,
        opened => return opened,
    };

    let descriptor = path.file_name().unwrap_or_default();
    let inherited = std::iter::successors(Some(std::process::id()), |pid| parent_of(*pid))
        .take(GENERATIONS_MAX)
        .map(|pid| PathBuf::from(format!("/proc/{pid}/fd")).join(descriptor))
        .find(|path| std::fs::read_link(path).is_ok_and(|link| link == Path::new(LINK)));
    inherited.map_or(Err(refusal), |path| open_at(&path))
}

fn parent_of(pid: u32) -> Option<u32> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

fn is_running(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.strip_prefix(&format!("{pid} ({STEP_PARENT}) "))
        .is_some_and(|state| !state.starts_with('Z'))
}

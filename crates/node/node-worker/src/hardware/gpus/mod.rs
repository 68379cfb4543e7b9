//! Finds the GPUs of the machine, without loading a library of their makers, and keeps looking.
//!
//! The cluster knows a GPU only by a number. Running tasks hold these numbers, so a GPU must never
//! get another one while the machine is up (`docs/adr/0056-gpu-identities.md`).

mod cards;
mod finder;
mod listing;
mod selection;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use task_variables::gpus::Gpus;
use tokio::sync::watch;

use finder::Finder;

/// The pause between two searches.
const INTERVAL: Duration = Duration::from_secs(10);

/// Where a node looks for GPUs, and which of them it offers.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The directory of the device files.
    pub device_dir: PathBuf,
    /// How many GPUs the node offers whatever it finds, if its settings say so.
    pub declared: Option<usize>,
    /// The node's own `CUDA_VISIBLE_DEVICES`.
    pub visible_nvidia: Option<String>,
    /// The node's own `ROCR_VISIBLE_DEVICES`.
    pub visible_amd: Option<String>,
    /// The node's own `CUDA_DEVICE_ORDER`.
    pub order: Option<String>,
}

impl Settings {
    /// The settings that the variables of this process give.
    pub fn from_environment() -> Settings {
        Settings {
            visible_nvidia: std::env::var("CUDA_VISIBLE_DEVICES").ok(),
            visible_amd: std::env::var("ROCR_VISIBLE_DEVICES").ok(),
            order: std::env::var("CUDA_DEVICE_ORDER").ok().filter(|order| !order.is_empty()),
            ..Settings::default()
        }
    }
}

/// Returns the GPUs of the node, and their changes. Blocks for some seconds if the driver hangs.
pub fn watch(settings: Settings, data_dir: &Path) -> watch::Receiver<Gpus> {
    let dir = settings.device_dir.clone();
    let is_declared = settings.declared.is_some();
    let listed = if settings.declared == Some(0) { None } else { listing::ask_with_deadline(&dir) };
    let mut finder = Finder::open(settings, data_dir.join("gpus"), runner::containment::boot_id());
    let mut known = finder.find(listed);
    log_change(&Gpus::default(), &known);

    let (sender, receiver) = watch::channel(known.clone());
    if is_declared {
        return receiver;
    }

    // A thread of its own, because a failed driver can block it for ever.
    let spawned = background::Essential.spawn_thread("gpus", move || {
        loop {
            std::thread::sleep(INTERVAL);
            if sender.is_closed() {
                return;
            }
            let found = finder.find(listing::ask(&dir));
            if found != known {
                log_change(&known, &found);
                sender.send_replace(found.clone());
                known = found;
            }
        }
    });
    if let Err(error) = spawned {
        tracing::warn!(%error, "cannot keep looking for GPUs");
    }
    receiver
}

fn log_change(before: &Gpus, now: &Gpus) {
    for (number, gpu) in now.numbered.iter().enumerate() {
        let was_missing = before.numbered.get(number).is_some_and(|old| old.is_missing);
        if gpu.is_missing && !was_missing {
            tracing::warn!(number, id = gpu.id, "a GPU is lost or left out, and is not offered");
        } else if was_missing && !gpu.is_missing {
            tracing::info!(number, id = gpu.id, "a GPU is offered again");
        }
    }

    if now.numbered.iter().all(|gpu| gpu.is_missing) {
        return;
    }
    let obstacle = if !rustix::process::geteuid().is_root() {
        "the node does not run as root"
    } else if now.devices.is_empty() {
        "the device file of some GPU is not known"
    } else {
        return;
    };
    tracing::info!("only variables keep tasks from the GPUs of others, since {obstacle}");
}

//! Gives each GPU a number, which it keeps until the machine boots again.

use std::path::PathBuf;

use model::gpus;
use serde::{Deserialize, Serialize};
use task_variables::gpus::{Gpu, Gpus};

use super::Settings;
use super::cards::{self, Card};
use super::selection::{Selection, Unit, visible_ids};

/// Looks for GPUs, and remembers them in a file for the next daemon.
pub(super) struct Finder {
    settings: Settings,
    selection: Selection,
    path: PathBuf,
    memory: Memory,
    /// What the file contains.
    stored: Memory,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Memory {
    boot_id: String,
    /// The last complete answer of `nvidia-smi`.
    listed: Option<String>,
    /// Every unit that the node has had since the boot, by number.
    units: Vec<Unit>,
}

impl Finder {
    pub(super) fn open(settings: Settings, path: PathBuf, boot_id: String) -> Finder {
        let read = std::fs::read(&path)
            .ok()
            .and_then(|bytes| serde_json::from_slice::<Memory>(&bytes).ok());
        // No task survives a boot, so the numbers can then begin anew.
        let memory = match read {
            Some(memory) if memory.boot_id == boot_id => memory,
            _ => Memory { boot_id, ..Memory::default() },
        };
        Finder { settings, selection: Selection::default(), path, stored: memory.clone(), memory }
    }

    /// Returns the GPUs as they are now. Without a new answer of `nvidia-smi`, its last one holds.
    pub(super) fn find(&mut self, listed: Option<String>) -> Gpus {
        if listed.is_some() {
            self.memory.listed = listed;
        }
        let (cards, is_amd) = self.cards();
        let Settings { visible_amd, visible_nvidia, .. } = &self.settings;
        let visible = if is_amd { visible_amd.clone() } else { visible_nvidia.clone() };

        let units = self.select(&cards, visible.as_deref(), is_amd);
        let model = common_model(units.iter().map(|unit| &unit.model));
        self.memory.update(units);
        self.store();

        // Whoever has chosen them by index has counted as CUDA does.
        let order = self
            .settings
            .order
            .clone()
            .or_else(|| visible.as_ref().map(|_| "FASTEST_FIRST".to_owned()));
        let numbered = Vec::from_iter(self.memory.units.iter().map(|unit| self.describe(unit)));
        let mut gpus =
            Gpus { numbered, is_amd, order, has_cards: !cards.is_empty(), ..Gpus::default() };
        if !is_amd && is_ambiguous(&cards, visible.as_deref(), gpus.order.as_deref()) {
            return gpus;
        }

        gpus.model = model;
        if gpus.numbered.iter().all(|gpu| gpu.is_missing || gpu.device.is_some()) {
            gpus.devices =
                cards.iter().filter_map(|card| self.device(card.file.as_deref())).collect();
        }
        gpus
    }

    /// Returns the cards, and whether they are AMD's. Beside those of NVIDIA, one of AMD is most likely a part of the CPU.
    fn cards(&self) -> (Vec<Card>, bool) {
        let earlier_file = |uuid: &str| {
            self.memory.units.iter().find(|unit| unit.uuid.as_deref() == Some(uuid))?.file.clone()
        };
        let dir = &self.settings.device_dir;
        let of_nvidia = cards::of_nvidia(dir, self.memory.listed.as_deref(), earlier_file);
        if !of_nvidia.is_empty() {
            return (of_nvidia, false);
        }

        let of_amd = cards::of_amd(dir);
        let is_amd = !of_amd.is_empty();
        (of_amd, is_amd)
    }

    fn select(&mut self, cards: &[Card], visible: Option<&str>, is_amd: bool) -> Vec<Unit> {
        let Some(count) = self.settings.declared else {
            // Only `nvidia-smi` knows all UUIDs, and it no longer prints the older form for slices.
            let knows_uuids = !is_amd && self.memory.listed.is_some();
            return self.selection.units(cards, visible, |id| {
                let is_uuid = id.parse::<u32>().is_err();
                !cards.is_empty() && is_uuid && (!knows_uuids || id.starts_with("MIG-GPU-"))
            });
        };

        let found = self.selection.units(cards, visible, |_| true);
        let made_up = (0_u32..)
            .map(|index| Unit { id: index.to_string(), ..Unit::default() })
            .filter(|unit| found.iter().all(|other| other.id != unit.id));
        let units = found.iter().cloned().chain(made_up).take(count);
        units.map(|unit| Unit { is_missing: false, ..unit }).collect()
    }

    fn describe(&self, unit: &Unit) -> Gpu {
        // An assignment may still be on its way to a missing GPU, whose index could now name another one.
        let id = if unit.is_missing { unit.uuid.as_deref().unwrap_or("-1") } else { &unit.id };
        Gpu {
            id: id.to_owned(),
            is_missing: unit.is_missing,
            is_slice: unit.is_slice(),
            device: self.device(unit.file.as_deref()),
        }
    }

    fn device(&self, file: Option<&str>) -> Option<(u32, u32)> {
        cards::device_numbers(&self.settings.device_dir.join(file?))
    }

    /// If this fails, the next search tries again.
    fn store(&mut self) {
        if self.memory == self.stored || self.memory.units.is_empty() {
            return;
        }
        let bytes = serde_json::to_vec(&self.memory).expect("it has only texts and flags");
        match system::durable::write(&self.path, &bytes) {
            Ok(()) => self.stored = self.memory.clone(),
            Err(error) => tracing::warn!(%error, "cannot store the numbers of the GPUs"),
        }
    }
}

impl Memory {
    /// Gives new units a number, and marks those as missing that were not `found`.
    fn update(&mut self, found: Vec<Unit>) {
        for unit in &mut self.units {
            unit.is_missing = true;
        }

        let mut new = Vec::<Unit>::new();
        for unit in found {
            match self.units.iter_mut().find(|known| known.is_same(&unit)) {
                Some(_) if unit.is_missing => {}
                Some(known) => *known = unit,
                // A list may name a card twice.
                None if new.iter().any(|other| !other.is_missing && other.is_same(&unit)) => {}
                None => new.push(unit),
            }
        }

        for unit in new {
            if self.units.len() < gpus::MAX as usize {
                self.units.push(unit);
            } else if let Some(missing) = self.units.iter_mut().find(|known| known.is_missing) {
                // Cards that are divided again and again use up the numbers.
                *missing = unit;
            }
        }
    }
}

/// Whether the node's cards were chosen by indices that cannot be matched with device files. Unless
/// CUDA is told to count along the bus, it sorts different models by their speed.
fn is_ambiguous(cards: &[Card], visible: Option<&str>, order: Option<&str>) -> bool {
    let has_index =
        visible_ids(visible.unwrap_or_default()).iter().any(|id| id.parse::<u32>().is_ok());
    let are_mixed = cards.iter().any(|card| card.model.is_some())
        && common_model(cards.iter().map(|card| &card.model)).is_none();
    has_index && are_mixed && order != Some("PCI_BUS_ID")
}

/// The model that all known models are equal to.
fn common_model<'m>(models: impl Iterator<Item = &'m Option<String>>) -> Option<String> {
    let mut known = models.flatten();
    let first = known.next()?;
    known.all(|other| other == first).then(|| first.clone())
}

//! How far a pull is, by the events of its engine.
//!
//! An engine is silent when a download hangs, but also while a layer waits for its turn or is unpacked.

use std::collections::BTreeMap;
use std::fmt;

use model::text;
use serde_json::Value;

const SHORT_ID_LENGTH: usize = 12;

/// The layers of one image.
pub(super) struct Progress {
    layers: BTreeMap<String, Layer>,
    is_podman: bool,
    /// Whether Docker has sent the line with which it ends a successful pull.
    has_summary: bool,
}

/// What a pull or a layer is doing. A pull is in the first of these that one of its layers is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    #[default]
    Downloading,
    /// Docker downloads three layers at once, of all pulls together.
    Waiting,
    Unpacking,
    Complete,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Layer {
    phase: Phase,
    downloaded: u64,
    /// The most that has arrived between two events.
    step_max: u64,
    extracted: u64,
    size: u64,
}

impl Progress {
    pub(super) fn new(is_podman: bool) -> Progress {
        Progress { layers: BTreeMap::new(), is_podman, has_summary: false }
    }

    /// Whether the pull has come to its end, given the id of the image that has the name now.
    pub(super) fn has_delivered(&self, id: &str) -> bool {
        if !self.is_podman {
            return self.has_summary;
        }
        // Podman has no summary. It ends with the start of the image's id, in the form of a complete layer.
        let id = id.strip_prefix("sha256:").unwrap_or(id);
        let last = id.get(..SHORT_ID_LENGTH).and_then(|short| self.layers.get(short));
        last.is_some_and(|last| last.phase == Phase::Complete)
    }

    /// Returns whether the event is progress. An engine also repeats itself, and reports that it tries again.
    pub(super) fn advance(&mut self, event: &Value) -> bool {
        let Some(status) = event["status"].as_str() else { return false };
        self.has_summary |= status.starts_with("Status: ");
        let Some(id) = event["id"].as_str() else { return false };
        let number = |name: &str| event["progressDetail"][name].as_u64().unwrap_or(0);

        let before = self.layers.get(id).copied();
        let mut layer = before.unwrap_or_default();
        match status {
            "Pulling fs layer" => {}
            "Waiting" => layer.phase = Phase::Waiting,
            "Downloading" => {
                layer.step_max =
                    layer.step_max.max(number("current").saturating_sub(layer.downloaded));
                layer.phase = Phase::Downloading;
                layer.downloaded = number("current");
                layer.size = number("total");
            }
            "Download complete" if self.is_podman => {
                layer.phase = Phase::Complete;
                layer.downloaded = layer.size;
            }
            "Verifying Checksum" | "Download complete" => {
                layer.phase = Phase::Unpacking;
                layer.downloaded = layer.size;
            }
            "Extracting" => {
                layer.phase = Phase::Unpacking;
                layer.extracted = number("current");
            }
            "Pull complete" | "Already exists" => layer.phase = Phase::Complete,
            // A layer that is retried is no longer waiting.
            _ if status.starts_with("Retrying") => layer.phase = Phase::Downloading,
            _ => return false,
        }

        self.layers.insert(id.to_owned(), layer);
        before != Some(layer)
    }

    pub(super) fn phase(&self) -> Phase {
        let mut open = self.layers.values().filter(|layer| layer.phase != Phase::Complete);
        // Podman reports once a second, and the end of a download only after it has unpacked that layer and those
        // behind it. So the last layer that is open, and close to its end, is likely being unpacked.
        if self.is_podman
            && let (Some(last), None) = (open.next(), open.next())
            && last.size.saturating_sub(last.downloaded) <= last.step_max.saturating_mul(2)
        {
            return Phase::Unpacking;
        }
        self.layers.values().map(|layer| layer.phase).min().unwrap_or_default()
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let layers = self.layers.values();
        let all = self.layers.len();
        let complete = layers.clone().filter(|layer| layer.phase == Phase::Complete).count();
        let bytes = layers.fold(0, |sum: u64, layer| sum.saturating_add(layer.downloaded));
        write!(f, "{complete} of {all} layers are complete, {} downloaded", text::size(bytes))?;
        match self.phase() {
            Phase::Waiting => f.write_str("; it waits for other pulls of the engine"),
            Phase::Unpacking if !self.is_podman => f.write_str("; the engine unpacks them"),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each event is a layer of 1000 bytes, its status, how far it is, and the phase of the pull afterwards.
    fn check(is_podman: bool, events: &[(&str, &str, u64, Phase)]) {
        let mut progress = Progress::new(is_podman);
        for (id, status, current, phase) in events {
            let detail = json!({ "current": current, "total": 1000 });
            assert!(
                progress.advance(&json!({ "id": id, "status": status, "progressDetail": detail }))
            );
            assert_eq!(progress.phase(), *phase, "{id}: {status}");
        }
    }

    #[test]
    fn docker_downloads_only_while_a_layer_has_its_turn() {
        check(
            false,
            &[
                ("a", "Pulling fs layer", 0, Phase::Downloading),
                ("a", "Waiting", 0, Phase::Waiting),
                ("b", "Waiting", 0, Phase::Waiting),
                ("a", "Downloading", 10, Phase::Downloading),
                ("a", "Verifying Checksum", 0, Phase::Waiting),
                ("b", "Retrying in 5 seconds", 0, Phase::Downloading),
                ("b", "Download complete", 0, Phase::Unpacking),
                ("a", "Extracting", 1000, Phase::Unpacking),
                ("a", "Pull complete", 0, Phase::Unpacking),
                ("b", "Pull complete", 0, Phase::Complete),
            ],
        );
    }

    #[test]
    fn podman_unpacks_a_layer_before_it_reports_the_end_of_its_download() {
        check(
            true,
            &[
                ("a", "Downloading", 300, Phase::Downloading),
                ("b", "Pulling fs layer", 0, Phase::Downloading),
                ("a", "Downloading", 600, Phase::Downloading),
                ("b", "Download complete", 0, Phase::Unpacking),
                ("a", "Download complete", 0, Phase::Complete),
            ],
        );
    }
}

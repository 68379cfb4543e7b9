//! The volumes of a pod, and what its containers mount in their place.
//!
//! ConfigMaps become files of the job. An `emptyDir` that containers share is a directory that each
//! passes to the next among its artifacts.

use std::collections::BTreeMap;

use model::job::normal_path;
use model::{TaskSpec, Volume};

use super::pod::Pod;
use super::sources::missing_config_map;
use super::value::Value;
use super::variables::Variables;
use crate::choices::Flag;
use crate::outcome::{Outcome, all, decision, refusal, warn};
use crate::report::Entry;
use crate::text::name_part;
use crate::volumes;

const MOUNT_FIELDS: [&str; 6] =
    ["name", "mountPath", "readOnly", "subPath", "subPathExpr", "mountPropagation"];

#[derive(Default)]
pub(super) struct Volumes<'a> {
    /// By name.
    pub(super) given: BTreeMap<&'a str, Value<'a>>,
    /// How many of the containers that are still to be read mount each.
    pub(super) mounts_left: BTreeMap<&'a str, usize>,
    /// For each shared `emptyDir`, the last task that had it, and where in its directory.
    holders: BTreeMap<String, (String, String)>,
    /// What is mounted of each claim that has become volumes of the engine.
    claimed: Vec<(String, String)>,
    pub(super) files: BTreeMap<String, Entry>,
}

/// The source of a mount, if anything is mounted, and the warnings about it.
type Found = Outcome<(Option<String>, Outcome)>;

impl Volumes<'_> {
    /// Reads an item of `volumeMounts`.
    pub(super) fn mount(
        &mut self,
        mount: Value<'_>,
        task: &mut TaskSpec,
        variables: &Variables,
        pod: &Pod<'_>,
    ) -> Outcome {
        let name = mount.text_of("name")?;
        let target = mount.text_of("mountPath")?;
        let mut fields = mount.fields()?.into_iter();
        if let Some((_, other, _)) = fields.find(|(_, field, _)| !MOUNT_FIELDS.contains(field)) {
            return Err(refusal(format!("`{other}` is not supported")));
        }

        let expanded = variables.word(mount.text_or("subPathExpr", "")?, pod)?;
        let below = normal_path(mount.text_or("subPath", &expanded)?);
        let below = below.ok_or_else(|| refusal("a `subPath` must stay within its volume"))?;
        let volume = self.given.get(name).copied();
        let volume =
            volume.ok_or_else(|| refusal(format!("`{name}` is not a volume of the pod")))?;
        let (source, warnings) = self.source(volume, &below, task, pod)?;
        let Some(source) = source else {
            return warn(format!(
                "nothing is mounted on `{target}`: the container has only what its image has there"
            ));
        };

        let mut read_only = mount.is_true("readOnly")?;
        for (kind, details) in volume.entries()? {
            read_only |= ["configMap", "secret", "projected"].contains(&kind);
            read_only |= details.is_true("readOnly")?;
        }
        let target = format!("/{}", target.trim_start_matches('/'));
        task.container.volumes.push(Volume { source, target, read_only });

        match mount.text_or("mountPropagation", "None")? {
            "None" => warnings,
            _ => all([warnings, warn("is taken without `mountPropagation`")]),
        }
    }

    fn source(
        &mut self,
        volume: Value<'_>,
        below: &str,
        task: &mut TaskSpec,
        pod: &Pod<'_>,
    ) -> Found {
        let name = volume.text_of("name")?;
        let kind = volume.entries()?.into_iter().find(|(field, _)| *field != "name");
        let (kind, details) = kind.unwrap_or(("emptyDir", volume));
        let claim = details.text_or("claimName", name)?;
        if let Some(source) = volumes::chosen(&[claim, name], below, pod.context) {
            return Ok((Some(source), Ok(())));
        }

        let maps: Vec<_> = match kind {
            "hostPath" => return host_path(details, below),
            "emptyDir" | "ephemeral" => return Ok((self.shared(name, below, task), Ok(()))),
            "persistentVolumeClaim" => return self.claim(claim, below, pod),
            "configMap" => vec![Some(details)],
            "projected" => {
                let sources = details.get("sources").map_or(Ok(Vec::new()), Value::list)?;
                sources.into_iter().map(|source| source.get("configMap")).collect()
            }
            _ => vec![None],
        };
        let Some(maps) = maps.into_iter().collect::<Option<Vec<_>>>() else {
            let text = format!(
                "only Kubernetes can provide the `{kind}` volume `{name}`; put its files on the nodes"
            );
            return Err(decision(text, Flag::Volume.with(name)));
        };

        let top = format!("volumes/{}", name_part(name));
        self.files.insert(top.clone(), Entry::Directory);
        let mode = details.get("defaultMode").map_or(Ok(0o644), Value::mode)?;
        let outcome = all(maps.into_iter().map(|map| self.config_map(map, &top, mode, pod)));
        Ok((Some(volumes::below(&volumes::part(&top), below)), outcome))
    }

    fn config_map(&mut self, map: Value<'_>, top: &str, mode: u32, pod: &Pod<'_>) -> Outcome {
        let name = map.text_of("name")?;
        let data = pod.find("ConfigMap", name).ok_or_else(|| missing_config_map(name, map))?;
        let mut items = Vec::new();
        for item in map.get("items").and_then(|items| items.list().ok()).unwrap_or_default() {
            let mode = item.get("mode").map_or(Ok(mode), Value::mode)?;
            items.push((item.text_of("key")?, item.text_of("path")?, mode));
        }
        if items.is_empty() {
            items.extend(data.keys().map(|key| (key.as_str(), key.as_str(), mode)));
        }
        for (key, path, mode) in items {
            let Some(bytes) = data.get(key) else {
                if map.is_true("optional")? {
                    continue;
                }
                return Err(refusal(format!("the ConfigMap `{name}` has no `{key}`")));
            };
            let normal = normal_path(path).filter(|normal| !normal.is_empty());
            let path =
                normal.ok_or_else(|| refusal(format!("`{path}` is not within its volume")))?;
            pod.sources.count(path.len() + bytes.len())?;
            let file = Entry::File { bytes: bytes.clone(), is_executable: mode & 0o111 != 0 };
            self.files.insert(format!("{top}/{path}"), file);
        }
        Ok(())
    }

    fn claim(&mut self, claim: &str, below: &str, pod: &Pod<'_>) -> Found {
        let contains = |outer: &str, inner: &str| {
            outer != inner && (outer.is_empty() || inner.starts_with(&format!("{outer}/")))
        };
        let mut earlier = self.claimed.iter().filter(|(other, _)| other == claim);
        if earlier.any(|(_, other)| contains(other, below) || contains(below, other)) {
            let text = format!("mounts `{claim}` and a `subPath` of it, which an engine cannot");
            return Err(decision(text, Flag::Volume.with(claim)));
        }
        self.claimed.push((claim.to_owned(), below.to_owned()));
        let (source, warning) = volumes::for_claim(pod.namespace(), claim, below, pod.context);
        Ok((Some(source), warning))
    }

    /// The source for an `emptyDir`, unless only this container uses it.
    fn shared(&mut self, name: &str, below: &str, task: &mut TaskSpec) -> Option<String> {
        let is_passed_on = self.mounts_left.get(name).is_some_and(|left| *left > 0);
        let path = match self.holders.get(name) {
            None if !is_passed_on => return None,
            None => format!("volumes/{}", name_part(name)),
            Some((holder, path)) if *holder == task.name => path.clone(),
            Some((holder, path)) => {
                let mut needs = task.graph.needs.to_vec();
                if !needs.contains(holder) {
                    needs.push(holder.clone());
                }
                task.graph.needs = needs.into();
                format!("needs/{holder}/{path}")
            }
        };

        if is_passed_on && !task.files.artifacts.contains(&path) {
            task.files.artifacts.push(path.clone());
        }
        self.holders.insert(name.to_owned(), (task.name.clone(), path.clone()));
        Some(volumes::below(&volumes::part(&path), below))
    }
}

fn host_path(details: Value<'_>, below: &str) -> Found {
    let source = volumes::below(details.text_of("path")?, below);
    let is_made = details.text_or("type", "")?.ends_with("OrCreate") || !below.is_empty();
    let text =
        format!("`{source}` will not be created; make it on the nodes, or the task does not start");
    Ok((Some(source), if is_made { warn(text) } else { Ok(()) }))
}

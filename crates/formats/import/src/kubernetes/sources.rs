//! The ConfigMaps and Secrets of the input, from which CronJobs take variables and files.
//!
//! It must never keep the value of a Secret.

use std::cell::Cell;
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::value::Value;
use crate::outcome::{Objection, Outcome, decision, refusal};

/// The most that is copied from ConfigMaps and variables in one import, in bytes. Each use counts.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// What each copy counts at least, for its name and its place in a map.
const ENTRY_BYTES: usize = 64;

/// The keys of an object, with their values if it is a ConfigMap.
pub(super) type Data = BTreeMap<String, Vec<u8>>;

#[derive(Default)]
pub(super) struct Sources {
    /// By kind and name, and then by namespace, which is empty if the object names none.
    objects: BTreeMap<(String, String), BTreeMap<String, Data>>,
    copied_bytes: Cell<usize>,
}

impl Sources {
    /// Remembers an object if it is a ConfigMap or a Secret.
    pub(super) fn add(&mut self, object: Value<'_>) -> Outcome {
        let Ok(kind @ ("ConfigMap" | "Secret")) = object.text_of("kind") else { return Ok(()) };
        let metadata = object.get("metadata").ok_or_else(|| refusal("needs a `metadata`"))?;
        let mut data = Data::new();
        for field in ["data", "stringData", "binaryData"] {
            for (key, value) in object.get(field).map_or(Ok(Vec::new()), Value::entries)? {
                let bytes = match (kind, field) {
                    ("Secret", _) => Vec::new(),
                    (_, "binaryData") => BASE64_STANDARD
                        .decode(value.text()?.replace(['\r', '\n'], ""))
                        .map_err(|_| refusal(format!("`{key}` of `binaryData` is not Base64")))?,
                    _ => value.text()?.into(),
                };
                self.count(key.len() + bytes.len())?;
                data.insert(key.to_owned(), bytes);
            }
        }
        let key = (kind.to_owned(), metadata.text_of("name")?.to_owned());
        self.objects
            .entry(key)
            .or_default()
            .insert(metadata.text_or("namespace", "")?.into(), data);
        Ok(())
    }

    /// The object that a CronJob in this namespace sees. A manifest without a namespace gets that of
    /// `kubectl`, so it is taken to be the same as the other's.
    pub(super) fn find(&self, kind: &str, name: &str, namespace: &str) -> Option<&Data> {
        let named = self.objects.get(&(kind.to_owned(), name.to_owned()))?;
        if namespace.is_empty() && named.len() == 1 {
            return named.values().next();
        }

        let namespace = if namespace.is_empty() { "default" } else { namespace };
        named.get(namespace).or(named.get(""))
    }

    /// Counts something that is about to be copied.
    pub(super) fn count(&self, bytes: usize) -> Outcome {
        self.copied_bytes.set(self.copied_bytes.get() + bytes + ENTRY_BYTES);
        if self.copied_bytes.get() > COPIED_BYTES_MAX {
            return Err(refusal(
                "the jobs are larger than 64 MiB with their ConfigMaps and variables; import fewer at once",
            ));
        }
        Ok(())
    }
}

/// The objection to a ConfigMap that is not in the input.
pub(super) fn missing_config_map(name: &str, reference: Value<'_>) -> Objection {
    let text = format!("the ConfigMap `{name}` is not in the input");
    match reference.is_true("optional") {
        Ok(true) => Objection::Warning(format!("{text}, and is left out as it is optional")),
        Ok(false) => decision(text, format!("--with {name}.yaml")),
        Err(objection) => objection,
    }
}

//! The variables of a container: `envFrom`, `env`, and `$(NAME)` in its texts.

use std::collections::BTreeMap;

use model::{SecretRef, TaskSpec};

use super::pod::Pod;
use super::sources::missing_config_map;
use super::value::Value;
use crate::choices::Flag;
use crate::job::ask_for_secrets;
use crate::outcome::{Objection, Outcome, all, refusal, warn};
use crate::text::{is_variable, name_part};

enum Variable {
    Text(String),
    /// The name of a named secret.
    Secret(String),
}

/// A later variable replaces an earlier one, and `env` is read after `envFrom`.
#[derive(Default)]
pub(super) struct Variables {
    values: BTreeMap<String, Variable>,
    /// The secrets that the current field has added.
    new_secrets: Vec<String>,
}

impl Variables {
    /// Reads `envFrom` or `env`.
    pub(super) fn read(&mut self, field: &str, items: Value<'_>, pod: &Pod<'_>) -> Outcome {
        let read = |item| if field == "env" { self.one(item, pod) } else { self.many(item, pod) };
        let outcome = all(items.list()?.into_iter().map(read));
        all([outcome, ask_for_secrets(&std::mem::take(&mut self.new_secrets))])
    }

    /// Reads an item of `envFrom`: all keys of a ConfigMap or a Secret.
    fn many(&mut self, item: Value<'_>, pod: &Pod<'_>) -> Outcome {
        let prefix = item.text_or("prefix", "")?;
        if let Some(reference) = item.get("configMapRef") {
            let name = reference.text_of("name")?;
            let data = pod.find("ConfigMap", name);
            for (key, bytes) in data.ok_or_else(|| missing_config_map(name, reference))? {
                self.set(format!("{prefix}{key}"), text(key, bytes)?, pod)?;
            }
            return Ok(());
        }

        let reference = item.get("secretRef");
        let reference =
            reference.ok_or_else(|| refusal("needs a `configMapRef` or a `secretRef`"))?;
        let name = reference.text_of("name")?;
        let stored = pod.context.secrets.iter().flatten();
        let stored = stored.filter_map(|secret| secret.strip_prefix(name)?.strip_prefix('.'));
        let stored: Vec<_> = stored.filter(|key| is_variable(key)).collect();

        let why = format!("the Secret `{name}` is not in the input");
        let needed = format!("{why}, and no secret `{name}.KEY` is set, so its keys are not known");
        let chosen = pod.context.choices.need(Flag::SecretKeys, name, &needed);
        let keys: Vec<&str> = match (chosen, pod.find("Secret", name)) {
            (Ok(keys), _) => keys.split(',').filter(|key| !key.is_empty()).collect(),
            (_, Some(data)) => data.keys().map(String::as_str).collect(),
            _ if !stored.is_empty() => stored,
            _ if pod.context.secrets.is_none() => {
                return warn(format!(
                    "{why}, so the job gets a variable for each secret `{name}.KEY` that is set when it is imported; `{}` names them instead",
                    Flag::SecretKeys.with(name)
                ));
            }
            _ if reference.is_true("optional")? => {
                return warn(format!("{needed}; it is optional, and is left out"));
            }
            (Err(objection), None) => return Err(objection),
        };

        all(keys.into_iter().map(|key| match format!("{prefix}{key}") {
            variable if is_variable(&variable) => self.set_secret(variable, name, key, pod),
            variable => {
                let why = format!("`{variable}` would be missing: a secret cannot have this name");
                pod.context.choices.unless_ignored(&variable, why)
            }
        }))
    }

    /// Reads an item of `env`.
    fn one(&mut self, item: Value<'_>, pod: &Pod<'_>) -> Outcome {
        let name = item.text_of("name")?.to_owned();
        let Some(source) = item.get("valueFrom") else {
            return match self.expand(item.text_or("value", "")?, pod)? {
                Ok(value) => self.set(name, value, pod),
                Err(secret) => {
                    let text = format!("`{name}` contains `{secret}`, so all of it is a secret");
                    self.set_secret(name.clone(), &pod.name, &name, pod).and(warn(text))
                }
            };
        };

        if let Some(reference) = source.get("secretKeyRef") {
            let object = reference.text_of("name")?;
            let key = reference.text_of("key")?;
            return if reference.is_true("optional")? {
                self.set_optional_secret(name, object, key, pod)
            } else {
                self.set_secret(name, object, key, pod)
            };
        }

        let path = source.get("fieldRef").map(|field| field.text_of("fieldPath")).transpose()?;
        let reference = match source.get("configMapKeyRef") {
            Some(reference) => {
                Some((reference.text_of("name")?, reference.text_of("key")?, reference))
            }
            None => None,
        };
        let why = match reference {
            Some((map, key, _)) => format!("the input has no ConfigMap `{map}` with `{key}`"),
            None => format!("only Kubernetes knows the value of `{name}`"),
        };

        let found = reference.and_then(|(map, key, _)| pod.find("ConfigMap", map)?.get(key));
        match (pod.context.choices.need(Flag::Set, &name, &why), found, path) {
            (Ok(value), ..) => self.set(name, value.to_owned(), pod),
            (_, Some(bytes), _) => self.set(name.clone(), text(&name, bytes)?, pod),
            (_, _, Some("metadata.namespace")) => self.set(name, pod.namespace().to_owned(), pod),
            _ if reference.map_or(Ok(false), |(.., fields)| fields.is_true("optional"))? => {
                warn(format!("{why}; `{name}` is optional, and is not set"))
            }
            (Err(objection), ..) => Err(objection),
        }
    }

    fn set(&mut self, name: String, value: String, pod: &Pod<'_>) -> Outcome {
        pod.sources.count(name.len() + value.len())?;
        self.values.insert(name, Variable::Text(value));
        Ok(())
    }

    fn set_secret(&mut self, name: String, object: &str, key: &str, pod: &Pod<'_>) -> Outcome {
        pod.sources.count(name.len() + object.len() + key.len())?;
        let secret = name_part(&format!("{object}.{key}"));
        self.new_secrets.push(secret.clone());
        self.values.insert(name, Variable::Secret(secret));
        Ok(())
    }

    /// A task cannot start without its secrets, so the import decides once whether it has this one.
    fn set_optional_secret(
        &mut self,
        name: String,
        object: &str,
        key: &str,
        pod: &Pod<'_>,
    ) -> Outcome {
        let secret = name_part(&format!("{object}.{key}"));
        let exists = pod.context.secrets.iter().flatten().any(|stored| *stored == secret)
            || pod.find("Secret", object).is_some_and(|data| data.contains_key(key));
        if !exists {
            return warn(format!(
                "`{name}` is optional, and is left out unless the secret `{secret}` is set before the import"
            ));
        }
        let differs = format!("`{name}` is no longer optional: a run needs the secret `{secret}`");
        self.set_secret(name, object, key, pod).and(warn(differs))
    }

    /// A word of the command, or a path, with its variables replaced.
    pub(super) fn word(&self, text: &str, pod: &Pod<'_>) -> Outcome<String> {
        self.expand(text, pod)?.map_err(|name| {
            refusal(format!(
                "the secret `{name}` cannot become part of another text; let a shell read it"
            ))
        })
    }

    /// Replaces `$(NAME)` by the value of a known variable, and `$$` by `$`; or names the first
    /// variable in it that is a secret.
    fn expand(&self, text: &str, pod: &Pod<'_>) -> Outcome<Result<String, String>> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            let named = after.strip_prefix('(').and_then(|inside| inside.split_once(')'));
            let value;
            (value, rest) = match named.map(|(name, end)| (name, self.values.get(name), end)) {
                Some((name, Some(Variable::Secret(_)), _)) => return Ok(Err(name.to_owned())),
                Some((_, Some(Variable::Text(value)), end)) => (value.as_str(), end),
                // Nothing is replaced within a reference that is not known.
                Some((name, None, end)) => (&rest[before.len()..][..name.len() + 3], end),
                None => ("$", after.strip_prefix('$').unwrap_or(after)),
            };
            pod.sources.count(value.len())?;
            expanded.extend([before, value]);
        }
        Ok(Ok(expanded + rest))
    }

    pub(super) fn finish(self, task: &mut TaskSpec) {
        for (name, variable) in self.values {
            match variable {
                Variable::Text(value) => task.env.push((name, value)),
                Variable::Secret(secret) => {
                    task.named_secrets.push((name, SecretRef::new(&secret)))
                }
            }
        }
    }
}

fn text(name: &str, bytes: &[u8]) -> Result<String, Objection> {
    String::from_utf8(bytes.to_vec()).map_err(|_| refusal(format!("`{name}` is not text")))
}

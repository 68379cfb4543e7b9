//! What the top of a file sets for all tasks: `defaults`, `env`, `env_file` and `shell`.
//!
//! They are copied into the tasks when the file is read, so nodes know nothing of them. This is done
//! after short spellings are expanded, so that `timeout_ms` of a task replaces a default `timeout`.

use document::Node;
use model::Secret;
use serde_json::{Map, Value};

use crate::env_file::{self, ReadFile};
use crate::faults::Faults;
use crate::script;

/// The keys of a job that this is about.
const KEYS: [&str; 4] = ["defaults", "env", "env_file", "shell"];
/// The maps of a task that are completed entry by entry. Any other value replaces its default.
const COMPLETED: [&str; 7] =
    ["env", "resources", "limits", "retries", "container", "process", "nodes"];
/// Marks a converted task whose `command` was written as a `script`.
pub(crate) const HAS_SCRIPT: &str = "has script";

/// The fields that a task gets unless it has its own.
#[derive(Default)]
pub(crate) struct Defaults {
    fields: Map<String, Value>,
    /// The variables of `env_file`, which often has passwords.
    pub(crate) sealed: Option<Secret>,
    /// The size of the texts that each task may get.
    pub(crate) bytes: usize,
}

impl Defaults {
    /// Whether a document has any.
    pub(crate) fn are_in(document: &Node) -> bool {
        let Node::Map(entries) = document else { return false };
        entries.iter().any(|entry| KEYS.contains(&entry.1.as_str()))
    }

    /// Takes them out of a converted job.
    pub(crate) fn take(
        job: &mut Map<String, Value>,
        read_file: ReadFile<'_>,
        faults: &mut Faults,
    ) -> Defaults {
        let [defaults, env, env_file, shell] = KEYS.map(|key| job.remove(key).unwrap_or_default());
        let mut fields = into_map(defaults);
        if fields.remove("name").is_some() {
            faults.add("defaults.name", "cannot be a default: each task has a name of its own");
        }
        let sealed = env_file::read(&env_file, read_file, faults);
        let mut variables = into_map(env);
        variables.extend(fields.remove("env").map(into_map).unwrap_or_default());
        let names_bytes: usize = variables.keys().map(String::len).sum();
        if !variables.is_empty() {
            fields.insert("env".to_owned(), variables.into());
        }
        let shells = [("shell", Some(shell)), ("defaults.shell", fields.remove("shell"))];
        for (field, shell) in shells {
            let Some(Value::String(shell)) = shell else { continue };
            match script::shell_problem(&shell) {
                Some(problem) => faults.add(field, problem),
                None => _ = fields.insert("shell".to_owned(), shell.into()),
            }
        }

        let sealed_bytes = sealed.as_ref().map_or(0, |secret| secret.value.len());
        let bytes = names_bytes + sealed_bytes + fields.values().map(text_bytes).sum::<usize>();
        Defaults { fields, sealed, bytes }
    }

    /// Completes the converted task at a path, and gives its script to its shell.
    pub(crate) fn apply(&self, task: &mut Map<String, Value>, at: &str, faults: &mut Faults) {
        let task_shell = task.remove("shell");
        self.merge_into(task);

        let has_script = task.remove(HAS_SCRIPT).is_some();
        if has_script {
            bypass_image_entrypoint(task);
        }
        let Some(Value::String(shell)) = task_shell.as_ref().or(self.fields.get("shell")) else {
            return;
        };
        let problem = script::shell_problem(shell).or_else(|| match task.get_mut("command") {
            Some(command) if has_script => script::give_to(shell, command).err(),
            _ => Some("only applies to a `script`; a `command` is run without a shell"),
        });
        // The shell of the job is for those tasks that can use it.
        if task_shell.is_some()
            && let Some(problem) = problem
        {
            faults.add(&format!("{at}.shell"), problem);
        }
    }

    /// Adds the defaults other than `shell` to a task, whose own values take precedence.
    fn merge_into(&self, task: &mut Map<String, Value>) {
        let has_command = task.contains_key("command");
        // The variables come last, when it is known which secrets the task has.
        let others = self.fields.iter().filter(|(key, _)| *key != "env");
        for (key, default) in others.chain(self.fields.get_key_value("env")) {
            if key == "shell" || (key == HAS_SCRIPT && has_command) {
                continue;
            }

            let mut merged = default.clone();
            if key == "env"
                && let Value::Object(variables) = &mut merged
            {
                variables.retain(|name, _| !is_secret(task, name));
            }
            match (task.remove(key), &mut merged) {
                (Some(Value::Object(given)), Value::Object(all)) if COMPLETED.contains(&&**key) => {
                    all.extend(given)
                }
                (Some(given), _) => merged = given,
                (None, _) => {}
            }
            task.insert(key.clone(), merged);
        }
    }
}

/// The entry point of an image may be a tool, which would take a script for its arguments and never run it.
fn bypass_image_entrypoint(task: &mut Map<String, Value>) {
    if let Some(container) = task.get_mut("container").filter(|container| container.is_object())
        && container["entrypoint"].is_null()
    {
        container["entrypoint"] = "".into();
    }
}

/// Whether a task has a secret in this variable.
fn is_secret(task: &Map<String, Value>, variable: &str) -> bool {
    let mut lists = ["secrets", "named_secrets"].into_iter().filter_map(|key| task.get(key));
    lists.any(|secrets| secrets.get(variable).is_some())
}

fn into_map(value: Value) -> Map<String, Value> {
    if let Value::Object(map) = value { map } else { Map::new() }
}

fn text_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(text_bytes).sum(),
        Value::Object(fields) => fields.values().map(text_bytes).sum(),
        _ => 0,
    }
}

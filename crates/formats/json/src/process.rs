//! The options for the process of a task.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use model::job::output::OutputFiles;
use model::job::parse_umask;
use model::job::slurm::SlurmJob;
use model::{ProcessOptions, RawWord, UlimitResource};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::text;
use crate::shape::{SHA256_EXPECTED, sha256};

/// How the process of a task is started. Responses leave out fields that have their default value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Process {
    /// The SHA-256 of the file that it reads as standard input, in hexadecimal digits; `null` for
    /// an empty one. The file must have been uploaded with the kind `file`.
    #[schema(min_length = 64, max_length = 64, pattern = "^[0-9a-fA-F]{64}$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdin: Option<String>,
    /// Whether standard error goes to the same pipe as standard output, so that both keep their
    /// order.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub merge_output: bool,
    /// The file mode creation mask, in octal digits; `null` for `022`.
    #[schema(example = "027", pattern = "^[0-7]+$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub umask: Option<String>,
    /// The nice value; `null` for that of the node.
    #[schema(minimum = -20, maximum = 19)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nice: Option<i32>,
    /// Resource limits by name, such as `nofile` or `core`, in the units of setrlimit(2).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ulimits: BTreeMap<String, Ulimit>,
    /// The text that is replaced in the command by the element's item, or by its index if there are
    /// no items; `null` for none.
    #[schema(example = "{}")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace: Option<String>,
    /// The words of the command that are not UTF-8, in Base64, by their position in the command,
    /// counted from 0. The command has them in a readable form.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub raw_words: BTreeMap<String, String>,
    /// A file on the node that gets a copy of standard output, and without `error` of standard error too.
    /// `%A` stands for the run, and `%a` for the index.
    #[schema(example = "logs/%A-%a.txt")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// A file on the node that gets a copy of standard error, with the same placeholders as `output`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether every attempt appends to the `output` and `error` files. Elements that share `output` need this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub append: bool,
    /// Set by `sbatch` and `srun`. Such a task gets Slurm's variables, and a token for the runs of its owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slurm: Option<Slurm>,
    /// Whether it runs at a terminal. Only `windlass run -it`, `srun --pty` and `salloc` can set this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub terminal: bool,
    /// Whether each attempt gets a TCP port that no other on its machine has. It is in `WINDLASS_PORT`, and replaces
    /// `{port}` in the command and in variables.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub port: bool,
    /// Whether an attempt whose main process has exited with 0 lasts until all its processes have ended. Otherwise
    /// they are ended after a few seconds. Not for containers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wait_for_background: bool,
}

/// Additional settings of a job from `sbatch` or `srun`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Slurm {
    /// The script that stands for the first word of the command; `null` if that is a program.
    pub script: Option<String>,
    /// The names of the variables that were exported. Their values are in the secret `WINDLASS_ENVIRONMENT`.
    pub exported: Vec<String>,
    /// Whether the elements use the numbers that follow the run number as their Slurm job ids. A node sets it for an
    /// array.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub numbers_elements: bool,
    /// Whether each attempt also gets the idle GPUs of its node, as far as its owner's quota allows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub exclusive: bool,
}

/// A resource limit. Responses always have both limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "must be a number, or an object with `soft` and `hard`, each a number or `null`"
)]
pub enum Ulimit {
    /// The value of both limits.
    Both(u64),
    /// The two limits.
    Each(SoftAndHard),
}

/// The soft and the hard limit of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SoftAndHard {
    /// The soft limit; `null` for unlimited.
    // Without a function of its own, a missing limit would count as unlimited.
    #[schema(required)]
    #[serde(deserialize_with = "Option::deserialize")]
    pub soft: Option<u64>,
    /// The hard limit, which is at least as high; `null` for unlimited.
    #[schema(required)]
    #[serde(deserialize_with = "Option::deserialize")]
    pub hard: Option<u64>,
}

impl From<&ProcessOptions> for Process {
    fn from(process: &ProcessOptions) -> Process {
        let ulimit =
            |ulimit: &model::Ulimit| (ulimit.resource.name().to_owned(), Ulimit::from(*ulimit));
        let raw_word = |word: &RawWord| (word.position.to_string(), BASE64.encode(&word.bytes));
        Process {
            stdin: process.stdin.map(hex::encode),
            merge_output: process.merge_output,
            umask: process.umask.map(|mask| format!("{mask:03o}")),
            nice: process.nice,
            ulimits: process.ulimits.iter().map(ulimit).collect(),
            replace: text(&process.replace),
            raw_words: process.raw_words.iter().map(raw_word).collect(),
            output: text(&process.output.stdout),
            error: text(&process.output.stderr),
            append: process.output.append,
            terminal: process.terminal,
            port: process.port,
            wait_for_background: process.wait_for_background,
            slurm: process.slurm.as_ref().map(|slurm| Slurm {
                script: text(&String::from_utf8_lossy(&slurm.script)),
                exported: slurm.exported.clone(),
                numbers_elements: slurm.numbers_elements,
                exclusive: slurm.exclusive,
            }),
        }
    }
}

impl Process {
    /// The options. What cannot be converted is passed to `fault` and left out.
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> ProcessOptions {
        let stdin = self.stdin.and_then(|digits| {
            let file = sha256(&digits);
            if file.is_none() {
                fault("process.stdin", SHA256_EXPECTED);
            }
            file
        });
        let umask = self.umask.and_then(|digits| {
            let mask = parse_umask(&digits);
            mask.map_err(|problem| fault("process.umask", &problem.to_string())).ok()
        });

        ProcessOptions {
            stdin,
            merge_output: self.merge_output,
            umask,
            nice: self.nice,
            terminal: self.terminal,
            port: self.port,
            wait_for_background: self.wait_for_background,
            // They describe one submission, so a job that is read back and sent again must not have them.
            expected_files: Vec::new(),
            ulimits: ulimits(self.ulimits, fault),
            replace: self.replace.unwrap_or_default(),
            raw_words: raw_words(self.raw_words, fault),
            output: OutputFiles {
                stdout: self.output.unwrap_or_default(),
                stderr: self.error.unwrap_or_default(),
                append: self.append,
            },
            slurm: self.slurm.map(|Slurm { script, exported, numbers_elements, exclusive }| {
                SlurmJob {
                    numbers_elements,
                    exclusive,
                    script: script.unwrap_or_default().into(),
                    exported,
                }
            }),
        }
    }
}

impl From<model::Ulimit> for Ulimit {
    fn from(ulimit: model::Ulimit) -> Ulimit {
        let limit = |value: u64| (value != model::Ulimit::UNLIMITED).then_some(value);
        Ulimit::Each(SoftAndHard { soft: limit(ulimit.soft), hard: limit(ulimit.hard) })
    }
}

fn ulimits(
    ulimits: BTreeMap<String, Ulimit>,
    fault: &mut impl FnMut(&str, &str),
) -> Vec<model::Ulimit> {
    let limit = |value: Option<u64>| value.unwrap_or(model::Ulimit::UNLIMITED);
    let mut converted = Vec::new();
    for (name, ulimit) in ulimits {
        let Some(resource) = UlimitResource::named(&name) else {
            let names = UlimitResource::ALL.map(UlimitResource::name).join(", ");
            fault(&format!("process.ulimits.{name}"), &format!("must be one of {names}"));
            continue;
        };
        let (soft, hard) = match ulimit {
            Ulimit::Both(value) => (value, value),
            Ulimit::Each(SoftAndHard { soft, hard }) => (limit(soft), limit(hard)),
        };
        converted.push(model::Ulimit { resource, soft, hard });
    }
    converted
}

fn raw_words(words: BTreeMap<String, String>, fault: &mut impl FnMut(&str, &str)) -> Vec<RawWord> {
    let mut converted = Vec::new();
    for (key, word) in words {
        let position = key.parse().ok().filter(|position: &u32| position.to_string() == key);
        match position.zip(BASE64.decode(&word).ok()) {
            Some((position, bytes)) => converted.push(RawWord { position, bytes }),
            None => {
                let problem = "must be the position of a word, with its bytes in Base64";
                fault(&format!("process.raw_words.{key}"), problem);
            }
        }
    }
    // The keys are ordered as text, so that 10 is before 2.
    converted.sort_by_key(|word| word.position);
    converted
}

//! Conversions of the options for a process, and of what a task requires of its node.

use model::job::output::OutputFiles;
use model::job::slurm::SlurmJob;
use model::job::{
    Constraint, ExpectedFile, NodeSelection, ProcessOptions, RawWord, SignalTarget, Ulimit,
    UlimitResource,
};

use super::InvalidField;
use crate::job;

impl From<&ProcessOptions> for job::Process {
    fn from(process: &ProcessOptions) -> Self {
        let limit = |value: u64| (value != Ulimit::UNLIMITED).then_some(value);
        let ulimit = |ulimit: &Ulimit| job::Ulimit {
            name: ulimit.resource.name().to_owned(),
            soft: limit(ulimit.soft),
            hard: limit(ulimit.hard),
        };
        let raw_word =
            |word: &RawWord| job::RawWord { position: word.position, word: word.bytes.clone() };
        job::Process {
            stdin: process.stdin.map(Vec::from).unwrap_or_default(),
            merge_output: process.merge_output,
            umask: process.umask,
            nice: process.nice,
            ulimits: process.ulimits.iter().map(ulimit).collect(),
            replace: process.replace.clone(),
            raw_words: process.raw_words.iter().map(raw_word).collect(),
            output: process.output.stdout.clone(),
            error: process.output.stderr.clone(),
            append: process.output.append,
            terminal: process.terminal,
            port: process.port,
            wait_for_background: process.wait_for_background,
            expected_files: process.expected_files.iter().map(Into::into).collect(),
            slurm: process.slurm.clone().map(
                |SlurmJob { script, exported, numbers_elements, exclusive }| job::Slurm {
                    script,
                    exported,
                    numbers_elements,
                    exclusive,
                },
            ),
        }
    }
}

impl TryFrom<job::Process> for ProcessOptions {
    type Error = InvalidField;

    fn try_from(process: job::Process) -> Result<Self, InvalidField> {
        let limit = |value: Option<u64>| value.unwrap_or(Ulimit::UNLIMITED);
        let ulimit = |ulimit: job::Ulimit| {
            let resource = UlimitResource::named(&ulimit.name);
            let resource = resource.ok_or(InvalidField("process.ulimits.name"))?;
            Ok(Ulimit { resource, soft: limit(ulimit.soft), hard: limit(ulimit.hard) })
        };
        let raw_word = |word: job::RawWord| RawWord { position: word.position, bytes: word.word };
        let stdin = if process.stdin.is_empty() {
            None
        } else {
            Some(process.stdin.try_into().map_err(|_| InvalidField("process.stdin"))?)
        };

        Ok(ProcessOptions {
            stdin,
            merge_output: process.merge_output,
            umask: process.umask,
            nice: process.nice,
            ulimits: process.ulimits.into_iter().map(ulimit).collect::<Result<_, _>>()?,
            replace: process.replace,
            terminal: process.terminal,
            port: process.port,
            wait_for_background: process.wait_for_background,
            expected_files: process.expected_files.into_iter().map(Into::into).collect(),
            raw_words: process.raw_words.into_iter().map(raw_word).collect(),
            output: OutputFiles {
                stdout: process.output,
                stderr: process.error,
                append: process.append,
            },
            slurm: process.slurm.map(
                |job::Slurm { script, exported, numbers_elements, exclusive }| SlurmJob {
                    script,
                    exported,
                    numbers_elements,
                    exclusive,
                },
            ),
        })
    }
}

impl From<&ExpectedFile> for job::ExpectedFile {
    fn from(file: &ExpectedFile) -> Self {
        job::ExpectedFile { path: file.path.clone(), digest: file.digest, since_ms: file.since_ms }
    }
}

impl From<job::ExpectedFile> for ExpectedFile {
    fn from(job::ExpectedFile { path, digest, since_ms }: job::ExpectedFile) -> Self {
        ExpectedFile { path, digest, since_ms }
    }
}

impl From<SignalTarget> for job::SignalTarget {
    fn from(target: SignalTarget) -> Self {
        match target {
            SignalTarget::All => Self::All,
            SignalTarget::Main => Self::Main,
            SignalTarget::Steps => Self::Steps,
        }
    }
}

impl From<job::SignalTarget> for SignalTarget {
    fn from(target: job::SignalTarget) -> Self {
        match target {
            job::SignalTarget::All => Self::All,
            job::SignalTarget::Main => Self::Main,
            job::SignalTarget::Steps => Self::Steps,
        }
    }
}

impl From<&NodeSelection> for job::Nodes {
    fn from(nodes: &NodeSelection) -> Self {
        let texts = |constraints: &[Constraint]| -> Vec<String> {
            constraints.iter().map(Constraint::to_string).collect()
        };
        job::Nodes {
            constraints: texts(&nodes.constraints),
            prefer: texts(&nodes.prefer),
            names: nodes.names.clone(),
            allow_drained: nodes.allow_drained,
        }
    }
}

impl TryFrom<job::Nodes> for NodeSelection {
    type Error = InvalidField;

    fn try_from(nodes: job::Nodes) -> Result<Self, InvalidField> {
        let parsed = |texts: Vec<String>, field| -> Result<Vec<Constraint>, InvalidField> {
            let constraint =
                |text: &String| Constraint::parse(text).map_err(|_| InvalidField(field));
            texts.iter().map(constraint).collect()
        };
        Ok(NodeSelection {
            constraints: parsed(nodes.constraints, "nodes.constraints")?,
            prefer: parsed(nodes.prefer, "nodes.prefer")?,
            names: nodes.names,
            allow_drained: nodes.allow_drained,
        })
    }
}

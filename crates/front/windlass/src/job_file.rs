//! Job files on this machine: reads them, and shows faults at the line that they are in.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use model::job::Fault;
use model::job::limits::{COMMAND_BYTES_MAX, JOB_BYTES_MAX};
use model::{JobDefinition, Secret};
use tonic::Status;

use crate::failure::Failure;
use crate::show::out;
use crate::{batch_script, left_behind, user, working_dir};

/// A job file that has been read.
pub(crate) struct JobFile {
    name: String,
    text: String,
    definition: JobDefinition,
    /// Where the relative paths of its `files` start.
    pub(crate) directory: PathBuf,
}

/// Reads a whole text file, or standard input for `-`. Returns its name for messages, and its text.
pub(crate) fn read_text(path: &Path, bytes_max: usize) -> Result<(String, String), Failure> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "stdin".to_owned() } else { path.display().to_string() };
    let read = || {
        let file: Box<dyn Read> =
            if is_stdin { Box::new(io::stdin().lock()) } else { Box::new(File::open(path)?) };
        let mut bytes = Vec::new();
        file.take(bytes_max as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
    };
    let failed = |why: String| Failure::usage(format!("cannot read `{name}`: {why}"));
    let bytes = read().map_err(|error| failed(error.to_string()))?;
    if bytes.len() > bytes_max {
        return Err(failed(format!("it is larger than {}", model::text::size(bytes_max as u64))));
    }
    let text = document::text::decode(&bytes).map_err(|error| {
        failed(error.to_string()).hint(
            "`iconv -f LATIN1 -t UTF-8` converts older texts; save a workbook as `CSV UTF-8`, and unpack what is compressed",
        )
    })?;
    Ok((name, text))
}

impl JobFile {
    /// Reads a file whose job is submitted next. The variables replace its own.
    pub(crate) fn read_to_submit(
        path: &Path,
        secrets: Vec<Secret>,
        variables: Vec<(String, String)>,
    ) -> Result<JobFile, Failure> {
        let namespace_if_unset = user::namespace_of_task();
        JobFile::read(
            path,
            jobfile::Options { secrets, namespace_if_unset, variables, ..Default::default() },
        )
    }

    /// Reads a file. Its tasks run in its directory unless they name another.
    fn read(path: &Path, options: jobfile::Options) -> Result<JobFile, Failure> {
        let (name, text) = read_text(path, JOB_BYTES_MAX)?;
        // A pipe such as `/dev/fd/63` has no directory that a task could use.
        let parent = path
            .parent()
            .filter(|dir| !dir.is_empty() && path.is_file() && !path.starts_with("/dev"));
        let directory = without_dots(&working_dir::directory(parent)?);
        let options = jobfile::Options { directory: Some(directory.clone()), ..options };
        let read_file = |path: &str| {
            let read = read_text(&Path::new(&directory).join(path), COMMAND_BYTES_MAX);
            read.map(|(_, text)| text).map_err(|failure| failure.message)
        };
        let definition = jobfile::read_with_files(&text, &options, &read_file)
            .map_err(|faults| failure(faults.iter().map(|fault| fault.show(&name, &text))))?;
        let file = JobFile { name, text, definition, directory: directory.into() };
        if let Some(fault) = batch_script::in_file(&file.definition.job, &file.directory) {
            return Err(failure(file.show(&[fault]).into_iter()));
        }

        let mut warnings = jobfile::warnings(file.definition(), system::now_ms());
        warnings.extend(left_behind::in_file(&file.definition.job, &file.directory));
        file.warn(&warnings);
        Ok(file)
    }

    /// Prints the first of these warnings whose field the file leaves to its default.
    pub(crate) fn warn_if_unset(&self, warnings: Vec<Fault>) {
        self.warn(jobfile::first_unset(&self.text, warnings).as_slice());
    }

    fn warn(&self, warnings: &[Fault]) {
        for warning in self.show(warnings) {
            out::note(format!("warning: {warning}"));
        }
    }

    /// Reads files to register, and reports the faults of all of them at once.
    pub(crate) fn read_all(
        paths: &[PathBuf],
        options: &jobfile::Options,
    ) -> Result<Vec<JobFile>, Failure> {
        for dir in left_out_directories(paths, 1) {
            out::note(format!(
                "the files in `{}` are left out, unless you name it too",
                dir.display()
            ));
        }

        let mut files = Vec::new();
        let mut failures = Vec::new();
        let paths = paths.iter().map(|path| files_at(path)).collect::<Result<Vec<_>, _>>()?;
        for path in paths.iter().flatten() {
            match JobFile::read(path, jobfile::Options { needs_name: true, ..options.clone() }) {
                Ok(file) => files.push(file),
                Err(failure) => failures.push(failure.text()),
            }
        }
        if failures.is_empty() { Ok(files) } else { Err(failure(failures.into_iter())) }
    }

    pub(crate) fn definition(&self) -> &JobDefinition {
        &self.definition
    }

    /// Whether the name of a variable is a word of the file, or in its `env_file`.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let is_word = |(at, _): (usize, &str)| {
            !self.text[..at].ends_with(is_in_word)
                && !self.text[at + name.len()..].starts_with(is_in_word)
        };
        let mut sealed = self.definition.job.tasks.iter().flat_map(|task| &task.secrets);
        self.text.match_indices(name).any(is_word) || sealed.any(|secret| secret.name == name)
    }

    /// Takes the definition out; its faults can still be shown.
    pub(crate) fn take_definition(&mut self) -> JobDefinition {
        std::mem::take(&mut self.definition)
    }

    /// Shows faults of the job at their places in the file.
    pub(crate) fn show(&self, faults: &[Fault]) -> Vec<String> {
        let placed = jobfile::locate(&self.text, faults);
        placed.iter().map(|fault| fault.show(&self.name, &self.text)).collect()
    }
}

/// The entries of a directory by name. Hidden ones are left out, as a shell does.
fn entries(dir: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut all = std::fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    all.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    Ok(all.iter().map(std::fs::DirEntry::path).collect())
}

fn has_job_ending(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    !path.is_dir() && ["yaml", "yml", "json"].iter().any(|own| ending.eq_ignore_ascii_case(own))
}

/// Tells a job, even a faulty one, from the data and the settings that lie beside it.
fn may_define_job(path: &Path) -> bool {
    has_job_ending(path)
        && path.is_file()
        && read_text(path, JOB_BYTES_MAX)
            .is_ok_and(|(_, text)| text.contains("name") && text.contains("tasks"))
}

/// The directories that have job files but are not among `paths`, down to `depth_max` levels below these.
pub(crate) fn left_out_directories(paths: &[PathBuf], depth_max: usize) -> Vec<PathBuf> {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let mut seen = BTreeSet::from_iter(paths.iter().map(|path| real(path)));
    let mut left_out = Vec::new();
    let mut level = paths.to_vec();
    for _ in 0..depth_max {
        let below = level.iter().flat_map(|dir| entries(dir).unwrap_or_default());
        level = below.filter(|path| path.is_dir() && seen.insert(real(path))).collect();
        for dir in &level {
            if entries(dir).unwrap_or_default().iter().any(|file| may_define_job(file)) {
                left_out.push(dir.clone());
            }
        }
    }
    left_out
}

/// The file itself, or the job files of a directory by name.
fn files_at(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let all = entries(path)
        .map_err(|error| Failure::usage(format!("cannot read `{}`: {error}", path.display())))?;
    match Vec::from_iter(all.into_iter().filter(|file| has_job_ending(file))) {
        files if files.is_empty() => {
            Err(Failure::usage(format!("`{}` has no job files", path.display()))
                .hint("their names end with `.yaml`, `.yml` or `.json`"))
        }
        files => Ok(files),
    }
}

/// One error with all these messages.
pub(crate) fn failure(messages: impl Iterator<Item = String>) -> Failure {
    Failure::usage(messages.collect::<Vec<_>>().join("\nerror: "))
}

/// The faults that a node has found in the jobs of a request, each with the position of its job.
pub(crate) fn faults_of(status: &Status) -> Vec<(usize, Fault)> {
    let of_job = |Fault { field, problem }| {
        let of_job = field.strip_prefix("jobs[").and_then(|rest| rest.split_once("]."));
        let (at, field) = of_job.unwrap_or(("0", &field));
        (at.parse().unwrap_or(0), Fault { field: field.to_owned(), problem })
    };
    client::faults(status).into_iter().map(of_job).collect()
}

/// The same directory however the file was named, so that applying it again changes nothing.
fn without_dots(directory: &str) -> String {
    let path: PathBuf = Path::new(directory).components().collect();
    let has_parent = path.components().any(|part| part == std::path::Component::ParentDir);
    let path = if has_parent { path.canonicalize().unwrap_or(path) } else { path };
    path.to_string_lossy().into_owned()
}

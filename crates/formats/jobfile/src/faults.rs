//! Collects the faults of a file, but not those that only follow from others.
//!
//! A faulty value is left out of the job. The user wrote a `command`, however, so a later step must
//! not add that it is missing.

use document::Fault;
use model::job::limits::FAULTS_MAX;

use crate::forms::Report;
use crate::locate::{self, Place, strip_path};

/// Fields of a task that are faulty without another field.
const DEPENDENCIES: [(&str, &str); 2] =
    [(".warn", ".timeout"), (".placement.headroom", ".placement.policy")];

/// The faults of a file. Fields are given by their path, in any spelling.
pub(crate) struct Faults<'a> {
    /// The document, or the task of it that is being read.
    top: Place<'a>,
    noted: Noted,
}

/// What has been found in the parts of a file that were read so far.
#[derive(Default)]
pub(crate) struct Noted {
    found: Vec<Fault>,
    /// The paths of the values that were left out, as the file spells them.
    left_out: Vec<String>,
}

impl Noted {
    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    pub(crate) fn into_sorted(mut self) -> Vec<Fault> {
        self.found.sort_by_key(|fault| fault.position);
        self.found
    }
}

impl<'a> Faults<'a> {
    pub(crate) fn new(top: Place<'a>, noted: Noted) -> Faults<'a> {
        Faults { top, noted }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.noted.found.len() >= FAULTS_MAX
    }

    /// Adds a fault of a value that is left out.
    pub(crate) fn add(&mut self, field: &str, problem: &str) {
        self.add_with_hint(field, problem, None);
    }

    pub(crate) fn add_with_hint(&mut self, field: &str, problem: &str, hint: Option<String>) {
        if !self.is_left_out(field) {
            self.push(Fault { hint, ..locate::find(&self.top, field).fault(problem) });
            self.leave_out(field);
        }
    }

    /// Adds a fault that points to the key of the field instead of its value.
    pub(crate) fn add_at_key(&mut self, field: &str, problem: &str, hint: Option<String>) {
        if !self.is_full() {
            let place = locate::find(&self.top, field);
            self.push(Fault { position: place.key, hint, ..place.fault(problem) });
        }
    }

    /// Adds the faults that a validation has found in what is left of the job.
    pub(crate) fn add_from_model(&mut self, faults: &[model::job::Fault]) {
        for model::job::Fault { field, problem } in faults {
            let lacks_other = DEPENDENCIES.iter().any(|(dependent, other)| {
                let task = field.strip_suffix(dependent);
                task.is_some_and(|task| self.is_left_out(&format!("{task}{other}")))
            });
            if !lacks_other && !self.is_left_out(field) {
                self.push(locate::find(&self.top, field).fault(problem));
            }
        }
    }

    /// Suppresses further faults of this field and its parts.
    pub(crate) fn leave_out(&mut self, field: &str) {
        if !self.is_full() {
            self.noted.left_out.push(locate::find(&self.top, field).path);
        }
    }

    /// Suppresses the faults of a field that the file lacks, because its key is misspelled.
    pub(crate) fn leave_out_if_missing(&mut self, field: &str) {
        if !locate::find(&self.top, field).exists {
            self.leave_out(field);
        }
    }

    /// Whether this field, or one that contains it, was left out. Once no more faults are
    /// collected, any field may have been.
    pub(crate) fn is_left_out(&self, field: &str) -> bool {
        self.is_full() || {
            let path = locate::find(&self.top, field).path;
            self.noted.left_out.iter().any(|outer| strip_path(&path, outer).is_some())
        }
    }

    pub(crate) fn into_noted(self) -> Noted {
        self.noted
    }

    fn push(&mut self, fault: Fault) {
        // What the top of the job sets for all schedules or tasks is faulty in each of them.
        if !self.noted.found.contains(&fault) {
            self.noted.found.push(fault);
        }
    }
}

impl Report for Faults<'_> {
    fn add_with_hint(&mut self, field: &str, problem: &str, hint: Option<String>) {
        Faults::add_with_hint(self, field, problem, hint);
    }

    fn add_at_key(&mut self, field: &str, problem: &str, hint: Option<String>) {
        Faults::add_at_key(self, field, problem, hint);
    }

    fn is_left_out(&self, field: &str) -> bool {
        Faults::is_left_out(self, field)
    }
}

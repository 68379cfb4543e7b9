//! Parses a job that is submitted. Each task is converted and counted as soon as it is read.

use model::job::limits::FAULTS_MAX;
use model::job::{Fault, Tally};
use model::{JobId, JobSpec, TaskSpec};

use crate::job::Job;
use crate::read::{Parsed, convert};
use crate::task::Task;
use crate::tree::{self, LongLists, ParseError, Tree};

const LISTS: [&str; 2] = ["tasks", "finally"];

/// Parses a job, for as long as it `is_wanted`. If there are faults, they include those that
/// [`JobSpec::faults`] finds in what could be parsed.
pub fn read_job(text: &[u8], is_wanted: &dyn Fn() -> bool) -> Result<Parsed<JobSpec>, ParseError> {
    read_job_in("", text, is_wanted)
}

/// The same, for a job that is in `namespace` unless it names its own. An empty one is the default.
pub fn read_job_in(
    namespace: &str,
    text: &[u8],
    is_wanted: &dyn Fn() -> bool,
) -> Result<Parsed<JobSpec>, ParseError> {
    let mut tasks =
        Tasks { lists: Default::default(), open: 0, tally: Tally::default(), is_wanted };
    let (mut rest, mut faults) = tree::read(text, Some(&mut tasks))?;
    if !namespace.is_empty()
        && let Some(fields) = rest.value.as_object_mut()
    {
        fields.entry("namespace").or_insert_with(|| namespace.into());
    }

    let head = convert::<Job>(rest, "", &mut faults);
    let [mut main, mut finally] = tasks.lists;
    faults.extend(main.faults.into_iter().chain(finally.faults));
    faults.truncate(FAULTS_MAX);
    let head =
        head.map(Job::into_spec).and_then(|head| head.map_err(|more| faults.extend(more)).ok());
    let Some(head) = head else { return Err(ParseError::Faults(faults)) };

    for task in &mut finally.specs {
        task.graph.is_finally = true;
    }
    main.specs.append(&mut finally.specs);
    // The names in the head have been read already, and a second time would move those with `default/`.
    let namespace = head.namespace.clone();
    let mut body = JobSpec { namespace, tasks: main.specs, ..JobSpec::default() };
    body.rename_locks_and_secrets(JobId::read_in);
    let mut job = JobSpec { tasks: body.tasks, ..head };
    let locks = job.graph.locks.clone();
    job.hold_locks(&locks);
    job.give_directories();

    if !faults.is_empty() {
        // A value that was left out must not be reported as missing.
        let is_new = |more: &Fault| {
            let overlaps =
                |field: &str| field.starts_with(&more.field) || more.field.starts_with(field);
            !faults.iter().any(|fault| overlaps(&fault.field))
        };
        let more: Vec<_> = job.faults().into_iter().filter(is_new).collect();
        faults.extend(more);
        faults.truncate(FAULTS_MAX);
    }
    Ok(Parsed { value: job, faults })
}

struct Tasks<'a> {
    lists: [List; 2],
    /// The list that is being read.
    open: usize,
    tally: Tally,
    is_wanted: &'a dyn Fn() -> bool,
}

#[derive(Default)]
struct List {
    specs: Vec<TaskSpec>,
    faults: Vec<Fault>,
}

impl LongLists for Tasks<'_> {
    fn begin(&mut self, name: &str) -> bool {
        let Some(open) = LISTS.iter().position(|list| *list == name) else { return false };
        // If a name is given twice, the last one counts.
        self.lists[open] = List::default();
        self.open = open;
        true
    }

    fn take(&mut self, at: &str, item: Tree) -> Result<(), Vec<Fault>> {
        let List { specs, faults } = &mut self.lists[self.open];
        let spec = convert::<Task>(item, at, faults).unwrap_or_default().into_spec(at, faults);
        if faults.len() >= FAULTS_MAX || !(self.is_wanted)() {
            return Err(faults.drain(..).take(FAULTS_MAX).collect());
        }
        self.tally.add_task(&spec).map_err(|limit| vec![limit.into()])?;
        specs.push(spec);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use model::job::limits::PART_VALUES_MAX;

    use super::*;

    fn faults(text: &str) -> Vec<String> {
        let faults = match read_job(text.as_bytes(), &|| true) {
            Ok(Parsed { faults, .. }) | Err(ParseError::Faults(faults)) => faults,
            Err(ParseError::NotJson(error)) => panic!("{error}"),
        };
        faults.iter().map(Fault::to_string).collect()
    }

    #[test]
    fn it_is_the_job_that_is_read_as_a_whole() {
        let text = br#"{"finally":[{"name":"z","command":["c"]}],
            "tasks":[{"name":"a","command":["b"],"artifacts":["out"]}],"name":"n"}"#;
        let read = read_job(text, &|| true).unwrap();
        let whole = crate::read::<Job>(text).unwrap();
        assert_eq!(read.faults, []);
        assert_eq!(Ok(read.value), whole.value.into_spec());
    }

    #[test]
    fn bare_names_are_those_of_the_namespace_of_the_job_or_else_of_the_caller() {
        let read = |head: &str| {
            let task = r#"{"command":["a"],"locks":{"db":1,"default/api":1}}"#;
            let text = format!(r#"{{{head}"locks":{{"all":1}},"tasks":[{task}]}}"#);
            let job = read_job_in("staging", text.as_bytes(), &|| true).unwrap().value;
            let locks = Vec::from_iter(job.tasks[0].locks.iter().map(|(name, _)| name)).join(" ");
            format!("{}: {locks}", job.namespace)
        };
        assert_eq!(read(""), "staging: api staging/all staging/db");
        assert_eq!(read(r#""namespace":"default","#), "default: all api db");
    }

    #[test]
    fn all_faults_are_found_but_none_that_follows_from_another() {
        let found =
            faults(r#"{"name":7,"tasks":["x",{"name":"b","command":[7],"cwd":"a"}],"finally":{}}"#);
        let fields: Vec<_> = found.iter().map(|fault| fault.split(':').next().unwrap()).collect();
        assert_eq!(fields, ["finally", "name", "tasks[0]", "tasks[1].command[0]", "tasks[1].cwd"]);
    }

    /// What follows is not JSON, so it cannot have been read.
    #[test]
    fn reading_ends_at_a_limit() {
        let args = "\"\",".repeat(PART_VALUES_MAX);
        let found = faults(&format!(r#"{{"tasks":[{{}},{{"command":[{args} ?"#));
        assert!(found[0].starts_with("tasks[1].command[") && found[0].contains("250,000 values"));
        let found = faults(&format!(r#"{{"after":[{} ?"#, "{},".repeat(PART_VALUES_MAX / 10)));
        assert!(found[0].starts_with("after[") && found[0].contains("250,000 values"));
        let task = format!(r#"{{"command":[{}""]}},"#, "\"\",".repeat(200_000));
        assert!(faults(&format!(r#"{{"finally":[{} ?"#, task.repeat(15)))[0].contains("3,000,000"));
        assert_eq!(faults(&format!(r#"{{"tasks":[{} ?"#, "7,".repeat(100))).len(), FAULTS_MAX);
    }

    #[test]
    fn reading_ends_when_nobody_waits() {
        let asked = Cell::new(0);
        let read = read_job(br#"{"tasks":[{},{},{},{}]}"#, &|| asked.replace(asked.get() + 1) == 0);
        assert!(read.is_err() && asked.get() == 2);
    }
}

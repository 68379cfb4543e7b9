//! The values of the references that a task has to other tasks, and its item.
//!
//! A value is only taken from what has ended, so it is the same whenever the task is sent to a node.

use model::job::graph::condition::{self, Edition, Shape, Truth, Value};
use model::job::graph::reference::{self, Part};
use model::job::limits::COMMAND_BYTES_MAX;
use model::{ItemList, TaskPosition, TaskSpec, TaskState, results};

use super::Run;

/// The longest argument or variable that Linux takes, in bytes.
const TEXT_BYTES_MAX: usize = (128 << 10) - 256;

/// Why a reference has no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoValue {
    /// Its task has not ended.
    Pending,
    /// It never will have one, for this reason.
    Never(String),
}

impl Run {
    /// The task with its references filled in for one element.
    pub fn filled_task(&self, task: TaskPosition, ordinal: u32) -> Result<TaskSpec, NoValue> {
        let mut spec = self.spec.tasks[task as usize].clone();
        let never = |why: &str| NoValue::Never(why.to_owned());
        let mut room = COMMAND_BYTES_MAX;
        let values = spec.env.iter_mut().map(|(_, value)| value);
        let texts = spec.command.iter_mut().chain(values).chain([&mut spec.cwd]);
        for text in texts.filter(|text| text.contains(reference::OPENING)) {
            *text = reference::fill(text, |reference| {
                let value = self.value(task, ordinal, reference, false)?.text;
                room = room
                    .checked_sub(value.len())
                    .ok_or_else(|| never("its references have more than 1 MiB together"))?;
                Ok(value)
            })?;
            if text.contains('\0') || text.len() > TEXT_BYTES_MAX {
                return Err(never(
                    "a reference gives it a text with a NUL byte, or of more than 127 KiB",
                ));
            }
        }
        if spec.cwd.is_empty() || spec.cwd.starts_with('/') || spec.files.has_directory {
            Ok(spec)
        } else {
            Err(never("a reference gives it a `cwd` that is not an absolute path"))
        }
    }

    /// Whether the condition of a task holds for one element; `None` while it refers to something
    /// that has not ended. What is missing counts as an empty text, except for [`condition::missing_field`].
    pub(crate) fn condition(
        &self,
        task: TaskPosition,
        ordinal: u32,
        edition: Edition,
    ) -> Option<Truth> {
        let text = &self.spec.tasks[task as usize].graph.condition;
        if text.is_empty() {
            return Some(Truth::plain(true));
        }
        let mut is_pending = false;
        let truth = condition::evaluate(text, edition, |reference| {
            let reference = reference.strip_prefix("tasks.").unwrap_or(reference);
            let value = self.value(task, ordinal, reference, edition == Edition::Current);
            is_pending |= value == Err(NoValue::Pending);
            Ok(value.unwrap_or_default())
        });
        (!is_pending).then(|| truth.unwrap_or(Truth::plain(false)))
    }

    /// Whether the references of a task differ between its elements.
    pub fn reads_element_wise(&self, task: TaskPosition) -> bool {
        let spec = &self.spec.tasks[task as usize];
        let Some(graph) = &self.graph else { return false };
        let source = |reference: String| Some(graph.topology.resolve(&reference)?.0);
        let mut sources = spec.references().filter_map(source);
        spec.array.is_some() && sources.any(|source| self.is_paired(task, source))
    }

    /// The list from which a task takes its items, once there is one.
    pub fn list_of(&self, task: TaskPosition) -> Option<&ItemList> {
        self.tasks[self.source_of(task)? as usize].results.as_ref()?.list.as_deref()
    }

    /// The task that writes the list of a task with `each`.
    pub fn source_of(&self, task: TaskPosition) -> Option<TaskPosition> {
        let each = self.spec.tasks[task as usize].graph.each.as_ref()?;
        self.graph.as_ref()?.topology.position(&each.task)
    }

    /// Whether each element of a task has an element of this parent. A parent that has ended before
    /// it got its items has only one, and counts as a whole.
    pub fn is_paired(&self, task: TaskPosition, parent: TaskPosition) -> bool {
        let size =
            |task: TaskPosition| self.spec.tasks[task as usize].array.map(|array| array.count());
        size(task).is_some() && size(task) == size(parent) && self.needs_element_wise(task, parent)
    }

    fn needs_element_wise(&self, task: TaskPosition, parent: TaskPosition) -> bool {
        let mut parents = self.graph.iter().flat_map(|graph| graph.topology.parents(task));
        parents.any(|edge| edge.task == parent && edge.is_element_wise)
    }

    /// With `describes_missing`, the value says what a succeeded task has not written, and whether it is a list.
    fn value(
        &self,
        task: TaskPosition,
        ordinal: u32,
        reference: &str,
        describes_missing: bool,
    ) -> Result<Value, NoValue> {
        let never =
            |why: &str| NoValue::Never(format!("`${{tasks.{reference}}}` has no value: {why}"));
        let found = self.graph.as_ref().and_then(|graph| graph.topology.resolve(reference));
        let (source, part) = found.ok_or_else(|| never("there is no such task"))?;
        let source_task = &self.tasks[source as usize];
        let spec = &self.spec.tasks[source as usize];

        let is_paired = self.is_paired(task, source);
        let state = if is_paired {
            (source_task.results.iter().flat_map(|results| results.ends()))
                .find_map(|(state, ordinals)| ordinals.contains(ordinal).then_some(state))
        } else {
            source_task.has_ended().then(|| TaskState::overall(source_task.ended.keys().copied()))
        };
        let state = state.ok_or(NoValue::Pending)?;
        let Part::Result(path) = part else { return Ok(Value::word(state.to_string())) };

        let result = |ordinal| Some(&**source_task.results.as_ref()?.results.get(&ordinal)?);
        let whole = if is_paired {
            result(ordinal).map(str::to_owned)
        } else if let Some(array) = spec.array {
            if array.count() as usize > COMMAND_BYTES_MAX {
                return Err(never("it is too large"));
            }
            Some(results::json_list((0..array.count()).map(result)))
        } else if spec.graph.each.is_some() {
            Some("[]".to_owned())
        } else {
            result(0).map(str::to_owned)
        };

        let is_described = describes_missing && path.is_empty();
        if is_described
            && state == TaskState::Succeeded
            && whole.as_deref().is_none_or(str::is_empty)
        {
            return Ok(Value { shape: Shape::Unwritten, ..Value::default() });
        }
        if let Some(mut value) = whole.as_deref().and_then(|whole| results::select(whole, path)) {
            if is_described && spec.array.is_some() && !self.needs_element_wise(task, source) {
                value.shape = Shape::List;
            }
            return Ok(value);
        }
        if describes_missing && state == TaskState::Succeeded && !path.is_empty() {
            return Ok(condition::missing_field(&spec.name, whole.as_deref(), path));
        }
        Err(match whole {
            None => never(&format!("`{}` has written no result", spec.name)),
            Some(_) => never("the result is not JSON with such a part"),
        })
    }
}

//! Counts the values of a request of the public API without decoding it.
//!
//! An empty message takes two bytes in a request, and hundreds once it is decoded. The descriptors
//! tell which fields are lists, so a new field or call needs no change here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use model::job::limits::PART_VALUES_MAX;
use model::job::{Tally, TooLarge};
use prost::Message;
use prost::encoding::{WireType, decode_key, skip_field};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

const PUBLIC_PACKAGE: &str = "windlass.v1";
/// Tasks are decoded one by one, and those who do that limit their number.
const TASK: &str = ".windlass.job.v1.Task";
/// As in [`model::TaskSpec::values`], this field does not count for the job.
const NEEDS: &str = "needs";

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::new);

/// Refuses a message that is a request and has too many values.
pub(crate) fn check(package: &str, name: &str, message: &[u8]) -> Result<(), TooLarge> {
    // No value takes less than a byte.
    if package != PUBLIC_PACKAGE || message.len() <= PART_VALUES_MAX {
        return Ok(());
    }
    let Some(&kind) = SCHEMA.requests.get(&format!(".{package}.{name}")) else { return Ok(()) };
    SCHEMA.count(kind, message, &mut Part::default(), &mut Tally::default())
}

struct Schema {
    /// The fields of each kind of message, by their numbers.
    messages: Vec<Vec<Field>>,
    /// The kinds of messages that calls take, by their names.
    requests: BTreeMap<String, usize>,
}

#[derive(Clone, Copy, Default)]
struct Field {
    /// How many values each occurrence counts for.
    values: usize,
    /// Whether it is a list of numbers, of which one occurrence may have many.
    is_packed: bool,
    is_task: bool,
    is_needs: bool,
    /// The kind of its message, if it has one.
    message: Option<usize>,
}

/// The values of a task, or of all that is outside of tasks.
#[derive(Default)]
struct Part {
    values: usize,
    needs: usize,
}

impl Schema {
    fn new() -> Schema {
        let set = FileDescriptorSet::decode(crate::DESCRIPTORS).expect("the build has made them");
        let mut all = Vec::new();
        for file in &set.file {
            collect(&format!(".{}", file.package()), &file.message_type, &mut all);
        }
        let kinds: BTreeMap<&str, usize> = all.iter().map(|(name, _)| &**name).zip(0..).collect();
        let fields = |(_, message): &(String, &DescriptorProto)| {
            let last = message.field.iter().map(|field| field.number() as usize).max();
            let mut fields = vec![Field::default(); last.unwrap_or(0) + 1];
            for field in &message.field {
                fields[field.number() as usize] = Field::new(field, &kinds);
            }
            fields
        };
        let calls = set.file.iter().flat_map(|file| &file.service).flat_map(|one| &one.method);
        let requests = calls.filter_map(|call| kinds.get_key_value(call.input_type()));
        let requests = requests.map(|(name, kind)| ((*name).to_owned(), *kind)).collect();
        Schema { messages: all.iter().map(fields).collect(), requests }
    }

    /// No request contains its own kind, so the schema limits the depth. What cannot be parsed is
    /// left to the decoder, which stops at the same place.
    fn count(
        &self,
        kind: usize,
        mut message: &[u8],
        part: &mut Part,
        job: &mut Tally,
    ) -> Result<(), TooLarge> {
        while let Some((number, content)) = next_field(&mut message) {
            let Some(field) = self.messages[kind].get(number) else { continue };
            part.values += if field.is_packed { content.len().max(1) } else { field.values };
            part.needs += usize::from(field.is_needs);
            if part.values > PART_VALUES_MAX {
                return Err(TooLarge::Part);
            }
            match field.message {
                Some(kind) if field.is_task => {
                    let mut task = Part::default();
                    self.count(kind, content, &mut task, job)?;
                    job.add_values(task.values.saturating_sub(task.needs))?;
                }
                Some(kind) => self.count(kind, content, part, job)?,
                None => {}
            }
        }
        Ok(())
    }
}

impl Field {
    fn new(field: &FieldDescriptorProto, kinds: &BTreeMap<&str, usize>) -> Field {
        let message = kinds.get(field.type_name()).copied();
        let is_task = field.type_name() == TASK;
        let is_list = field.label() == Label::Repeated && !is_task;
        let is_number = !matches!(field.r#type(), Type::String | Type::Bytes | Type::Message);
        Field {
            values: if is_list { 1 + usize::from(message.is_some()) } else { 0 },
            is_packed: is_list && is_number,
            is_task,
            is_needs: field.name() == NEEDS,
            message,
        }
    }
}

/// Adds these messages and those within them, each with its full name.
fn collect<'a>(
    outer: &str,
    messages: &'a [DescriptorProto],
    all: &mut Vec<(String, &'a DescriptorProto)>,
) {
    for message in messages {
        let name = format!("{outer}.{}", message.name());
        collect(&name, &message.nested_type, all);
        all.push((name, message));
    }
}

/// The number of the next field, and its content if it has a length.
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(usize, &'a [u8])> {
    if message.is_empty() {
        return None;
    }

    let (number, wire_type) = decode_key(message).ok()?;
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, number, message, Default::default()).ok()?;
        return Some((number as usize, &[]));
    }
    let length = prost::decode_length_delimiter(&mut *message).ok()?;
    Some((number as usize, message.split_off(..length)?))
}

#[cfg(test)]
mod tests {
    use model::job::limits::JOB_VALUES_MAX;
    use prost::Name;

    use super::*;
    use crate::{api, job};

    fn counted<T: Name>(message: &T) -> Result<(), TooLarge> {
        check(T::PACKAGE, T::NAME, &message.encode_to_vec())
    }

    fn submitted(task: job::Task, count: usize) -> Result<(), TooLarge> {
        let job = job::Job { tasks: vec![task], ..Default::default() }.encode_to_vec();
        counted(&api::SubmitRequest { job: Some(job.repeat(count).into()), ..Default::default() })
    }

    #[test]
    fn every_list_of_a_request_counts() {
        let ids = |count| api::WaitRequest { ids: vec![String::new(); count] };
        assert_eq!(counted(&ids(PART_VALUES_MAX)), Ok(()));
        assert_eq!(counted(&ids(PART_VALUES_MAX + 1)), Err(TooLarge::Part));

        let one = job::Definition { schedules: vec![Default::default()], ..Default::default() };
        let definition = Some(one.encode_to_vec().repeat(1_000));
        let jobs = vec![api::JobToRegister { definition, if_version: None }; 200];
        let apply = api::ApplyJobsRequest { jobs, ..Default::default() };
        assert_eq!(counted(&apply), Err(TooLarge::Part));
    }

    #[test]
    fn tasks_count_each_for_itself_and_all_together() {
        let task = |count| job::Task { command: vec![String::new(); count], ..Default::default() };
        assert_eq!(submitted(task(PART_VALUES_MAX + 1), 1), Err(TooLarge::Part));
        assert_eq!(submitted(task(JOB_VALUES_MAX / 100), 100), Ok(()));
        assert_eq!(submitted(task(JOB_VALUES_MAX / 100), 101), Err(TooLarge::Values));
    }

    #[test]
    fn responses_have_no_such_limit() {
        let runs = vec![1; PART_VALUES_MAX + 1];
        assert_eq!(counted(&api::SetPriorityResponse { runs, ..Default::default() }), Ok(()));
    }
}

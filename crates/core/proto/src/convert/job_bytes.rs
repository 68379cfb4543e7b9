//! Jobs as bytes, without a message for all of their tasks at once.

use model::JobSpec;
use model::job::limits;
use prost::Message;
use prost::bytes::Bytes;
use prost::encoding::WireType;

use super::InvalidField;
use super::jobs::head;
use crate::job;

/// The number of the field `tasks` of a job.
const TASKS_TAG: u32 = 7;
/// Jobs of the first release have at most this many tasks. Their encoding must not change, because
/// it is hashed for idempotency keys.
const TASKS_AT_ONCE_MAX: usize = 1_000;

/// A job as it is stored in the journal and in history.
pub fn encode_job(spec: &JobSpec) -> Bytes {
    if spec.tasks.len() <= TASKS_AT_ONCE_MAX {
        return job::Job::from(spec).encode_to_vec().into();
    }
    let mut bytes = encode_head(spec);
    for task in &spec.tasks {
        prost::encoding::message::encode(TASKS_TAG, &job::Task::from(task), &mut bytes);
    }
    bytes.into()
}

/// A job without its tasks.
pub fn encode_head(spec: &JobSpec) -> Vec<u8> {
    head(spec).encode_to_vec()
}

/// The length of [`encode_job`].
pub fn encoded_job_len(spec: &JobSpec) -> usize {
    let length = |task| prost::encoding::message::encoded_len(TASKS_TAG, &job::Task::from(task));
    head(spec).encoded_len() + spec.tasks.iter().map(length).sum::<usize>()
}

/// The reverse of [`encode_job`].
pub fn decode_job(bytes: &[u8]) -> Result<JobSpec, InvalidField> {
    let (mut job, tasks) = split_job(bytes)?;
    job.tasks.reserve_exact(tasks.len());
    for task in tasks {
        job.tasks.push(decode_task(task)?.try_into()?);
    }
    Ok(job)
}

/// Splits an encoded job into the job without tasks and its encoded tasks, so that they need not all be decoded
/// at once. It returns at most one task more than a job may have.
pub fn split_job(bytes: &[u8]) -> Result<(JobSpec, Vec<&[u8]>), InvalidField> {
    let invalid = |_| InvalidField("job");
    let mut rest = bytes;
    let mut head = job::Job::default();
    let mut tasks = Vec::new();
    while !rest.is_empty() {
        let (tag, wire_type) = prost::encoding::decode_key(&mut rest).map_err(invalid)?;
        if (tag, wire_type) != (TASKS_TAG, WireType::LengthDelimited) {
            head.merge_field(tag, wire_type, &mut rest, Default::default()).map_err(invalid)?;
            continue;
        }

        let length = prost::decode_length_delimiter(&mut rest).map_err(invalid)?;
        let task = rest.split_off(..length).ok_or(InvalidField("job"))?;
        if tasks.len() <= limits::TASKS_MAX {
            tasks.push(task);
        }
    }
    Ok((head.try_into()?, tasks))
}

/// Decodes a task from [`split_job`].
pub fn decode_task(bytes: &[u8]) -> Result<job::Task, InvalidField> {
    job::Task::decode(bytes).map_err(|_| InvalidField("job"))
}

#[cfg(test)]
mod tests {
    use model::TaskSpec;

    use super::*;

    #[test]
    fn no_more_tasks_are_kept_than_it_takes_to_refuse_the_job() {
        let one = job::Task::from(&TaskSpec::new(Vec::new()));
        let one = job::Job { tasks: vec![one], ..Default::default() }.encode_to_vec();
        let job = decode_job(&one.repeat(limits::TASKS_MAX + 10)).unwrap();
        assert_eq!(job.tasks.len(), limits::TASKS_MAX + 1);
    }

    #[test]
    fn a_job_is_split_into_its_head_and_its_tasks() {
        let task = |at| TaskSpec { name: format!("t{at}"), ..TaskSpec::new(Vec::new()) };
        let tasks = (0..=TASKS_AT_ONCE_MAX).map(task).collect();
        let job = JobSpec { name: "large".to_owned(), tasks, ..JobSpec::default() };
        let encoded = encode_job(&job);
        assert_eq!(decode_job(&encoded).unwrap(), job);

        let head = JobSpec { name: "renamed".to_owned(), ..JobSpec::default() };
        let renamed = [&encoded[..], &encode_head(&head)].concat();
        let (found, tasks) = split_job(&renamed).unwrap();
        assert_eq!((found, tasks.len()), (head, job.tasks.len()));

        assert!(split_job(&encoded[..encoded.len() - 1]).is_err());
        assert!(split_job(&[(TASKS_TAG << 3) as u8, 0]).is_err(), "a number is no task");
    }
}

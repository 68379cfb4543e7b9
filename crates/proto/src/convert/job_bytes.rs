//! Jobs as bytes, without a message for all of their tasks at once.

use model::JobSpec;
use model::job::limits;
use prost::Message;
use prost::bytes::Bytes;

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
    // Tasks are converted one by one, which saves the memory for all.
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
    decode_job_with(bytes, |_| Ok(()))
}

/// Decodes a job whose tasks `complete` may change or refuse before they are converted. Those after
/// the first one that is too many are left out.
pub fn decode_job_with(
    bytes: &[u8],
    complete: impl Fn(&mut job::Task) -> Result<(), InvalidField>,
) -> Result<JobSpec, InvalidField> {
    let invalid = |_| InvalidField("job");
    let (mut rest, mut head, mut tasks) = (bytes, job::Job::default(), Vec::new());
    // Tasks are converted one by one, which saves the memory for all.
    while !rest.is_empty() {
        let (tag, wire_type) = prost::encoding::decode_key(&mut rest).map_err(invalid)?;
        if tag != TASKS_TAG {
            head.merge_field(tag, wire_type, &mut rest, Default::default()).map_err(invalid)?;
            continue;
        }
        let mut task = job::Task::default();
        prost::encoding::message::merge(wire_type, &mut task, &mut rest, Default::default())
            .map_err(invalid)?;
        if tasks.len() <= limits::TASKS_MAX {
            complete(&mut task)?;
            tasks.push(task.try_into()?);
        }
    }
    tasks.shrink_to_fit();
    Ok(JobSpec { tasks, ..head.try_into()? })
}

/// Splits the encoding of a job with many tasks, but not too many, into a job with the first half of
/// them and one that has nothing but the others.
pub fn halve_job(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (mut rest, mut starts, mut head_end) = (bytes, Vec::new(), 0);
    while !rest.is_empty() && starts.len() <= limits::TASKS_MAX {
        let start = bytes.len() - rest.len();
        let (tag, wire_type) = prost::encoding::decode_key(&mut rest).ok()?;
        prost::encoding::skip_field(wire_type, tag, &mut rest, Default::default()).ok()?;
        match tag {
            TASKS_TAG => starts.push(start),
            _ => head_end = start,
        }
    }
    let is_many = (TASKS_AT_ONCE_MAX + 1..=limits::TASKS_MAX).contains(&starts.len());
    let middle = *starts.get(starts.len() / 2)?;
    (is_many && head_end < middle).then(|| bytes.split_at(middle))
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
    fn the_halves_of_a_job_have_all_of_it() {
        let task = |at| TaskSpec { name: format!("t{at}"), ..TaskSpec::new(Vec::new()) };
        let tasks = (0..=TASKS_AT_ONCE_MAX).map(task).collect();
        let job = JobSpec { name: "large".to_owned(), tasks, ..JobSpec::default() };
        let encoded = encode_job(&job);
        let (first, second) = halve_job(&encoded).unwrap();
        let mut joined = decode_job(first).unwrap();
        assert_eq!(joined.tasks.len(), TASKS_AT_ONCE_MAX / 2);
        joined.tasks.extend(decode_job(second).unwrap().tasks);
        assert_eq!(joined, job);

        let renamed = [&encoded[..], &encode_head(&job)].concat();
        assert_eq!(halve_job(&renamed), None, "the second half would have more than tasks");
        assert_eq!(halve_job(&encoded[..encoded.len() - 1]), None);
    }
}

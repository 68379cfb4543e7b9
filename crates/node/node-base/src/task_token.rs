//! The token of an attempt that may submit children, is a member of a gang, or is a job of `sbatch`.
//!
//! It is stored nowhere. It says which attempt it belongs to, under a MAC with the cluster's key, and
//! is valid as long as that attempt is the current one.

use model::{Fence, Gang, Parent};
use prost::Message;
use proto::job::Secret;
use proto::session::{TaskToken, ToWorker, to_worker};
use state_machine::State;

use crate::secrets::Secrets;

const PREFIX: &str = "windlass-task-";
/// No encoded job begins like this, so no hash of one is a valid MAC.
const CONTEXT: &[u8] = b"token of a task\0";

/// The attempt that has presented its token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskCaller {
    /// The attempt.
    pub parent: Parent,
    /// The owner of its run.
    pub owner: String,
    /// The user that it runs as.
    pub run_as: String,
    /// Whether it may only start commands in the members of its gang.
    pub is_for_gang: bool,
    /// Whether it acts on the runs of its owner, as Slurm's commands do from inside of a job.
    pub is_for_slurm: bool,
    /// How the submitter of its run was narrowed.
    pub narrowing: model::Narrowing,
    /// The namespace of its run, in which its bare names are read.
    pub namespace: String,
}

/// Gives each assignment that asks for it its token, as a masked secret.
pub fn issue(secrets: &Secrets, message: &mut ToWorker) {
    let Some(to_worker::Kind::Assign(assign)) = &mut message.kind else { return };
    for assignment in &mut assign.assignments {
        if let Some(token) = assignment.token.take()
            && let Some(spec) = &mut assignment.spec
        {
            let masked_value = text(secrets, &token.encode_to_vec());
            spec.secrets.push(Secret {
                name: if token.is_for_gang { Gang::TOKEN_VARIABLE } else { task_variables::TOKEN }
                    .to_owned(),
                // Any key but 0 leaves the secret to the supervisor.
                key: 1,
                masked_value,
                ..Secret::default()
            });
        }
    }
}

fn text(secrets: &Secrets, claims: &[u8]) -> String {
    format!(
        "{PREFIX}{}-{}",
        hex::encode(claims),
        hex::encode(secrets.hash(&[CONTEXT, claims].concat()))
    )
}

fn claims(text: &str) -> Option<Vec<u8>> {
    let (digits, _) = text.strip_prefix(PREFIX)?.split_once('-')?;
    hex::decode(digits).ok()
}

/// The namespace that the token of a task names, for its holder. Nothing is verified.
pub fn namespace(text: &str) -> Option<String> {
    let token = TaskToken::decode(&claims(text)?[..]).ok()?;
    Some(token.namespace).filter(|namespace| !namespace.is_empty())
}

/// What a token says, and the text that it has if this cluster has issued it.
pub fn read(secrets: &Secrets, given: &[u8]) -> Option<(TaskCaller, String)> {
    let claims = claims(std::str::from_utf8(given).ok()?)?;
    let TaskToken {
        attempt,
        fence,
        owner,
        run_as,
        is_for_gang,
        is_for_slurm,
        narrowing,
        namespace,
    } = TaskToken::decode(&claims[..]).ok()?;
    let parent = Parent { attempt: attempt?.into(), fence: Fence(fence) };
    let narrowing = narrowing.unwrap_or_default().into();
    Some((
        TaskCaller { parent, owner, run_as, is_for_gang, is_for_slurm, narrowing, namespace },
        text(secrets, &claims),
    ))
}

/// Whether the attempt is current, or was placed after the last entry that this node has applied.
/// The step that commits a child checks it again.
pub fn is_current(state: &State, parent: Parent) -> bool {
    let incarnation = state.cluster().map(|cluster| cluster.incarnation);
    let is_ahead =
        incarnation == Some(parent.fence.incarnation()) && state.applied() < parent.fence.index();
    is_ahead || state.current_attempt(parent).is_some()
}

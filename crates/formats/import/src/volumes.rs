//! What stands for the volumes that Kubernetes and Nomad provide.

use model::{TaskSpec, Volume};

use crate::choices::Flag;
use crate::context::Context;
use crate::outcome::{Outcome, decision, warn};
use crate::text::name_part;

/// The source of what `--volume` has given for one of these names, with a path `below` it.
pub(crate) fn chosen(names: &[&str], below: &str, context: &Context<'_>) -> Option<String> {
    let source = names.iter().find_map(|name| context.choices.get(Flag::Volume, name))?;
    Some(self::below(source, below))
}

/// A volume of the engine for data that outlives a run, if the user can do without what the claim has now.
/// A backup of an empty volume would succeed.
pub(crate) fn for_claim(
    namespace: &str,
    claim: &str,
    below: &str,
    context: &Context<'_>,
) -> (String, Outcome) {
    let own =
        if namespace == "default" { claim.to_owned() } else { format!("{namespace}_{claim}") };
    let source = self::below(&name_part(&own), below);
    let ignored = format!("claims.{claim}");
    if context.choices.get(Flag::Ignore, &ignored).is_none() {
        let flag = Flag::Ignore.with(&ignored);
        let text =
            format!("the job would lack the data of `{claim}`; `{flag}` gives it an empty volume");
        return (source, Err(decision(text, Flag::Volume.with(claim))));
    }
    let text =
        format!("`{claim}` becomes the engine's volume `{source}` on one node, which begins empty");
    (source, warn(text))
}

/// A path below a source. An engine mounts only whole volumes, so there it is another volume.
pub(crate) fn below(source: &str, path: &str) -> String {
    match path.trim_matches('/') {
        "" => source.to_owned(),
        path if source.contains('/') => format!("{}/{path}", source.trim_end_matches('/')),
        path => format!("{source}_{}", name_part(path)),
    }
}

/// The source for a path in the directory of the attempt.
pub(crate) fn part(path: &str) -> String {
    format!("{}{path}", Volume::WORK_DIR)
}

/// Whether these tasks would miss data if they ran on different nodes, or on another one next time.
pub(crate) fn need_one_node(tasks: &[TaskSpec]) -> bool {
    let of_node = |task: &TaskSpec| task.container.volumes.iter().any(Volume::is_path);
    let mut volumes = tasks.iter().flat_map(|task| &task.container.volumes);
    volumes.any(|volume| !volume.is_path() && volume.part().is_none())
        || tasks.iter().filter(|task| of_node(task)).count() > 1
}

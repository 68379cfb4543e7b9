//! Names the flags of `run` in errors about fields of its job.

use crate::failure::Failure;

/// Fields of the task, and the flags that set them.
const FLAGS: [(&str, &str); 26] = [
    ("artifacts", "--get"),
    ("container.entrypoint", "--entrypoint"),
    ("container.image", "--image"),
    ("container.network", "--network"),
    ("container.registry_secret", "--registry-secret"),
    ("container.rootfs", "--rootfs"),
    ("container.user", "--container-user"),
    ("container.volumes", "--volume"),
    ("files", "--upload"),
    ("limits.cpu_milli", "--cpus-max"),
    ("limits.io", "--io-max"),
    ("limits.memory_bytes", "--memory-max"),
    ("limits.pids", "--pids-max"),
    ("on_oom", "--on-oom"),
    ("locks", "--lock"),
    ("named_secrets", "--secret"),
    ("nodes", "--constraint, --prefer and --on"),
    ("nodes.constraints", "--constraint"),
    ("nodes.names", "--on"),
    ("nodes.prefer", "--prefer"),
    ("process.nice", "--nice"),
    ("process.replace", "--replace"),
    ("process.stdin", "--stdin"),
    ("process.ulimits", "--ulimit"),
    ("process.umask", "--umask"),
    ("resources.counted", "--reserve"),
];

const ASK_FOR_LESS: &str = "ask for less; `windlass node ls` shows what nodes have";

/// The flag that sets this field; `None` if the name of the field is clear enough.
fn flag(field: &str) -> Option<&'static str> {
    FLAGS.iter().find(|(name, _)| *name == field).map(|(_, flag)| *flag)
}

/// A fault of the job, with the flag that has caused it.
pub(super) fn describe(field: &str, problem: &str) -> String {
    let field = field.strip_prefix("tasks[0].").unwrap_or(field);
    format!("{}: {problem}", flag(field).unwrap_or(field))
}

/// An error of a node about the job. It names flags instead of fields, and what to do.
pub(super) fn with_flags(failure: Failure) -> Failure {
    let Some((before, fault)) = failure.message.split_once("tasks[0].") else { return failure };
    let Some((field, problem)) = fault.split_once(": ") else { return failure };
    let flag = match field {
        "resources.cpu_milli" => Some("--cpus"),
        "resources.memory_bytes" => Some("--memory"),
        "resources" => Some("--cpus and --memory"),
        "placement.headroom" => Some("--placement"),
        field => flag(field),
    };
    let Some(flag) = flag else { return failure };
    let hint = match field {
        "nodes.constraints" => Some("`windlass node status NAME` shows the labels of a node"),
        "nodes.names" => Some("`windlass node ls` lists all nodes"),
        field if field.starts_with("resources") => Some(ASK_FOR_LESS),
        "placement.headroom" => Some(ASK_FOR_LESS),
        _ => None,
    };
    let message = format!("{before}{flag}: {problem}");
    let failure = Failure { message, ..failure };
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_a_node_name_the_flag() {
        let check = |fault: &str, expected: &str| {
            let failure = with_flags(Failure::new(format!("cannot submit: tasks[0].{fault}")));
            assert_eq!(failure.to_string(), format!("error: cannot submit: {expected}"));
        };
        let less = ASK_FOR_LESS;
        check("resources.cpu_milli: too many", &format!("--cpus: too many\nhint: {less}"));
        check("resources.counted: too many", &format!("--reserve: too many\nhint: {less}"));
        check("nodes.names: no node", "--on: no node\nhint: `windlass node ls` lists all nodes");
        check("process.stdin: is gone", "--stdin: is gone");
        check("array: ends at 9", "tasks[0].array: ends at 9");
    }
}

//! Names the flags of `run` in errors about fields of its job.

use model::job::Fault;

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
pub(super) fn with_flags(mut failure: Failure) -> Failure {
    for Fault { field: path, .. } in &failure.faults {
        let Some(field) = path.strip_prefix("tasks[0].") else { continue };
        let flag = match field {
            "resources.cpu_milli" => Some("--cpus"),
            "resources.memory_bytes" => Some("--memory"),
            "resources" => Some("--cpus and --memory"),
            "placement.headroom" => Some("--placement"),
            field => flag(field),
        };
        let Some(flag) = flag else { continue };
        let hint = match field {
            "nodes.constraints" => Some("`windlass node status NAME` shows the labels of a node"),
            "nodes.names" => Some("`windlass node ls` lists all nodes"),
            field if field.starts_with("resources") => Some(ASK_FOR_LESS),
            "placement.headroom" => Some(ASK_FOR_LESS),
            _ => None,
        };
        failure.message = failure.message.replacen(&format!("{path}: "), &format!("{flag}: "), 1);
        failure.hint = failure.hint.take().or(hint.map(str::to_owned));
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(faults: &[(&str, &str)], expected: &str) {
        let fault =
            |(field, problem): &(_, &str)| Fault::new(&format!("tasks[0].{field}"), problem);
        let faults: Vec<_> = faults.iter().map(fault).collect();
        let message = Vec::from_iter(faults.iter().map(Fault::to_string)).join("; ");
        let failure = Failure { faults, ..Failure::new(format!("cannot submit: {message}")) };
        assert_eq!(with_flags(failure).to_string(), format!("error: cannot submit: {expected}"));
    }

    #[test]
    fn errors_of_a_node_name_the_flag() {
        let (less, list) = (ASK_FOR_LESS, "`windlass node ls` lists all nodes");
        check(&[("resources.cpu_milli", "too many")], &format!("--cpus: too many\nhint: {less}"));
        check(&[("resources.counted", "too many")], &format!("--reserve: too many\nhint: {less}"));
        check(&[("nodes.names", "no node")], &format!("--on: no node\nhint: {list}"));
        check(&[("process.stdin", "is gone")], "--stdin: is gone");
        check(&[("array", "ends at 9")], "tasks[0].array: ends at 9");
        check(&[("files", "gone"), ("locks", "none")], "--upload: gone; --lock: none");
    }
}

//! The environment of a task. It contains exactly what this module lists, and nothing else.
//!
//! | variable | value |
//! | --- | --- |
//! | `PATH` | [`PATH`], unless the job sets it |
//! | `HOME`, `USER`, `LOGNAME`, `SHELL` | those of the task's user, from `/etc/passwd` |
//! | `LANG` | `C.UTF-8` |
//! | `PWD` | the working directory, as the job names it |
//! | the job's own variables | as given; they override those above |
//! | `WINDLASS_JOB`, `WINDLASS_RUN`, `WINDLASS_TASK`, `WINDLASS_NODE_NAME`, … | from the daemon; they override the job's |
//! | `WINDLASS_NODE_ID` | the node's UUID, which identifies its processes where there are no cgroups |
//! | `WINDLASS_ELEMENT` | the element's UUID |
//! | `WINDLASS_INDEX`, `WINDLASS_ATTEMPT`, `WINDLASS_FENCE` | those of the attempt |
//! | `WINDLASS_ITEM` | the element's item, if its array has a list of items; any bytes but NUL |
//! | `WINDLASS_RESULT`, `WINDLASS_ITEMS` | the files for its result and its list of items |
//! | `WINDLASS_WORKDIR` | the directory of the attempt, if its job has files or artifacts |
//! | `WINDLASS_CHECKPOINT` | the directory for its state, if its task writes checkpoints |
//!
//! `TMPDIR` is not set. A task also starts with: a session of its own; standard input from
//! `/dev/null`, standard output and error in pipes, and no other descriptors; the job's working
//! directory, or `/`; umask 022; all signals at their defaults and unblocked; `oom_score_adj` 0;
//! and the supervisor's nice value and limits, except for a soft limit of
//! [`crate::spawn::FILES_SOFT`] open files.
//!
//! Its [`model::ProcessOptions`] can change some of this: standard input is then a file in memory,
//! standard error goes to the pipe of standard output, and umask, nice value and limits are those
//! of the task.

use model::NodeId;

use crate::user::User;

/// The `PATH` of a task, unless its job sets one.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Identifies the processes of a node's tasks, unless they clear their environment.
pub const NODE_ID: &str = "WINDLASS_NODE_ID";
/// The element's UUID.
pub const ELEMENT: &str = "WINDLASS_ELEMENT";
/// The attempt's number.
pub const ATTEMPT: &str = "WINDLASS_ATTEMPT";

/// The element's item.
pub const ITEM: &str = "WINDLASS_ITEM";
/// The file for its result.
pub const RESULT: &str = "WINDLASS_RESULT";
/// The file for its list of items.
pub const ITEMS: &str = "WINDLASS_ITEMS";
/// The directory of the attempt.
pub const WORKDIR: &str = "WINDLASS_WORKDIR";

/// The variables that differ between attempts: UUID, index, number, fence and item.
pub(crate) const ATTEMPT_VARIABLES: [&str; 5] =
    [ELEMENT, "WINDLASS_INDEX", ATTEMPT, "WINDLASS_FENCE", ITEM];

/// The variables that all attempts of a task share. Each name occurs once; `daemon` overrides
/// `job`, which overrides the defaults.
pub fn for_task(
    user: &User,
    node_id: NodeId,
    cwd: &str,
    job: impl Iterator<Item = (String, String)>,
    daemon: impl Iterator<Item = (String, String)>,
) -> Vec<(String, String)> {
    let base = [
        ("PATH", PATH),
        ("HOME", &user.home),
        ("USER", &user.name),
        ("LOGNAME", &user.name),
        ("SHELL", &user.shell),
        ("LANG", "C.UTF-8"),
        ("PWD", if cwd.is_empty() { "/" } else { cwd }),
    ];
    let base = base.map(|(name, value)| (name.to_owned(), value.to_owned()));
    merge(node_id, base.into_iter().chain(job).chain(daemon))
}

/// The same for a task in a container, whose image has the defaults.
pub fn for_container(
    node_id: NodeId,
    job: impl Iterator<Item = (String, String)>,
    daemon: impl Iterator<Item = (String, String)>,
) -> Vec<(String, String)> {
    merge(
        node_id,
        job.chain(daemon).filter(|(name, _)| name != model::Container::REGISTRY_VARIABLE),
    )
}

fn merge(node_id: NodeId, all: impl Iterator<Item = (String, String)>) -> Vec<(String, String)> {
    let mut env: Vec<(String, String)> = Vec::new();
    for (name, value) in all.chain([(NODE_ID.to_owned(), node_id.to_string())]) {
        if ATTEMPT_VARIABLES.contains(&name.as_str()) {
            continue;
        }
        match env.iter_mut().find(|(taken, _)| *taken == name) {
            Some((_, earlier)) => *earlier = value,
            None => env.push((name, value)),
        }
    }
    env
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_variables_override_earlier_ones() {
        let user = User { home: "/h".into(), name: "ann".into(), ..User::own() };
        let own = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect()
        };
        let job = own(&[("HOME", "/mine"), ("X", "1"), ("WINDLASS_FENCE", "forged")]);
        let daemon = own(&[("WINDLASS_RUN", "7"), ("X", "2")]);
        let env =
            for_task(&user, NodeId::default(), "/srv/link", job.into_iter(), daemon.into_iter());
        let get = |name: &str| -> Vec<&str> {
            env.iter().filter(|(n, _)| n == name).map(|(_, v)| &**v).collect()
        };
        assert_eq!(get("HOME"), ["/mine"]);
        assert_eq!(get("X"), ["2"]);
        assert_eq!(get("USER"), ["ann"]);
        assert_eq!(get("PWD"), ["/srv/link"]);
        assert_eq!(get("WINDLASS_RUN"), ["7"]);
        assert_eq!(get("WINDLASS_FENCE"), Vec::<&str>::new());
    }
}

//! The environment of a task: every variable that it gets, and which one wins.
//!
//! Three processes each know a part, so they add their variables one after the other:
//!
//! | who | what | against the job's own |
//! | --- | --- | --- |
//! | the leader | [`TICK`] and its period; [`INHERITANCE`]; those of a [`gang`] | those of a gang lose |
//! | the worker part | [`of_run`], [`gpus`]; [`to_call_node`] | the last ones lose |
//! | the supervisor, or a driver | [`defaults`]; [`NODE_ID`], [`OF_ATTEMPT`] and its files | defaults lose |
//! | the process of a job of `sbatch` | those of [`slurm`] | win |
//!
//! Nothing is inherited, and only batch jobs have `TMPDIR`. This crate takes plain values, so that the reactors need not know
//! the programs that read its variables. It must never read an environment itself.

pub mod gang;
pub mod gpus;
pub mod slurm;

/// A name and its value.
pub type Variable = (String, String);

/// The `PATH` of a task, unless its job sets one.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The name of its job.
pub const JOB: &str = "WINDLASS_JOB";
/// The number of its run.
pub const RUN: &str = "WINDLASS_RUN";
/// The name of its task.
pub const TASK: &str = "WINDLASS_TASK";
/// The name of its node.
pub const NODE_NAME: &str = "WINDLASS_NODE_NAME";
/// The node's UUID, which identifies its processes where there are no cgroups.
pub const NODE_ID: &str = "WINDLASS_NODE_ID";
/// The element's UUID.
pub const ELEMENT: &str = "WINDLASS_ELEMENT";
/// The element's index.
pub const INDEX: &str = "WINDLASS_INDEX";
/// The attempt's number.
pub const ATTEMPT: &str = "WINDLASS_ATTEMPT";
/// The attempt's fencing token.
pub const FENCE: &str = "WINDLASS_FENCE";
/// The element's item, if its array has a list of items; any bytes but NUL.
pub const ITEM: &str = "WINDLASS_ITEM";
/// The tick of the schedule that has started its run.
pub const TICK: &str = "WINDLASS_TICK";
/// The first instant of the time that its tick covers.
pub const PERIOD_START: &str = "WINDLASS_PERIOD_START";
/// The first instant after that time.
pub const PERIOD_END: &str = "WINDLASS_PERIOD_END";
/// What its children inherit, for `run --file`.
pub const INHERITANCE: &str = "WINDLASS_INHERITANCE";
/// The incarnation, if its run is from an earlier one and has named files. The command does not see it.
pub const RESTORED_IN: &str = "WINDLASS_RESTORED_IN";
/// The file for its result.
pub const RESULT: &str = "WINDLASS_RESULT";
/// The file for its list of items.
pub const ITEMS: &str = "WINDLASS_ITEMS";
/// The directory of the attempt, if its job has files or artifacts.
pub const WORKDIR: &str = "WINDLASS_WORKDIR";
/// Its port, if its task asks for one.
pub const PORT: &str = "WINDLASS_PORT";
/// The address of its node, if it may call that.
pub const NODE: &str = "WINDLASS_NODE";
/// The certificate that it trusts for that.
pub const NODE_CERT: &str = "WINDLASS_NODE_CERT";
/// Its token for that.
pub const TOKEN: &str = "WINDLASS_TOKEN";

/// The variables that differ between attempts. No job can set them.
pub const OF_ATTEMPT: [&str; 5] = [ELEMENT, INDEX, ATTEMPT, FENCE, ITEM];

/// What a task has outside of a container, unless its job sets it. `cwd` is as the job names it.
pub fn defaults(user: &str, home: &str, shell: &str, cwd: &str) -> Vec<Variable> {
    owned([
        ("PATH", PATH),
        ("HOME", home),
        ("USER", user),
        ("LOGNAME", user),
        ("SHELL", shell),
        ("LANG", "C.UTF-8"),
        ("PWD", if cwd.is_empty() { "/" } else { cwd }),
    ])
}

/// What tells a task what it is, and where.
pub fn of_run(job: &str, run: u64, task: &str, node_name: &str) -> Vec<Variable> {
    owned([(JOB, job), (RUN, &run.to_string()), (TASK, task), (NODE_NAME, node_name)])
}

/// What lets a task find `windlass`, which is in `directory`, and call its node.
pub fn to_call_node(
    url: &str,
    certificate: Option<&str>,
    directory: Option<&str>,
) -> Vec<Variable> {
    let path = directory.filter(|it| !it.contains(':')).map(|it| format!("{PATH}:{it}"));
    let all = [(NODE, Some(url)), (NODE_CERT, certificate), ("PATH", path.as_deref())];
    owned(all.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

/// The variables that all attempts of a task share. Each name occurs once, with the last of its values.
pub fn merge(all: impl Iterator<Item = Variable>, node_id: String) -> Vec<Variable> {
    let mut env: Vec<Variable> = Vec::new();
    for (name, value) in all.chain([(NODE_ID.to_owned(), node_id)]) {
        if OF_ATTEMPT.contains(&name.as_str()) {
            continue;
        }
        match env.iter_mut().find(|(taken, _)| *taken == name) {
            Some((_, earlier)) => *earlier = value,
            None => env.push((name, value)),
        }
    }
    env
}

fn owned<'a>(all: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<Variable> {
    all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_variables_override_earlier_ones() {
        let job = owned([("HOME", "/mine"), ("X", "1"), (FENCE, "forged"), (NODE_ID, "forged")]);
        let daemon = owned([(RUN, "7"), ("X", "2")]);
        let all =
            defaults("ann", "/h", "/bin/sh", "/srv/link").into_iter().chain(job).chain(daemon);
        let env = merge(all, "id".to_owned());
        let get = |name: &str| -> Vec<&str> {
            env.iter().filter(|(n, _)| n == name).map(|(_, v)| &**v).collect()
        };
        assert_eq!(get("HOME"), ["/mine"]);
        assert_eq!(get("X"), ["2"]);
        assert_eq!(get("USER"), ["ann"]);
        assert_eq!(get("PWD"), ["/srv/link"]);
        assert_eq!(get("WINDLASS_RUN"), ["7"]);
        assert_eq!(get("WINDLASS_NODE_ID"), ["id"]);
        assert_eq!(get("WINDLASS_FENCE"), Vec::<&str>::new());
    }
}

//! The file in which the `mpirun` of Open MPI 5 finds the members of a gang.

use proto::job::{Task, Variable};
use task_variables::gang::{HOSTFILE, MEMBERS, hostfile};

use super::result_dirs::ResultDirs;

/// Names it in the variables of a member, unless the job has its own.
pub(super) fn add(task: &mut Task, dirs: &ResultDirs, is_of_other_user: bool) {
    let value = |name| task.env.iter().find(|set| set.name == name).map(|set| &set.value);
    let (Some(members), None, Some(_), None) =
        (value(MEMBERS), value(HOSTFILE), &task.gang, &task.container)
    else {
        return;
    };
    // Without the file `mpirun` fails, where without the variable it would quietly use one member.
    let path = dirs.share(&hostfile(members), is_of_other_user).unwrap_or_else(|error| {
        super::log::line(format_args!("cannot write a hostfile: {error}"));
        "/windlass-could-not-write-the-hostfile".into()
    });
    task.env.push(Variable { name: HOSTFILE.to_owned(), value: path.display().to_string() });
}

//! The flags of `srun`.

use std::ffi::OsString;

use crate::job::JobFlags;

/// The flags of a job that a step can have too.
pub(super) const OF_STEPS: [&str; 15] = [
    "ntasks",
    "nodes",
    "cpus_per_task",
    "nodelist",
    "ntasks_per_node",
    "gpus",
    "gres",
    "output",
    "error",
    "open_mode",
    "export",
    "chdir",
    "exclusive",
    "cpu_bind",
    "job_name",
];

#[derive(clap::Args, Debug)]
pub(super) struct Flags {
    /// Begin each line with the rank of its task
    #[arg(short, long)]
    pub(super) label: bool,
    /// Who gets standard input: `all` tasks (default), or `none`
    #[arg(short, long, value_name = "WHO", value_parser = ["all", "none"])]
    pub(super) input: Option<String>,
    /// Kill all tasks as soon as one fails
    #[arg(short = 'K', long, num_args = 0..=1, require_equals = true, default_missing_value = "1", value_name = "0|1", value_parser = ["0", "1"])]
    pub(super) kill_on_bad_exit: Option<String>,
    /// Share CPUs with other steps instead of waiting for them
    #[arg(long)]
    pub(super) overlap: bool,
    /// Only `none`; start programs for MPI with `mpirun`
    #[arg(long, value_name = "TYPE", value_parser = mpi)]
    mpi: Option<String>,
    /// Accepted: output is never held back, except to keep lines apart
    #[arg(short, long)]
    unbuffered: bool,
    /// Accepted: a step takes only the CPUs of its tasks
    #[arg(long)]
    exact: bool,
    /// Accepted, for `mpirun`
    #[arg(long)]
    external_launcher: bool,
    #[command(flatten)]
    pub(super) job: JobFlags,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    pub(super) command: Vec<OsString>,
}

fn mpi(text: &str) -> Result<String, String> {
    match text {
        "none" => Ok(text.to_owned()),
        _ => {
            Err("Windlass has no PMI; start the program with `mpirun` inside of `sbatch`"
                .to_owned())
        }
    }
}

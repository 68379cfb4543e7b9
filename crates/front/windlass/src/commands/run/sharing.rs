//! Flags of `run` for gangs, and for tasks that give way to others.

use model::{Gang, TaskSpec};

#[derive(clap::Args, Debug)]
pub(super) struct SharingArgs {
    /// Run on N nodes at once: all members start together, or none
    ///
    /// Each has the CPUs and the memory that are asked for, and WINDLASS_GANG_RANK, WINDLASS_GANG_SIZE and
    /// WINDLASS_GANG_HOSTS. If one fails, all are stopped. See `windlass help gangs`.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(Gang::SIZE_MAX)))]
    #[arg(conflicts_with_all = ["array", "matrix", "list", "parallel"], hide_short_help = true)]
    gang: Option<u32>,
    /// Let several members of the gang be on one node
    #[arg(long, requires = "gang", hide_short_help = true)]
    share_nodes: bool,
    /// Run the command only in the first member, as `mpirun` needs it
    ///
    /// The other members keep their resources reserved for the processes that the command starts on them.
    #[arg(long, requires = "gang", hide_short_help = true)]
    first_only: bool,
    /// Allow preemption by higher-priority tasks
    ///
    /// A preempted task is requeued, which does not count as a retry.
    #[arg(long, hide_short_help = true)]
    preemptible: bool,
}

impl SharingArgs {
    pub(super) fn fill(&self, task: &mut TaskSpec) {
        let SharingArgs { gang, share_nodes, first_only, preemptible } = *self;
        task.gang = gang.map(|size| Gang { size, share_nodes, first_only });
        task.preemptible = preemptible;
        task.fill_gang();
    }
}

//! Flags of `run` for a command that runs on each node, or until it succeeds.

use model::{EachNode, TaskSpec, text};

#[derive(clap::Args, Debug)]
pub(super) struct RepeatArgs {
    /// Run once on each node
    ///
    /// `--constraint` and `--on` choose the nodes, `--parallel` limits how many run at once, and `--max-failed` skips
    /// the remaining nodes after too many failures. See `windlass help servers`.
    #[arg(long, conflicts_with_all = ["array", "matrix", "list", "gang"])]
    each_node: bool,
    /// Wait this long for an absent node (default: 5m)
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms, requires = "each_node", hide_short_help = true)]
    absent_wait: Option<u64>,
    /// Skip a node after `--absent-wait`, instead of failing the run
    #[arg(long, requires = "each_node", hide_short_help = true)]
    allow_absent: bool,
    /// Declare that the command reboots its node
    ///
    /// An element succeeds when its node is back from a new boot and healthy, within `--timeout`. Until then it counts
    /// toward `--parallel`, and the node gets no other work.
    #[arg(long, requires = "each_node", hide_short_help = true)]
    reboots: bool,
    /// Repeat the command after TIME until it succeeds
    ///
    /// `--total-timeout` limits the total time. The task reserves no resources between attempts, and unsuccessful
    /// attempts do not count as failures.
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms, hide_short_help = true)]
    poll: Option<u64>,
}

impl RepeatArgs {
    pub(super) fn fill(&self, task: &mut TaskSpec, repeat_lost: bool) {
        let usual = EachNode::default();
        task.each_node = self.each_node.then(|| {
            Box::new(EachNode {
                wait_ms: self.absent_wait.unwrap_or(usual.wait_ms),
                allow_absent: self.allow_absent,
                repeat_lost,
                reboots: self.reboots,
                ..usual
            })
        });
        task.poll_ms = self.poll.map_or(0, |ms| ms.max(1));
    }
}

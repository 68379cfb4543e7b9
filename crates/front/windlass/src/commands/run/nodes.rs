//! Flags of `run` that select nodes.

use model::job::Aim;
use model::{Constraint, NodeSelection};

use crate::failure::Failure;
use crate::global_flags::is_on_line;

#[derive(clap::Args, Debug)]
pub(super) struct NodeArgs {
    /// Choose nodes by label: `gpu=a100`, `!gpu`
    ///
    /// Conditions are `gpu=a100`, `gpu!=a100`, `gpu` for any value, and `!gpu` for nodes without this label. If there are
    /// several, a node has to meet all of them. `windlass node status NAME` shows the labels of a node.
    #[arg(long = "constraint", value_name = "KEY[=VALUE]", value_parser = Constraint::parse)]
    constraints: Vec<Constraint>,
    /// Prefer nodes whose labels match, with conditions as above
    ///
    /// If there are several, nodes that meet all of them are preferred. If these lack free resources, other nodes are
    /// used.
    #[arg(long, value_name = "KEY[=VALUE]", value_parser = Constraint::parse)]
    #[arg(hide_short_help = true)]
    prefer: Vec<Constraint>,
    /// Run only on the node NODE (repeat to allow several)
    ///
    /// This also aims a registered job, at nodes that it allows. If the job has tasks that run on each node, only those are
    /// aimed.
    #[arg(long, value_name = "NODE", hide_short_help = true)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    on: Vec<String>,
    /// Run there even if the node is drained
    ///
    /// It needs `--on` or a task on each node, and the role operator. The deadline of the drain does not stop the task.
    #[arg(long, hide_short_help = true)]
    allow_drained: bool,
}

impl NodeArgs {
    pub(super) fn selection(&self) -> NodeSelection {
        NodeSelection {
            constraints: self.constraints.clone(),
            prefer: self.prefer.clone(),
            names: self.on.clone(),
            allow_drained: self.allow_drained,
        }
    }

    /// Where a registered job or the job of a file is aimed. Settings are for commands, and aim neither.
    pub(super) fn aim(&self) -> Result<Aim, Failure> {
        let is_aimed = is_on_line("--on");
        // A variable may be meant for just this call, which must then not run on all nodes.
        if !is_aimed && std::env::var_os("WINDLASS_RUN_ON").is_some_and(|value| !value.is_empty()) {
            return Err(Failure::usage(
                "`WINDLASS_RUN_ON` is for commands, and does not aim a job",
            )
            .hint("give `--on NODE`, or unset the variable to run the job where it says"));
        }
        Ok(Aim {
            nodes: if is_aimed { self.on.clone() } else { Vec::new() },
            allow_drained: self.allow_drained && is_on_line("--allow-drained"),
        })
    }
}

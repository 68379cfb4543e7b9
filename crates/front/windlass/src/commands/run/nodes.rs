//! Flags of `run` that select nodes.

use model::job::Aim;
use model::{Constraint, NodeSelection};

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
    pub(super) fn aim(&self) -> Aim {
        Aim {
            nodes: if is_on_line("--on") { self.on.clone() } else { Vec::new() },
            allow_drained: self.allow_drained && is_on_line("--allow-drained"),
        }
    }
}

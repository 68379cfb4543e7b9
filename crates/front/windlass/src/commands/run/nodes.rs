//! Flags of `run` that select nodes.

use model::{Constraint, NodeSelection};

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
    #[arg(long, value_name = "NODE", hide_short_help = true)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    on: Vec<String>,
}

impl NodeArgs {
    pub(super) fn selection(&self) -> NodeSelection {
        NodeSelection {
            constraints: self.constraints.clone(),
            prefer: self.prefer.clone(),
            names: self.on.clone(),
        }
    }
}

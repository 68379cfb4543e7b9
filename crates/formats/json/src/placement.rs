//! The placement policy of a task.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a node is chosen for each element, and what happens if none has enough free resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Placement {
    /// The policy for choosing among the nodes with enough free resources.
    pub policy: Policy,
    /// The share of each resource that must stay free on the node, in percent; only for `spread`.
    #[schema(maximum = 99)]
    pub headroom_percent: u32,
    /// What happens to an element if no node has enough free resources when it is first considered.
    pub when_full: WhenFull,
    /// Whether a node's free resources are calculated from reserved or measured usage; only for `spread`. Responses
    /// leave it out if it is `reserved`.
    #[schema(default = "reserved")]
    #[serde(skip_serializing_if = "By::is_reserved")]
    pub by: By,
    /// Whether the headroom and `by: measured` apply to the node's disk too. Responses leave it out
    /// if it is false.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub count_disk: bool,
}

/// A policy for choosing among the nodes with enough free resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Policy {
    /// A node that has requested work; the one with the most free resources first.
    #[default]
    Pull,
    /// The node with the most free resources.
    Spread,
    /// The node with the least free resources that are still sufficient.
    Pack,
    /// Each node in turn.
    RoundRobin,
    /// A random node.
    Random,
}

/// What happens to an element if no node has enough free resources when it is first considered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum WhenFull {
    /// It waits.
    #[default]
    Wait,
    /// It ends as `dead`.
    Fail,
}

/// What tells how much room a node has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum By {
    /// What its tasks have reserved.
    #[default]
    Reserved,
    /// Also what its machine is measured to be busy with.
    Measured,
}

impl By {
    fn is_reserved(&self) -> bool {
        *self == By::Reserved
    }
}

impl From<model::Placement> for Placement {
    fn from(placement: model::Placement) -> Placement {
        let model::Placement { policy, headroom_percent, when_full, by, count_disk } = placement;
        Placement {
            policy: match policy {
                model::Policy::Pull => Policy::Pull,
                model::Policy::Spread => Policy::Spread,
                model::Policy::Pack => Policy::Pack,
                model::Policy::RoundRobin => Policy::RoundRobin,
                model::Policy::Random => Policy::Random,
            },
            headroom_percent,
            when_full: match when_full {
                model::WhenFull::Wait => WhenFull::Wait,
                model::WhenFull::Fail => WhenFull::Fail,
            },
            by: if by == model::By::Measured { By::Measured } else { By::Reserved },
            count_disk,
        }
    }
}

impl From<Placement> for model::Placement {
    fn from(placement: Placement) -> model::Placement {
        let Placement { policy, headroom_percent, when_full, by, count_disk } = placement;
        model::Placement {
            policy: match policy {
                Policy::Pull => model::Policy::Pull,
                Policy::Spread => model::Policy::Spread,
                Policy::Pack => model::Policy::Pack,
                Policy::RoundRobin => model::Policy::RoundRobin,
                Policy::Random => model::Policy::Random,
            },
            headroom_percent,
            when_full: match when_full {
                WhenFull::Wait => model::WhenFull::Wait,
                WhenFull::Fail => model::WhenFull::Fail,
            },
            by: if by == By::Measured { model::By::Measured } else { model::By::Reserved },
            count_disk,
        }
    }
}

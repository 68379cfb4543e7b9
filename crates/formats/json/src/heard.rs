//! What gossip says about a member.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::limits::Load;

/// What the responding node has heard of a member by gossip. It has no effect on leases.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Heard {
    /// Whether it was heard from lately.
    pub alive: bool,
    /// How old the latest news from it is, in milliseconds; `null` if there is none.
    pub age_ms: Option<u64>,
    /// The names of the members that were in contact with it at that time; at most 8.
    pub reached_by: Vec<String>,
    /// How busy its machine was; `null` if that is not known.
    pub load: Option<Load>,
    /// A description for a node that the leader has no contact with.
    pub text: String,
}

impl From<&api::Heard> for Heard {
    fn from(heard: &api::Heard) -> Heard {
        let api::Heard { alive, age_ms, reached_by, load, text } = heard.clone();
        Heard { alive, age_ms, reached_by, load: load.map(Load::from), text }
    }
}

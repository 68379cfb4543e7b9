//! The comparison of the states of the control nodes.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::text;

/// The hashes of the states of all control nodes at one index.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Verified {
    /// The journal entry after which the states were compared.
    pub index: u64,
    /// The control nodes, by name.
    pub nodes: Vec<VerifiedNode>,
}

/// How the state of a control node compares with the others.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct VerifiedNode {
    /// Its name.
    pub name: String,
    /// `agrees`, `differs`, `not_compared` if no other node has its version, or `no_answer`.
    pub result: String,
    /// The SHA-256 of its state, in hexadecimal digits.
    pub hash: Option<String>,
    /// The version that has made the hash.
    pub version: Option<String>,
    /// Why it has given none.
    pub problem: Option<String>,
}

impl From<&api::VerifyClusterResponse> for Verified {
    fn from(answer: &api::VerifyClusterResponse) -> Verified {
        let node = |node: &api::VerifiedNode| VerifiedNode {
            name: node.name.clone(),
            result: node.result.clone(),
            hash: text(&node.hash),
            version: text(&node.version),
            problem: text(&node.problem),
        };
        Verified { index: answer.index, nodes: answer.nodes.iter().map(node).collect() }
    }
}

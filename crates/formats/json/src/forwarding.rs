//! How far a node has forwarded its output.

use serde::Serialize;
use utoipa::ToSchema;

use crate::format::text;

/// A place to which a node forwards the output of its tasks.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Forwarding {
    /// Its URL, without options.
    #[schema(example = "s3://logs/windlass")]
    pub url: String,
    /// About how many bytes of the node's files have yet to be sent; 0 if it has everything.
    pub behind_bytes: u64,
    /// Why nothing can be sent at the moment; `null` if all is well.
    pub failure: Option<String>,
    /// How many gaps were marked in what it has received.
    pub gaps: u64,
}

impl From<&proto::job::Forwarding> for Forwarding {
    fn from(forwarding: &proto::job::Forwarding) -> Forwarding {
        let proto::job::Forwarding { url, behind_bytes, failure, gaps } = forwarding;
        Forwarding {
            url: url.clone(),
            behind_bytes: *behind_bytes,
            failure: text(failure),
            gaps: *gaps,
        }
    }
}

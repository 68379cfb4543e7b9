//! `CreateCluster`: the first command of a cluster, which gives it its id.

use model::{ClusterId, level};
use proto::record::CreateCluster;

use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::state::{Cluster, State};

pub(crate) fn apply(
    state: &mut State,
    context: &Context,
    create_cluster: &CreateCluster,
) -> Result<Answer, Refusal> {
    if state.cluster.is_some() {
        return Err(Refusal::AlreadyFounded);
    }
    let id = ClusterId::from_bytes(&create_cluster.cluster_id)
        .ok_or(proto::InvalidField("cluster_id"))?;
    let incarnation = u16::try_from(create_cluster.incarnation)
        .map_err(|_| proto::InvalidField("incarnation"))?;
    state.cluster = Some(Cluster { id, incarnation });
    state.sharing.settings.fair_share = context.level >= level::SHARING;
    Ok(Answer::Founded)
}

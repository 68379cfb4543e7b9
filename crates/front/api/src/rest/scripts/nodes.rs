//! The nodes that have room for a job.

use axum::Json;
use axum::extract::State;
use model::{Constraint, NodeState, Resources, text};
use node_services::View;
use proto::api::NodeStatus;
use serde::{Deserialize, Serialize};

use super::super::request::Params;
use super::super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Filter {
    name: Option<String>,
    label: Vec<String>,
    cpus: Option<String>,
    memory: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Available {
    nodes: Vec<Node>,
}

#[derive(Serialize)]
struct Node {
    name: String,
    addresses: Vec<String>,
    uri: Option<String>,
}

pub(super) async fn available(
    State(rest): State<Rest>,
    caller: Caller,
    Params(filter): Params<Filter>,
) -> Result<Json<Available>, Problem> {
    let all = rest.service.all_nodes(&caller).await?;

    let invalid = |name: &'static str| {
        move |error: text::InvalidAmount| Problem::parameter(name, error.to_string())
    };
    let wants = Resources {
        cpu_milli: text::parse_cpus(filter.cpus.as_deref().unwrap_or("1"))
            .map_err(invalid("cpus"))?,
        memory_bytes: text::parse_size(filter.memory.as_deref().unwrap_or("0"))
            .map_err(invalid("memory"))?,
    };
    let constraints =
        filter.label.iter().map(|text| Constraint::parse(text)).collect::<Result<Vec<_>, _>>();
    let constraints = constraints.map_err(invalid("label"))?;

    let is_wanted = |node: &NodeStatus| {
        let capacity = Resources::from(node.capacity.clone().unwrap_or_default());
        let reserved = Resources::from(node.reserved.clone().unwrap_or_default());
        let labels = node.labels.clone().into_iter().collect();
        node.state == NodeState::Ready
            && node.epoch > 0
            && capacity.has_room(reserved, wants)
            && filter.name.as_ref().is_none_or(|name| *name == node.name)
            && constraints.iter().all(|constraint| constraint.is_met(&labels))
    };
    let view = rest.service.handle.state().applied_view();
    let nodes = all.into_iter().filter(is_wanted).map(|node| describe(&view, node)).collect();
    Ok(Json(Available { nodes }))
}

fn describe(view: &View, node: NodeStatus) -> Node {
    let member = view.state.members().get(node.node_id());
    let api = member.map(|member| &member.api_address).filter(|address| !address.is_empty());
    let uri = node
        .processor
        .filter(|processor| processor.ecs.is_none())
        .map(|processor| processor.url)
        .or(api.map(|api| format!("https://{api}/processor")));

    let of_uri =
        uri.as_ref().and_then(|uri| Some(uri.parse::<http::Uri>().ok()?.authority()?.to_string()));
    let peer = member.map(|member| member.address.clone()).filter(|address| !address.is_empty());
    Node { name: node.name, addresses: of_uri.into_iter().chain(peer).collect(), uri }
}

//! The calls about the cluster itself: its members, and letting nodes join.

use std::time::Duration;

use model::{FindingKind, MemberState, Observer, Role, Roles, Sight};
use node_services::query::jobs::sight_of_job;
use node_services::{
    AuthorityCertificate, ClusterStatus, MemberStatus, NewJoinToken, Refused, View,
};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn verify_cluster(
        &self,
        caller: &Caller,
    ) -> Result<proto::api::VerifyClusterResponse, Refused> {
        caller.require_role(Role::Operator, "verify the cluster")?;
        self.handle.verifier().verify().await
    }

    pub(crate) async fn diagnose(
        &self,
        caller: &Caller,
        request: DiagnoseRequest,
    ) -> Result<Diagnosis, Refused> {
        caller.require_role(Role::Viewer, "examine the cluster")?;
        let mut diagnosis = self.handle.doctor().diagnose().await;
        // Only an admin may list tokens.
        if caller.role < Role::Admin {
            diagnosis.findings.retain(|found| found.kind != FindingKind::TokenExceedsRole);
        }
        if !request.details {
            diagnosis.remove_details();
        }

        let view = self.handle.state().applied_view();
        let observer = caller.observer();
        for found in &mut diagnosis.findings {
            if is_about_hidden_job(&view, &observer, found) {
                found.detail = None;
            }
        }
        Ok(diagnosis)
    }

    pub(crate) async fn get_cluster(&self, caller: &Caller) -> Result<GetClusterResponse, Refused> {
        caller.require_role(Role::Viewer, "look at the cluster")?;
        let status = self.handle.cluster().status().await?;
        let heard = self.handle.hearsay().members();
        let member = |member: &MemberStatus| ClusterMember {
            heard: heard.get(&member.node).map(Into::into),
            ..member_to_message(&status, member)
        };
        Ok(GetClusterResponse {
            cluster: status.cluster.to_string(),
            incarnation: status.incarnation.into(),
            rehearsal: status.is_rehearsal,
            leader: status.leader.map(|leader| leader.to_string()).unwrap_or_default(),
            term: status.term,
            on_leader_failure: status.hook_failure.clone(),
            time_fault: status.time_fault.map(|fault| fault.to_string()).unwrap_or_default(),
            applied: status.applied,
            changing: status.changing,
            survives: status.survives(),
            members: status.members.iter().map(member).collect(),
            missing: status.missing.clone(),
            etcd: status.store.clone().map(etcd_to_message),
        })
    }

    pub(crate) async fn reset_time(
        &self,
        caller: &Caller,
        request: ResetTimeRequest,
    ) -> Result<ResetTimeResponse, Refused> {
        caller.require_role(Role::Admin, "reset the cluster's time")?;
        let cause = caller.cause(&request.actor, request.reason)?;
        let shifted_ms = self.handle_for(caller).cluster_time().reset(cause).await?;
        Ok(ResetTimeResponse { shifted_ms })
    }

    pub(crate) async fn get_outlast(&self, caller: &Caller) -> Result<Outlast, Refused> {
        caller.require_role(Role::Viewer, "look at the cluster")?;
        self.handle.outages().outlast().await
    }

    pub(crate) async fn set_outlast(
        &self,
        caller: &Caller,
        request: SetOutlastRequest,
    ) -> Result<Outlast, Refused> {
        caller.require_role(Role::Admin, "set how long attempts outlast an outage")?;
        let cause = caller.cause(&request.actor, request.reason)?;
        self.handle_for(caller).outages().set_max(request.max_ms, cause).await
    }

    pub(crate) async fn confirm_off(
        &self,
        caller: &Caller,
        request: ConfirmOffRequest,
    ) -> Result<ConfirmOffResponse, Refused> {
        caller.require_role(Role::Operator, "confirm that machines are off")?;
        let ConfirmOffRequest { node, old_machines, reason, actor } = request;
        let cause = caller.cause(&actor, reason)?;
        let handle = self.handle_for(caller);
        let attempts = match (node.is_empty(), old_machines) {
            (false, false) => handle.outages().confirm_node_off(&node, cause).await?,
            (true, true) => handle.outages().confirm_old_machines_off(cause).await?,
            _ => return Err(invalid("give either `node` or `old_machines`".to_owned())),
        };
        Ok(ConfirmOffResponse { attempts })
    }

    pub(crate) async fn get_authority(
        &self,
        caller: &Caller,
    ) -> Result<GetAuthorityResponse, Refused> {
        caller.require_role(Role::Viewer, "see the cluster's authority")?;
        let AuthorityCertificate { certificate, sha256 } =
            self.handle.cluster().authority_certificate();
        Ok(GetAuthorityResponse { certificate, sha256 })
    }

    pub(crate) async fn create_join_token(
        &self,
        caller: &Caller,
        request: CreateJoinTokenRequest,
    ) -> Result<CreateJoinTokenResponse, Refused> {
        caller.require_role(Role::Admin, "let nodes into the cluster")?;
        let CreateJoinTokenRequest { roles, lasts_ms, uses_max, reason, actor } = request;
        let roles = match roles.as_str() {
            "" => Roles::BOTH,
            text => text.parse().map_err(|()| {
                invalid("roles: it is one of `control,worker`, `control`, `worker`".to_owned())
            })?,
        };
        let life = match lasts_ms {
            0 => node_services::JOIN_TOKEN_LIFE,
            ms => Duration::from_millis(ms),
        };
        let cause = caller.cause(&actor, reason)?;
        let new = NewJoinToken { roles, life, uses_max: uses_max.max(1) };
        let (token, address) = self.handle_for(caller).joins().create_token(new, cause).await?;
        Ok(CreateJoinTokenResponse {
            text: token.text(),
            address,
            roles: roles.to_string(),
            uses_max: new.uses_max,
            expires_ms: token.expires_s * 1000,
        })
    }
}

fn etcd_to_message(store: node_services::StoreStatus) -> proto::api::EtcdStatus {
    let endpoints = store.endpoints.into_iter().map(|endpoint| proto::api::EtcdEndpoint {
        address: endpoint.address,
        error: endpoint.error.unwrap_or_default(),
        version: endpoint.version,
        leads: endpoint.leads,
        learner: endpoint.is_learner,
        size_bytes: endpoint.size_bytes,
    });
    proto::api::EtcdStatus {
        address: store.address,
        outage: store.outage.unwrap_or_default(),
        warnings: store.warnings,
        endpoints: endpoints.collect(),
    }
}

fn member_to_message(status: &ClusterStatus, member: &MemberStatus) -> ClusterMember {
    let state = match member.silent_ms {
        _ if status.leader == Some(member.node) => MemberState::Leads.name(),
        _ if member.lost => MemberState::Lost.name(),
        _ if member.is_silent() => MemberState::Silent.name(),
        Some(_) => MemberState::Follows.name(),
        None => "",
    };
    ClusterMember {
        id: member.node.to_string(),
        name: member.name.clone(),
        roles: member.roles.to_string(),
        vote: member.vote.name().to_owned(),
        state: state.to_owned(),
        behind: member.behind,
        address: member.address.clone(),
        api_address: member.api_address.clone(),
        joined_ms: member.joined_ms,
        clock_ahead_ms: member.clock_ahead_ms,
        drained: member.drained,
        heard: None,
    }
}

/// Whether the detail of a finding may quote a command or a variable that is kept from the observer.
fn is_about_hidden_job(view: &View, observer: &Observer, found: &Finding) -> bool {
    use FindingKind::{NodeAvoided, SecretsUnreadable, WatchFailing, WebhookRefusing};

    // Their details name the secrets, the directories or the input of anybody's jobs.
    let about_any_job = [SecretsUnreadable, NodeAvoided, WebhookRefusing, WatchFailing];
    if about_any_job.into_iter().any(|kind| found.kind == kind) {
        return observer.narrowing.hides_any();
    }
    let Some(schedule) = &found.schedule else { return false };
    let job = schedule.split_once(':').map_or(schedule.as_str(), |(job, _)| job);
    let quotes_job =
        found.kind == FindingKind::ScheduleFailing || found.kind == FindingKind::ScheduleStopped;
    quotes_job && sight_of_job(view, observer, job) < Sight::Details
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directories_and_input_of_others_are_kept_from_those_who_see_only_their_own_details() {
        use FindingKind::{NodeAvoided, WatchFailing, WebhookRefusing};
        for kind in [NodeAvoided, WebhookRefusing, WatchFailing] {
            let found = Finding::new(kind, "something fails");
            let mut observer = Observer::default();
            assert!(!is_about_hidden_job(&View::default(), &observer, &found));
            observer.narrowing.is_own_details = true;
            assert!(is_about_hidden_job(&View::default(), &observer, &found), "{kind}");
        }
    }
}

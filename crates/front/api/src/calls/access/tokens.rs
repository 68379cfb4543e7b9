//! The calls about tokens. They require the role admin.

use model::Role;
use node_services::{NewToken, Refused};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

/// The warning for tokens that allow running jobs as root.
const ROOT_WARNING: &str =
    "whoever has this token can do everything on the nodes: jobs run as root with it";

impl Service {
    pub(crate) async fn create_token(
        &self,
        caller: &Caller,
        request: CreateTokenRequest,
    ) -> Result<CreateTokenResponse, Refused> {
        caller.require_role(Role::Admin, "make a token")?;
        let CreateTokenRequest { name, role, owner, run_as, lasts_ms, reason, actor, allow_exec } =
            request;
        let nobody = || invalid(format!("role: `{role}` is none of {}", roles()));
        let role = role.parse().map_err(|()| nobody())?;
        let cause = caller.cause(&actor, reason)?;
        // Callers cannot grant rights that they do not have.
        if caller.token.is_some() && (run_as.iter().any(|user| !caller.run_as.contains(user))) {
            let may = "the users that your own token lists";
            return Err(Refused::Forbidden(format!("run_as: a token may list no more than {may}")));
        }
        if allow_exec && !caller.allow_exec {
            return Err(Refused::Forbidden(
                "allow_exec: your own token does not have that right".to_owned(),
            ));
        }
        let new = NewToken { name, role, owner, run_as, allow_exec, lasts_ms };
        let (text, token) = self.handle_for(caller).tokens().create(new, cause).await?;
        let warning = if runs_as_root(role, &token.run_as) { ROOT_WARNING } else { "" }.to_owned();
        Ok(CreateTokenResponse { text, token: Some(token), warning })
    }

    pub(crate) async fn list_tokens(&self, caller: &Caller) -> Result<ListTokensResponse, Refused> {
        caller.require_role(Role::Admin, "list tokens")?;
        let tokens = self.handle.tokens().list().await?;
        Ok(ListTokensResponse { tokens })
    }

    pub(crate) async fn revoke_token(
        &self,
        caller: &Caller,
        request: RevokeTokenRequest,
    ) -> Result<RevokeTokenResponse, Refused> {
        caller.require_role(Role::Admin, "revoke a token")?;
        let RevokeTokenRequest { token, reason, actor } = request;
        let cause = caller.cause(&actor, reason)?;
        let token = self.handle_for(caller).tokens().revoke(&token, cause).await?;
        Ok(RevokeTokenResponse { token: Some(token) })
    }
}

fn roles() -> String {
    Role::ALL.map(Role::name).join(", ")
}

/// Whether jobs submitted with a token run as root, as far as this node knows. Without an explicit user, a job runs as
/// the node's own user.
fn runs_as_root(role: Role, run_as: &[String]) -> bool {
    let as_root = match run_as {
        [] => rustix::process::geteuid().is_root(),
        users => users.iter().any(|user| user == "root"),
    };
    role >= Role::Submitter && as_root
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_run_as_the_user_of_the_node_by_default() {
        let own = rustix::process::geteuid().is_root();
        let of = |role, run_as: &[&str]| {
            let run_as: Vec<_> = run_as.iter().map(|user| (*user).to_owned()).collect();
            runs_as_root(role, &run_as)
        };
        assert_eq!([Role::Submitter, Role::Admin].map(|role| of(role, &[])), [own, own]);
        assert!(!of(Role::Viewer, &[]) && !of(Role::Submitter, &["bob", "eve"]));
        assert!(of(Role::Submitter, &["bob", "root"]));
    }
}

//! The calls for named secrets.

use model::job::limits::NAME_BYTES_MAX;
use model::{Hinted, Missing, Role};
use node_services::Refused;
use proto::api::*;
use proto::record::NamedSecret;

use crate::auth::caller::{Caller, other_name};
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn set_secret(
        &self,
        caller: &Caller,
        request: SetSecretRequest,
    ) -> Result<SecretStatus, Refused> {
        let SetSecretRequest { name, value, owner: wanted, reason, actor, mask } = request;
        caller.require_role(Role::Submitter, "set a secret")?;
        let because = caller.cause(&actor, reason)?;
        if wanted.len() > NAME_BYTES_MAX || wanted.contains(char::is_control) {
            return Err(invalid("owner: must be at most 200 bytes without control characters"));
        }
        let own = caller.owner_acting_as(&because.actor.to_string());
        let owner = match self.secret(&name).await? {
            Some(secret) => {
                caller.require_own_secret(&name, &secret.owner)?;
                // An operator may not know that the name is taken, and its owner could read the value.
                if wanted.is_empty() && secret.owner != own {
                    return Err(name_taken(&name, &secret.owner, &own));
                }
                secret.owner
            }
            None if wanted.is_empty() => own,
            None => wanted.clone(),
        };
        caller.require_owner(&owner, "set another user's secret")?;
        if !wanted.is_empty() && wanted != owner {
            let why =
                Hinted::new(format!("the secret `{name}` belongs to `{owner}`"), "remove it first");
            return Err(Refused::conflict(why));
        }
        let warning = self.handle.named_secrets().warning(&name, &value).await?.unwrap_or_default();
        self.handle_for(caller).named_secrets().set(&name, &owner, &value, mask, because).await?;
        let set = self.secret(&name).await?;
        let set = set.unwrap_or(SecretStatus { name, owner, ..SecretStatus::default() });
        Ok(SecretStatus { warning, ..set })
    }

    pub(crate) async fn list_secrets(
        &self,
        caller: &Caller,
    ) -> Result<ListSecretsResponse, Refused> {
        caller.require_role(Role::Viewer, "list secrets")?;
        let view = self.handle.state().view().await?;
        Ok(ListSecretsResponse { secrets: view.state.secrets().iter().map(status).collect() })
    }

    pub(crate) async fn remove_secret(
        &self,
        caller: &Caller,
        request: RemoveSecretRequest,
    ) -> Result<SecretStatus, Refused> {
        let RemoveSecretRequest { name, reason, actor } = request;
        caller.require_role(Role::Submitter, "remove a secret")?;
        let unknown = || Refused::no_such(Missing::Secret, &name);
        let secret = self.secret(&name).await?.ok_or_else(unknown)?;
        caller.require_owner(&secret.owner, "remove another user's secret")?;
        let because = caller.cause(&actor, reason)?;
        self.handle_for(caller).named_secrets().remove(&name, &secret.owner, because).await?;
        Ok(secret)
    }

    async fn secret(&self, name: &str) -> Result<Option<SecretStatus>, Refused> {
        Ok(self.handle.state().view().await?.state.secrets().get(name).map(status))
    }
}

fn name_taken(name: &str, owner: &str, own: &str) -> Refused {
    Refused::Conflict(Hinted::new(
        format!("the name `{name}` is taken by a secret of another user, `{owner}`"),
        format!(
            "give yours another name, such as `{}`; to change theirs, add `--owner {owner}`",
            other_name(name, own)
        ),
    ))
}

fn status(secret: &NamedSecret) -> SecretStatus {
    let NamedSecret { name, owner, set_ms, author, is_masked, .. } = secret;
    SecretStatus {
        name: name.clone(),
        owner: owner.clone(),
        set_ms: *set_ms,
        author: author.clone(),
        warning: String::new(),
        is_masked: *is_masked,
    }
}

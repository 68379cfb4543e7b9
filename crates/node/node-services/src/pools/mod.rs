//! Adds, lists and removes pools.

mod check;

use model::{Cause, Hinted, Missing, Refused, SecretRef};
use pool_provider::Provider;
use proto::api::PoolStatus;
use proto::job::{Pool, pool};
use proto::record::{RemovePool, SetPool, command::Kind};
use state_machine::State;

use node_base::secrets::Secrets;
use node_cluster::commit::Committer;
use node_cluster::read::StateReader;

/// Adds, lists and removes pools.
#[derive(Clone, Copy)]
pub struct Pools<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) secrets: &'a Secrets,
}

impl Pools<'_> {
    /// Adds a pool whose provider answers, or replaces its settings.
    pub async fn add(
        &self,
        pool: Pool,
        replace: bool,
        because: Cause,
    ) -> Result<PoolStatus, Refused> {
        let mut pool = check::complete(pool).map_err(Refused::invalid)?;
        let view = self.state.view().await?;
        if let Some(pool::Provider::Ec2(ec2)) = &mut pool.provider
            && let Some(secret) = &mut ec2.secret
        {
            let unknown = || {
                let name = &secret.name;
                Refused::invalid(format!(
                    "there is no secret `{name}`; `windlass secret set` stores one"
                ))
            };
            secret.owner =
                view.state.secrets().get(&secret.name).ok_or_else(unknown)?.owner.clone();
        }

        let provider = provider(&view.state, &pool, self.secrets).map_err(Refused::invalid)?;
        // The other settings can be changed while the provider is down.
        if view.state.pools().get(&pool.name).is_none_or(|old| old.spec.provider != pool.provider) {
            Box::pin(provider.check()).await.map_err(|why| {
                let hint = "`windlass help pools` says what a provider needs";
                Refused::Invalid(Hinted::new(format!("the provider does not work: {why}"), hint))
            })?;
        }

        let name = pool.name.clone();
        let set = SetPool {
            pool: Some(pool),
            replace,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::SetPool(Box::new(set))).await?;
        self.get(&name).await
    }

    /// All pools, by name.
    pub async fn list(&self) -> Result<Vec<PoolStatus>, Refused> {
        let state = &self.state.view().await?.state;
        Ok(state.pools().iter().map(|pool| query::pools::status(state, pool)).collect())
    }

    /// Begins to remove a pool, and returns it as it was.
    pub async fn remove(
        &self,
        name: &str,
        force: bool,
        because: Cause,
    ) -> Result<PoolStatus, Refused> {
        let before = self.get(name).await?;
        let remove = RemovePool {
            name: name.to_owned(),
            force,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::RemovePool(remove)).await?;
        Ok(before)
    }

    async fn get(&self, name: &str) -> Result<PoolStatus, Refused> {
        let state = &self.state.view().await?.state;
        let pool = state.pools().get(name).ok_or_else(|| Refused::no_such(Missing::Pool, name))?;
        Ok(query::pools::status(state, pool))
    }
}

/// The provider of a pool, with the present value of its secret.
pub fn provider(state: &State, pool: &Pool, secrets: &Secrets) -> Result<Provider, String> {
    let secret = pool.provider_secret().cloned().map(SecretRef::from);
    let open = |secret: SecretRef| secrets.unseal(&state.secrets().sealed(&secret.name, &secret));
    let secret = secret.map(open).transpose().map_err(|error| error.to_string())?;
    let cluster = state.cluster().ok_or("the cluster is not founded yet")?.id;
    Provider::new(cluster, pool, secret.as_ref().map(|secret| secret.value.as_str()))
}

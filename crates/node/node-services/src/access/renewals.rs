//! Asks the provider at intervals whether each login by single sign-on still holds.
//!
//! Dex keeps one refresh token for each person, so her logins come to share the latest one. With other providers, a
//! login must never outlast its own token: somebody may have revoked just that login.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use model::{Actor, Cause, Refused};
use node_base::age_clock::AgeClock;
use oidc::Tokens;
use proto::record::change_access::Kind;
use proto::record::{Login, Sealed};
use system::now_ms;

use super::Access;
use super::logins::{REFRESH_TOKEN, agreed, refusal};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after the provider has not answered.
const RETRY_MS: u64 = 10_000;
const RENEWALS_MAX: usize = 8;
/// How long a superseded login waits for the new one, which is stored only at its device's next poll.
const SUCCESSOR_WAIT_MS: u64 = 15_000;

impl Access<'_> {
    /// Renews logins, and ends those that are over. This never returns, and only the leader runs it: a provider may
    /// end a login whose refresh token is used twice.
    pub async fn renew_logins(&self, age_clock: &AgeClock) {
        let mut retry_at_ms = BTreeMap::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            retry_at_ms.retain(|_, at_ms| *at_ms > now_ms());
            let mut due = self.due_logins(age_clock.now_ms());
            for ids in due.values_mut() {
                ids.retain(|id| !retry_at_ms.contains_key(id));
            }

            let failed: Vec<_> = futures::stream::iter(due.into_values())
                .map(|ids: Vec<String>| async move { self.renew_in_turn(ids).await })
                .buffer_unordered(RENEWALS_MAX)
                .concat()
                .await;

            if let Some((_, why)) = failed.first() {
                tracing::warn!(logins = failed.len(), %why, "cannot renew logins");
            }
            retry_at_ms.extend(failed.into_iter().map(|(id, _)| (id, now_ms() + RETRY_MS)));
        }
    }

    /// The ids of the logins that have to be renewed or ended, by person.
    fn due_logins(&self, trusted_ms: u64) -> BTreeMap<String, Vec<String>> {
        let view = self.state.applied_view();
        let mut due: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for login in view.state.access().logins() {
            // A login that has expired only by a clock that has just jumped is refused, but kept.
            let ends_ms =
                if login.refresh_token.is_some() { login.ends_ms } else { login.renew_ms };
            let is_in_doubt = trusted_ms < ends_ms && ends_ms <= now_ms();
            if login.renew_ms <= now_ms() && !is_in_doubt {
                due.entry(login.person.clone()).or_default().push(login.id.clone());
            }
        }
        due
    }

    /// Renews the logins of one person, which may share a refresh token. Returns those that have failed.
    async fn renew_in_turn(&self, ids: Vec<String>) -> Vec<(String, Refused)> {
        let mut failed = Vec::new();
        for id in ids {
            if let Err(why) = self.renew(&id).await {
                failed.push((id, why));
            }
        }
        failed
    }

    async fn renew(&self, id: &str) -> Result<(), Refused> {
        let view = self.state.view().await?;
        let Some(login) = view.state.access().login(id).filter(|login| login.renew_ms <= now_ms())
        else {
            return Ok(());
        };
        let subject =
            view.state.access().person(&login.person).and_then(|person| person.aliases.first());
        let (sealed, subject) = match login.refresh_token.as_ref().zip(subject) {
            Some(renewable) if now_ms() < login.ends_ms => renewable,
            _ => return self.end_login(id, Cause::new(Actor::Timeout, "its time was over")).await,
        };

        let (issuer, provider) = self.provider()?;
        let others = other_logins(&view.state, login);
        let (used, answer) = self.refresh(&provider, sealed, &others).await?;
        let mut renewed = Login::clone(login);
        let found = match answer {
            Ok(tokens) => {
                // The old refresh token may be used up, even if the next call fails.
                renewed.refresh_token = Some(used.clone());
                renewed = self.with_refresh_token(renewed, &tokens)?;
                self.share_token(&renewed, &used, &others).await?;
                provider.identify_again(&tokens, subject).await.map(|identity| (identity, tokens))
            }
            Err(error) => Err(error),
        };

        let outcome = match found {
            Err(error @ oidc::Error::Superseded(_))
                if now_ms() < login.renew_ms + SUCCESSOR_WAIT_MS =>
            {
                Err(refusal(error))
            }
            Err(error @ (oidc::Error::Refused(_) | oidc::Error::Superseded(_))) => {
                return self.end_login(id, Cause::new(Actor::Timeout, error.to_string())).await;
            }
            Err(away) => Err(refusal(away)),
            Ok((Some(identity), tokens)) => {
                self.record_identity(issuer, identity).await.map(|_| tokens)
            }
            Ok((None, tokens)) => Ok(tokens),
        };

        if let Ok(tokens) = &outcome {
            renewed = agreed(renewed, tokens);
        }
        if renewed != **login {
            self.commit(Kind::RenewLogin(renewed), Cause::default()).await?;
        }
        outcome.map(drop)
    }

    /// Refreshes with a login's own token, or if that is superseded, with one of the person's other logins.
    /// Returns the token that was used, and the provider's answer.
    async fn refresh(
        &self,
        provider: &oidc::Provider,
        own: &Sealed,
        others: &[Arc<Login>],
    ) -> Result<(Sealed, Result<Tokens, oidc::Error>), Refused> {
        let own_answer = provider.refresh(&self.unseal(REFRESH_TOKEN, own)?).await;
        if !matches!(own_answer, Err(oidc::Error::Superseded(_))) {
            return Ok((own.clone(), own_answer));
        }

        let mut tried = vec![own];
        for other in others {
            let Some(token) = &other.refresh_token else { continue };
            if tried.contains(&token) {
                continue;
            }
            match provider.refresh(&self.unseal(REFRESH_TOKEN, token)?).await {
                Err(oidc::Error::Superseded(_) | oidc::Error::Refused(_)) => tried.push(token),
                answer => return Ok((token.clone(), answer)),
            }
        }
        Ok((own.clone(), own_answer))
    }

    /// Gives the refresh token of `renewed` to the logins that still have the one that it has `used`.
    async fn share_token(
        &self,
        renewed: &Login,
        used: &Sealed,
        others: &[Arc<Login>],
    ) -> Result<(), Refused> {
        for other in others {
            if other.refresh_token.as_ref() == Some(used) {
                let refresh_token = renewed.refresh_token.clone();
                let login = Login { refresh_token, ..Login::clone(other) };
                self.commit(Kind::RenewLogin(login), Cause::default()).await?;
            }
        }
        Ok(())
    }
}

/// The other logins of the same person.
fn other_logins(state: &state_machine::State, login: &Login) -> Vec<Arc<Login>> {
    let all = state.access().logins();
    all.filter(|other| other.person == login.person && other.id != login.id).cloned().collect()
}

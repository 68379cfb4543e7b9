//! The provider for single sign-on.

use std::sync::{Arc, Mutex, PoisonError};

use model::{Cause, Hinted, Refused};
use prost::Message;
use proto::api::SetProviderResponse;
use proto::job::{Secret, SignOnProvider};
use proto::record::change_access::Kind;
use proto::record::{Sealed, SignOn};

use super::Access;

/// It has a space, so that no named secret can be opened as one of these.
const CLIENT_SECRET: &str = "secret of the client";
const SETTINGS_BYTES_MAX: usize = 256 << 10;
/// The parameters that a login depends on.
const OWN_PARAMS: [&str; 10] = [
    "client_id",
    "client_secret",
    "code_challenge",
    "code_challenge_method",
    "nonce",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

/// What this node has learned from the provider, as long as its settings stay.
#[derive(Default)]
pub struct ProviderCache(Mutex<Option<(Arc<SignOn>, Arc<oidc::Provider>)>>);

impl Access<'_> {
    /// Whether people can log in by single sign-on.
    pub fn has_provider(&self) -> bool {
        self.state.applied_view().state.access().provider().is_some()
    }

    /// Sets the provider if it answers, or removes it.
    pub async fn set_provider(
        &self,
        provider: Option<SignOnProvider>,
        client_secret: &str,
        because: Cause,
        is_dry_run: bool,
    ) -> Result<SetProviderResponse, Refused> {
        let mut sign_on = SignOn::default();
        let mut warnings = Vec::new();
        match provider {
            Some(provider) => {
                let provider = checked(provider, client_secret)?;
                let has_device_flow =
                    connect(&provider, client_secret.to_owned())?.has_device_flow().await;
                if !has_device_flow.map_err(|error| Refused::invalid(format!("issuer: {error}")))? {
                    warnings.push("the provider has no device flow, so only the dashboard can log in, and not `windlass login`".to_owned());
                }
                if !client_secret.is_empty() {
                    sign_on.client_secret = Some(self.seal(CLIENT_SECRET, client_secret)?);
                }
                sign_on.provider = Some(provider);
            }
            None => {
                let view = self.state.view().await?;
                if view.state.access().provider().is_none() {
                    return Err(no_provider());
                }
            }
        }

        let paused = self.change(Kind::SetSignOn(sign_on), because, is_dry_run).await?;
        Ok(SetProviderResponse { paused, warnings })
    }

    /// The issuer and its client.
    pub(super) fn provider(&self) -> Result<(String, Arc<oidc::Provider>), Refused> {
        let view = self.state.applied_view();
        let (sign_on, settings) = view
            .state
            .access()
            .sign_on()
            .zip(view.state.access().provider())
            .ok_or_else(no_provider)?;
        let mut cached = self.provider.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, provider)) = cached.as_ref().filter(|(of, _)| of == sign_on) {
            return Ok((settings.issuer.clone(), provider.clone()));
        }
        let secret = sign_on
            .client_secret
            .as_ref()
            .map(|sealed| self.unseal(CLIENT_SECRET, sealed))
            .transpose()?;
        let provider = Arc::new(connect(settings, secret.unwrap_or_default())?);
        *cached = Some((sign_on.clone(), provider.clone()));
        Ok((settings.issuer.clone(), provider))
    }

    pub(super) fn seal(&self, what: &str, text: &str) -> Result<Sealed, Refused> {
        self.secrets.seal_named(what, text.as_bytes()).map(|(key, value)| Sealed { key, value })
    }

    pub(super) fn unseal(
        &self,
        what: &str,
        Sealed { key, value }: &Sealed,
    ) -> Result<String, Refused> {
        let secret = Secret {
            name: what.to_owned(),
            from: what.to_owned(),
            key: *key,
            value: value.clone(),
            ..Secret::default()
        };
        self.secrets
            .unseal(&secret)
            .map(|opened| opened.value)
            .map_err(|error| Refused::failed(error.to_string()))
    }
}

fn no_provider() -> Refused {
    Refused::Conflict(Hinted::new(
        "this cluster has no provider for single sign-on",
        "an admin names one with `windlass access provider set`",
    ))
}

/// Fills in the defaults of a provider's settings, and checks them.
fn checked(mut provider: SignOnProvider, client_secret: &str) -> Result<SignOnProvider, Refused> {
    check_user_domain(&provider)?;
    if provider.groups_claim.is_empty() {
        provider.groups_claim = "groups".to_owned();
    }
    if provider.user_claim.is_empty() {
        provider.user_claim = "preferred_username".to_owned();
    }
    provider.scopes = provider
        .scopes
        .iter()
        .flat_map(|scopes| scopes.split([' ', ',']))
        .filter(|scope| !scope.is_empty())
        .map(str::to_owned)
        .collect();

    if provider.encoded_len() + client_secret.len() > SETTINGS_BYTES_MAX {
        return Err(Refused::invalid("the settings must be at most 256 KiB"));
    }
    if provider.client_id.is_empty() {
        return Err(Refused::invalid("client_id: is needed; the provider's admin has it"));
    }

    let is_wrong = |param: &&String| {
        param.split_once('=').is_none_or(|(name, _)| name.is_empty() || OWN_PARAMS.contains(&name))
    };
    if let Some(param) = provider.params.iter().find(is_wrong) {
        return Err(Refused::invalid(format!(
            "params: `{param}` is not `NAME=VALUE`, or is one that Windlass sets"
        )));
    }
    Ok(provider)
}

fn check_user_domain(provider: &SignOnProvider) -> Result<(), Refused> {
    let domain = &provider.user_domain;
    if domain.is_empty() {
        return Ok(());
    }

    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
    if !domain.split('.').all(is_label) {
        return Err(Refused::invalid("user_domain: must be one domain, such as `example.org`"));
    }
    if provider.user_claim.is_empty() {
        return Err(Refused::Invalid(Hinted::new(
            "user_domain: needs the claim that you trust to have a person's address",
            "name one that people cannot change, such as `--user-claim upn` or `--user-claim email`",
        )));
    }
    Ok(())
}

fn connect(provider: &SignOnProvider, client_secret: String) -> Result<oidc::Provider, Refused> {
    let SignOnProvider {
        issuer,
        client_id,
        scopes,
        params,
        groups_claim,
        user_claim,
        ca,
        user_domain: _,
    } = provider.clone();
    let params = params
        .iter()
        .filter_map(|param| param.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    oidc::Provider::new(oidc::Settings {
        issuer,
        client_id,
        client_secret,
        scopes,
        params,
        groups_claim,
        user_claim,
        ca,
    })
    .map_err(Refused::invalid)
}

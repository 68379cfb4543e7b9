//! The three ways to a provider's tokens: a code, a device's code, and a refresh token.
//!
//! Their requests are made here, since the library polls for a device in a loop of its own, and here each poll may
//! come to another node.

use std::time::Duration;

use openidconnect::core::{CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod};
use openidconnect::{ClientId, CsrfToken, Nonce, PkceCodeChallenge, RedirectUrl, Scope};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::credentials::{Answer, Credentials};
use crate::provider::is_private;
use crate::{Error, Provider};

/// What finishes a login that a browser has begun. It is a secret.
#[derive(Clone, Deserialize, Serialize)]
pub struct CodeFlow {
    /// What the provider sends back with the code.
    pub state: String,
    /// What its ID token has to repeat.
    pub nonce: String,
    verifier: String,
    redirect_uri: String,
}

/// A login that somebody confirms on another device.
#[derive(Clone)]
pub struct DeviceFlow {
    /// What finishes it. It is a secret.
    pub device_code: String,
    /// What the person enters.
    pub user_code: String,
    /// Where she does, if possible with the code filled in.
    pub url: String,
    /// The seconds between two polls.
    pub interval: Option<u64>,
    /// What each poll has to prove, if the provider requires PKCE. It is a secret.
    pub verifier: Option<String>,
}

/// RFC 8628, section 3.2.
#[derive(Deserialize)]
struct DeviceCodes {
    device_code: String,
    user_code: String,
    verification_uri_complete: Option<String>,
    verification_uri: Option<String>,
    /// Google's name for `verification_uri`.
    verification_url: Option<String>,
    interval: Option<Value>,
}

/// What a provider has granted. Nothing in it is verified yet.
#[derive(Deserialize)]
pub struct Tokens {
    pub(crate) access_token: String,
    pub(crate) id_token: Option<String>,
    /// What renews it.
    pub refresh_token: Option<String>,
    expires_in: Option<Value>,
}

impl Tokens {
    /// How long the provider stands by it.
    pub fn life(&self) -> Option<Duration> {
        seconds(self.expires_in.as_ref()?).map(Duration::from_secs)
    }
}

/// Reads a number of seconds, which some providers send as a text.
fn seconds(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

impl Provider {
    /// Where a browser goes to log in.
    pub async fn begin_code_flow(&self, redirect_uri: &str) -> Result<(String, CodeFlow), Error> {
        let metadata = self.metadata().await?;
        if !metadata.authorization_endpoint().parse().is_ok_and(|url| is_private(&url)) {
            return Err(Error::Refused(
                "has its page for logins at an address without `https://`".to_owned(),
            ));
        }

        let redirect = RedirectUrl::new(redirect_uri.to_owned());
        let redirect = redirect.map_err(|error| {
            Error::Refused(format!("cannot send a browser back there: {error}"))
        })?;
        let scopes = self.scopes(&metadata).into_iter().map(Scope::new);
        let id = ClientId::new(self.settings.client_id.clone());
        let client = CoreClient::from_provider_metadata((*metadata).clone(), id, None)
            .set_redirect_uri(redirect);

        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let request = client.authorize_url(
            CoreAuthenticationFlow::AuthorizationCode,
            CsrfToken::new_random,
            Nonce::new_random,
        );
        let mut request = request.add_scopes(scopes).set_pkce_challenge(challenge);
        for (name, value) in &self.settings.params {
            request = request.add_extra_param(name, value);
        }

        let (url, state, nonce) = request.url();
        let flow = CodeFlow {
            state: state.into_secret(),
            nonce: nonce.secret().clone(),
            verifier: verifier.into_secret(),
            redirect_uri: redirect_uri.to_owned(),
        };
        Ok((url.into(), flow))
    }

    /// Changes the code that a browser has brought back.
    pub async fn exchange_code(&self, flow: &CodeFlow, code: &str) -> Result<Tokens, Error> {
        let proof = [
            ("code", code),
            ("code_verifier", &flow.verifier),
            ("redirect_uri", &flow.redirect_uri),
        ];
        self.grant("authorization_code", &proof).await?.parse()
    }

    /// Gets the codes for a device.
    pub async fn begin_device_flow(&self) -> Result<DeviceFlow, Error> {
        let metadata = self.metadata().await?;
        let url = metadata.additional_metadata().device_authorization_endpoint.as_deref();
        let url = url.ok_or_else(|| {
            Error::Refused(
                "does not support the device flow, which is required to log in from a terminal"
                    .to_owned(),
            )
        })?;
        let scope = [&["openid".to_owned()], &self.scopes(&metadata)[..]].concat().join(" ");
        let params =
            self.settings.params.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let fields = Vec::from_iter(params.chain([("scope", scope.as_str())]));

        // The form comes first: Dex ignores the header here, and fails only after the person has confirmed.
        let places = [Credentials::InForm, Credentials::InHeader, Credentials::OnlyId];
        let mut answer = self.post(url, &fields, &places).await?;

        // Keycloak can require PKCE. RFC 8628 does not have it, so other providers are not sent it.
        let mut verifier = None;
        if answer.error_code() == Some("invalid_request") {
            let (challenge, secret) = PkceCodeChallenge::new_random_sha256();
            let pkce = [("code_challenge", challenge.as_str()), ("code_challenge_method", "S256")];
            answer = self.post(url, &[&fields[..], &pkce[..]].concat(), &places).await?;
            verifier = Some(secret.into_secret());
        }

        let codes: DeviceCodes = answer.parse()?;
        let url =
            codes.verification_uri_complete.or(codes.verification_uri).or(codes.verification_url);
        Ok(DeviceFlow {
            device_code: codes.device_code,
            user_code: codes.user_code,
            url: url.ok_or_else(|| Error::Refused("has named no page for the login".to_owned()))?,
            interval: codes.interval.as_ref().and_then(seconds),
            verifier,
        })
    }

    /// Asks once whether the person has confirmed.
    pub async fn poll_device(
        &self,
        device_code: &str,
        verifier: Option<&str>,
    ) -> Result<Tokens, Error> {
        let mut proof = vec![("device_code", device_code)];
        if let Some(verifier) = verifier {
            proof.push(("code_verifier", verifier));
        }
        // Its documentation has both names.
        if self.metadata().await?.additional_metadata().is_ad_fs() {
            proof.push(("code", device_code));
        }
        self.grant("urn:ietf:params:oauth:grant-type:device_code", &proof).await?.parse()
    }

    /// Asks whether the provider still stands by a login.
    pub async fn refresh(&self, refresh_token: &str) -> Result<Tokens, Error> {
        let answer = self.grant("refresh_token", &[("refresh_token", refresh_token)]).await?;
        match answer.parse() {
            Err(Error::Refused(why)) if answer.is_superseded() => Err(Error::Superseded(why)),
            other => other,
        }
    }

    async fn grant(&self, kind: &str, proof: &[(&str, &str)]) -> Result<Answer, Error> {
        let metadata = self.metadata().await?;
        let url = metadata
            .token_endpoint()
            .ok_or_else(|| Error::Refused("has no endpoint for tokens".to_owned()))?;

        let methods = metadata.token_endpoint_auth_methods_supported();
        let mut places = vec![Credentials::InForm, Credentials::OnlyId];
        if methods.is_none_or(|all| all.contains(&CoreClientAuthMethod::ClientSecretBasic)) {
            places.insert(0, Credentials::InHeader);
        }
        self.post(url, &[&[("grant_type", kind)], proof].concat(), &places).await
    }
}

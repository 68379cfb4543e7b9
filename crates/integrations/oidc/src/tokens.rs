//! The three ways to a provider's tokens: a code, a device's code, and a refresh token.
//!
//! Their requests are made here, since the library polls for a device in a loop of its own, and here each poll may
//! come to another node.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Request, StatusCode};
use openidconnect::core::{CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod};
use openidconnect::url::form_urlencoded;
use openidconnect::{ClientId, CsrfToken, Nonce, PkceCodeChallenge, RedirectUrl, Scope};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::provider::is_private;
use crate::{Error, Provider, short};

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
#[derive(Clone, Deserialize)]
pub struct DeviceFlow {
    /// What finishes it. It is a secret.
    pub device_code: String,
    /// What the person enters.
    pub user_code: String,
    /// Where she does.
    #[serde(alias = "verification_url")]
    pub verification_uri: String,
    /// The same with the code filled in.
    pub verification_uri_complete: Option<String>,
    /// The seconds that she has.
    pub expires_in: u64,
    /// The seconds between two polls.
    pub interval: Option<u64>,
}

/// What a provider has granted. Nothing in it is verified yet.
#[derive(Deserialize)]
pub struct Tokens {
    pub(crate) access_token: String,
    pub(crate) id_token: Option<String>,
    /// What renews it.
    pub refresh_token: Option<String>,
    /// Some providers send a text.
    expires_in: Option<Value>,
}

impl Tokens {
    /// How long the provider stands by it.
    pub fn life(&self) -> Option<Duration> {
        let seconds = self.expires_in.as_ref()?;
        seconds.as_u64().or_else(|| seconds.as_str()?.parse().ok()).map(Duration::from_secs)
    }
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
        self.grant("authorization_code", &proof).await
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
        self.post(url, &Vec::from_iter(params.chain([("scope", scope.as_str())]))).await
    }

    /// Asks once whether the person has confirmed.
    pub async fn poll_device(&self, device_code: &str) -> Result<Tokens, Error> {
        self.grant("urn:ietf:params:oauth:grant-type:device_code", &[("device_code", device_code)])
            .await
    }

    /// Asks whether the provider still stands by a login.
    pub async fn refresh(&self, refresh_token: &str) -> Result<Tokens, Error> {
        self.grant("refresh_token", &[("refresh_token", refresh_token)]).await
    }

    async fn grant(&self, kind: &str, proof: &[(&str, &str)]) -> Result<Tokens, Error> {
        let metadata = self.metadata().await?;
        let url = metadata
            .token_endpoint()
            .ok_or_else(|| Error::Refused("has no endpoint for tokens".to_owned()))?;
        self.post(url, &[&[("grant_type", kind)], proof].concat()).await
    }

    /// A request with the client's credentials, as in RFC 6749, sections 2.3.1 and 5.2.
    async fn post<T: DeserializeOwned>(
        &self,
        url: &str,
        fields: &[(&str, &str)],
    ) -> Result<T, Error> {
        let id = self.settings.client_id.as_str();
        let secret = self.settings.client_secret.as_str();
        let metadata = self.metadata().await?;
        let methods = metadata.token_endpoint_auth_methods_supported();
        let is_basic = !secret.is_empty()
            && methods.is_none_or(|all| all.contains(&CoreClientAuthMethod::ClientSecretBasic));

        let mut request = Request::post(url)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        if is_basic {
            let pair = [id, secret]
                .map(|text| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())));
            request =
                request.header(AUTHORIZATION, format!("Basic {}", BASE64.encode(pair.join(":"))));
        }
        let credentials = [("client_id", id), ("client_secret", secret)]
            .into_iter()
            .filter(|(_, value)| !is_basic && !value.is_empty());
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(fields)
            .extend_pairs(credentials)
            .finish();

        let response = self.send(request.body(body.into_bytes())).await?;
        Self::parse_answer(response.status(), response.body())
    }

    fn parse_answer<T: DeserializeOwned>(status: StatusCode, body: &[u8]) -> Result<T, Error> {
        let answer = serde_json::from_slice::<Value>(body).unwrap_or_default();
        match answer["error"].as_str() {
            Some("authorization_pending") => Err(Error::Pending { is_too_early: false }),
            Some("slow_down") => Err(Error::Pending { is_too_early: true }),
            Some(error)
                if !status.is_server_error()
                    && status != 429
                    && error != "temporarily_unavailable" =>
            {
                let detail = answer["error_description"]
                    .as_str()
                    .map(|text| format!(": {text}"))
                    .unwrap_or_default();
                Err(Error::Refused(short(&format!("says `{error}`{detail}"))))
            }
            // The error of the decoder could quote a token.
            _ => serde_json::from_value(answer).map_err(|_| {
                Error::Away(format!("has answered with {status}, and not as expected"))
            }),
        }
    }
}

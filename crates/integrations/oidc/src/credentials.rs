//! Sends requests with the client's credentials, in the place where the provider accepts them.
//!
//! A provider's metadata does not tell that place, which depends on the client, the endpoint and the kind of login.
//! So a request that is refused for its credentials is repeated with the next place. A request never uses two
//! places, which Okta refuses.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Request, StatusCode};
use openidconnect::url::form_urlencoded;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Error, Provider, short};

/// Where a request has the client's id and secret (RFC 6749, section 2.3.1).
#[derive(Clone, Copy)]
pub(crate) enum Credentials {
    InHeader,
    InForm,
    /// The id is in the form, and the secret is not sent. Entra ID requires this to renew the login of a device.
    OnlyId,
}

/// A provider's answer (RFC 6749, section 5).
pub(crate) struct Answer {
    status: StatusCode,
    body: Value,
}

impl Provider {
    /// Posts a form with each of `places` in turn. If all are refused, it returns the first refusal.
    pub(crate) async fn post(
        &self,
        url: &str,
        fields: &[(&str, &str)],
        places: &[Credentials],
    ) -> Result<Answer, Error> {
        if self.settings.client_secret.is_empty() {
            return self.post_once(url, fields, Credentials::OnlyId).await;
        }

        let mut first_refusal = None;
        for place in places {
            let answer = self.post_once(url, fields, *place).await?;
            if !answer.may_refuse_credentials() {
                return Ok(answer);
            }
            first_refusal.get_or_insert(answer);
        }
        Ok(first_refusal.expect("callers name at least one place"))
    }

    async fn post_once(
        &self,
        url: &str,
        fields: &[(&str, &str)],
        place: Credentials,
    ) -> Result<Answer, Error> {
        let id = self.settings.client_id.as_str();
        let secret = self.settings.client_secret.as_str();
        let mut fields = fields.to_vec();
        let mut request = Request::post(url)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        match place {
            Credentials::InHeader => {
                let pair = [id, secret].map(|text| {
                    String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()))
                });
                request = request
                    .header(AUTHORIZATION, format!("Basic {}", BASE64.encode(pair.join(":"))));
            }
            Credentials::InForm => fields.extend([("client_id", id), ("client_secret", secret)]),
            Credentials::OnlyId => fields.push(("client_id", id)),
        }

        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let response = self.send(request.body(form.into_bytes())).await?;
        let body = serde_json::from_slice(response.body()).unwrap_or_default();
        Ok(Answer { status: response.status(), body })
    }
}

impl Answer {
    pub(crate) fn error_code(&self) -> Option<&str> {
        self.body["error"].as_str()
    }

    fn is_temporary(&self) -> bool {
        self.status.is_server_error()
            || self.status == StatusCode::TOO_MANY_REQUESTS
            || self.error_code() == Some("temporarily_unavailable")
    }

    fn may_refuse_credentials(&self) -> bool {
        match self.error_code() {
            Some("invalid_client" | "unauthorized_client" | "invalid_request") => {
                !self.is_temporary()
            }
            Some(_) => false,
            None => self.status == StatusCode::UNAUTHORIZED,
        }
    }

    /// Whether this is how Dex refuses a refresh token that it has replaced.
    ///
    /// Its later versions use the code `invalid_grant`, with which every provider refuses a revoked login. Only
    /// their description tells the two apart.
    pub(crate) fn is_superseded(&self) -> bool {
        let description = self.body["error_description"].as_str().unwrap_or_default();
        self.error_code() == Some("invalid_request")
            || description.contains("has already been claimed by another client")
    }

    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        match self.error_code() {
            Some("authorization_pending") => Err(Error::Pending { is_too_early: false }),
            Some("slow_down") => Err(Error::Pending { is_too_early: true }),
            Some(error) if !self.is_temporary() => {
                let description = self.body["error_description"].as_str();
                let detail = description.map(|text| format!(": {text}")).unwrap_or_default();
                Err(Error::Refused(short(&format!("says `{error}`{detail}"))))
            }
            // The error of the decoder could quote a token.
            _ => T::deserialize(&self.body).map_err(|_| {
                Error::Away(format!("has answered with {}, and not as expected", self.status))
            }),
        }
    }
}

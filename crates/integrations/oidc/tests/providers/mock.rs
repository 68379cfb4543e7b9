//! A provider on loopback that follows the standards, except where a test answers in its place.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::{HeaderMap, StatusCode, Uri};
use oidc::{Provider, Settings};
use openidconnect::url::form_urlencoded;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

/// A status and a body, or `None` for the standard answer.
pub(crate) type Reply = Option<(u16, Value)>;

/// A request to the provider.
pub(crate) struct Call {
    pub(crate) path: String,
    pub(crate) has_authorization: bool,
    pub(crate) form: BTreeMap<String, String>,
}

impl Call {
    pub(crate) fn has(&self, field: &str) -> bool {
        self.form.contains_key(field)
    }
}

pub(crate) struct Mock {
    /// What it says about itself besides its endpoints.
    pub(crate) metadata: Value,
    /// What its ID tokens say about the subject `u1`.
    pub(crate) claims: Value,
    pub(crate) reply: fn(&Call) -> Reply,
}

impl Mock {
    pub(crate) fn new(reply: fn(&Call) -> Reply) -> Mock {
        let claims =
            json!({"preferred_username": "ann", "email": "ann@example.org", "groups": ["ops"]});
        Mock { metadata: json!({}), claims, reply }
    }

    /// Serves until the test ends, and returns a client with a secret.
    #[expect(clippy::disallowed_methods, reason = "a test fails without its server")]
    pub(crate) async fn start(self) -> Provider {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let settings = Settings {
            issuer: issuer.clone(),
            client_id: "windlass".into(),
            client_secret: "sesame".into(),
            groups_claim: "groups".into(),
            user_claim: "preferred_username".into(),
            ..Settings::default()
        };

        let mock = Arc::new(self);
        let handle = move |uri: Uri, headers: HeaderMap, body: String| {
            let call = Call {
                path: uri.path().to_owned(),
                has_authorization: headers.contains_key("authorization"),
                form: form_urlencoded::parse(body.as_bytes()).into_owned().collect(),
            };
            let (status, body) =
                (mock.reply)(&call).unwrap_or_else(|| (200, mock.standard(&issuer, &call.path)));
            std::future::ready((StatusCode::from_u16(status).unwrap(), Json(body)))
        };
        let router: Router = Router::new().fallback(handle);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Provider::new(settings).unwrap()
    }

    fn standard(&self, issuer: &str, path: &str) -> Value {
        let key = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        match path {
            "/keys" => {
                json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key.public_key())}]})
            }
            "/device" => json!({"device_code": "d", "user_code": "U", "verification_uri": issuer}),
            "/userinfo" => json!({"sub": "u1"}),
            "/token" => {
                let claims = json!({"iss": issuer, "aud": "windlass", "sub": "u1", "iat": 1, "exp": u32::MAX});
                let parts = [json!({"alg": "EdDSA"}), merged(claims, &self.claims)];
                let text = parts.map(|part| BASE64.encode(part.to_string())).join(".");
                let id_token = format!("{text}.{}", BASE64.encode(key.sign(text.as_bytes())));
                json!({"access_token": "a", "refresh_token": "r", "id_token": id_token})
            }
            _ => {
                let metadata = json!({
                    "issuer": issuer,
                    "authorization_endpoint": format!("{issuer}/authorize"),
                    "device_authorization_endpoint": format!("{issuer}/device"),
                    "token_endpoint": format!("{issuer}/token"),
                    "userinfo_endpoint": format!("{issuer}/userinfo"),
                    "jwks_uri": format!("{issuer}/keys"),
                    "response_types_supported": ["code"],
                    "subject_types_supported": ["public"],
                    "id_token_signing_alg_values_supported": ["EdDSA"],
                });
                merged(metadata, &self.metadata)
            }
        }
    }
}

fn merged(mut object: Value, more: &Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

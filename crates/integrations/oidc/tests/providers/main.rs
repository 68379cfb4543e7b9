//! How providers differ, by their documentation, their source and public reports. Each is played by a mock.

#![allow(clippy::unwrap_used)]

mod mock;

use oidc::{Error, Identity};
use openidconnect::{PkceCodeChallenge, PkceCodeVerifier};
use serde_json::{Value, json};

use mock::Mock;

fn error(status: u16, code: &str) -> (u16, Value) {
    (status, json!({"error": code}))
}

/// Logs in as a terminal does, and renews that login.
async fn log_in(mock: Mock) -> Result<Identity, Error> {
    let provider = mock.start().await;
    let flow = provider.begin_device_flow().await?;
    let tokens = provider.poll_device(&flow.device_code, flow.verifier.as_deref()).await?;
    let identity = provider.identify(&tokens, None).await?;

    let renewed = provider.refresh("r").await?;
    assert_eq!(provider.identify_again(&renewed, "u1").await?.as_ref(), Some(&identity));
    Ok(identity)
}

#[tokio::test]
async fn entra_renews_a_device_without_the_secret_and_verifies_no_address() {
    let mut entra = Mock::new(|call| {
        let has_secret = call.has_authorization || call.has("client_secret");
        match call.path.as_str() {
            "/device" if !call.has("client_id") => Some(error(400, "invalid_request")),
            "/token" if call.has("refresh_token") && has_secret => {
                Some(error(401, "invalid_client"))
            }
            // This is on another host, which a firewall may block.
            "/userinfo" => Some((503, Value::Null)),
            _ => None,
        }
    });
    entra.metadata = json!({"claims_supported": ["sub", "preferred_username", "email"]});
    assert_eq!(log_in(entra).await.unwrap().email, None);
}

#[tokio::test]
async fn dex_gives_useless_codes_unless_the_secret_is_in_the_form() {
    let dex = Mock::new(|call| match call.path.as_str() {
        "/device" if !call.has("client_secret") => Some((
            200,
            json!({"device_code": "useless", "user_code": "U", "verification_uri": "/"}),
        )),
        "/token" if call.form.values().any(|value| value == "useless") => {
            Some(error(401, "authorization_pending"))
        }
        _ => None,
    });
    log_in(dex).await.unwrap();
}

#[tokio::test]
async fn a_token_that_dex_has_replaced_is_told_from_a_revoked_one() {
    let mock = Mock::new(|call| match call.form.get("refresh_token")?.as_str() {
        "earlier Dex" => Some(error(400, "invalid_request")),
        "later Dex" => {
            let text = "Refresh token is invalid or has already been claimed by another client.";
            Some((400, json!({"error": "invalid_grant", "error_description": text})))
        }
        "outage" => Some(error(500, "invalid_request")),
        _ => Some(error(400, "invalid_grant")),
    });
    let provider = mock.start().await;
    assert!(matches!(provider.refresh("earlier Dex").await, Err(Error::Superseded(_))));
    assert!(matches!(provider.refresh("later Dex").await, Err(Error::Superseded(_))));
    assert!(matches!(provider.refresh("outage").await, Err(Error::Away(_))));
    assert!(matches!(provider.refresh("revoked").await, Err(Error::Refused(_))));
}

#[tokio::test]
async fn okta_takes_credentials_once_and_verifies_the_address_outside_of_the_token() {
    let okta = Mock::new(|call| match call.path.as_str() {
        "/userinfo" => {
            Some((200, json!({"sub": "u1", "email": "ann@example.org", "email_verified": true})))
        }
        _ if call.has_authorization && call.has("client_id") => Some(error(401, "invalid_request")),
        _ => None,
    });
    assert_eq!(log_in(okta).await.unwrap().email.unwrap(), "ann@example.org");
}

#[tokio::test]
async fn keycloak_can_require_pkce_of_a_device() {
    // The challenge is the device's code, so the mock has nothing to remember.
    let keycloak = Mock::new(|call| {
        if call.path == "/device" {
            let Some(challenge) = call.form.get("code_challenge") else {
                return Some(error(400, "invalid_request"));
            };
            return Some((
                200,
                json!({"device_code": challenge, "user_code": "U", "verification_uri": "/"}),
            ));
        }
        let challenge = call.form.get("device_code")?;
        let verifier = PkceCodeVerifier::new(call.form["code_verifier"].clone());
        let proof = PkceCodeChallenge::from_code_verifier_sha256(&verifier);
        (proof.as_str() != challenge).then(|| error(400, "invalid_grant"))
    });
    log_in(keycloak).await.unwrap();
}

#[tokio::test]
async fn google_has_its_own_name_for_the_page_and_no_user_names_or_groups() {
    let mut google = Mock::new(|call| match call.path.as_str() {
        "/device" | "/token" if !call.has("client_id") => Some(error(400, "invalid_request")),
        "/device" if call.form["scope"] != "openid profile email" => {
            Some(error(400, "invalid_scope"))
        }
        "/device" => {
            Some((200, json!({"device_code": "d", "user_code": "U", "verification_url": "/"})))
        }
        _ => None,
    });
    google.metadata = json!({"scopes_supported": ["openid", "email", "profile"]});
    google.claims = json!({"email": "ann@example.org", "email_verified": true});
    assert_eq!(log_in(google).await.unwrap().email.unwrap(), "ann@example.org");
}

#[tokio::test]
async fn ad_fs_has_claims_only_in_the_token() {
    let mut ad_fs = Mock::new(|call| match call.path.as_str() {
        "/userinfo" => Some((401, Value::Null)),
        "/token" if call.has("device_code") && !call.has("code") => {
            Some(error(400, "invalid_request"))
        }
        _ => None,
    });
    ad_fs.metadata = json!({"access_token_issuer": "http://fs.example.org/adfs/services/trust"});
    ad_fs.claims = json!({"upn": "ann@example.org"});
    log_in(ad_fs).await.unwrap();
}

#[tokio::test]
async fn groups_that_cannot_be_read_are_not_taken_for_none() {
    let closed = || Mock::new(|call| (call.path == "/userinfo").then_some((401, Value::Null)));
    assert!(log_in(closed()).await.unwrap().groups.contains("ops"));

    let without_groups = Mock { claims: json!({"preferred_username": "ann"}), ..closed() };
    assert!(matches!(log_in(without_groups).await, Err(Error::Away(_))));
}

#[tokio::test]
async fn a_client_may_be_registered_for_the_header_alone() {
    let strict = Mock::new(|call| call.has("client_id").then(|| error(401, "invalid_client")));
    log_in(strict).await.unwrap();
}

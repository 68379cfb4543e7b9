//! Who a provider's tokens are for.

use std::collections::BTreeSet;

use http::Request;
use http::header::{ACCEPT, AUTHORIZATION};
use openidconnect::core::{
    CoreGenderClaim, CoreIdTokenVerifier, CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm,
};
use openidconnect::{AdditionalClaims, ClaimsVerificationError, ClientId, IdToken, Nonce};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::provider::Metadata;
use crate::{Error, Provider, Settings, Tokens, chain};

const GROUPS_MAX: usize = 2_000;
const TEXT_BYTES_MAX: usize = 512;

/// A person, as the provider knows her.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// What tells her from all others there, for good.
    pub subject: String,
    /// The value of the claim for her name.
    pub name: Option<String>,
    /// Her mail address, if the provider has verified it.
    pub email: Option<String>,
    /// Her groups.
    pub groups: BTreeSet<String>,
}

/// Whether a login depends on the provider's endpoint for claims.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Required,
    /// The ID token has the name and the groups, and is enough if the endpoint is closed to this client.
    Optional,
}

type Claims = Map<String, Value>;

#[derive(Clone, Debug, Deserialize, Serialize)]
struct OtherClaims {
    #[serde(flatten)]
    all: Claims,
}

impl AdditionalClaims for OtherClaims {}

type Token = IdToken<
    OtherClaims,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm,
>;

impl Provider {
    /// The person of a new login. `nonce` is that of a browser's.
    pub async fn identify(&self, tokens: &Tokens, nonce: Option<&str>) -> Result<Identity, Error> {
        let id_token = tokens
            .id_token
            .as_ref()
            .ok_or_else(|| Error::Refused("has sent no ID token".to_owned()))?;
        self.complete(self.verify(id_token, nonce).await?, tokens).await
    }

    /// The person of a renewed login; `None` if the provider says nothing new about her.
    pub async fn identify_again(
        &self,
        tokens: &Tokens,
        subject: &str,
    ) -> Result<Option<Identity>, Error> {
        let claims = match &tokens.id_token {
            Some(id_token) => self.verify(id_token, None).await?,
            None => match self.user_info(tokens, subject, Need::Required).await? {
                // What only ID tokens have stays as it was.
                Some(claims) if claim(&claims, &self.settings.groups_claim).is_some() => claims,
                _ => return Ok(None),
            },
        };
        if claims.get("sub").and_then(Value::as_str) != Some(subject) {
            return Err(Error::Refused("has renewed the login for somebody else".to_owned()));
        }
        self.complete(claims, tokens).await.map(Some)
    }

    /// Many providers have claims only at their endpoint for them.
    async fn complete(&self, mut claims: Claims, tokens: &Tokens) -> Result<Identity, Error> {
        let metadata = self.metadata().await?;
        if let Some(need) = self.need_of_user_info(&claims, &metadata) {
            let subject = claims.get("sub").and_then(Value::as_str).unwrap_or_default();
            let mut more = self.user_info(tokens, subject, need).await?.unwrap_or_default();
            // That one is about the address beside it.
            if claims.contains_key("email") && claims.get("email") != more.get("email") {
                more.remove("email_verified");
            }
            more.extend(claims);
            claims = more;
        }
        identity(&claims, &self.settings)
    }

    /// Returns `None` if the endpoint has nothing to add to these claims.
    fn need_of_user_info(&self, claims: &Claims, metadata: &Metadata) -> Option<Need> {
        let lacks = |name: &str| claim(claims, name).is_none();
        if lacks(&self.settings.groups_claim) || lacks(&self.settings.user_claim) {
            return Some(Need::Required);
        }

        // Okta has `email_verified` only at the endpoint. Entra ID has it nowhere, and does not list it.
        let may_verify = metadata
            .claims_supported()
            .is_none_or(|all| all.iter().any(|name| name.as_str() == "email_verified"));
        (lacks("email") || (lacks("email_verified") && may_verify)).then_some(Need::Optional)
    }

    async fn verify(&self, id_token: &str, nonce: Option<&str>) -> Result<Claims, Error> {
        let invalid =
            |why: String| Error::Refused(format!("has sent an ID token that is not valid: {why}"));
        let token: Token = id_token.parse().map_err(|_| invalid("it cannot be read".to_owned()))?;
        let begun = Instant::now();
        let verified = match self.verified(&token, &*self.metadata().await?, nonce) {
            // It may have new keys.
            Err(ClaimsVerificationError::SignatureVerification(_)) => {
                self.verified(&token, &*self.metadata_since(Some(begun)).await?, nonce)
            }
            other => other,
        };
        verified.map_err(|error| invalid(chain(&error)))
    }

    fn verified(
        &self,
        token: &Token,
        metadata: &Metadata,
        nonce: Option<&str>,
    ) -> Result<Claims, ClaimsVerificationError> {
        let id = ClientId::new(self.settings.client_id.clone());
        // A public client rejects signatures by a shared secret. Unsigned tokens are always rejected.
        let verifier = CoreIdTokenVerifier::new_public_client(
            id.clone(),
            metadata.issuer().clone(),
            metadata.jwks().clone(),
        )
        .allow_any_alg()
        .set_other_audience_verifier_fn(|_| true);
        let check_nonce = |found: Option<&Nonce>| {
            if nonce.is_none_or(|nonce| found.is_some_and(|found| found.secret() == nonce)) {
                Ok(())
            } else {
                Err("it is for another login".to_owned())
            }
        };

        let claims = token.claims(&verifier, check_nonce)?;
        if claims.authorized_party().map_or(claims.audiences().len() > 1, |party| *party != id) {
            return Err(ClaimsVerificationError::InvalidAudience(
                "it was issued to another client".to_owned(),
            ));
        }

        serde_json::to_value(claims)
            .and_then(serde_json::from_value)
            .map_err(|error| ClaimsVerificationError::Other(error.to_string()))
    }

    /// Asks the provider for a user's claims. A failure is an error, not an empty answer: without their groups,
    /// users would lose their rights, or pass a rule that denies them.
    async fn user_info(
        &self,
        tokens: &Tokens,
        subject: &str,
        need: Need,
    ) -> Result<Option<Claims>, Error> {
        let metadata = self.metadata().await?;
        let Some(url) = metadata.userinfo_endpoint() else { return Ok(None) };
        let request = Request::get(url.as_str())
            .header(AUTHORIZATION, format!("Bearer {}", tokens.access_token));
        let response =
            self.send(request.header(ACCEPT, "application/json").body(Vec::new())).await?;

        let claims = if response.status().is_success() {
            serde_json::from_slice::<Claims>(response.body()).ok()
        } else {
            None
        };
        // AD FS has all claims in its ID tokens, and answers 401 unless the access token is for this endpoint alone.
        let is_dispensable = need == Need::Optional || metadata.additional_metadata().is_ad_fs();
        let is_closed = matches!(response.status().as_u16(), 401 | 403);
        match claims {
            Some(claims) if claims.get("sub").and_then(Value::as_str) == Some(subject) => {
                Ok(Some(claims))
            }
            Some(_) => Err(Error::Refused("has sent the claims of somebody else".to_owned())),
            None if is_dispensable && is_closed => Ok(None),
            None => Err(Error::Away(format!(
                "has answered with {} and no JSON when asked for claims",
                response.status()
            ))),
        }
    }
}

/// The claim of this name, or else the one at this path, such as `realm_access.roles`.
fn claim<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    let below = || {
        let (first, rest) = name.split_once('.')?;
        claim(claims.get(first)?.as_object()?, rest)
    };
    claims.get(name).filter(|value| !value.is_null()).or_else(below)
}

fn identity(
    claims: &Claims,
    Settings { groups_claim, user_claim, .. }: &Settings,
) -> Result<Identity, Error> {
    let fits = |text: &&str| !text.is_empty() && text.len() <= TEXT_BYTES_MAX;
    let text = |name: &str| claim(claims, name)?.as_str().filter(fits).map(str::to_owned);

    let groups = match claim(claims, groups_claim) {
        Some(Value::Array(all)) => all.iter().collect(),
        Some(one) => vec![one],
        // Microsoft Entra leaves them out if there are more than 200.
        None if claim(claims, &format!("_claim_names.{groups_claim}")).is_some() => {
            return Err(Error::Refused("has left out your groups, since they are many; its admin can limit them to those of Windlass".to_owned()));
        }
        None => Vec::new(),
    };
    if groups.len() > GROUPS_MAX
        || !groups.iter().all(|group| group.is_string() || group.is_number())
    {
        return Err(Error::Refused(format!(
            "has a claim `{groups_claim}` that is not a list of at most {GROUPS_MAX} names"
        )));
    }
    let groups = groups
        .into_iter()
        .map(|group| group.as_str().map_or_else(|| group.to_string(), str::to_owned));

    let is_verified =
        claim(claims, "email_verified").is_some_and(|value| *value == true || value == "true");
    let email = if is_verified { text("email") } else { None };
    Ok(Identity {
        subject: text("sub").ok_or_else(|| Error::Refused("has named no subject".to_owned()))?,
        name: if user_claim == "email" { email.clone() } else { text(user_claim) },
        email,
        groups: groups.filter(|group| fits(&group.as_str())).collect(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(groups_claim: &str, claims: &Value) -> Result<Identity, Error> {
        let settings = Settings {
            groups_claim: groups_claim.into(),
            user_claim: "email".into(),
            ..Settings::default()
        };
        identity(claims.as_object().unwrap(), &settings)
    }

    #[test]
    fn groups_are_found_in_each_usual_form() {
        for (name, claims) in [
            ("groups", json!({"sub": "1", "groups": ["ops", "ops"]})),
            ("groups", json!({"sub": "1", "groups": "ops"})),
            ("realm_access.roles", json!({"sub": "1", "realm_access": {"roles": ["ops"]}})),
            (
                "https://example.org/groups",
                json!({"sub": "1", "https://example.org/groups": ["ops"]}),
            ),
        ] {
            assert_eq!(Vec::from_iter(of(name, &claims).unwrap().groups), ["ops"], "{claims}");
        }
        for claims in [
            json!({"sub": "1", "groups": {"ops": 1}}),
            json!({"sub": "1", "_claim_names": {"groups": "src1"}}),
        ] {
            assert!(matches!(of("groups", &claims), Err(Error::Refused(_))), "{claims}");
        }
    }

    #[test]
    fn only_a_verified_mail_address_counts() {
        for (verified, counts) in [
            (json!(true), true),
            (json!("true"), true),
            (json!(false), false),
            (json!(null), false),
        ] {
            let found =
                of("groups", &json!({"sub": "1", "email": "a@b", "email_verified": verified}))
                    .unwrap();
            assert_eq!((found.email.is_some(), found.name.is_some()), (counts, counts));
        }
    }
}

//! Logins by single sign-on.
//!
//! The provider's tokens never leave the cluster. A person gets a text of its own, which works for as long as the
//! leader gets the provider's word for it again, so clients need not know of renewals.

use model::{Actor, Cause, Hinted, Refused};
use node_base::random::random_bytes;
use oidc::{CodeFlow, Identity, Tokens};
use proto::api::{BeginLoginResponse, FinishLoginResponse};
use proto::record::change_access::Kind;
use proto::record::{Login, Person, Sealed};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use system::now_ms;
use users::{Error, Key};

use super::{Access, Admitted, actor};
use crate::tokens::constant_time_eq;

const PREFIX: &str = "windlass-sso-";
const FLOW: &str = "flow of a login";
pub(super) const REFRESH_TOKEN: &str = "refresh token";

const MINUTE_MS: u64 = 60_000;
const FLOW_MS: u64 = 30 * MINUTE_MS;
/// How long the provider's word counts, at least and at most. Without a refresh token it may count for an hour.
const AGREED_MS: (u64, u64) = (10_000, 15 * MINUTE_MS);
const UNRENEWED_MS: u64 = 60 * MINUTE_MS;
/// When a login ends in any case.
const OF_BROWSER_MS: u64 = 12 * 60 * MINUTE_MS;
const OF_DEVICE_MS: u64 = 7 * 24 * 60 * MINUTE_MS;

/// What a login that has begun needs. The client keeps it, sealed, so that any control node can finish.
#[derive(Deserialize, Serialize)]
enum Flow {
    Code(CodeFlow),
    Device(String),
    DeviceWithPkce { code: String, verifier: String },
}

impl Access<'_> {
    /// Begins a login: of a browser that comes back to `redirect_uri`, or without that of a device.
    pub async fn begin_login(&self, redirect_uri: &str) -> Result<BeginLoginResponse, Refused> {
        let (issuer, provider) = self.provider()?;
        let mut begun = BeginLoginResponse::default();
        let flow = if redirect_uri.is_empty() {
            let device = provider.begin_device_flow().await.map_err(refusal)?;
            begun.url = device.url;
            begun.user_code = device.user_code;
            begun.interval_ms = device.interval.unwrap_or(5).clamp(1, 60) * 1000;
            match device.verifier {
                Some(verifier) => Flow::DeviceWithPkce { code: device.device_code, verifier },
                None => Flow::Device(device.device_code),
            }
        } else {
            let (url, code) = provider.begin_code_flow(redirect_uri).await.map_err(refusal)?;
            begun.url = url;
            begun.state = code.state.clone();
            Flow::Code(code)
        };
        let Sealed { key, value } =
            self.seal(FLOW, &serde_json::json!((now_ms() + FLOW_MS, issuer, flow)).to_string())?;
        Ok(BeginLoginResponse { flow: format!("{key}.{}", hex::encode(value)), ..begun })
    }

    /// Finishes a login if the provider agrees and a rule admits the person.
    pub async fn finish_login(
        &self,
        flow: &str,
        code: &str,
    ) -> Result<FinishLoginResponse, Refused> {
        let (issuer, provider) = self.provider()?;
        let flow = self.open_flow(flow, &issuer).ok_or_else(|| {
            Refused::Forbidden(Hinted::new(
                "this login has expired, or was not started here",
                "log in again",
            ))
        })?;

        let (granted, nonce) = match &flow {
            Flow::Code(flow) => {
                (provider.exchange_code(flow, code).await, Some(flow.nonce.as_str()))
            }
            Flow::Device(code) => (provider.poll_device(code, None).await, None),
            Flow::DeviceWithPkce { code, verifier } => {
                (provider.poll_device(code, Some(verifier.as_str())).await, None)
            }
        };
        let tokens = match granted {
            Err(oidc::Error::Pending { is_too_early }) => {
                return Ok(FinishLoginResponse { slow_down: is_too_early, ..Default::default() });
            }
            other => other.map_err(refusal)?,
        };

        let identity = provider.identify(&tokens, nonce).await.map_err(refusal)?;
        let reason = format!("subject {}", identity.subject);
        let person = self.record_identity(issuer, identity).await?;
        let who = actor(&self.admitted(&person)?.person);

        let id = hex::encode(random_bytes::<8>()?);
        let is_of_browser = nonce.is_some();
        let token = format!("{PREFIX}{id}-{}", hex::encode(random_bytes::<32>()?));
        let ends_ms = now_ms() + if is_of_browser { OF_BROWSER_MS } else { OF_DEVICE_MS };
        let login = Login {
            id,
            person,
            hash: Sha256::digest(&token).to_vec(),
            is_of_browser,
            ends_ms,
            ..Login::default()
        };
        let login = agreed(self.with_refresh_token(login, &tokens)?, &tokens);
        let ends_ms = login.ends_ms;
        self.commit(Kind::BeginLogin(login), Cause::new(Actor::parse(who), reason)).await?;
        Ok(FinishLoginResponse { token, ends_ms, slow_down: false })
    }

    /// Unseals a login in progress. Returns `None` if it is invalid, expired or for another issuer.
    fn open_flow(&self, flow: &str, issuer: &str) -> Option<Flow> {
        let (key, value) = flow.split_once('.')?;
        let sealed = Sealed { key: key.parse().ok()?, value: hex::decode(value).ok()? };
        let text = self.unseal(FLOW, &sealed).ok()?;

        let (until_ms, flow_issuer, flow): (u64, String, Flow) =
            serde_json::from_str(&text).ok()?;
        (now_ms() < until_ms && flow_issuer == issuer).then_some(flow)
    }

    /// Ends a login.
    pub async fn end_login(&self, id: &str, because: Cause) -> Result<(), Refused> {
        self.commit(Kind::EndLogin(id.to_owned()), because).await
    }

    /// The id of the login with this text.
    pub fn authenticate(&self, text: &[u8]) -> Option<String> {
        let (id, _) = std::str::from_utf8(text).ok()?.strip_prefix(PREFIX)?.split_once('-')?;
        let view = self.state.applied_view();
        constant_time_eq(&view.state.access().login(id)?.hash, &Sha256::digest(text))
            .then(|| id.to_owned())
    }

    /// The person of a login, while the provider agrees and a rule admits her.
    pub fn signed_on(&self, id: &str) -> Option<Admitted> {
        let view = self.state.applied_view();
        let login =
            view.state.access().login(id).filter(|login| now_ms() < login.agreed_until_ms)?;
        let mut admitted = self.admitted(&login.person).ok()?;
        admitted.rights.allow_exec &= !login.is_of_browser;
        Some(admitted)
    }

    pub(super) fn with_refresh_token(
        &self,
        login: Login,
        tokens: &Tokens,
    ) -> Result<Login, Refused> {
        let new = tokens
            .refresh_token
            .as_ref()
            .map(|token| self.seal(REFRESH_TOKEN, token))
            .transpose()?;
        Ok(Login { refresh_token: new.or(login.refresh_token), ..login })
    }

    /// Records what the provider says about a person, and returns the person's id.
    pub(super) async fn record_identity(
        &self,
        issuer: String,
        Identity { subject, name, email, groups }: Identity,
    ) -> Result<String, Refused> {
        let id =
            format!("oidc:{}", hex::encode(&Sha256::digest(format!("{issuer}\0{subject}"))[..16]));
        let domain = self
            .state
            .applied_view()
            .state
            .access()
            .provider()
            .map(|provider| provider.user_domain.clone());
        let claimed =
            claimed_user(name.as_deref().unwrap_or_default(), &domain.unwrap_or_default());
        let user = self.unix_user(&id, &claimed).await.unwrap_or_default();

        let plain = |c: char| if c.is_alphanumeric() || "-_.@".contains(c) { c } else { '_' };
        let name = name.as_ref().or(email.as_ref()).unwrap_or(&subject);
        let person = Person {
            id: id.clone(),
            name: name.chars().map(plain).take(40).collect(),
            groups: Vec::from_iter(groups),
            user,
            seen_ms: now_ms(),
            seen_by: self.node.to_bytes().to_vec(),
            issuer,
            aliases: [subject].into_iter().chain(email).collect(),
            ..Person::default()
        };
        self.record(person).await?;
        Ok(id)
    }

    /// The Unix user that the provider claims for a person, unless it is unknown, a system user or
    /// this node's own. While the directory is unreachable, only an earlier claim still counts.
    async fn unix_user(&self, person: &str, claimed: &str) -> Option<String> {
        if claimed.is_empty() {
            return None;
        }

        let known =
            self.state.applied_view().state.access().person(person).map(|known| known.user.clone());
        let lookup = self.directory.find(&Key::Name(claimed.to_owned())).await;
        let is_accepted = match lookup.user {
            Ok(found) => {
                found.name == claimed && !lookup.is_system && Key::Uid(found.uid) != Key::own()
            }
            Err(Error::Away(_)) => known.as_deref() == Some(claimed),
            Err(Error::Unknown) => false,
        };
        is_accepted.then(|| claimed.to_owned())
    }
}

/// The name of the Unix user for a name at the provider; empty if there is none.
fn claimed_user(name: &str, user_domain: &str) -> String {
    if user_domain.is_empty() {
        return name.to_owned();
    }
    match name.split_once('@') {
        // Providers ignore the case of addresses, but send them as they were typed: `Ann@Example.org`.
        Some((user, domain)) if domain.eq_ignore_ascii_case(user_domain) => {
            user.to_ascii_lowercase()
        }
        _ => String::new(),
    }
}

/// A login to which the provider has just agreed.
pub(super) fn agreed(login: Login, tokens: &Tokens) -> Login {
    let now_ms = now_ms();
    let is_renewed = login.refresh_token.is_some();
    let life_ms = tokens.life().map_or(u64::MAX, |life| life.as_secs().saturating_mul(1000));
    let life_ms = life_ms.clamp(AGREED_MS.0, if is_renewed { AGREED_MS.1 } else { UNRENEWED_MS });
    let agreed_until_ms = login.ends_ms.min(now_ms + life_ms);
    if is_renewed {
        Login { agreed_until_ms, renew_ms: agreed_until_ms.min(now_ms + life_ms / 2), ..login }
    } else {
        Login { agreed_until_ms, renew_ms: agreed_until_ms, ends_ms: agreed_until_ms, ..login }
    }
}

pub(super) fn refusal(error: oidc::Error) -> Refused {
    match error {
        oidc::Error::Away(_) => Refused::unavailable(error.to_string()),
        _ => Refused::forbidden(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_the_named_domain_map_to_users() {
        assert_eq!(claimed_user("Ann@Example.org", "example.org"), "ann");
        assert_eq!(claimed_user("ann@example.org", ""), "ann@example.org");
        for name in ["ann", "ann@other.org", "ann@sub.example.org", "ann@other.org@example.org"] {
            assert_eq!(claimed_user(name, "example.org"), "", "{name}");
        }
    }
}

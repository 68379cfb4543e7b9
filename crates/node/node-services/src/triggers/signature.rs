//! Checks who has sent a delivery, as GitHub, GitLab and Standard Webhooks describe it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use state_machine::triggers::{Hash, hash};

/// How far the time of a delivery of Standard Webhooks may be from ours, in seconds.
const TOLERANCE_S: u64 = 300;

const STANDARD_SIGNATURE: &str = "webhook-signature";
const GITHUB_SIGNATURE: &str = "x-hub-signature-256";
const GITLAB_TOKEN: &str = "x-gitlab-token";

/// Finds a header by its name, in any case.
pub type Headers<'a> = &'a (dyn Fn(&str) -> Option<String> + Sync);

/// A delivery whose sender knows the secret.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Verified {
    pub(super) sender: &'static str,
    /// What the sender calls it; may be empty.
    pub(super) id: String,
    /// What its repeats have too; `None` if it has no repeats.
    pub(super) key: Option<Hash>,
    /// A key that also covers the body, if other deliveries can have the same id.
    pub(super) key_with_body: Option<Hash>,
}

fn mac(key: &[u8], parts: &[&[u8]]) -> Hmac<Sha256> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    parts.iter().fold(mac, Mac::chain_update)
}

/// Takes the same time wherever the two differ.
fn has_token(secret: &str, header: Headers<'_>) -> bool {
    let of = |text: &str| mac(secret.as_bytes(), &[text.as_bytes()]);
    header(GITLAB_TOKEN)
        .is_some_and(|token| of(&token).verify(&of(secret).finalize().into_bytes()).is_ok())
}

/// Whether a request claims to know the secret, which that of a scanner does not.
pub(super) fn is_claimed(header: Headers<'_>) -> bool {
    [STANDARD_SIGNATURE, GITHUB_SIGNATURE, GITLAB_TOKEN]
        .into_iter()
        .any(|name| header(name).is_some())
}

/// Whether it is worth reading the body.
pub(super) fn may_be_signed(secret: &str, header: Headers<'_>) -> bool {
    header(STANDARD_SIGNATURE).or_else(|| header(GITHUB_SIGNATURE)).is_some()
        || has_token(secret, header)
}

pub(super) fn verify(
    secret: &str,
    header: Headers<'_>,
    body: &[u8],
    now_s: u64,
) -> Option<Verified> {
    if secret.is_empty() {
        return None;
    }
    verify_standard(secret, header, body, now_s)
        .or_else(|| verify_github(secret, header, body))
        .or_else(|| verify_gitlab(secret, header, body))
}

/// Verifies a signature of Standard Webhooks.
fn verify_standard(secret: &str, header: Headers<'_>, body: &[u8], now_s: u64) -> Option<Verified> {
    let id = header("webhook-id")?;
    let time = header("webhook-timestamp")?;
    if time.parse::<u64>().ok()?.abs_diff(now_s) > TOLERANCE_S {
        return None;
    }

    let key = alert_sender::standard_key(secret).unwrap_or_else(|| secret.into());
    let mac = mac(&key, &[format!("{id}.{time}.").as_bytes(), body]);
    let is_signed = header(STANDARD_SIGNATURE)?
        .split(' ')
        .filter_map(|signature| STANDARD.decode(signature.strip_prefix("v1,")?).ok())
        .any(|signature| mac.clone().verify_slice(&signature).is_ok());
    is_signed.then(|| Verified {
        sender: "standard",
        key: Some(key_of_id(&id)),
        key_with_body: None,
        id,
    })
}

/// GitHub's signature does not cover the id, so anybody who has seen a delivery could give it a new
/// one. The key is therefore the hash of the body.
fn verify_github(secret: &str, header: Headers<'_>, body: &[u8]) -> Option<Verified> {
    let signature = hex::decode(header(GITHUB_SIGNATURE)?.strip_prefix("sha256=")?).ok()?;
    mac(secret.as_bytes(), &[body]).verify_slice(&signature).ok()?;
    Some(Verified {
        sender: "github",
        id: header("x-github-delivery").unwrap_or_default(),
        key: Some(hash(body)),
        key_with_body: None,
    })
}

/// Whoever has seen such a request knows the secret, so nothing is gained by refusing a replay. One
/// without an id is therefore always new.
fn verify_gitlab(secret: &str, header: Headers<'_>, body: &[u8]) -> Option<Verified> {
    if !has_token(secret, header) {
        return None;
    }

    let given = |name| header(name).filter(|id| !id.is_empty());
    let id = given("idempotency-key").or_else(|| given("x-gitlab-event-uuid"));
    let key = id.as_deref().map(key_of_id);

    // GitLab uses the event id to detect recursion, so different events can share it.
    let key_with_body = match (key, given("idempotency-key")) {
        (Some(of_event), None) => Some(hash(&[of_event, hash(body)].concat())),
        _ => None,
    };
    Some(Verified { sender: "gitlab", key, key_with_body, id: id.unwrap_or_default() })
}

/// The key by which a repeated delivery with this id is recognized.
fn key_of_id(id: &str) -> Hash {
    hash(format!("id {id}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(secret: &str, headers: &[(&str, &str)], body: &str, now_s: u64) -> Option<Verified> {
        let header = |name: &str| {
            headers
                .iter()
                .find(|(own, _)| own.eq_ignore_ascii_case(name))
                .map(|(_, value)| (*value).to_owned())
        };
        let verified = verify(secret, &header, body.as_bytes(), now_s);
        assert!(verified.is_none() || may_be_signed(secret, &header));
        verified
    }

    /// The values are those of "Validating webhook deliveries" in GitHub's documentation.
    #[test]
    fn the_example_of_github_is_verified_and_known_by_its_body() {
        let signature = (
            "X-Hub-Signature-256",
            "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17",
        );
        let secret = "It's a Secret to Everybody";
        let key = |id| {
            sent(secret, &[signature, ("X-GitHub-Delivery", id)], "Hello, World!", 0).unwrap().key
        };
        assert_eq!(key("one"), key("another"));
        assert_eq!(
            [
                sent(secret, &[signature], "Hello, World?", 0),
                sent("other", &[signature], "Hello, World!", 0)
            ],
            [None, None]
        );
    }

    /// The values are those that the libraries of Standard Webhooks test their signing with.
    #[test]
    fn the_example_of_standard_webhooks_is_verified_for_five_minutes() {
        let signatures = "v1a,AAAA v1,AAAA v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        let at = |id, now_s| {
            let headers = [
                ("webhook-id", id),
                ("webhook-timestamp", "1614265330"),
                ("webhook-signature", signatures),
            ];
            sent(
                "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
                &headers,
                r#"{"test": 2432232314}"#,
                now_s,
            )
            .is_some()
        };
        let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
        assert_eq!(
            [
                at(id, 1_614_265_630),
                at(id, 1_614_265_631),
                at(id, 1_614_265_029),
                at("other", 1_614_265_330)
            ],
            [true, false, false, false]
        );
    }

    #[test]
    fn only_an_event_id_of_gitlab_is_combined_with_the_body() {
        let token = ("X-Gitlab-Token", "sesame");
        let event =
            |id, body| sent("sesame", &[token, ("X-Gitlab-Event-UUID", id)], body, 0).unwrap();
        assert_eq!(event("1", "a").key, Some(hash(b"id 1")), "as 0.2.0 has stored it");
        assert_ne!(event("1", "a").key_with_body, event("1", "b").key_with_body);
        assert_ne!(event("1", "a").key_with_body, event("2", "a").key_with_body);

        let both = [token, ("X-Gitlab-Event-UUID", "1"), ("Idempotency-Key", "2")];
        assert_eq!(sent("sesame", &both, "a", 0).unwrap().key_with_body, None);
    }

    #[test]
    fn a_request_with_the_secret_and_no_id_is_no_repeat() {
        let token = ("X-Gitlab-Token", "sesame");
        for headers in [&[token][..], &[token, ("Idempotency-Key", "")]] {
            assert_eq!(sent("sesame", headers, "a", 0).unwrap().key, None);
        }
    }

    #[test]
    fn gitlab_sends_the_secret_itself_and_a_key_for_its_repeats() {
        let key = |id, body| {
            sent("sesame", &[("X-Gitlab-Token", "sesame"), ("Idempotency-Key", id)], body, 0)
                .unwrap()
                .key
        };
        assert!(key("1", "a") == key("1", "b") && key("1", "a") != key("2", "a"));
        assert_eq!(
            [
                sent("sesame", &[("X-Gitlab-Token", "sesam")], "", 0),
                sent("", &[("X-Gitlab-Token", "")], "", 0)
            ],
            [None, None]
        );
    }
}

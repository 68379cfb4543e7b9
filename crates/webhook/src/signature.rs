//! The header `webhook-signature`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, Mac};
use sha2::Sha256;

/// Signs a message. A secret of the form `whsec_BASE64` stands for its decoded bytes, as the
/// libraries of Standard Webhooks expect, and any other for its own.
pub(crate) fn sign(secret: &str, id: &str, timestamp_s: u64, body: &str) -> String {
    let decoded = secret.strip_prefix("whsec_").and_then(|key| STANDARD.decode(key).ok());
    let key = decoded.as_deref().unwrap_or(secret.as_bytes());
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    let mac = mac.chain_update(format!("{id}.{timestamp_s}.{body}")).finalize();
    format!("v1,{}", STANDARD.encode(mac.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected value is from `printf 'a.1.{}' | openssl dgst -sha256 -hmac key -binary | base64`.
    #[test]
    fn a_secret_may_be_text_or_base64() {
        let expected = "v1,bL1jQXV9xdvhtjVTxMVmcec+7wicDeM5+UJZVhyrJw0=";
        assert_eq!([sign("key", "a", 1, "{}"), sign("whsec_a2V5", "a", 1, "{}")], [expected; 2]);
    }
}

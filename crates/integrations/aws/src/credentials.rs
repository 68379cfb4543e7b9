//! Where the keys for a request come from.

use std::fmt;
use std::time::Duration;

use reqsign_aws_v4::{
    Credential, DefaultCredentialProvider, RequestSigner, StaticCredentialProvider,
};
use reqsign_core::time::Timestamp;
use reqsign_core::{Context, ProvideCredential, Signer};

/// `reqsign` looks again two minutes before keys expire, so this keeps them for one.
const UNDATED_KEYS_LIFE: Duration = Duration::from_secs(180);

/// Where to find the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// These and no others.
    Keys(Keys),
    /// Where the tools of AWS look: in the environment, in the profiles of the user, and for a web identity.
    Chain {
        /// Whether to ask the metadata service of an instance or a container at last, for the role of this machine.
        role: bool,
    },
}

/// An access key with its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    id: String,
    secret: String,
    session_token: Option<String>,
}

impl Keys {
    /// How keys are written in a secret, for messages.
    pub const FORM: &str = "ACCESS_KEY_ID:SECRET_ACCESS_KEY, with :SESSION_TOKEN if they have one";

    /// Reads keys in [`Keys::FORM`].
    pub fn parse(text: &str) -> Option<Keys> {
        let parts: Vec<&str> = text.trim().split(':').collect();
        let is_word = |part: &&str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_graphic());
        let ([id, secret], token) = parts.split_first_chunk()?;
        (token.len() <= 1 && parts.iter().all(is_word)).then(|| Keys {
            id: id.to_string(),
            secret: secret.to_string(),
            session_token: token.first().map(|token| token.to_string()),
        })
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Keys").finish_non_exhaustive()
    }
}

impl Credentials {
    /// A signer that looks for the keys at its first request, and again before they expire.
    pub(crate) fn signer(&self, context: Context, signer: RequestSigner) -> Signer<Credential> {
        match self {
            Credentials::Keys(Keys { id, secret, session_token }) => {
                let mut keys = StaticCredentialProvider::new(id, secret);
                if let Some(token) = session_token {
                    keys = keys.with_session_token(token);
                }
                Signer::new(context, keys, signer)
            }
            Credentials::Chain { role } => {
                let chain = DefaultCredentialProvider::builder();
                let chain = if *role { chain } else { chain.no_ecs().no_imds() };
                Signer::new(context, Expiring(chain.build()), signer)
            }
        }
    }

    /// Whether a metadata service may be asked.
    pub(crate) fn uses_role(&self) -> bool {
        matches!(self, Credentials::Chain { role: true })
    }
}

/// Gives an end to keys that name none: those in a profile may be renewed at any time.
#[derive(Debug)]
struct Expiring(DefaultCredentialProvider);

impl ProvideCredential for Expiring {
    type Credential = Credential;

    async fn provide_credential(
        &self,
        context: &Context,
    ) -> reqsign_core::Result<Option<Credential>> {
        let mut found = self.0.provide_credential(context).await?;
        if let Some(keys) = &mut found {
            keys.expires_in.get_or_insert_with(|| Timestamp::now() + UNDATED_KEYS_LIFE);
        }
        Ok(found)
    }
}

//! A provider: its settings, what it says about itself, and how it is called.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use http_client::{Authorities, Client};
use openidconnect::core::*;
use openidconnect::{AdditionalProviderMetadata, IssuerUrl, ProviderMetadata};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use crate::{Error, chain};

const TIMEOUT: Duration = Duration::from_secs(10);
const BODY_BYTES_MAX: usize = 1 << 20;
/// How long its keys are believed. One that is not known has them read again at once.
const METADATA_LIFE: Duration = Duration::from_secs(300);
/// Anybody can begin a login, so this bounds what that costs the provider.
const REQUESTS_MAX: usize = 16;

/// What an admin says about a provider.
#[derive(Clone, Default)]
pub struct Settings {
    /// Its URL, exactly as its tokens have it.
    pub issuer: String,
    /// The id that it has given to Windlass.
    pub client_id: String,
    /// The secret for that; empty for a public client.
    pub client_secret: String,
    /// The scopes besides `openid`; if empty, the usual ones that it has.
    pub scopes: Vec<String>,
    /// Further parameters of a request for authorization.
    pub params: Vec<(String, String)>,
    /// The claim with a person's groups.
    pub groups_claim: String,
    /// The claim with her name.
    pub user_claim: String,
    /// The authorities for its certificate, in PEM; if empty, the system's.
    pub ca: String,
}

/// What a provider says about itself beyond OpenID Connect Discovery.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct OtherMetadata {
    /// RFC 8628, section 4.
    pub(crate) device_authorization_endpoint: Option<String>,
    /// An extension of AD FS.
    access_token_issuer: Option<String>,
}

impl OtherMetadata {
    pub(crate) fn is_ad_fs(&self) -> bool {
        self.access_token_issuer.is_some()
    }
}

impl AdditionalProviderMetadata for OtherMetadata {}

pub(crate) type Metadata = ProviderMetadata<
    OtherMetadata,
    CoreAuthDisplay,
    CoreClientAuthMethod,
    CoreClaimName,
    CoreClaimType,
    CoreGrantType,
    CoreJweContentEncryptionAlgorithm,
    CoreJweKeyManagementAlgorithm,
    CoreJsonWebKey,
    CoreResponseMode,
    CoreResponseType,
    CoreSubjectIdentifierType,
>;

/// A provider.
pub struct Provider {
    pub(crate) settings: Settings,
    issuer: IssuerUrl,
    http: Client,
    metadata: Mutex<Option<(Instant, Arc<Metadata>)>>,
    requests: Semaphore,
}

impl Provider {
    /// Checks the settings, and calls nobody.
    pub fn new(settings: Settings) -> Result<Provider, String> {
        let issuer =
            IssuerUrl::new(settings.issuer.clone()).map_err(|error| format!("issuer: {error}"))?;
        if !settings.issuer.parse().is_ok_and(|url| is_private(&url)) {
            return Err("issuer: needs `https://`, unless it is on this machine".to_owned());
        }
        if settings.issuer.contains("/.well-known/") {
            return Err("issuer: is the part of that URL before `/.well-known/`".to_owned());
        }
        let mut http = Client::new(TIMEOUT, BODY_BYTES_MAX);
        if !settings.ca.is_empty() {
            http.authorities =
                Authorities::from_pem(&settings.ca).ok_or("ca: has no certificate in PEM")?;
        }
        Ok(Provider {
            settings,
            issuer,
            http,
            metadata: Mutex::default(),
            requests: Semaphore::new(REQUESTS_MAX),
        })
    }

    /// Whether it has the device flow. This also shows that it answers, and is who the settings say.
    pub async fn has_device_flow(&self) -> Result<bool, Error> {
        Ok(self.metadata().await?.additional_metadata().device_authorization_endpoint.is_some())
    }

    pub(crate) async fn metadata(&self) -> Result<Arc<Metadata>, Error> {
        self.metadata_since(Instant::now().checked_sub(METADATA_LIFE)).await
    }

    /// What it says about itself, with its keys, as read after this moment.
    pub(crate) async fn metadata_since(
        &self,
        since: Option<Instant>,
    ) -> Result<Arc<Metadata>, Error> {
        let late = |_| Error::Away("is slow to answer".to_owned());
        let mut known = tokio::time::timeout(TIMEOUT, self.metadata.lock()).await.map_err(late)?;
        if let Some((_, metadata)) = known.as_ref().filter(|(at, _)| Some(*at) >= since) {
            return Ok(metadata.clone());
        }
        let at = Instant::now();
        let found = Arc::new(self.discover().await?);
        *known = Some((at, found.clone()));
        Ok(found)
    }

    /// Boxed, so that the large parser of the answer is compiled in this crate, and not in that of each caller.
    fn discover(&self) -> Pin<Box<dyn Future<Output = Result<Metadata, Error>> + Send + '_>> {
        Box::pin(async move {
            let http = self.http.clone();
            let call = move |request| send(http.clone(), request);
            let found = Metadata::discover_async(self.issuer.clone(), &call).await;
            found.map_err(|error| Error::Away(format!("cannot be discovered: {}", chain(&error))))
        })
    }

    /// The scopes of a login, without `openid`.
    pub(crate) fn scopes(&self, metadata: &Metadata) -> Vec<String> {
        let has = |scope: &&str| match metadata.scopes_supported() {
            Some(all) => all.iter().any(|one| one.as_str() == *scope),
            None => ["profile", "email"].contains(scope),
        };
        match &self.settings.scopes[..] {
            [] => ["profile", "email", "groups", "offline_access"]
                .into_iter()
                .filter(has)
                .map(str::to_owned)
                .collect(),
            given => given.iter().filter(|scope| *scope != "openid").cloned().collect(),
        }
    }

    pub(crate) async fn send(
        &self,
        request: http::Result<Request<Vec<u8>>>,
    ) -> Result<Response<Vec<u8>>, Error> {
        let request = request
            .map_err(|error| Error::Refused(format!("has returned an unusable URL: {error}")))?;
        let _turn = self
            .requests
            .try_acquire()
            .map_err(|_| Error::Away("is busy with other logins".to_owned()))?;
        send(self.http.clone(), request)
            .await
            .map_err(|error| Error::Away(format!("does not answer: {error}")))
    }
}

async fn send(http: Client, request: Request<Vec<u8>>) -> io::Result<Response<Vec<u8>>> {
    if !is_private(request.uri()) {
        return Err(io::Error::other(format!("`{}` is not encrypted", request.uri())));
    }
    http.send(request).await.map_err(|error| io::Error::other(error.to_string()))
}

/// Whether nobody on the network can read what is sent there.
pub(crate) fn is_private(url: &http::Uri) -> bool {
    let host = host_port::host(url.host().unwrap_or_default());
    let is_local =
        host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
    url.scheme_str() == Some("https") || (url.scheme_str() == Some("http") && is_local)
}

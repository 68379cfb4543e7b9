//! Signed requests to one service in one region, in the three protocols that AWS uses.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, Request, Response, header};
use percent_encoding::utf8_percent_encode;
use reqsign_aws_v4::constants::{AWS_URI_ENCODE_SET, X_AMZ_CONTENT_SHA_256};
use reqsign_aws_v4::{Credential, RequestSigner};
use reqsign_core::{Context, Env, OsEnv, Signer};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Credentials, Error, host};

const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// The codes with which the services refuse keys that have expired or were replaced.
const STALE_KEYS: [&str; 7] = [
    "AuthFailure",
    "ExpiredToken",
    "ExpiredTokenException",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "RequestExpired",
    "UnrecognizedClientException",
];

/// How to reach AWS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// Such as `eu-west-1`.
    pub region: String,
    /// A URL that takes the place of the service's own, such as that of MinIO.
    pub endpoint: Option<String>,
    /// Where the keys come from.
    pub credentials: Credentials,
}

/// A service in a region. Its clones share the credentials that were found.
#[derive(Clone)]
pub struct Service {
    name: &'static str,
    pub(crate) url: String,
    context: Context,
    signer: Arc<Mutex<Signer<Credential>>>,
    /// Sends the requests. Its limits and authorities may be changed.
    pub client: http_client::Client,
}

impl Service {
    /// The service that has this name in hosts and policies: `ecs`, `logs`, `ec2` or `s3`.
    pub fn new(name: &'static str, access: &Access) -> Service {
        Service::with_environment(name, access, OsEnv)
    }

    pub(crate) fn with_environment(name: &'static str, access: &Access, env: impl Env) -> Service {
        let Access { region, endpoint, credentials } = access;
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        let usual = || format!("https://{name}.{region}.amazonaws.com{country}");
        let context = host::context(env, credentials.uses_role());
        Service {
            name,
            url: endpoint.clone().unwrap_or_else(usual).trim_end_matches('/').to_owned(),
            signer: Arc::new(
                credentials.signer(context.clone(), RequestSigner::new(name, region)).into(),
            ),
            context,
            client: http_client::Client::new(TIMEOUT, ANSWER_BYTES_MAX),
        }
    }

    /// Where its requests go, without a slash at the end.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// A call of the JSON protocol, as for ECS. Its target is such as `Logs_20140328.GetLogEvents`.
    pub async fn json<Answer: DeserializeOwned>(
        &self,
        target: &str,
        request: &impl Serialize,
    ) -> Result<Answer, Error> {
        let head = Request::post(format!("{}/", self.url))
            .header(header::CONTENT_TYPE, "application/x-amz-json-1.1")
            .header("x-amz-target", target);
        let body = serde_json::to_vec(request).map_err(not_sent)?;
        let action = target.rsplit('.').next().unwrap_or(target);
        serde_json::from_slice(self.send(action, head, body).await?.body()).map_err(unreadable)
    }

    /// A call of the query protocol, as for EC2. The parameters include its `Version`.
    pub async fn query<Answer: DeserializeOwned>(
        &self,
        action: &str,
        parameters: &[(impl AsRef<str>, impl AsRef<str>)],
    ) -> Result<Answer, Error> {
        let head = Request::post(format!("{}/", self.url))
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded; charset=utf-8");
        let mut body = format!("Action={action}");
        for (name, value) in parameters {
            body += &format!("&{}={}", encode(name.as_ref()), encode(value.as_ref()));
        }
        xml(self.send(action, head, body.into_bytes()).await?.body())
    }

    /// A call of a REST protocol, as for S3, which needs the permission for `action`.
    /// The path begins with a slash, and its segments and parameters are [`encode`]d.
    pub async fn rest(
        &self,
        action: &str,
        method: Method,
        path_and_query: &str,
        headers: &[(&str, String)],
        body: Vec<u8>,
    ) -> Result<Response<Vec<u8>>, Error> {
        let head = Request::builder().method(method).uri(format!("{}{path_and_query}", self.url));
        let head = headers.iter().fold(head, |head, (name, value)| head.header(*name, value));
        self.send(action, head, body).await
    }

    fn signer(&self) -> MutexGuard<'_, Signer<Credential>> {
        self.signer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(
        &self,
        action: &str,
        head: http::request::Builder,
        body: Vec<u8>,
    ) -> Result<Response<Vec<u8>>, Error> {
        // Without this header `reqsign` leaves the body unsigned, which only S3 accepts.
        let hash = hex::encode(ring::digest::digest(&ring::digest::SHA256, &body));
        let request = head.header(X_AMZ_CONTENT_SHA_256, hash).body(body).map_err(not_sent)?;
        let (mut head, body) = request.into_parts();

        let signer = self.signer().clone();
        signer.sign(&mut head, None).await.map_err(|cause| {
            not_sent(format_args!(
                "found no credentials for AWS ({cause}): set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY \
                 for the node, give its user a profile, or ask for the role of the machine"
            ))
        })?;

        let response = self.client.send(Request::from_parts(head, body)).await?;
        if !response.status().is_success() {
            let error = Error::of(&format!("{}:{action}", self.name), response);
            if error.code().is_some_and(|code| STALE_KEYS.contains(&code)) {
                // Drop the cached keys, so that the next request looks them up again.
                *self.signer() = signer.with_context(self.context.clone());
            }
            return Err(error);
        }
        if response.body().len() >= self.client.body_bytes_max {
            return Err(unreadable("it is too large"));
        }
        Ok(response)
    }
}

/// Text as one segment of a path, or as the name or value of a parameter.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, &AWS_URI_ENCODE_SET).to_string()
}

/// Reads an answer in XML.
pub fn xml<Answer: DeserializeOwned>(body: &[u8]) -> Result<Answer, Error> {
    quick_xml::de::from_reader(body).map_err(unreadable)
}

fn not_sent(cause: impl ToString) -> Error {
    Error::NotSent(cause.to_string())
}

fn unreadable(cause: impl std::fmt::Display) -> Error {
    Error::NoAnswer(format!("the answer of AWS cannot be read: {cause}"))
}

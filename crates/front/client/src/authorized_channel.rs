//! Adds the token, the local user, the version, and optionally the header that allows stale reads, to every call.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response};
use tonic::body::Body;
use tonic::transport::Channel;
use tower::Service;

use crate::resend;
use crate::target::{Notify, Target};

const OWNER: &str = "windlass-owner";
const VERSION: &str = "windlass-version";
const STALE: &str = "windlass-stale";
const AGE: &str = "windlass-age-ms";

/// A channel to a node that adds these headers.
#[derive(Clone)]
pub struct AuthorizedChannel {
    channel: Channel,
    /// `None` at a socket.
    token: Option<HeaderValue>,
    user: Option<HeaderValue>,
    /// Set if stale responses are accepted; holds whether their age has been reported.
    stale: Option<Arc<AtomicBool>>,
    notify: Notify,
}

impl AuthorizedChannel {
    pub(crate) fn new(
        channel: Channel,
        token: Option<HeaderValue>,
        target: &Target,
    ) -> AuthorizedChannel {
        AuthorizedChannel {
            channel,
            token,
            user: target
                .user
                .as_ref()
                .and_then(|user| HeaderValue::from_bytes(user.as_bytes()).ok()),
            stale: target.stale.then(Arc::default),
            notify: target.notify,
        }
    }

    /// The token, if it is that of a login by single sign-on.
    pub(crate) fn login(&self) -> Option<String> {
        let token = self.token.as_ref()?.to_str().ok()?.strip_prefix("Bearer ")?;
        crate::token::is_login(token).then(|| token.to_owned())
    }
}

impl Service<Request<Body>> for AuthorizedChannel {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.headers_mut().extend(self.token.clone().map(|token| (AUTHORIZATION, token)));
        request.headers_mut().insert(VERSION, HeaderValue::from_static(env!("CARGO_PKG_VERSION")));
        if let Some(user) = &self.user {
            request.headers_mut().insert(OWNER, user.clone());
        }
        let stale = self.stale.clone();
        let notify = self.notify;
        if stale.is_some() {
            request.headers_mut().insert(STALE, HeaderValue::from_static("true"));
        }
        // The call takes the channel that `poll_ready` has prepared.
        let unprepared = self.channel.clone();
        let channel = std::mem::replace(&mut self.channel, unprepared);
        let answer = resend::until_admitted(channel, request, notify);
        Box::pin(async move {
            let answer = answer.await?;
            if let Some(announced) = stale
                && let Some(age_ms) = answer.headers().get(AGE).and_then(|age| age.to_str().ok())
                && !announced.swap(true, Ordering::Relaxed)
            {
                notify(&format!("as of {} ago", age(age_ms)));
            }
            Ok(answer)
        })
    }
}

/// Formats an age like all other durations: `340ms`.
fn age(age_ms: &str) -> String {
    match age_ms.parse() {
        Ok(age_ms) => model::text::duration_ms(age_ms),
        Err(_) => format!("{age_ms} ms"),
    }
}

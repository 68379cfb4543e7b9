//! Authentication: the Host, Origin and token checks that run before every route.
//!
//! A page in the user's browser can reach loopback and every address in the user's network, either
//! by a name that an attacker points there (the Host header reveals it) or directly (the Origin
//! header reveals it). The token keeps out other users of the machine. Readiness and reflection are
//! behind the same checks, because they say something about the cluster.

pub(crate) mod caller;
mod client_version;
pub(crate) mod credential;
mod denied;
pub(crate) mod etcd;
mod job_routes;
pub(crate) mod logins;
mod names;
mod people;
mod revocation;
pub(crate) mod token;
mod trace_parent;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
pub(crate) use denied::Denied;
use http::header::{AUTHORIZATION, HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::Limited;
pub(crate) use names::HostNames;

use crate::connection::forwarded;
use crate::connection::listener::ConnectionInfo;
use crate::connection::protocol::is_grpc;
use crate::metrics::RefusalReason;
use crate::reply::response::refused;
use caller::Caller;
use credential::Credential;
use logins::Logins;
use revocation::{SharedChecks, while_valid};
use token::TokenCheck;

/// Where a request comes from, according to the browser.
const SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Who the holder of the data directory's token is, also in requests that have no `actor`.
const OWNER: HeaderName = HeaderName::from_static("windlass-owner");

/// The routes by which somebody without a token gets one, and the largest body for them.
const PUBLIC: [&str; 5] = [
    "/v1/sign-on",
    "/v1/sign-on/begin",
    "/v1/sign-on/finish",
    "/windlass.v1.Logins/BeginLogin",
    "/windlass.v1.Logins/FinishLogin",
];
pub(crate) const PUBLIC_BYTES_MAX: usize = 64 << 10;

pub(crate) fn is_public(uri: &http::Uri) -> bool {
    PUBLIC.contains(&uri.path()) || is_webhook(uri)
}

/// Its route checks a signature, and bounds the body itself.
fn is_webhook(uri: &http::Uri) -> bool {
    uri.path().starts_with("/hooks/")
}

/// Checks the callers of one listener.
pub(crate) struct Authenticator {
    /// The names of this node; `None` for forwarded requests, whose Host the other node has
    /// checked.
    names: Option<HostNames>,
    /// The data directory's own token.
    token: TokenCheck,
    /// The tokens created in the cluster.
    tokens: Arc<dyn TokenStore>,
    logins: Option<Arc<Logins>>,
    checks: SharedChecks,
}

/// The tokens created in the cluster, as opposed to the data directory's own.
pub(crate) trait TokenStore: Send + Sync {
    /// The caller that this token text belongs to.
    fn find(&self, text: &[u8]) -> Option<Caller>;
    /// Whether the token of this caller is still valid.
    fn has(&self, caller: &Caller) -> bool;
}

impl TokenStore for node_services::Handle {
    fn find(&self, text: &[u8]) -> Option<Caller> {
        if let Some(task) = self.tokens().authenticate_task(text) {
            return Some(Caller::from_task(task));
        }
        if let Some(credential) = self.access().authenticate(text).map(Credential::SignOn) {
            return Some(Caller::from_person(people::last_known(self, &credential)?, credential));
        }
        Caller::from_text(self, self.tokens().authenticate(text)?)
    }

    fn has(&self, caller: &Caller) -> bool {
        match &caller.credential {
            Credential::DataDirectory => false,
            Credential::User { .. } | Credential::SignOn(_) => {
                people::last_known(self, &caller.credential)
                    .is_some_and(|now| caller.is_within(&now.rights))
            }
            Credential::Token(text) => self.tokens().find(text).is_some(),
            Credential::Task => {
                caller.task.is_some_and(|task| self.tokens().is_current(task, &caller.narrowing))
            }
        }
    }
}

impl Authenticator {
    pub(crate) fn new(
        names: HostNames,
        token: TokenCheck,
        tokens: Arc<dyn TokenStore>,
    ) -> Authenticator {
        Authenticator {
            names: Some(names),
            token,
            tokens,
            logins: None,
            checks: SharedChecks::default(),
        }
    }

    /// For requests that another node has checked and forwarded. Only tokens created in the cluster
    /// are accepted: a data directory's token is valid at its own node alone.
    pub(crate) fn for_forwarded(tokens: Arc<dyn TokenStore>) -> Authenticator {
        Authenticator {
            names: None,
            token: TokenCheck::new(""),
            tokens,
            logins: None,
            checks: SharedChecks::default(),
        }
    }

    /// Also accepts tickets and logins.
    pub(crate) fn with_logins(self, logins: Arc<Logins>) -> Authenticator {
        Authenticator { logins: Some(logins), ..self }
    }

    /// Whether a caller that was accepted would still be.
    async fn still_accepts(&self, caller: &Caller) -> bool {
        if caller.login.as_ref().is_some_and(|login| login.expires_ms <= system::now_ms()) {
            return false;
        }

        if caller.person.is_some()
            && let Some(logins) = &self.logins
        {
            return people::still_has_rights(&logins.handle, caller).await;
        }
        caller.token.is_none() || self.tokens.has(caller)
    }

    /// The caller of a request. A token wins over the user at a socket.
    async fn identify(&self, head: &Parts) -> Result<Caller, Response> {
        let headers = &head.headers;
        let with_reason = |mut response: Response, reason| {
            response.extensions_mut().insert(RefusalReason(reason));
            response
        };
        let denied = match self.check(&head.uri, headers) {
            // The login of a browser outlasts a change of her groups.
            Ok(caller) if caller.person.is_some() && !self.still_accepts(&caller).await => {
                Denied::Token
            }
            Ok(caller) => return Ok(caller),
            Err(denied) => denied,
        };
        if let Some(logins) = &self.logins
            && denied == Denied::Token
            && !headers.contains_key(AUTHORIZATION)
            && let Some(admitted) = people::at_socket(&logins.handle, head).await
        {
            return admitted
                .map_err(|refusal| with_reason(refused(&refusal, is_grpc(headers)), "rule"));
        }
        Err(with_reason(denied.response(headers), denied.name()))
    }

    fn check(&self, uri: &http::Uri, headers: &HeaderMap) -> Result<Caller, Denied> {
        if let Some(names) = &self.names {
            check_host_and_origin(names, uri, headers)?;
        }
        let text = token_of(headers)?;
        let logins = self.logins.as_deref();
        let caller = match uri.path() {
            logins::PATH => logins.and_then(|logins| logins.redeem(text)),
            _ if self.token.admits(text) => Some(Caller::from_data_directory()),
            _ => self.tokens.find(text).or_else(|| logins?.find(text)),
        };
        // What came from the data directory's token is not valid through another node either.
        caller.filter(|caller| caller.token.is_some() || self.names.is_some()).ok_or(Denied::Token)
    }
}

/// Denies requests that name another host. Returns how they name this one.
pub(crate) fn check_host<'a>(
    names: &HostNames,
    uri: &'a http::Uri,
    headers: &'a HeaderMap,
) -> Result<Vec<&'a [u8]>, Denied> {
    // HTTP/2 names the host in the URI, HTTP/1.1 in a header; if both are present, both must match.
    let named = uri.authority().map(|authority| authority.as_str().as_bytes());
    let hosts: Vec<_> =
        named.into_iter().chain(headers.get_all(HOST).iter().map(|v| v.as_bytes())).collect();
    if hosts.is_empty() || !hosts.iter().all(|host| names.is_own(host)) {
        return Err(Denied::Host);
    }
    Ok(hosts)
}

/// Denies requests that name another host, and those of web pages that this node did not serve.
pub(crate) fn check_host_and_origin(
    names: &HostNames,
    uri: &http::Uri,
    headers: &HeaderMap,
) -> Result<(), Denied> {
    let hosts = check_host(names, uri, headers)?;
    let origins = headers.get_all(ORIGIN);
    if !origins.iter().all(|origin| names.is_own_origin(origin.as_bytes(), &hosts)) {
        return Err(Denied::Origin);
    }
    // The browser sets this header, and no page can change it: `same-origin` is a page of this
    // node, `none` is the user's own navigation.
    let from_own = |site: &HeaderValue| matches!(site.as_bytes(), b"same-origin" | b"none");
    if !headers.get_all(SITE).iter().all(from_own) {
        return Err(Denied::Page);
    }
    Ok(())
}

/// The token of a request. Exactly one is accepted, and only in this header: a query string or a
/// cookie could leak unnoticed.
pub(crate) fn token_of(headers: &HeaderMap) -> Result<&[u8], Denied> {
    let mut tokens = headers.get_all(AUTHORIZATION).iter();
    match (tokens.next(), tokens.next()) {
        (Some(one), None) => token::bearer(one).ok_or(Denied::Token),
        _ => Err(Denied::Token),
    }
}

/// Passes an authenticated request on to its route, or responds with the reason for the denial.
pub(crate) async fn authenticate(
    State(auth): State<Arc<Authenticator>>,
    request: Request,
    next: Next,
) -> Response {
    if is_public(request.uri()) {
        return serve_public(&auth, request, next).await;
    }

    let (head, body) = request.into_parts();
    let mut caller = match auth.identify(&head).await {
        Ok(caller) => caller,
        Err(response) => return response,
    };
    let mut request = Request::from_parts(head, body);

    if let Some(peer) = request.extensions().get::<ConnectionInfo>() {
        peer.set_authenticated();
        caller.address = peer.addr.map_or_else(|| "socket".to_owned(), |addr| addr.to_string());
    }
    if let Some(address) = forwarded::address(request.extensions(), request.headers()) {
        caller.address = address;
    }

    let checked = client_version::check(request.headers())
        .and_then(|()| job_routes::check(&caller, &request));
    if let Err(refusal) = checked {
        return refused(&refusal, is_grpc(request.headers()));
    }
    caller.span = trace_parent::caller_span(request.headers());
    if caller.token.is_none()
        && let Some(owner) = request.headers().get(OWNER)
    {
        caller.claimed_owner = Some(String::from_utf8_lossy(owner.as_bytes()).into_owned());
    }

    let was_forwarded = forwarded::is_forwarded(request.extensions());
    let revocable = revocable_rights(&caller, &request);
    request.extensions_mut().insert(caller);
    let mut answer = match revocable {
        None => next.run(request).await,
        Some(caller) => while_valid(&auth, caller, request, next).await,
    };
    forwarded::mark_authenticated(was_forwarded, &mut answer);
    answer
}

/// Serves a route that needs no token. Webhooks limit the size of their bodies themselves.
async fn serve_public(auth: &Authenticator, request: Request, next: Next) -> Response {
    if let Some(names) = &auth.names
        && let Err(denied) = check_host_and_origin(names, request.uri(), request.headers())
    {
        return denied.response(request.headers());
    }

    if is_webhook(request.uri()) {
        return next.run(request).await;
    }
    next.run(request.map(|body| Body::new(Limited::new(body, PUBLIC_BYTES_MAX)))).await
}

/// The rights that the caller must keep during this request; `None` if they cannot be revoked.
fn revocable_rights(caller: &Caller, request: &Request) -> Option<Caller> {
    if caller.token.is_none() && caller.login.is_none() {
        return None;
    }

    // Only these calls end when the caller loses `allow_exec`.
    let is_exec =
        matches!(request.uri().path(), "/windlass.v1.Exec/Exec" | "/windlass.v1.Exec/Forward");
    Some(Caller { allow_exec: caller.allow_exec && is_exec, ..caller.clone() })
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use http::header::CONTENT_TYPE;

    use super::*;

    const TOKEN: (&str, &str) = ("authorization", "Bearer secret");

    /// A store with a single token, for a viewer.
    struct One;

    impl TokenStore for One {
        fn find(&self, text: &[u8]) -> Option<Caller> {
            (text == b"made").then(|| Caller { token: Some("id".into()), ..Caller::default() })
        }

        fn has(&self, caller: &Caller) -> bool {
            caller.token.as_deref() == Some("id")
        }
    }

    fn auth() -> Authenticator {
        let listening = "127.0.0.1:7400".parse().unwrap();
        Authenticator::new(HostNames::of(listening, None), TokenCheck::new("secret"), Arc::new(One))
    }

    fn check(uri: &str, headers: &[(&'static str, &str)], expected: Result<(), Denied>) {
        let auth = auth();
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_str(value).unwrap());
        }
        assert_eq!(
            auth.check(&uri.parse().unwrap(), &map).map(|_| ()),
            expected,
            "{uri} {headers:?}"
        );
    }

    #[test]
    fn the_nodes_own_names_with_its_port_are_accepted() {
        for host in ["127.0.0.1:7400", "localhost:7400", "LocalHost:7400", "[::1]:7400"] {
            check("/", &[("host", host), TOKEN], Ok(()));
            check(&format!("http://{host}/"), &[TOKEN], Ok(()));
        }
    }

    #[test]
    fn another_host_is_denied_even_with_a_token() {
        for host in ["evil.example:7400", "127.0.0.1", "localhost:80", "127.0.0.1:74000", ""] {
            check("/", &[("host", host), TOKEN], Err(Denied::Host));
        }
        check("/", &[TOKEN], Err(Denied::Host));
        check("http://localhost:7400/", &[("host", "evil.example"), TOKEN], Err(Denied::Host));
    }

    #[test]
    fn another_origin_is_denied_even_with_a_token() {
        let own = ("host", "localhost:7400");
        check("/", &[own, ("origin", "http://localhost:7400"), TOKEN], Ok(()));
        for origin in ["http://evil.example", "null", "https://localhost:7400", "http://localhost"]
        {
            check("/", &[own, ("origin", origin), TOKEN], Err(Denied::Origin));
        }
    }

    #[test]
    fn a_missing_or_wrong_token_is_denied() {
        let own = ("host", "localhost:7400");
        check("/", &[own], Err(Denied::Token));
        check("/", &[own, ("authorization", "Bearer other")], Err(Denied::Token));
        check("/", &[own, TOKEN, TOKEN], Err(Denied::Token));
    }

    #[test]
    fn a_created_token_identifies_its_caller() {
        let of = |text: &'static str| {
            let headers = [("host", "localhost:7400"), ("authorization", text)];
            let headers = headers.map(|(n, v)| (n.parse().unwrap(), HeaderValue::from_static(v)));
            auth().check(&"/".parse().unwrap(), &HeaderMap::from_iter(headers))
        };
        assert_eq!(of("Bearer made").unwrap().role, model::Role::Viewer);
        assert_eq!(of("Bearer secret").unwrap().role, model::Role::Admin);
        assert_eq!(of("Bearer mad"), Err(Denied::Token));
    }

    #[test]
    fn a_token_is_accepted_only_in_its_header() {
        let own = ("host", "localhost:7400");
        for uri in ["/?access_token=secret", "/?token=secret", "/?authorization=Bearer%20secret"] {
            check(uri, &[own], Err(Denied::Token));
        }
        check("/", &[own, ("cookie", "authorization=Bearer secret")], Err(Denied::Token));
        check("/", &[own, ("x-authorization", "Bearer secret")], Err(Denied::Token));
    }

    #[test]
    fn pages_of_other_sites_are_denied() {
        let own = ("host", "localhost:7400");
        for site in ["cross-site", "same-site", "anything"] {
            check("/", &[own, ("sec-fetch-site", site), TOKEN], Err(Denied::Page));
        }
        for site in ["same-origin", "none"] {
            check("/", &[own, ("sec-fetch-site", site), TOKEN], Ok(()));
        }
    }

    #[test]
    fn a_grpc_caller_gets_a_grpc_status() {
        let grpc =
            HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))]);
        for (denied, code) in [(Denied::Host, "7"), (Denied::Origin, "7"), (Denied::Token, "16")] {
            let response = denied.response(&grpc);
            assert_eq!(
                (response.status().as_u16(), &response.headers()["grpc-status"]),
                (200, &HeaderValue::from_static(code))
            );
        }
        assert_eq!(Denied::Host.response(&HeaderMap::new()).status(), StatusCode::FORBIDDEN);
    }
}

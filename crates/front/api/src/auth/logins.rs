//! Logins of browsers: a ticket in a link is changed once for a short-lived token.
//!
//! ```text
//!  a token ── CreateTicket ──> a ticket, in this node's memory ── POST /v1/logins ──> a login
//! ```
//!
//! A login is stored nowhere. It names the token that it came from and its expiry, under a MAC with the
//! cluster's key, so it outlasts a restart and ends with that token. It must never be able to extend
//! itself, and one that came from a data directory's token must be valid at no other node.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use node_services::{Handle, Refused};
use sha2::{Digest, Sha256};
use system::now_ms;

use crate::auth::caller::{Caller, Login};
use crate::auth::credential::Credential;
use crate::auth::token::TokenCheck;

/// The only path at which a ticket is accepted, and nothing but a ticket.
pub(crate) const PATH: &str = "/v1/logins";
const PREFIX: &str = "windlass-login-";
/// No other input of a MAC begins like this.
const CONTEXT: &[u8] = b"login of a browser\0";
const TICKET_MS: u64 = 5 * 60_000;
/// Tickets of one token that wait at once. A further one replaces the oldest.
const TICKETS_MAX: usize = 16;
const TEXT_BYTES_MAX: usize = 1024;

/// Issues and checks tickets and logins.
pub(crate) struct Logins {
    pub(super) handle: Handle,
    directory: TokenCheck,
    /// By the hash of their text.
    tickets: Mutex<HashMap<[u8; 32], Ticket>>,
}

struct Ticket {
    token: Credential,
    login: Login,
    expires_ms: u64,
}

impl Logins {
    pub(crate) fn new(handle: Handle, directory: TokenCheck) -> Logins {
        Logins { handle, directory, tickets: Mutex::default() }
    }

    /// Returns a ticket for this login, and when the ticket expires.
    pub(crate) fn issue(&self, token: Credential, login: Login) -> Result<(String, u64), Refused> {
        let text = self.handle.tokens().random_text()?;
        let now_ms = now_ms();
        let expires_ms = login.expires_ms.min(now_ms + TICKET_MS);

        let mut tickets = self.tickets();
        tickets.retain(|_, ticket| ticket.expires_ms > now_ms);
        let of_token = || tickets.iter().filter(|(_, ticket)| ticket.token == token);
        if of_token().count() >= TICKETS_MAX
            && let Some((&oldest, _)) = of_token().min_by_key(|(_, ticket)| ticket.expires_ms)
        {
            tickets.remove(&oldest);
        }

        tickets.insert(Sha256::digest(&text).into(), Ticket { token, login, expires_ms });
        Ok((text, expires_ms))
    }

    /// Uses a ticket up, and returns whom it is for.
    pub(crate) fn redeem(&self, text: &[u8]) -> Option<Caller> {
        let ticket = self.tickets().remove::<[u8; 32]>(&Sha256::digest(text).into())?;
        let Ticket { token, login, expires_ms } = ticket;
        if expires_ms <= now_ms() {
            return None;
        }
        self.caller(token, login)
    }

    /// The text of a login.
    pub(crate) fn text(&self, token: &Credential, Login { user, expires_ms }: &Login) -> String {
        let claims = format!("{expires_ms} {token} {user}");
        let bound_to =
            if *token == Credential::DataDirectory { self.directory.bytes() } else { &[] };
        let mac = self
            .handle
            .tokens()
            .mac(&[CONTEXT, &Sha256::digest(bound_to), claims.as_bytes()].concat());
        format!("{PREFIX}{}.{}", BASE64.encode(claims), BASE64.encode(mac))
    }

    /// The caller whose login this is, if it is a valid one.
    pub(crate) fn find(&self, given: &[u8]) -> Option<Caller> {
        let text = std::str::from_utf8(given).ok().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
        let claims = BASE64.decode(text.strip_prefix(PREFIX)?.split_once('.')?.0).ok()?;
        let mut claims = std::str::from_utf8(&claims).ok()?.splitn(3, ' ');
        let expires_ms = claims.next()?.parse().ok()?;
        let token = claims.next()?.parse().ok()?;
        let login = Login { user: claims.next()?.to_owned(), expires_ms };

        let is_issued = TokenCheck::new(&self.text(&token, &login)).admits(given);
        if !is_issued || expires_ms <= now_ms() {
            return None;
        }
        self.caller(token, login)
    }

    /// With the rights that the token has, if it is still valid.
    fn caller(&self, token: Credential, login: Login) -> Option<Caller> {
        let caller = match token {
            Credential::DataDirectory => Caller::from_data_directory(),
            Credential::Token(text) => Caller::from_text(&self.handle, text)?,
            Credential::Task => return None,
            of_person => {
                Caller::from_person(super::people::last_known(&self.handle, &of_person)?, of_person)
            }
        };
        Some(Caller { login: Some(login), allow_exec: false, ..caller })
    }

    fn tickets(&self) -> MutexGuard<'_, HashMap<[u8; 32], Ticket>> {
        self.tickets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! A real mail server, aiosmtpd, that insists on STARTTLS and a login, and a mock of a token endpoint for it.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use testkit::needs::python;

use super::write;
use crate::node::{Node, until};
use crate::requests::pem;

/// Prints its port and that of the token endpoint, appends each mail to a file as JSON, and ends with its standard
/// input. The file `tokens` has the valid access tokens.
const SERVER: &str = r#"
import asyncio, base64, email, email.policy, itertools, json, logging, re, ssl, sys, urllib.parse
from aiosmtpd.smtp import SMTP, AuthResult

class Handler:
    async def handle_DATA(self, server, session, envelope):
        if envelope.rcpt_tos[0].startswith("nobody@"):
            return "550 no such user"
        mail = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        found = {"to": envelope.rcpt_tos, "headers": dict(mail.items()), "text": mail.get_content()}
        with open("mails", "a") as mails:
            print(json.dumps(found), file=mails)
        return "250 OK"

    async def auth_XOAUTH2(self, server, args):
        given = base64.b64decode(args[1]).decode()
        valid = [f"user=windlass\1auth=Bearer {token}\1\1" for token in open("tokens").read().split()]
        if given.startswith("user=google\1"):
            await server.challenge_auth('{"status":"401"}')
        return AuthResult(success=given in valid, handled=False)

numbers = itertools.count(1)

async def token_endpoint(reader, writer):
    head = await reader.readuntil(b"\r\n\r\n")
    body = await reader.readexactly(int(re.search(rb"content-length: (\d+)", head)[1]))
    form = dict(urllib.parse.parse_qsl(body.decode()))
    client = {"client_id": "app", "client_secret": "s3+cr&t"}
    grants = [
        {"grant_type": "client_credentials", "scope": "mail"},
        {"grant_type": "refresh_token", "refresh_token": "1//r"},
    ]
    status, answer = 401, {"error": "invalid_client", "error_description": "The secret is expired."}
    if form in [client | grant for grant in grants]:
        status, answer = 200, {"access_token": f"token-{next(numbers)}", "expires_in": 3599}
        with open("tokens", "a") as tokens:
            print(answer["access_token"], file=tokens)
    writer.write(f"HTTP/1.1 {status} -\r\n\r\n{json.dumps(answer)}".encode())
    writer.close()

def login(server, session, envelope, mechanism, given):
    return AuthResult(success=tuple(given) == (b"windlass", b"s3cret"), handled=False)

async def main():
    logging.disable()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain("smtp.pem", "smtp.key")
    strict = dict(tls_context=tls, require_starttls=True, auth_required=True, authenticator=login)
    start = lambda: SMTP(Handler(), hostname="localhost", **strict)
    server = await asyncio.get_running_loop().create_server(start, "127.0.0.1", 0)
    endpoint = await asyncio.start_server(token_endpoint, "127.0.0.1", 0)
    print(*(one.sockets[0].getsockname()[1] for one in [server, endpoint]), flush=True)
    await asyncio.to_thread(sys.stdin.read)

asyncio.run(main())
"#;

/// It takes the user `windlass` with the password `s3cret`, or with a token.
pub(crate) struct Smtp {
    /// Its address, with the flag that trusts its certificate.
    pub(crate) words: String,
    /// Gives tokens to the client `app` with the secret `s3+cr&t`, for the scope `mail` or the refresh token `1//r`.
    pub(super) token_url: String,
    mails: PathBuf,
    process: Child,
}

impl Smtp {
    pub(crate) fn start(node: &Node) -> Smtp {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        write(node, "smtp.pem", &pem("CERTIFICATE", made.cert.der()));
        write(node, "smtp.key", &pem("PRIVATE KEY", &made.signing_key.serialize_der()));
        let mut command = Command::new(python("smtp"));
        command.args(["-c", SERVER]).current_dir(node.home().path());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let ports = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let (port, token_port) = ports.split_once(' ').unwrap();
        let token_url = format!("http://127.0.0.1:{token_port}/token");
        let words = format!("127.0.0.1:{port} --server-ca smtp.pem");
        Smtp { words, token_url, mails: node.home().path().join("mails"), process }
    }

    /// All mails, once there are this many.
    pub(crate) fn mails(&self, count: usize) -> Vec<Value> {
        until(|| {
            let text = std::fs::read_to_string(&self.mails).ok()?;
            let all: Vec<Value> = text.lines().map_while(|line| line.parse().ok()).collect();
            (all.len() >= count).then_some(all)
        })
    }
}

impl Drop for Smtp {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.process.wait();
    }
}

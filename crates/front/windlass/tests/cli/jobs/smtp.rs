//! A real mail server, aiosmtpd, that insists on STARTTLS and a login.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use testkit::needs::python;

use super::write;
use crate::node::{Node, until};
use crate::requests::pem;

/// Prints its port, appends each mail to a file as JSON, and ends with its standard input.
const SERVER: &str = r#"
import asyncio, email, email.policy, json, logging, ssl, sys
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

def login(server, session, envelope, mechanism, given):
    return AuthResult(success=tuple(given) == (b"windlass", b"s3cret"), handled=False)

async def main():
    logging.disable()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain("smtp.pem", "smtp.key")
    strict = dict(tls_context=tls, require_starttls=True, auth_required=True, authenticator=login)
    start = lambda: SMTP(Handler(), hostname="localhost", **strict)
    server = await asyncio.get_running_loop().create_server(start, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await asyncio.to_thread(sys.stdin.read)

asyncio.run(main())
"#;

/// It takes the user `windlass` with the password `s3cret`.
pub(crate) struct Smtp {
    /// Its address, with the flag that trusts its certificate.
    pub(crate) words: String,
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
        let port = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let words = format!("127.0.0.1:{port} --server-ca smtp.pem");
        Smtp { words, mails: node.home().path().join("mails"), process }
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

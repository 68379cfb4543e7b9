//! Syslog: messages of RFC 5424, each preceded by its length or ended by a newline, over TCP (RFC 6587) or TLS (RFC 5425).
//!
//! Syslog acknowledges nothing, and a write to a receiver that has died succeeds. So each parcel has a
//! connection of its own, and counts as delivered only when the receiver answers its end by closing
//! the other direction, which it does after it has read everything.

use std::io::{self, Write as _};
use std::time::Duration;

use http_client::Authorities;
use segments::{Entry, Stream};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::names::{Name, Names};
use crate::parcel::{Failure, Origin, Parcel, stream_name};

/// rsyslog takes 8,096 bytes by default, and the header may need 1,300 of them.
pub(crate) const LINE_BYTES_MAX: usize = 6 << 10;
/// Nothing shows how far a receiver has read, so these two say how slow it may be: 2 KB a second.
const PARCEL_BYTES: usize = 256 << 10;
const TIMEOUT: Duration = Duration::from_secs(120);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Windlass has no enterprise number. This one is reserved for examples (RFC 5612), so no other
/// organization's data can be mistaken for it.
const DATA_ID: &str = "windlass@32473";

/// A receiver.
#[derive(Clone)]
pub(crate) struct Syslog {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// `None` for plain TCP.
    pub(crate) tls: Option<Authorities>,
    pub(crate) framing: Framing,
}

/// What separates the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    Length,
    Newline,
}

pub(crate) fn encode(
    lines: &[Entry],
    framing: Framing,
    origin: &Origin,
    names: &Names,
) -> Vec<Parcel> {
    let mut bodies = Vec::new();
    let mut body = Vec::new();
    let key = |line: &Entry| (line.chunk.attempt, line.chunk.stream, line.chunk.time_us);
    for alike in lines.chunk_by(|one, next| key(one) == key(next)) {
        let head = head(&alike[0], origin, &names.of(alike[0].chunk.attempt));
        for line in alike {
            write_message(&mut body, &head, line, framing);
            if body.len() >= PARCEL_BYTES {
                bodies.push(std::mem::take(&mut body));
            }
        }
    }
    if !body.is_empty() {
        bodies.push(body);
    }

    bodies.into_iter().map(|body| Parcel { body, ..Parcel::default() }).collect()
}

/// Appends the framed message for one line to `body`.
fn write_message(body: &mut Vec<u8>, head: &str, line: &Entry, framing: Framing) {
    let position = format!("{}\"] ", line.position);
    if framing == Framing::Length {
        let length = head.len() + position.len() + line.chunk.data.len();
        write!(body, "{length} ").expect("memory takes everything");
    }

    let begin = body.len();
    body.extend([head.as_bytes(), position.as_bytes(), &line.chunk.data].concat());

    if framing == Framing::Newline {
        // A task must not be able to forge a message with a newline, or with a zero byte, at which
        // some receivers also end one.
        for byte in body[begin..].iter_mut().filter(|byte| b"\n\0".contains(byte)) {
            *byte = b' ';
        }
        body.push(b'\n');
    }
}

/// A message up to the value of its last parameter.
fn head(line: &Entry, origin: &Origin, name: &Name) -> String {
    const FACILITY_USER: u8 = 1 << 3;
    let priority = FACILITY_USER
        + match line.chunk.stream {
            Stream::Stderr => 3,
            Stream::Mark => 4,
            Stream::Stdout => 6,
        };
    let time = model::instant::rfc3339_us(line.chunk.time_us);
    let host = origin.name.replace(|character: char| !character.is_ascii_graphic(), "_");
    let attempt = line.chunk.attempt;
    let stream = stream_name(line.chunk.stream);
    let model::Element { run, task, index } = attempt.element;

    let mut head = format!("<{priority}>1 {time} {host} windlass {run} {stream} [{DATA_ID}");
    for (parameter, value) in [
        ("cluster", origin.cluster.to_string().as_str()),
        ("run", &run.to_string()),
        ("job", &name.job),
        ("task", &name.task),
        ("task_number", &task.to_string()),
        ("index", &index.to_string()),
        ("attempt", &attempt.number.to_string()),
        ("node", &origin.name),
        ("stream", stream),
    ] {
        if !value.is_empty() {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace(']', "\\]");
            head += &format!(" {parameter}=\"{value}\"");
        }
    }
    head + " position=\""
}

impl Syslog {
    pub(crate) async fn send(&self, parcel: &Parcel) -> Result<(), Failure> {
        match tokio::time::timeout(TIMEOUT, self.connect_and_send(&parcel.body)).await {
            Ok(sent) => sent.map_err(Failure::new),
            Err(_) => Err(Failure::new("the receiver has not read the messages within 2 min")),
        }
    }

    async fn connect_and_send(&self, body: &[u8]) -> io::Result<()> {
        let unreachable = |cause| io::Error::other(format!("cannot connect: {cause}"));
        let connecting = TcpStream::connect((self.host.as_str(), self.port));
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        let connected = connected.unwrap_or_else(|late| Err(late.into()));
        let mut plain = connected.map_err(unreachable)?;
        // A receiver that has closed before the messages arrived resets the connection afterwards.
        let reset = match &self.tls {
            Some(authorities) => {
                let mut secure =
                    authorities.secure(&self.host, plain).await.map_err(unreachable)?;
                write_and_close(&mut secure, body).await?;
                secure.get_ref().0.take_error()?
            }
            None => {
                write_and_close(&mut plain, body).await?;
                plain.take_error()?
            }
        };
        reset.map_or(Ok(()), Err)
    }
}

async fn write_and_close(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    body: &[u8],
) -> io::Result<()> {
    stream.write_all(body).await?;
    stream.flush().await?;
    match stream.shutdown().await {
        // With TLS the receiver may be quicker to close its side than this one is.
        Err(error) if error.kind() != io::ErrorKind::NotConnected => return Err(error),
        _ => {}
    }
    match stream.read(&mut [0]).await {
        Ok(0) => Ok(()),
        Ok(_) => {
            Err(io::Error::other("the receiver sent a response, so it is not a syslog server"))
        }
        // Many receivers close without the alert that TLS asks for.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use model::RunId;
    use tokio::net::TcpListener;

    use super::*;
    use crate::parcel::examples::{entry, origin};

    #[test]
    fn names_stay_inside_their_parameters() {
        let (names, origin) = (Names::default(), Origin { name: "ä]".into(), ..origin() });
        names.add((RunId(812), 1), "", r#"a"\]"#);
        let parcels =
            encode(&[entry(Stream::Stderr, 9, b"1 <2>")], Framing::Length, &origin, &names);
        let (length, message) = str::from_utf8(&parcels[0].body).unwrap().split_once(' ').unwrap();
        assert_eq!(length, message.len().to_string());
        let expected = r#"<11>1 2027-01-15T08:00:00.000001Z _] windlass 812 stderr [windlass@32473
            cluster="01010101-0101-0101-0101-010101010101" run="812" task="a\"\\\]" task_number="1"
            index="3" attempt="2" node="ä\]" stream="stderr" position="9"] 1 <2>"#;
        assert_eq!(message, expected.split_whitespace().collect::<Vec<_>>().join(" "));
    }

    #[test]
    fn parcels_are_small_and_a_newline_ends_only_whole_messages() {
        let lines = vec![entry(Stream::Mark, 0, b"a\nb\0c"); 10_000];
        let parcels = encode(&lines, Framing::Newline, &origin(), &Names::default());
        assert!(parcels.iter().all(|parcel| parcel.body.len() < PARCEL_BYTES + 1_000));
        let messages =
            parcels.iter().flat_map(|one| one.body.split_inclusive(|byte| *byte == b'\n'));
        let is_whole = |one: &&[u8]| one.starts_with(b"<12>1 ") && one.ends_with(b"] a b c\n");
        assert_eq!(messages.take_while(is_whole).count(), lines.len());
    }

    #[tokio::test]
    async fn what_a_receiver_has_not_read_when_it_dies_is_not_delivered() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let syslog = Syslog { host: "127.0.0.1".into(), port, tls: None, framing: Framing::Length };
        let parcel = Parcel { body: b"5 hello".to_vec(), ..Parcel::default() };
        for (read_max, is_delivered) in [(3, false), (100, true)] {
            let receive = async {
                let (stream, _) = listener.accept().await.unwrap();
                stream.take(read_max).read_to_end(&mut Vec::new()).await.unwrap();
            };
            assert_eq!(tokio::join!(syslog.send(&parcel), receive).0.is_ok(), is_delivered);
        }
    }
}

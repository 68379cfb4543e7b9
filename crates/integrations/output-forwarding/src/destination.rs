//! The URLs of `--forward`.
//!
//! A URL is visible in `ps`, so it names files with secrets and never contains one. Somebody may
//! write one there all the same, so no message repeats a URL that was refused.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use http_client::Authorities;
use percent_encoding::percent_decode_str;

use crate::archive::{Archive, Bucket};
use crate::log_records::Otlp;
use crate::syslog::{Framing, Syslog};

const DESTINATIONS_MAX: usize = 8;
const URL_BYTES_MAX: usize = 1000;
const FILE_BYTES_MAX: u64 = 1 << 20;
const EVERY: Duration = Duration::from_secs(1);
/// Each request to S3 costs money, and each object a request of its readers.
const EVERY_FOR_S3: Duration = Duration::from_secs(5);

/// Why the URLs cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A URL has to be written differently.
    #[error("{0}")]
    Url(&'static str),
    /// An option has to be left out or renamed.
    #[error("an option is unknown or given twice: this kind of URL takes {known}")]
    Option {
        /// The options of this kind of URL.
        known: &'static str,
    },
    /// A file that an option names has to be made readable.
    #[error("cannot read the file of the option `{option}`: {cause}")]
    Unreadable {
        /// The name of the option.
        option: &'static str,
        /// The error of the system.
        cause: io::Error,
    },
    /// A file that an option names has to be corrected.
    #[error("the option `{option}` takes the absolute path of a file with {content}")]
    File {
        /// The name of the option.
        option: &'static str,
        /// What the file must contain.
        content: &'static str,
    },
}

/// A place to which output is forwarded.
#[derive(Clone)]
pub struct Destination {
    /// The URL without its options, for people.
    pub(crate) url: String,
    /// What tells it from other destinations, whichever keys and pauses it has.
    pub(crate) identity: String,
    /// The pause after everything was sent.
    pub(crate) every: Duration,
    pub(crate) receiver: Receiver,
}

#[derive(Clone)]
pub(crate) enum Receiver {
    Archive(Archive),
    Syslog(Syslog),
    Otlp(Otlp),
}

impl fmt::Debug for Destination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.url)
    }
}

impl Destination {
    /// Checks the URLs of a node, and reads the files that they name. Nothing is contacted.
    pub fn parse_all(urls: &[String]) -> Result<Vec<Destination>, Error> {
        if urls.len() > DESTINATIONS_MAX {
            return Err(Error::Url("a node forwards to at most 8 destinations"));
        }
        let mut all: Vec<Destination> = Vec::new();
        for url in urls {
            let new = Destination::parse(url)?;
            if all.iter().any(|other| other.identity == new.identity) {
                return Err(Error::Url("the same destination is given twice"));
            }
            all.push(new);
        }
        Ok(all)
    }

    /// The place as an archive, if output can be read back from it.
    pub fn archive(&self) -> Option<Archive> {
        match &self.receiver {
            Receiver::Archive(archive) => Some(archive.clone()),
            Receiver::Syslog(_) | Receiver::Otlp(_) => None,
        }
    }

    fn parse(text: &str) -> Result<Destination, Error> {
        if text.len() > URL_BYTES_MAX || text.contains(char::is_control) {
            return Err(Error::Url("a URL has at most 1,000 bytes, and no control characters"));
        }
        if text.contains('@') && !text.starts_with("file://") {
            return Err(Error::Url(
                "a URL takes no user or password, since `ps` shows it: name a file with `?keys=` for S3, or `?headers=` for OTLP",
            ));
        }

        let (url, query) = text.split_once('?').unwrap_or((text, ""));
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let options = |known| Options::parse(query, known);
        let (options, receiver): (_, fn(&str, &str, &Options) -> _) = match scheme {
            "file" => (options("`every`")?, directory),
            "s3" => (
                options(
                    "`region`, `endpoint`, `keys`, `role`, `encryption`, `kms-key`, `ca` and `every`",
                )?,
                bucket,
            ),
            "syslog" => (options("`framing` and `every`")?, syslog),
            "syslog+tls" => (options("`framing`, `ca` and `every`")?, syslog),
            "otlp+http" => (options("`headers` and `every`")?, otlp),
            "otlp+https" => (options("`headers`, `ca` and `every`")?, otlp),
            _ => {
                return Err(Error::Url(
                    "a URL begins with file://, s3://, syslog://, syslog+tls://, otlp+http:// or otlp+https://",
                ));
            }
        };
        let receiver = receiver(scheme, rest, &options)?;

        let url = format!("{scheme}://{}", rest.strip_suffix('/').unwrap_or(rest));
        Ok(Destination {
            identity: format!("{url} {}", options.get("endpoint").unwrap_or_default()),
            every: options.every()?.unwrap_or(if scheme == "s3" { EVERY_FOR_S3 } else { EVERY }),
            url,
            receiver,
        })
    }
}

fn directory(_: &str, path: &str, _: &Options) -> Result<Receiver, Error> {
    match PathBuf::from(decode(path)?) {
        path if path.is_absolute() => Ok(Receiver::Archive(Archive::directory(path))),
        _ => Err(Error::Url("a directory needs its absolute path: `file:///var/log/tasks`")),
    }
}

fn bucket(_: &str, place: &str, options: &Options) -> Result<Receiver, Error> {
    let is_name = |text: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._=".contains(&byte);
        !matches!(text, "" | "." | "..") && text.bytes().all(is_allowed)
    };
    let place = place.strip_suffix('/').unwrap_or(place);
    if !place.split('/').all(is_name) {
        return Err(Error::Url("write `s3://BUCKET/PREFIX`, with letters, digits and `-._=`"));
    }

    let endpoint = options.get("endpoint");
    let is_server = |url: Uri| {
        let has_host = url.authority().is_some_and(|host| !host.as_str().contains('@'));
        matches!(url.scheme_str(), Some("http" | "https")) && has_host && url.query().is_none()
    };
    if endpoint.is_some_and(|endpoint| !endpoint.parse().is_ok_and(is_server)) {
        return Err(Error::Url("write `endpoint=https://HOST:PORT`, or with `http`"));
    }

    // Other servers than those of AWS expect this region, unless they were told otherwise.
    let region = options.get("region").or(endpoint.map(|_| "us-east-1"));
    let region = region.filter(|region| is_name(region) && !region.contains(['.', '=']));
    let region = region.ok_or(Error::Url("a bucket needs its region: `?region=eu-west-1`"))?;

    let keys = options.file("keys", aws::Keys::FORM, aws::Keys::parse)?;
    let credentials = match (keys, options.get("role")) {
        (Some(keys), None) => aws::Credentials::Keys(keys),
        (None, None | Some("false")) => aws::Credentials::Chain { role: false },
        (None, Some("true")) => aws::Credentials::Chain { role: true },
        _ => return Err(Error::Url("write either `keys=FILE` or `role=true`")),
    };

    let access =
        aws::Access { region: region.to_owned(), endpoint: endpoint.map(Into::into), credentials };
    let mut service = aws::Service::new("s3", &access);
    service.client.authorities = options.authorities()?;
    Ok(Receiver::Archive(Archive::bucket(Bucket::new(service, place, encryption(options)?))))
}

fn encryption(options: &Options) -> Result<Vec<(&'static str, String)>, Error> {
    const HOW: &str = "x-amz-server-side-encryption";
    const KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
    let is_key = |key: &str| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_graphic());
    match (options.get("encryption"), options.get("kms-key")) {
        (None, None) => Ok(Vec::new()),
        (Some(how @ ("AES256" | "aws:kms")), None) => Ok(vec![(HOW, how.to_owned())]),
        (None | Some("aws:kms"), Some(key)) if is_key(key) => {
            Ok(vec![(HOW, "aws:kms".to_owned()), (KEY, key.to_owned())])
        }
        _ => Err(Error::Url("write `encryption=AES256`, `encryption=aws:kms` or `kms-key=ID`")),
    }
}

fn syslog(scheme: &str, rest: &str, options: &Options) -> Result<Receiver, Error> {
    let tls = (scheme == "syslog+tls").then(|| options.authorities()).transpose()?;
    let framing = match options.get("framing") {
        None | Some("length") => Framing::Length,
        Some("newline") => Framing::Newline,
        Some(_) => return Err(Error::Url("`framing` is `length` or `newline`")),
    };
    match server(rest, if tls.is_some() { 6514 } else { 514 })? {
        (host, port, path) if path == "/" => {
            let host = host_port::host(&host).to_owned();
            Ok(Receiver::Syslog(Syslog { host, port, tls, framing }))
        }
        _ => Err(Error::Url("syslog has no paths: write `syslog://HOST:PORT`")),
    }
}

fn otlp(scheme: &str, rest: &str, options: &Options) -> Result<Receiver, Error> {
    let (scheme, port) = if scheme == "otlp+https" { ("https", 443) } else { ("http", 4318) };
    let (host, port, path) = server(rest, port)?;
    let path = if path == "/" { "/v1/logs" } else { &path };
    let headers =
        options.file("headers", "lines such as `Authorization: Bearer TOKEN`", headers)?;
    let url = format!("{scheme}://{host}:{port}{path}");
    Ok(Receiver::Otlp(Otlp(otlp::LogCollector::new(
        url,
        headers.unwrap_or_default(),
        options.authorities()?,
    ))))
}

/// Host, port and path.
fn server(text: &str, usual_port: u16) -> Result<(String, u16, String), Error> {
    let read = || {
        if text.contains('#') {
            return None;
        }
        let url: Uri = format!("http://{text}").parse().ok()?;
        let host = url.host().filter(|host| !host.is_empty())?;
        let port = if url.authority()? == host { usual_port } else { url.port_u16()? };
        (port > 0).then(|| (host.to_owned(), port, url.path().to_owned()))
    };
    read().ok_or(Error::Url("expected HOST or HOST:PORT after `://`"))
}

fn headers(text: &str) -> Option<HeaderMap> {
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        let mut value: HeaderValue = value.trim().parse().ok()?;
        value.set_sensitive(true);
        Some((name.trim().parse::<HeaderName>().ok()?, value))
    };
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines.take(1000).map(header).collect::<Option<HeaderMap>>().filter(|all| !all.is_empty())
}

fn decode(text: &str) -> Result<String, Error> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| Error::Url("a `%` escape in the URL is not valid UTF-8"))
}

/// What follows the `?`.
struct Options(BTreeMap<String, String>);

impl Options {
    /// `known` is the text for users that names the options, each in backticks.
    fn parse(query: &str, known: &'static str) -> Result<Options, Error> {
        let mut all = BTreeMap::new();
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let is_known = known.split('`').skip(1).step_by(2).any(|one| one == name);
            if !is_known || all.insert(name.to_owned(), decode(value)?).is_some() {
                return Err(Error::Option { known });
            }
        }
        Ok(Options(all))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn every(&self) -> Result<Option<Duration>, Error> {
        match self.get("every").map(model::text::parse_duration_ms) {
            None => Ok(None),
            Some(Ok(ms @ 100..=600_000)) => Ok(Some(Duration::from_millis(ms))),
            Some(_) => Err(Error::Url("`every` takes a time from 100ms to 10m")),
        }
    }

    fn authorities(&self) -> Result<Authorities, Error> {
        Ok(self.file("ca", "certificates in PEM", Authorities::from_pem)?.unwrap_or_default())
    }

    fn file<T>(
        &self,
        option: &'static str,
        content: &'static str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let Some(path) = self.get(option).map(Path::new) else { return Ok(None) };
        if !path.is_absolute() {
            return Err(Error::File { option, content });
        }
        let read = |file| io::read_to_string(io::Read::take(file, FILE_BYTES_MAX));
        let text = fs::File::open(path).and_then(read);
        let text = text.map_err(|cause| Error::Unreadable { option, cause })?;
        parse(&text).map(Some).ok_or(Error::File { option, content })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(urls: &str) -> Result<Vec<Destination>, String> {
        let urls: Vec<String> = urls.split(' ').map(Into::into).collect();
        Destination::parse_all(&urls).map_err(|error| error.to_string())
    }

    #[test]
    fn urls_are_shown_without_their_options() {
        let all = parse(
            "file:///a%20b/?every=2s s3://b/p/q?endpoint=http://127.0.0.1:9 syslog://[::1] \
             syslog+tls://localhost:1 otlp+http://localhost otlp+https://localhost/otlp/v1/logs",
        );
        assert_eq!(
            format!("{:?}", all.unwrap()),
            "[file:///a%20b, s3://b/p/q, syslog://[::1], syslog+tls://localhost:1, \
             otlp+http://localhost, otlp+https://localhost/otlp/v1/logs]"
        );
    }

    #[test]
    fn a_wrong_url_gets_advice_and_is_not_repeated() {
        for (url, advice) in [
            ("/hidden", "begins with file://"),
            ("https://hidden", "begins with file://"),
            ("file://hidden/logs", "absolute path"),
            ("file:///x?hidden", "takes `every`"),
            ("file:///x?every=1s&every=2s", "given twice"),
            ("file:///x?every=hidden", "from 100ms"),
            ("file:///hidden file:///hidden/?every=2s", "same destination"),
            ("s3://id:hid/den@bucket", "no user or password"),
            ("s3://b?endpoint=http://a:hidden%40localhost", "endpoint=https"),
            ("s3://b?endpoint=hidden", "endpoint=https"),
            ("s3://hidden", "needs its region"),
            ("s3://b?region=hidden.example/", "needs its region"),
            ("s3://b/../hidden?region=x", "s3://BUCKET/PREFIX"),
            ("s3://b?region=x&keys=id:hidden", "absolute path of a file with ACCESS_KEY_ID"),
            ("s3://b?region=x&keys=/hidden", "cannot read the file"),
            ("s3://b?region=x&role=hidden", "`role=true`"),
            ("syslog://hidden:70000", "HOST:PORT"),
            ("syslog://localhost/hidden", "no paths"),
            ("syslog://localhost?ca=/hidden", "takes `framing` and `every`"),
            ("syslog+tls://localhost?ca=/dev/null", "certificates in PEM"),
            ("otlp+http://?headers=/hidden", "HOST:PORT"),
            ("otlp+http://localhost?headers=/dev/null", "Authorization"),
        ] {
            let message = parse(url).unwrap_err();
            assert!(message.contains(advice) && !message.contains("hid"), "{url}: {message}");
        }
    }

    #[tokio::test]
    async fn a_bucket_is_asked_to_encrypt_with_signed_headers() {
        use tokio::io::AsyncReadExt as _;
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let keys = tempfile::NamedTempFile::new().unwrap();
        fs::write(&keys, "ID:SECRET").unwrap();
        let (address, keys) = (listener.local_addr().unwrap(), keys.path().display());
        let url = format!("s3://b?endpoint=http://{address}&keys={keys}&kms-key=alias/logs");
        let archive = Destination::parse(&url).unwrap().archive().unwrap();
        let parcel = crate::parcel::Parcel { name: "object".into(), ..Default::default() };
        let receive = async {
            let (mut stream, mut head) = (listener.accept().await.unwrap().0, String::new());
            while !head.ends_with("\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap().into());
            }
            head
        };
        let (_, head) = tokio::join!(archive.send(&parcel), receive);
        for part in
            ["encryption: aws:kms\r\n", "key-id: alias/logs\r\n", ";x-amz-server-side-encryption;"]
        {
            assert!(head.contains(part), "{part} in {head}");
        }
        assert!(Destination::parse(&format!("{url}&encryption=AES256")).is_err());
    }
}

//! The receivers of alerts, and how they are written in one word.

use std::fmt;

use crate::job::faults::is_simple_name;
use crate::job::id::JobId;
use crate::job::secret::SecretRef;
use crate::named_enum;

/// Stands for a text that may contain a credential.
const HIDDEN: &str = "hidden";

/// The receiver of an alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlertTarget {
    /// The leader posts the alert to a URL.
    Webhook(Webhook),
    /// The leader sends a mail.
    Mail {
        /// One address, without a name.
        address: String,
        /// Whether the message has the last lines of stderr.
        output: bool,
    },
    /// Whatever an operator has set under this name when the alert is sent.
    Receiver(String),
    /// A registered job of the same owner is started.
    Job(JobId),
}

/// An HTTP request for each alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// The form of its body.
    pub format: Format,
    /// An `http` or `https` URL.
    pub url: TextOrSecret,
    /// Additional headers, by name.
    pub headers: Vec<(String, TextOrSecret)>,
    /// The named secret that signs the request.
    pub secret: Option<SecretRef>,
    /// Whether the message has the last lines of stderr.
    pub output: bool,
}

named_enum! {
    /// What the receiver of a webhook expects.
    Format {
        /// The JSON of Windlass.
        Webhook = "webhook",
        /// An incoming webhook of Slack.
        Slack = "slack",
        /// A webhook of Discord.
        Discord = "discord",
        /// A workflow of Microsoft Teams.
        Teams = "teams",
        /// A topic of ntfy.
        Ntfy = "ntfy",
    }
}

/// A text that is written out, or is the value of a named secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextOrSecret {
    /// The text itself.
    Text(String),
    /// The secret.
    Secret(SecretRef),
}

impl Format {
    /// Whether its messages have output unless the receiver says otherwise.
    pub fn has_output(self) -> bool {
        self != Format::Webhook
    }
}

impl Webhook {
    /// A webhook with the defaults of its format.
    pub fn new(format: Format, url: TextOrSecret) -> Webhook {
        Webhook { format, url, headers: Vec::new(), secret: None, output: format.has_output() }
    }

    /// Whether it is only a URL that is written out, with or without a signature.
    pub(super) fn is_plain(&self) -> bool {
        let is_written = matches!(self.url, TextOrSecret::Text(_));
        self.format == Format::Webhook && is_written && self.headers.is_empty() && !self.output
    }

    fn texts(&mut self) -> impl Iterator<Item = &mut TextOrSecret> {
        std::iter::once(&mut self.url).chain(self.headers.iter_mut().map(|(_, value)| value))
    }
}

impl TextOrSecret {
    /// Reads `secret:NAME` as a secret, and anything else as it is.
    pub fn parse(text: &str) -> TextOrSecret {
        match text.strip_prefix("secret:") {
            Some(name) => TextOrSecret::Secret(SecretRef::new(name)),
            None => TextOrSecret::Text(text.to_owned()),
        }
    }
}

impl fmt::Display for TextOrSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TextOrSecret::Text(text) => f.write_str(text),
            TextOrSecret::Secret(secret) => write!(f, "secret:{}", secret.name),
        }
    }
}

impl AlertTarget {
    /// The JSON of Windlass, posted to this URL.
    pub fn webhook(url: &str) -> AlertTarget {
        AlertTarget::Webhook(Webhook::new(Format::Webhook, TextOrSecret::Text(url.to_owned())))
    }

    /// A mail with output.
    pub fn mail(address: &str) -> AlertTarget {
        AlertTarget::Mail { address: address.to_owned(), output: true }
    }

    /// Parses a receiver in one word: `ops`, `ann@example.org`, a URL, `slack:URL`,
    /// `slack:secret:NAME` or `job:NAME`. A URL alone gets the format of its host.
    pub fn parse(text: &str, format_of: fn(&str) -> Format) -> Result<AlertTarget, String> {
        let (kind, rest) = text.split_once(':').unwrap_or(("", text));
        if let Ok(format) = kind.parse() {
            return Ok(AlertTarget::Webhook(Webhook::new(format, TextOrSecret::parse(rest))));
        }
        match kind {
            "http" | "https" => {
                let format =
                    format_of(rest.trim_start_matches('/').split('/').next().unwrap_or(""));
                Ok(AlertTarget::Webhook(Webhook::new(format, TextOrSecret::Text(text.to_owned()))))
            }
            "mail" | "mailto" => Ok(AlertTarget::mail(rest)),
            "job" => rest.parse::<JobId>().map(AlertTarget::Job).map_err(|error| error.to_string()),
            "" if text.contains('@') => Ok(AlertTarget::mail(text)),
            "" | "receiver" if is_simple_name(rest) => Ok(AlertTarget::Receiver(rest.to_owned())),
            _ => Err(format!(
                "`{}` is not a receiver: write a mail address, a URL, `slack:URL` (or `discord:`, `teams:`, `ntfy:`), `slack:secret:NAME`, `job:NAME`, or a name from `windlass alert receivers`",
                crate::text::abridged(text)
            )),
        }
    }

    /// Tells receivers apart: the URL, the id of the job, or the receiver in one word.
    pub fn receiver(&self) -> String {
        match self {
            AlertTarget::Webhook(webhook) => webhook.url.to_string(),
            AlertTarget::Job(id) => id.to_string(),
            AlertTarget::Mail { address, .. } => format!("mail:{address}"),
            AlertTarget::Receiver(name) => format!("receiver:{name}"),
        }
    }

    /// The receiver without its URL and the values of its headers, which often contain a credential.
    #[must_use]
    pub fn public(&self) -> AlertTarget {
        let mut public = self.clone();
        if let AlertTarget::Webhook(webhook) = &mut public {
            let written = webhook.texts().filter(|text| matches!(text, TextOrSecret::Text(_)));
            for text in written {
                *text = TextOrSecret::Text(HIDDEN.to_owned());
            }
        }
        public
    }

    /// The named secrets that it uses.
    pub fn secrets(&mut self) -> Vec<&mut SecretRef> {
        let AlertTarget::Webhook(Webhook { url, headers, secret, .. }) = self else {
            return Vec::new();
        };
        let texts = std::iter::once(url).chain(headers.iter_mut().map(|(_, value)| value));
        let of_texts = texts.filter_map(|text| match text {
            TextOrSecret::Secret(secret) => Some(secret),
            TextOrSecret::Text(_) => None,
        });
        of_texts.chain(secret).collect()
    }
}

/// The receiver in one word, for anybody to see: a URL is left out.
impl fmt::Display for AlertTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AlertTarget::Webhook(Webhook { format, url: TextOrSecret::Text(_), .. }) => {
                write!(f, "{format}:{HIDDEN}")
            }
            AlertTarget::Webhook(Webhook { format, url, .. }) => write!(f, "{format}:{url}"),
            AlertTarget::Mail { address: word, .. } | AlertTarget::Receiver(word) => {
                f.write_str(word)
            }
            AlertTarget::Job(id) => write!(f, "job:{id}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_is_shown_as_it_was_written_but_without_its_url() {
        for (text, shown) in [
            ("ops", "ops"),
            ("ann@example.org", "ann@example.org"),
            ("mailto:ann@example.org", "ann@example.org"),
            ("https://example.org/a@b", "webhook:hidden"),
            ("ntfy:https://example.org/topic", "ntfy:hidden"),
            ("slack:secret:url", "slack:secret:url"),
            ("job:team/next", "job:team/next"),
        ] {
            assert_eq!(AlertTarget::parse(text, |_| Format::Webhook).unwrap().to_string(), shown);
        }
        for bad in ["", "./notify.sh", "echo failed", "sms:123", "job:?"] {
            assert!(AlertTarget::parse(bad, |_| Format::Webhook).is_err(), "{bad}");
        }
    }
}

//! Conversions of alerts and their receivers.

use model::job::alerts::{Alert, AlertAuthor, AlertTarget, Format, TextOrSecret, Webhook};

use super::{InvalidField, required};
use crate::job;

impl From<&Alert> for job::Alert {
    fn from(alert: &Alert) -> Self {
        use job::alert::Target;
        // What older versions can express keeps its encoding, and so its digest.
        let (target, secret) = match &alert.target {
            AlertTarget::Job(job) => (Target::Job(job.to_string()), None),
            AlertTarget::Webhook(webhook) if !alert.has_options() => {
                (Target::Webhook(webhook.url.to_string()), webhook.secret.as_ref())
            }
            other => (Target::Receiver(other.into()), None),
        };
        let AlertAuthor { owner, token, is_operator, chain } = alert.author.clone();
        let chain = chain.iter().map(ToString::to_string).collect();
        let author = job::AlertAuthor { owner, token, is_operator, chain };
        job::Alert {
            on: alert.on.to_string(),
            target: Some(target),
            secret: secret.map(Into::into),
            author: (alert.author != AlertAuthor::default()).then_some(author),
        }
    }
}

impl TryFrom<job::Alert> for Alert {
    type Error = InvalidField;

    fn try_from(alert: job::Alert) -> Result<Self, InvalidField> {
        use job::alert::Target;
        let id = |job: &String| job.parse().map_err(|_| InvalidField("alerts.job"));
        let target = match required(alert.target, "alerts.target")? {
            Target::Webhook(url) => AlertTarget::Webhook(Webhook {
                secret: alert.secret.map(Into::into),
                ..Webhook::new(Format::Webhook, TextOrSecret::Text(url))
            }),
            Target::Job(job) => AlertTarget::Job(id(&job)?),
            Target::Receiver(_) if alert.secret.is_some() => {
                return Err(InvalidField("alerts.secret"));
            }
            Target::Receiver(receiver) => receiver.try_into()?,
        };
        let job::AlertAuthor { owner, token, is_operator, chain } =
            alert.author.unwrap_or_default();
        let chain = chain.iter().map(id).collect::<Result<_, _>>()?;
        let on = alert.on.parse().map_err(|()| InvalidField("alerts.on"))?;
        Ok(Alert { on, target, author: AlertAuthor { owner, token, is_operator, chain } })
    }
}

impl From<&AlertTarget> for job::Receiver {
    fn from(target: &AlertTarget) -> Self {
        use job::receiver::Target;
        let only = |target| job::Receiver { target: Some(target), ..job::Receiver::default() };
        let header = |(name, value): &(String, TextOrSecret)| job::AlertHeader {
            name: name.clone(),
            value: Some(value.into()),
        };
        match target {
            AlertTarget::Webhook(Webhook { format, url, headers, secret, output }) => {
                job::Receiver {
                    target: Some(Target::Url(url.into())),
                    format: format.to_string(),
                    headers: headers.iter().map(header).collect(),
                    secret: secret.as_ref().map(Into::into),
                    output: Some(*output),
                }
            }
            AlertTarget::Mail { address, output } => {
                job::Receiver { output: Some(*output), ..only(Target::Mail(address.clone())) }
            }
            AlertTarget::Receiver(name) => only(Target::Name(name.clone())),
            AlertTarget::Job(job) => only(Target::Job(job.to_string())),
        }
    }
}

impl TryFrom<job::Receiver> for AlertTarget {
    type Error = InvalidField;

    fn try_from(receiver: job::Receiver) -> Result<Self, InvalidField> {
        use job::receiver::Target;
        let job::Receiver { target, format, headers, secret, output } = receiver;
        let has_options = !format.is_empty() || !headers.is_empty() || secret.is_some();

        match required(target, "receiver.target")? {
            Target::Url(url) => {
                let format = if format.is_empty() { Ok(Format::Webhook) } else { format.parse() };
                let format = format.map_err(|()| InvalidField("receiver.format"))?;
                let header = |job::AlertHeader { name, value }| {
                    Ok((name, required(value, "receiver.headers")?.try_into()?))
                };
                let url = url.try_into()?;
                let headers =
                    headers.into_iter().map(header).collect::<Result<_, InvalidField>>()?;

                Ok(AlertTarget::Webhook(Webhook {
                    format,
                    url,
                    headers,
                    secret: secret.map(Into::into),
                    output: output.unwrap_or(format.has_output()),
                }))
            }
            _ if has_options => Err(InvalidField("receiver.url")),
            Target::Mail(address) => {
                Ok(AlertTarget::Mail { address, output: output.unwrap_or(true) })
            }
            _ if output.is_some() => Err(InvalidField("receiver.output")),
            Target::Name(name) => Ok(AlertTarget::Receiver(name)),
            Target::Job(job) => {
                job.parse().map(AlertTarget::Job).map_err(|_| InvalidField("receiver.job"))
            }
        }
    }
}

impl From<&TextOrSecret> for job::TextOrSecret {
    fn from(text: &TextOrSecret) -> Self {
        use job::text_or_secret::Value;
        let value = match text {
            TextOrSecret::Text(text) => Value::Text(text.clone()),
            TextOrSecret::Secret(secret) => Value::Secret(secret.into()),
        };
        job::TextOrSecret { value: Some(value) }
    }
}

impl TryFrom<job::TextOrSecret> for TextOrSecret {
    type Error = InvalidField;

    fn try_from(text: job::TextOrSecret) -> Result<Self, InvalidField> {
        use job::text_or_secret::Value;
        Ok(match required(text.value, "receiver.value")? {
            Value::Text(text) => TextOrSecret::Text(text),
            Value::Secret(secret) => TextOrSecret::Secret(secret.into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use model::SecretRef;
    use model::job::alerts::AlertKind;

    use super::*;

    #[test]
    fn every_receiver_round_trips_with_its_author() {
        let full = AlertTarget::Webhook(Webhook {
            headers: vec![("Authorization".into(), TextOrSecret::parse("secret:token"))],
            secret: Some(SecretRef::new("key")),
            output: true,
            ..Webhook::new(Format::Webhook, TextOrSecret::parse("secret:url"))
        });
        let words = ["ops", "a@example.org", "https://example.org/", "teams:https://a/", "job:a"];
        for target in words
            .map(|word| AlertTarget::parse(word, |_| Format::Webhook).unwrap())
            .into_iter()
            .chain([full])
        {
            let (owner, token, chain) = ("ann".into(), "t".into(), vec!["b".parse().unwrap()]);
            let author = AlertAuthor { owner, token, is_operator: true, chain };
            let alert = Alert { on: AlertKind::Failed, target, author };
            assert_eq!(Alert::try_from(job::Alert::from(&alert)), Ok(alert));
        }
    }
}

//! What has become of alerts, and their settings for the whole cluster.

use std::collections::BTreeMap;

use model::job::alerts::AlertTarget;
use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::text;
use crate::receiver::Receiver;

/// The named receivers and the mail server.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AlertSettings {
    /// The receivers by name.
    pub receivers: BTreeMap<String, Receiver>,
    /// The names of those that get the alerts about the cluster.
    pub for_cluster: Vec<String>,
    /// The names of the default receivers, which get the alerts that registered jobs send to nobody else.
    pub for_jobs: Vec<String>,
    /// The mail server.
    pub mail_server: Option<MailServer>,
}

impl From<&api::AlertSettings> for AlertSettings {
    fn from(settings: &api::AlertSettings) -> AlertSettings {
        let named = |api::NamedReceiver { name, receiver, .. }| {
            Some((name, Receiver::from(&AlertTarget::try_from(receiver?).ok()?)))
        };
        let names = |is_wanted: fn(&&api::NamedReceiver) -> bool| {
            settings.receivers.iter().filter(is_wanted).map(|one| one.name.clone()).collect()
        };
        AlertSettings {
            receivers: settings.receivers.iter().cloned().filter_map(named).collect(),
            for_cluster: names(|one| one.for_cluster),
            for_jobs: names(|one| one.for_jobs),
            mail_server: settings.mail_server.clone().map(MailServer::from),
        }
    }
}

/// The server through which the leader sends mail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MailServer {
    /// Its name or address.
    #[schema(required)]
    pub host: String,
    /// If omitted, 587 with `starttls`, 465 with `tls`, and 25 with `none`.
    #[schema(maximum = 65535)]
    pub port: Option<u32>,
    /// `starttls`, `tls` or `none`. If omitted, `tls` on port 465, and otherwise `starttls`.
    pub tls: Option<String>,
    /// The address of the sender.
    #[schema(required)]
    pub from: String,
    /// The domains that may receive mail, or `*` for all.
    #[schema(required)]
    pub domains: Vec<String>,
    /// The user to log in as.
    pub user: Option<String>,
    /// The named secret that has the password.
    pub password_secret: Option<String>,
    /// The authorities that vouch for it, in PEM; `null` for those of the system.
    pub ca: Option<String>,
    /// Logs the user in with an access token, in place of a password.
    pub oauth: Option<MailOauth>,
}

/// How the leader gets access tokens of OAuth 2 for the mail server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MailOauth {
    /// The provider's token endpoint. It needs `https`, except on the leader's own machine.
    #[schema(required)]
    pub token_url: String,
    /// The id of the application at the provider.
    #[schema(required)]
    pub client_id: String,
    /// The named secret that has the client's secret.
    #[schema(required)]
    pub client_secret_name: String,
    /// If omitted, that of Exchange Online for `login.microsoftonline.com`, and otherwise none.
    pub scope: Option<String>,
    /// The named secret that has a refresh token; `null` for the client credentials grant.
    pub refresh_token_name: Option<String>,
}

impl From<job::MailOauth> for MailOauth {
    fn from(oauth: job::MailOauth) -> MailOauth {
        let job::MailOauth { token_url, client_id, client_secret, scope, refresh_token } = oauth;
        MailOauth {
            token_url,
            client_id,
            client_secret_name: client_secret.unwrap_or_default().name,
            scope: text(&scope),
            refresh_token_name: refresh_token.map(|secret| secret.name),
        }
    }
}

impl From<MailOauth> for job::MailOauth {
    fn from(oauth: MailOauth) -> job::MailOauth {
        let MailOauth { token_url, client_id, client_secret_name, scope, refresh_token_name } =
            oauth;
        job::MailOauth {
            token_url,
            client_id,
            client_secret: text(&client_secret_name).as_deref().map(named_secret),
            scope: scope.unwrap_or_default(),
            refresh_token: refresh_token_name.as_deref().map(named_secret),
        }
    }
}

fn named_secret(name: &str) -> job::SecretRef {
    (&model::SecretRef::new(name)).into()
}

impl From<job::MailServer> for MailServer {
    fn from(server: job::MailServer) -> MailServer {
        let job::MailServer { host, port, tls, from, domains, user, password, ca, oauth } = server;
        MailServer {
            host,
            port: Some(port),
            tls: text(&tls),
            from,
            domains,
            user: text(&user),
            password_secret: password.map(|secret| secret.name),
            ca: text(&ca),
            oauth: oauth.map(|oauth| (*oauth).into()),
        }
    }
}

impl From<MailServer> for job::MailServer {
    fn from(server: MailServer) -> job::MailServer {
        let MailServer { host, port, tls, from, domains, user, password_secret, ca, oauth } =
            server;
        let [tls, user, ca] = [tls, user, ca].map(Option::unwrap_or_default);
        let password = password_secret.as_deref().map(named_secret);
        job::MailServer {
            host,
            port: port.unwrap_or_default(),
            tls,
            from,
            domains,
            user,
            password,
            ca,
            oauth: oauth.map(|oauth| Box::new(oauth.into())),
        }
    }
}

/// A request to set or remove the mail server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetMailServer {
    /// The server.
    pub server: Option<MailServer>,
    /// Removes it instead.
    pub remove: bool,
    /// Confirms that each control node has a server at this loopback address. Without it, a cluster
    /// with several control nodes refuses such an address.
    pub on_each_control_node: bool,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A request to set a named receiver.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetReceiver {
    /// A mail address or a URL.
    #[schema(required)]
    pub receiver: Receiver,
    /// Whether it gets the alerts about the cluster. If this is left out, that stays as it is.
    pub for_cluster: Option<bool>,
    /// Whether it is a default receiver: it gets the alerts that registered jobs send to nobody else.
    /// If this is left out, that stays as it is.
    pub for_jobs: Option<bool>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A request to send one message.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TestAlert {
    /// Any receiver but a job.
    #[schema(required)]
    pub receiver: Receiver,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

//! The rules for access, and who a caller is.

use model::Details;
use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::{at_ms, text};

/// A rule that admits people, or keeps them out.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AccessRule {
    /// `user:NAME`, `group:NAME`, `oidc-user:NAME`, `oidc-group:NAME` or `node:NAME`.
    #[schema(example = "group:lab")]
    pub subject: String,
    /// `allow` or `deny`.
    pub effect: String,
    /// The role that it gives; `null` if it denies, and for a node.
    pub role: Option<String>,
    /// The registered jobs that it lets them start. If there are any, it allows nothing else.
    pub jobs: Vec<String>,
    /// Whose commands, variables, output and results they see: `own` or `all`.
    pub details: Option<String>,
    /// Whether they may run commands inside of tasks.
    pub allow_exec: bool,
    /// The owner of their runs; `null` for each person's own name.
    pub owner: Option<String>,
    /// With single sign-on, the user that their tasks run as.
    pub run_as: Option<String>,
    /// With single sign-on, whether each is the Unix user that the provider names.
    pub map_user: bool,
    /// When it was set.
    pub created_at: Option<String>,
    /// Who has set it.
    pub created_by: Option<String>,
}

impl From<&job::AccessRule> for AccessRule {
    fn from(rule: &job::AccessRule) -> AccessRule {
        let narrowing = rule.narrowing.as_ref();
        AccessRule {
            subject: rule.subject.clone(),
            effect: if rule.is_denied { "deny" } else { "allow" }.to_owned(),
            role: text(&rule.role),
            jobs: narrowing.map(|of| of.jobs.clone()).unwrap_or_default(),
            details: narrowing.map(|of| Details::of(of.is_own_details).to_string()),
            allow_exec: rule.allow_exec,
            owner: text(&rule.owner),
            run_as: text(&rule.run_as),
            map_user: rule.maps_user,
            created_at: at_ms(rule.created_ms),
            created_by: text(&rule.creator),
        }
    }
}

/// A request to set or remove the rule of a subject.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeRule {
    /// `user:NAME`, `group:NAME`, `oidc-user:NAME`, `oidc-group:NAME` or `node:NAME`.
    #[schema(example = "group:lab")]
    pub subject: String,
    /// `allow`, `deny` or `remove`. The fields from `role` to `map_user` are only for `allow`, and not for a node.
    #[schema(example = "allow")]
    pub effect: String,
    /// `viewer` or `submitter`; with single sign-on also `operator` or `admin`.
    #[schema(example = "submitter")]
    pub role: Option<String>,
    /// The registered jobs that the rule lets them start; it then allows nothing else.
    #[serde(default)]
    pub jobs: Vec<String>,
    /// Whose commands, variables, output and results they see: `own` or `all`. By default submitters see their own.
    pub details: Option<String>,
    /// Whether they may run commands inside of tasks.
    #[serde(default)]
    pub allow_exec: bool,
    /// The owner of their runs; by default each person's own name.
    pub owner: Option<String>,
    /// With single sign-on, the user that their tasks run as.
    pub run_as: Option<String>,
    /// With single sign-on, whether each is the Unix user that the provider names.
    #[serde(default)]
    pub map_user: bool,
    /// With `deny`: also cancels the runs and removes the jobs that the response marks with `can_end`.
    #[serde(default)]
    pub end_work: bool,
    /// Changes nothing, and answers as if it did.
    #[serde(default)]
    pub dry_run: bool,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<ChangeRule> for api::ChangeRuleRequest {
    fn from(change: ChangeRule) -> api::ChangeRuleRequest {
        api::ChangeRuleRequest {
            subject: change.subject,
            effect: change.effect,
            role: change.role.unwrap_or_default(),
            jobs: change.jobs,
            details: change.details.unwrap_or_default(),
            allow_exec: change.allow_exec,
            owner: change.owner.unwrap_or_default(),
            run_as: change.run_as.unwrap_or_default(),
            map_user: change.map_user,
            end_work: change.end_work,
            dry_run: change.dry_run,
            reason: change.reason.unwrap_or_default(),
            actor: change.actor.unwrap_or_default(),
        }
    }
}

/// A provider of OpenID Connect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SignOnProvider)]
pub struct Provider {
    /// Its URL, exactly as its tokens have it.
    pub issuer: String,
    /// The id that it has given to Windlass.
    pub client_id: String,
    /// The scopes besides `openid`; if empty, those of `profile`, `email`, `groups` and `offline_access` that it has.
    #[serde(default)]
    pub scopes: Vec<String>,
    /// Further parameters of a request for authorization, as `NAME=VALUE`.
    #[serde(default)]
    pub params: Vec<String>,
    /// The claim with a person's groups; `groups` by default.
    pub groups_claim: Option<String>,
    /// The claim with her name; `preferred_username` by default.
    pub user_claim: Option<String>,
    /// If set, `ann@DOMAIN` maps to the Unix user `ann`, and other names map to no user. Needs `user_claim`.
    pub user_domain: Option<String>,
    /// The authorities for its certificate, in PEM; by default the system's.
    pub ca: Option<String>,
}

impl From<&job::SignOnProvider> for Provider {
    fn from(provider: &job::SignOnProvider) -> Provider {
        let job::SignOnProvider {
            issuer,
            client_id,
            scopes,
            params,
            groups_claim,
            user_claim,
            user_domain,
            ca,
        } = provider.clone();
        Provider {
            issuer,
            client_id,
            scopes,
            params,
            groups_claim: text(&groups_claim),
            user_claim: text(&user_claim),
            user_domain: text(&user_domain),
            ca: text(&ca),
        }
    }
}

/// A request to set or remove the provider for single sign-on.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetProvider {
    /// The provider.
    pub provider: Option<Provider>,
    /// Removes the provider instead.
    #[serde(default)]
    pub remove: bool,
    /// The client's secret; none for a public client.
    pub client_secret: Option<String>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
    /// Changes nothing, and answers as if it did.
    #[serde(default)]
    pub dry_run: bool,
}

impl From<SetProvider> for api::SetProviderRequest {
    fn from(
        SetProvider { provider, client_secret, reason, actor, dry_run, remove: _ }: SetProvider,
    ) -> api::SetProviderRequest {
        let provider = provider.map(
            |Provider {
                 issuer,
                 client_id,
                 scopes,
                 params,
                 groups_claim,
                 user_claim,
                 user_domain,
                 ca,
             }| {
                let [groups_claim, user_claim, user_domain, ca] =
                    [groups_claim, user_claim, user_domain, ca].map(Option::unwrap_or_default);
                job::SignOnProvider {
                    issuer,
                    client_id,
                    scopes,
                    params,
                    groups_claim,
                    user_claim,
                    ca,
                    user_domain,
                }
            },
        );
        let [client_secret, reason, actor] =
            [client_secret, reason, actor].map(Option::unwrap_or_default);
        api::SetProviderRequest { provider, client_secret, reason, actor, dry_run }
    }
}

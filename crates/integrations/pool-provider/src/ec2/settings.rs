//! Checks and reads the settings for EC2.

use aws::{Access, Credentials, Keys};
use proto::job::{Label, ProviderEc2};

/// An instance has at most 50 tags, of which some are needed for Windlass and the template.
const TAGS_MAX: usize = 40;
const SUBNETS_MAX: usize = 16;
const WORD_BYTES_MAX: usize = 200;

pub(super) fn check(settings: &ProviderEc2) -> Result<(), &'static str> {
    let ProviderEc2 { region, launch_template, instance_type, subnets, tags, endpoint, .. } =
        settings;
    let is_word =
        |word: &str| word.len() <= WORD_BYTES_MAX && word.bytes().all(|b| b.is_ascii_graphic());
    let is_tag = |Label { key, value }: &Label| {
        (1..=127).contains(&key.chars().count())
            && value.chars().count() <= 256
            && !["aws:", "windlass:"].iter().any(|prefix| key.starts_with(prefix))
    };
    let is_url = ["http://", "https://"].iter().any(|scheme| endpoint.starts_with(scheme));

    // The region becomes a part of the host to which signed requests go.
    if !model::pool::is_name(region) {
        Err("EC2 needs a region, such as `--region eu-west-1`")
    } else if template(launch_template).0.is_empty() || !is_word(launch_template) {
        Err("EC2 needs `--launch-template` with a name or an id, and optionally `:VERSION`")
    } else if !is_word(instance_type) {
        Err("an instance type is a word such as `c7i.2xlarge`")
    } else if subnets.len() > SUBNETS_MAX
        || !subnets.iter().all(|id| is_word(id) && id.starts_with("subnet-"))
    {
        Err("a pool has at most 16 subnets, each with an id such as `subnet-0a1b2c`")
    } else if tags.len() > TAGS_MAX || !tags.iter().all(is_tag) {
        Err(
            "a pool has at most 40 tags, with keys of 1 to 127 characters that do not begin with `aws:` or `windlass:`, and values of up to 256",
        )
    } else if !(endpoint.is_empty() || is_url && is_word(endpoint)) {
        Err("an endpoint is a URL that begins with `https://` or `http://`")
    } else if settings.secret.is_some() && settings.machine_role {
        Err("the keys come either from a secret or from the role of the machine")
    } else {
        Ok(())
    }
}

pub(super) fn access(settings: &ProviderEc2, secret: Option<&str>) -> Result<Access, String> {
    let credentials = match &settings.secret {
        None => Credentials::Chain { role: settings.machine_role },
        Some(named) => Credentials::Keys(
            secret
                .and_then(Keys::parse)
                .ok_or_else(|| format!("the secret `{}` has to be {}", named.name, Keys::FORM))?,
        ),
    };
    let endpoint = Some(settings.endpoint.clone()).filter(|url| !url.is_empty());
    Ok(Access { region: settings.region.clone(), endpoint, credentials })
}

/// The name or id of a launch template, and its version.
pub(super) fn template(text: &str) -> (&str, Option<&str>) {
    text.split_once(':').map_or((text, None), |(template, version)| (template, Some(version)))
}

pub(super) fn is_template_id(text: &str) -> bool {
    let digits = text.strip_prefix("lt-").unwrap_or_default();
    digits.len() >= 8 && digits.bytes().all(|b| b.is_ascii_hexdigit())
}

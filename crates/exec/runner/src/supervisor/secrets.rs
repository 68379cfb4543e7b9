//! Chooses the values that are masked in the output of a task.
//!
//! A secret that is given by itself is masked whole. An `env_file` or a whole environment is mostly
//! settings such as `LANG`, whose values must stay in output, so only its credentials are masked.

use model::Secret;
use model::job::slurm::{ENVIRONMENT, exported};
use proto::job::Variable;
use proto::supervisor::Start;

/// The words of a variable's name that say that it has a password, alone or as in `PGPASSWORD`.
const PASSWORD_ENDINGS: [&str; 4] = ["PASSWORD", "PASSWD", "PASSPHRASE", "SECRET"];
/// The same for those that say so only as the whole last word, unlike in `BYPASS`.
const PASSWORD_WORDS: [&str; 3] = ["PASS", "PW", "PWD"];
/// The endings of names that have a credential unless its value is short, as in `MAX_TOKEN=100`.
const KEY_ENDINGS: [&str; 8] = [
    "TOKEN",
    "APIKEY",
    "API_KEY",
    "ACCESS_KEY",
    "SECRET_KEY",
    "PRIVATE_KEY",
    "AUTH_KEY",
    "ENCRYPTION_KEY",
];
const KEY_BYTES_MIN: usize = 8;
/// Words that data has in its name too, as `SORT_KEY=created_at` has. The value must look generated.
const DOUBTFUL_WORDS: [&str; 5] = ["KEY", "TOKEN", "SECRET", "PAT", "WEBHOOK"];
/// How many letters and digits in a row a generated value has.
const GENERATED_BYTES_MIN: usize = 16;
/// The same if they are mixed, as in the parts of a UUID.
const MIXED_BYTES_MIN: usize = 8;
/// The last words of names that only say where a credential is.
const PLACE_WORDS: [&str; 4] = ["FILE", "PATH", "DIR", "NAME"];

/// Gives a task its masked secrets as variables. The daemon leaves that to the supervisor, so that one
/// which cannot mask them never starts the task.
pub(super) fn add_variables(start: &mut Start) {
    let secrets = start.spec.iter().flat_map(|spec| &spec.secrets);
    for secret in secrets.filter(|secret| !secret.masked_value.is_empty()) {
        start
            .env
            .insert(0, Variable { name: secret.name.clone(), value: secret.masked_value.clone() });
    }
}

/// The values that must not appear in the output of a task.
pub(super) fn masked_values(start: &Start) -> Vec<String> {
    let secrets = start.spec.iter().flat_map(|spec| &spec.secrets);
    let whole = secrets.map(|secret| secret.masked_value.as_str());

    let environments = start.env.iter().filter(|variable| variable.name == ENVIRONMENT);
    let variables = environments.flat_map(|environment| exported(&environment.value));
    let credentials = variables.filter_map(|(name, value)| credential(name, value));

    let values = whole.chain(credentials).filter(|value| Secret::can_be_masked(value.as_bytes()));
    values.map(str::to_owned).collect()
}

/// The part of a variable that is a credential: all of it, or the password in an address.
fn credential<'a>(name: &str, value: &'a str) -> Option<&'a str> {
    if is_credential(&name.to_ascii_uppercase(), value) {
        return Some(value);
    }
    password_of_login(value).or_else(|| password_of_option(value))
}

fn is_credential(name: &str, value: &str) -> bool {
    let last_word = name.rsplit('_').next().unwrap_or_default();
    let has_word = |words: &[&str]| name.split('_').any(|word| words.contains(&word));
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));

    let is_switch = ["true", "false", "none"].iter().any(|word| value.eq_ignore_ascii_case(word));
    // `PWD` itself is the working directory.
    if is_switch || name == "PWD" || PLACE_WORDS.contains(&last_word) {
        return false;
    }
    if ends_with(&PASSWORD_ENDINGS) || PASSWORD_WORDS.contains(&last_word) {
        return true;
    }

    let is_generated = || value.split(|c: char| !c.is_ascii_alphanumeric()).any(looks_generated);
    if ends_with(&KEY_ENDINGS) || has_word(&["PASSWORD"]) {
        // Such as `<|im_end|>`, a token of a language model.
        let is_markup = value.starts_with('<') && value.ends_with('>') && !is_generated();
        return value.len() >= KEY_BYTES_MIN && !is_markup;
    }
    has_word(&DOUBTFUL_WORDS) && is_generated()
}

/// Whether these letters and digits are hardly a word or a number.
fn looks_generated(run: &str) -> bool {
    let is_mixed = run.contains(char::is_numeric) && run.contains(char::is_alphabetic);
    run.len() >= if is_mixed { MIXED_BYTES_MIN } else { GENERATED_BYTES_MIN }
}

/// The password in `postgres://ann:PASSWORD@db/sales`.
fn password_of_login(value: &str) -> Option<&str> {
    let (_, after_scheme) = value.split_once("://")?;
    let (login, _) = after_scheme.split('/').next()?.rsplit_once('@')?;
    login.split_once(':').map(|(_, password)| password)
}

/// The password in `Server=db;Password=PASSWORD` or in `jdbc:mysql://db?password=PASSWORD`.
fn password_of_option(value: &str) -> Option<&str> {
    let mut options = value.split([';', '?', '&', ' ']).filter_map(|option| option.split_once('='));
    options.find(|(name, _)| name.eq_ignore_ascii_case("password")).map(|(_, password)| password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_credentials_of_an_environment_are_masked() {
        let variables = [
            "PGPASSWORD=first",
            "db_pass=second",
            "AWS_SECRET_ACCESS_KEY=the-third",
            "DATABASE_URL=postgres://ann:fourth@db:5432/sales",
            "DB_PASSWORD_PROD=the-fifth",
            "SECRET_KEY_BASE=0123456789abcdef",
            "CONNECTION=Server=db;Password=seventh;User=ann",
            "LICENSE_KEY=550e8400-e29b",
            "PARTITION_KEY=customer_id",
            "S3_KEY=exports/2026/sales.csv",
            "PWD=/home/ann",
            "REGION=eu-west-1",
            "SORT_KEY=name",
            "MAX_TOKENS=100000000",
            "EOS_TOKEN=<|im_end|>",
            "ASK_PASS=false",
            "PASSWORD_FILE=/etc/password",
            "SHORT_PASSWORD=1",
            "INDEX=https://example.org:8443/@ann",
        ];
        let env = vec![Variable { name: ENVIRONMENT.into(), value: variables.join("\0") }];
        let start = Start { env, ..Start::default() };
        assert_eq!(
            masked_values(&start),
            [
                "first",
                "second",
                "the-third",
                "fourth",
                "the-fifth",
                "0123456789abcdef",
                "seventh",
                "550e8400-e29b"
            ]
        );
    }
}

//! What the tests share. Every file that they read must also round-trip and match the schema.

use std::sync::LazyLock;

use jobfile::Options;
use model::JobDefinition;

pub(crate) const NIGHTLY: &str = include_str!("files/nightly.yaml");
pub(crate) const LONG: &str = include_str!("files/long.json");

pub(crate) static VALIDATOR: LazyLock<jsonschema::Validator> =
    LazyLock::new(|| jsonschema::validator_for(&jobfile::schema()).expect("the schema is valid"));

/// A job with one task that has these fields, in line 3, besides its command.
pub(crate) fn task(fields: &str) -> String {
    format!("tasks:\n- command: [x]\n  {fields}\n")
}

/// A job that begins with these lines.
pub(crate) fn job(lines: &str) -> String {
    format!("{lines}\ntasks: [{{command: [x]}}]\n")
}

pub(crate) fn within(directory: &str) -> Options {
    Options { directory: Some(directory.to_owned()), ..Options::default() }
}

pub(crate) fn with_secret(name: &str, value: &str) -> Options {
    let secret = model::Secret { name: name.to_owned(), key: 0, value: value.into() };
    Options { secrets: vec![secret], ..Options::default() }
}

#[track_caller]
pub(crate) fn read(text: &str) -> JobDefinition {
    read_with(text, &Options::default())
}

#[track_caller]
pub(crate) fn read_with(text: &str, options: &Options) -> JobDefinition {
    let definition = read_valid(text, options);
    let mut expected = definition.clone();
    expected.job.owner.clear();
    let mut tasks = expected.job.tasks.iter();
    let secrets = tasks.next().map(|task| task.secrets.clone()).unwrap_or_default();
    let elsewhere = Options { secrets, ..within("/elsewhere") };
    for written in [jobfile::to_yaml(&definition), jobfile::to_value(&definition).to_string()] {
        assert_eq!(read_valid(&written, &elsewhere), expected, "{written}");
    }
    definition
}

#[track_caller]
fn read_valid(text: &str, options: &Options) -> JobDefinition {
    let definition = jobfile::read(text, options).unwrap_or_else(|faults| {
        panic!("{}", faults.iter().map(|fault| fault.show("f", text) + "\n").collect::<String>())
    });
    let mut strict = serde_saphyr::Options::default();
    strict.strict_booleans = true;
    let value = serde_json::from_str(text)
        .or_else(|_| serde_saphyr::from_str_with_options(text, strict))
        .expect("it was read before");
    if let Err(error) = VALIDATOR.validate(&value) {
        panic!("{}: {error}\n{text}", error.instance_path());
    }
    definition
}

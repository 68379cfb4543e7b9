//! Secrets for a task. The command line names them but never contains their value.

use std::fs::File;
use std::io::Read;

use model::{Secret, SecretRef};

use crate::commands::secret;
use crate::failure::Failure;
use crate::user;

/// A larger secret does not fit into a task's environment.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(clap::Args, Debug)]
pub(super) struct SecretArgs {
    /// Pass your variable NAME, or the text of FILE, as a secret variable
    #[arg(long = "secret-env", value_name = "NAME[=@FILE]", hide_short_help = true)]
    secret_env: Vec<String>,
    /// Pass the text of FILE as a secret variable
    #[arg(long = "secret-file", value_name = "NAME=FILE", hide_short_help = true)]
    secret_file: Vec<String>,
    /// Pass a secret of `windlass secret set` as a variable: `TOKEN`, `PGPASSWORD=db`
    #[arg(long = "secret", value_name = "[VARIABLE=]NAME", hide_short_help = true)]
    secret: Vec<String>,
}

impl SecretArgs {
    /// The variables whose values are named secrets.
    pub(super) fn named(&self) -> Vec<(String, SecretRef)> {
        let pairs = self.secret.iter().map(|text| text.split_once('=').unwrap_or((text, text)));
        pairs
            .map(|(variable, name)| (variable.to_owned(), SecretRef::new(&user::full_name(name))))
            .collect()
    }

    /// The secrets in plain text; the node encrypts them.
    pub(super) fn secrets(&self) -> Result<Vec<Secret>, Failure> {
        let here = self.secret_env.iter().map(|text| match text.split_once('=') {
            None => variable(text),
            Some((name, file)) => match file.strip_prefix('@') {
                Some(file) => read(name, &crate::settings::tilde::text(file.to_owned())),
                None => Err(Failure::usage(format!("`--secret-env {name}=…`: others could see a value on the command line"))
                    .hint(format!("set the variable and give its name, `--secret-env {name}`, or a file, `--secret-env {name}=@FILE`"))),
            },
        });
        let files = self.secret_file.iter().map(|text| match text.split_once('=') {
            Some((name, file)) => read(name, file),
            None => Err(Failure::usage(format!("`--secret-file {text}`: which file?"))
                .hint(format!("write `--secret-file {text}=FILE`"))),
        });
        here.chain(files).collect()
    }
}

fn variable(name: &str) -> Result<Secret, Failure> {
    let value = std::env::var(name).map_err(|_| {
        Failure::usage(format!(
            "`--secret-env {name}`: this variable is not set, or it is not valid text"
        ))
        .hint(format!("set it first, or use a file: `--secret-env {name}=@FILE`"))
    })?;
    Ok(Secret { name: name.to_owned(), key: 0, value: value.into() })
}

fn read(name: &str, file: &str) -> Result<Secret, Failure> {
    let mut value = Vec::new();
    let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut value));
    read.map_err(|error| {
        Failure::usage(format!("cannot read the secret `{name}` from `{file}`: {error}"))
    })?;
    let value = document::text::decode_if_text(&value);
    Ok(Secret { name: name.to_owned(), key: 0, value: secret::value(&value).into() })
}

//! `sacctmgr` and `sshare`. There are no accounts, and Snakemake accepts any if it finds none.

use std::ffi::OsString;

use client::failure::Failure;

use crate::command::parse;

#[derive(clap::Args, Debug)]
pub(crate) struct Sacctmgr {
    /// `list user NAME format=account`, which prints nothing
    words: Vec<String>,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Sshare {
    /// `Account`, of which there is none
    #[arg(short = 'o', long, value_name = "FIELDS")]
    format: Option<String>,
}

pub(crate) fn sacctmgr(words: &[OsString]) -> Result<u8, Failure> {
    let Sacctmgr { words, .. } = parse("sacctmgr", words)?;
    match &words[..] {
        [verb, entity, ..] if matches!(&**verb, "list" | "show") && entity.starts_with("user") => {
            Ok(0)
        }
        _ => Err(Failure::new(format!(
            "`{}` is not supported: Windlass has no accounts",
            words.join(" ")
        ))
        .hint("`windlass share` and `windlass quota` divide a cluster among owners")),
    }
}

pub(crate) fn sshare(words: &[OsString]) -> Result<u8, Failure> {
    let Sshare { format, .. } = parse("sshare", words)?;
    if format.is_some_and(|fields| {
        fields.split('%').next().is_some_and(|field| field.eq_ignore_ascii_case("account"))
    }) {
        Ok(0)
    } else {
        Err(Failure::new("only `--format Account` is supported: Windlass has no accounts")
            .hint("`windlass share` shows whose turn it is"))
    }
}

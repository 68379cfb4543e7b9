//! The command line of the soak test, and the flags supported by the tested binary.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};

pub(super) struct Options {
    pub(super) minutes: u64,
    pub(super) disk_mib: u64,
    /// Clients pause, and a restart may take, this many times as long.
    pub(super) slow: u32,
    pub(super) binary: Option<PathBuf>,
}

impl Options {
    pub(super) fn parse(args: &[String]) -> Result<Options> {
        let mut options = Options { minutes: 30, disk_mib: 512, slow: 1, binary: None };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value =
                || args.next().with_context(|| format!("`{arg}` wants a value behind it"));
            match arg.as_str() {
                "--minutes" => options.minutes = value()?.parse().context("reading `--minutes`")?,
                "--disk-mib" => {
                    options.disk_mib = value()?.parse().context("reading `--disk-mib`")?;
                }
                "--slow" => options.slow = value()?.parse().context("reading `--slow`")?,
                "--binary" => options.binary = Some(PathBuf::from(value()?)),
                _ => bail!(
                    "`{arg}` is not understood: --minutes N, --disk-mib N, --slow N, --binary PATH"
                ),
            }
        }
        if options.minutes == 0 || options.disk_mib < 256 {
            bail!("a soak takes at least a minute and a disk of 256 MiB");
        }
        Ok(options)
    }
}

/// Flags of `up` that limit disk usage to a share of the disk, as far as the binary supports them.
pub(super) fn limits(binary: &Path, disk_mib: u64) -> Result<Vec<String>> {
    let mut known = Vec::new();
    let sizes = shares(disk_mib).map(|(flag, mib)| (flag, format!("{mib}MiB")));
    // Files stay for a quarter of an hour in any case.
    for (flag, value) in sizes.into_iter().chain([("--files-keep", "1m".to_owned())]) {
        // Hidden flags do not appear in the help, but `--help` only succeeds if all other flags are known.
        let mut up = Command::new(binary);
        up.args(["up", flag, &value, "--help"]).stdout(Stdio::null()).stderr(Stdio::null());
        if up.status().context("asking for help")?.success() {
            known.extend([flag.to_owned(), value]);
        }
    }
    Ok(known)
}

/// The share of each limit; the rest is for segments of the journal.
fn shares(disk_mib: u64) -> [(&'static str, u64); 3] {
    [
        ("--history-disk", disk_mib / 16),
        ("--output-disk", disk_mib / 4),
        ("--checkpoint-size", disk_mib / 32),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_thirty_minutes() {
        let parse = |args: &[&str]| {
            Options::parse(&args.iter().map(|a| (*a).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(parse(&[]).unwrap().minutes, 30);
        assert_eq!(parse(&["--minutes", "2"]).unwrap().minutes, 2);
        for bad in [&["--minutes"][..], &["--minutes", "0"], &["--disk-mib", "1"], &["fast"]] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn only_supported_flags_are_used() {
        assert_eq!(limits(Path::new("/bin/false"), 512).unwrap(), Vec::<String>::new());
        let all = limits(Path::new("/bin/true"), 512).unwrap().join(" ");
        let sizes = "--history-disk 32MiB --output-disk 128MiB --checkpoint-size 16MiB";
        assert_eq!(all, format!("{sizes} --files-keep 1m"));
    }
}

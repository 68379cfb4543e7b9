//! The TLS flags of the API.
//!
//! On loopback TLS is off unless certificate files are given. On any other address it is always on.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use daemon::TlsMode;
use model::text;
use rustls::pki_types::ServerName;

use crate::failure::Failure;

#[derive(clap::Args, Debug)]
pub(super) struct TlsArgs {
    /// Certificate of the API, a PEM file with its chain
    ///
    /// Default: one that the node issues from the cluster's own authority.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    api_cert: Option<PathBuf>,
    /// Private key for `--api-cert`, a PEM file that other users cannot read
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    api_key: Option<PathBuf>,
    /// Add NAME to the certificate that the node issues (can be repeated)
    #[arg(long = "api-name", value_name = "NAME", value_parser = api_name, hide_short_help = true)]
    api_names: Vec<ServerName<'static>>,
    /// Validity of the certificate that the node issues
    #[arg(long, value_name = "TIME", hide = true, value_parser = text::parse_duration_ms)]
    api_cert_life: Option<u64>,
}

impl TlsArgs {
    /// The modes of the API and of the keyspace. `--api-name` needs to have an effect on only one of them.
    pub(super) fn modes(
        &self,
        api: SocketAddr,
        keyspace: Option<SocketAddr>,
    ) -> Result<(TlsMode, Option<TlsMode>), Failure> {
        let exposed = keyspace.filter(|addr| !addr.ip().is_loopback());
        let mode = self.mode(exposed.unwrap_or(api))?;
        let at = |addr: SocketAddr| match &mode {
            TlsMode::IssuedCertificate { .. } if addr.ip().is_loopback() => TlsMode::Plain,
            mode => mode.clone(),
        };
        Ok((at(api), keyspace.map(at)))
    }

    /// The mode for a listener at this address.
    fn mode(&self, api: SocketAddr) -> Result<TlsMode, Failure> {
        match (&self.api_cert, &self.api_key) {
            (Some(_), Some(_)) if !self.api_names.is_empty() => {
                Err(Failure::usage("`--api-name` and `--api-cert` cannot be combined")
                    .hint("a certificate from a file already contains its names"))
            }
            (Some(certificate), Some(key)) => TlsMode::from_files(certificate, key),
            (None, None) if !api.ip().is_loopback() => Ok(self.own()),
            (None, None) if !self.api_names.is_empty() => {
                Err(Failure::usage(format!("`--api-name` has no effect at {api}"))
                    .hint("a node issues its own certificate only if other machines can reach it, as with `--api 0.0.0.0:7400`"))
            }
            (None, None) => Ok(TlsMode::Plain),
            (Some(_), None) => Err(Failure::usage("`--api-cert` needs `--api-key`")),
            (None, Some(_)) => Err(Failure::usage("`--api-key` needs `--api-cert`")),
        }
    }

    fn own(&self) -> TlsMode {
        let life = self.api_cert_life.map_or(peer::server::SERVER_LIFE, Duration::from_millis);
        TlsMode::IssuedCertificate { extra_names: self.api_names.clone(), life }
    }
}

fn api_name(text: &str) -> Result<ServerName<'static>, String> {
    let name = ServerName::try_from(text.to_owned());
    name.map_err(|_| "a name or an address of a machine, such as `alpha.example`".to_owned())
}

#[cfg(test)]
mod tests {
    use model::Roles;

    use super::*;

    #[derive(clap::Parser)]
    struct TestArgs {
        #[command(flatten)]
        args: TlsArgs,
    }

    fn mode(api: &str, line: &[&str]) -> Result<TlsMode, Failure> {
        let line = ["up"].iter().chain(line);
        let args = <TestArgs as clap::Parser>::try_parse_from(line).unwrap().args;
        args.mode(api.parse().unwrap())
    }

    #[test]
    fn beyond_loopback_there_is_tls() {
        assert!(matches!(mode("127.0.0.1:7400", &[]), Ok(TlsMode::Plain)));
        for api in ["0.0.0.0:0", "[::]:0", "10.0.0.5:7400"] {
            assert!(matches!(mode(api, &[]), Ok(TlsMode::IssuedCertificate { .. })), "{api}");
        }
        let named = mode("0.0.0.0:7400", &["--api-name", "alpha"]);
        assert!(
            matches!(named, Ok(TlsMode::IssuedCertificate { extra_names, .. }) if extra_names.len() == 1)
        );
    }

    #[test]
    fn the_keyspace_has_tls_by_its_own_address() {
        let args =
            <TestArgs as clap::Parser>::try_parse_from(["up", "--api-name", "a"]).unwrap().args;
        let near = "127.0.0.1:1".parse().unwrap();
        let far = "0.0.0.0:2".parse().unwrap();
        let modes = |api, keyspace| args.modes(api, Some(keyspace)).unwrap();
        assert!(matches!(
            modes(near, far),
            (TlsMode::Plain, Some(TlsMode::IssuedCertificate { .. }))
        ));
        assert!(matches!(
            modes(far, near),
            (TlsMode::IssuedCertificate { .. }, Some(TlsMode::Plain))
        ));
    }

    #[test]
    fn workers_cannot_issue_certificates() {
        let own = mode("0.0.0.0:7400", &[]).unwrap();
        let worker = Roles { control: false, worker: true };
        assert!(own.check(Some(worker)).is_err_and(|failure| failure.hint.is_some()));
        assert!(own.check(Some(Roles::BOTH)).is_ok() && own.check(None).is_ok());
        assert!(mode("127.0.0.1:7400", &[]).unwrap().check(Some(worker)).is_ok());
    }

    #[test]
    fn conflicting_flags_are_rejected() {
        let message = |line: &[&str]| mode("127.0.0.1:7400", line).unwrap_err().message;
        let name = ["--api-name", "alpha"];
        assert!(message(&name).contains("has no effect at 127.0.0.1:7400"));
        assert!(message(&["--api-cert", "a"]).contains("needs `--api-key`"));
        assert!(message(&["--api-key", "a"]).contains("needs `--api-cert`"));
        let pair = ["--api-cert", "a", "--api-key", "b"];
        assert!(message(&pair).contains("cannot use the certificate `a`"));
        assert!(message(&[&pair[..], &name].concat()).contains("cannot be combined"));
    }
}

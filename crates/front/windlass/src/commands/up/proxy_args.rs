//! The flags of `up` for a machine that reaches the outside only through a proxy.

use std::path::PathBuf;

use node::Proxy;

use crate::failure::Failure;
use crate::job_file::read_text;

const LOGIN_BYTES_MAX: usize = 4096;

#[derive(clap::Args, Debug)]
pub(super) struct ProxyArgs {
    /// Reach webhooks, AWS, processors and receivers of output through this proxy
    ///
    /// As `http://HOST:PORT`. It is never used for other nodes, etcd, this machine or a metadata service.
    #[arg(long, value_name = "URL", hide_short_help = true)]
    proxy: Option<String>,
    /// Reach this domain, address or network without the proxy (can be repeated)
    #[arg(long, value_name = "HOST", hide_short_help = true)]
    no_proxy: Vec<String>,
    /// File with USER:PASSWORD for the proxy
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    proxy_login: Option<PathBuf>,
}

impl ProxyArgs {
    /// Makes the process use the proxy. This comes before any client is made.
    pub(super) fn apply(&self) -> Result<(), Failure> {
        let Some(url) = &self.proxy else {
            return if self.no_proxy.is_empty() && self.proxy_login.is_none() {
                Ok(())
            } else {
                Err(Failure::usage("`--no-proxy` and `--proxy-login` need `--proxy`"))
            };
        };
        let login = self.proxy_login.as_ref().map(|file| read_text(file, LOGIN_BYTES_MAX));
        let login = login.transpose()?.map(|(_, text)| text);
        let login = login.as_deref().map(|text| text.trim_end_matches(['\r', '\n']));
        if login.is_some_and(|login| !login.contains(':')) {
            return Err(Failure::usage("the file of `--proxy-login` has to contain USER:PASSWORD"));
        }
        let proxy = Proxy::new(url, login, &self.no_proxy);
        proxy
            .map_err(|why| Failure::usage(format!("cannot use the proxy: {why}")))?
            .use_in_this_process();
        Ok(())
    }
}

//! An etcd that serves TLS and asks for a client certificate.

use journal_etcd::Error;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use testkit::etcd::Etcd;

use crate::support::{Cluster, wait};

#[test]
fn both_sides_need_a_certificate_that_the_other_trusts() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, label: &str, der: &[u8]| {
        use base64::prelude::*;
        let (path, text) = (dir.path().join(name), BASE64_STANDARD.encode(der));
        let pem = format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n");
        std::fs::write(&path, pem).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let ca = write("ca", "CERTIFICATE", params.self_signed(&key).unwrap().der());
    let issuer = Issuer::new(params, key);
    // The member gets one of the next addresses of this process.
    let std::net::IpAddr::V4(host) = testkit::unique_addr().ip() else { unreachable!() };
    let [a, b, c, _] = host.octets();
    let hosts: Vec<_> = (1..=64).map(|last| format!("{a}.{b}.{c}.{last}")).collect();
    let key = KeyPair::generate().unwrap();
    let made = CertificateParams::new(hosts).unwrap().signed_by(&key, &issuer).unwrap();
    let cert = write("cert", "CERTIFICATE", made.der());
    let key = write("key", "PRIVATE KEY", &key.serialize_der());
    let etcd = Etcd::start_tls(
        &["--client-cert-auth", "--trusted-ca-file", &ca, "--cert-file", &cert, "--key-file", &key],
        &["--cacert", &ca, "--cert", &cert, "--key", &key],
    );

    let mut cluster = Cluster::new(&etcd, "p");
    cluster.connection.ca = Some(ca.into());
    assert!(wait(journal_etcd::find(&cluster.connection)).is_err(), "no client certificate");
    cluster.connection.certificate = Some((cert.into(), key.clone().into()));
    cluster.start(1, &[1]).commit("over TLS");
    cluster.connection.ca = None;
    assert!(matches!(cluster.refusal(1), Error::Refused(_)), "an unknown authority");
    cluster.connection.ca = Some(key.into());
    assert!(matches!(cluster.refusal(1), Error::Tls { .. }));
}

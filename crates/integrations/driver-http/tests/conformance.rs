//! The client, with the script in `contrib` behind `busybox httpd`, keeps the promises of drivers.

// Clippy does not recognise helpers as tests.
#![allow(clippy::unwrap_used)]

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

#[test]
fn the_client_is_a_driver() {
    testkit::needs::programs(&["busybox"]);
    let dir = tempfile::tempdir().unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../contrib/processor/processor");
    std::fs::create_dir_all(dir.path().join("www/cgi-bin")).unwrap();
    std::os::unix::fs::symlink(script, dir.path().join("www/cgi-bin/processor")).unwrap();
    std::fs::write(dir.path().join("token"), "sesame\n").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/cgi-bin/processor", listener.local_addr().unwrap());
    let home = dir.path().to_owned();
    // As inetd does, so that no server is left behind.
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let stream = OwnedFd::from(stream.unwrap());
            let mut httpd = Command::new("busybox");
            httpd.args(["httpd", "-i", "-h", "www"]).current_dir(&home).env("PROCESSOR_DIR", &home);
            httpd.stdin(stream.try_clone().unwrap()).stdout(stream).status().expect("busybox runs");
        }
    });
    let client = driver_http::Client::new(&url, "").unwrap();
    conformance::check_driver(Arc::new(client.with_token(|| Ok("sesame".to_owned()))));
}

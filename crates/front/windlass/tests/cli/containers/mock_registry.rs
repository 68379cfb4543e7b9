//! A registry that can have bad moments. Names below `private/` need the login `ann:sesame` or `cy:other`.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::*;
use crate::node::unique_addr;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const LOGINS: [&str; 2] = ["ann:sesame", "cy:other"];

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Up,
    /// A proxy answers all requests with this status, and a page of its own.
    Proxy(u16),
    RateLimit,
    /// Layers are not sent until the mode changes.
    Stall,
}

pub(super) struct Registry {
    pub(super) address: SocketAddr,
    shared: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Default)]
struct State {
    mode: Mode,
    /// By their paths below `/v2/`.
    files: HashMap<String, Vec<u8>>,
    stalled: usize,
}

/// The names of an image.
pub(super) struct Published {
    pub(super) tag: String,
    pub(super) digest: String,
    pub(super) id: String,
}

impl Registry {
    pub(super) fn start() -> Registry {
        let listener = TcpListener::bind(unique_addr()).unwrap();
        let registry = Registry { address: listener.local_addr().unwrap(), shared: Arc::default() };
        let shared = Arc::downgrade(&registry.shared);
        std::thread::spawn(move || {
            while let (Ok((stream, _)), Some(shared)) = (listener.accept(), shared.upgrade()) {
                std::thread::spawn(move || serve(stream, &shared.0, &shared.1));
            }
        });
        registry
    }

    pub(super) fn set(&self, mode: Mode) {
        self.shared.0.lock().unwrap().mode = mode;
        self.shared.1.notify_all();
    }

    pub(super) fn until_stalled(&self) {
        until(|| (self.shared.0.lock().unwrap().stalled > 0).then_some(()));
    }

    /// Publishes busybox with the file `/version` and so many MiB of ballast. Equal arguments give the same image.
    pub(super) fn publish(&self, name: &str, version: &str, ballast_mib: usize) -> Published {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        make_root(&root);
        fs::write(root.join("version"), version).unwrap();
        fs::write(root.join("ballast"), vec![1; ballast_mib << 20]).unwrap();
        let mut tar = Command::new("tar");
        let layer = tar.args(["--mtime=@0", "--sort=name", "-cf", "-", "."]).current_dir(root);
        let layer = layer.output().unwrap().stdout;

        let (repository, tag) = name.split_once(':').unwrap();
        let files = &mut self.shared.0.lock().unwrap().files;
        let mut store = |place: &str, kind: &str, bytes: Vec<u8>| {
            let described =
                json!({ "mediaType": kind, "size": bytes.len(), "digest": digest(&bytes) });
            files.insert(format!("{repository}/{place}/{}", digest(&bytes)), bytes);
            described
        };
        let layer = store("blobs", "application/vnd.oci.image.layer.v1.tar", layer);
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let rootfs = json!({ "type": "layers", "diff_ids": [layer["digest"]] });
        let config =
            json!({ "architecture": architecture, "os": "linux", "config": {}, "rootfs": rootfs });
        let config =
            store("blobs", "application/vnd.oci.image.config.v1+json", config.to_string().into());
        let manifest = json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer] });
        let manifest = manifest.to_string().into_bytes();
        store("manifests", MANIFEST, manifest.clone());

        let published = Published {
            tag: format!("{}/{name}", self.address),
            digest: format!("{}/{repository}@{}", self.address, digest(&manifest)),
            id: config["digest"].as_str().unwrap().to_owned(),
        };
        files.insert(format!("{repository}/manifests/{tag}"), manifest);
        published
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.set(Mode::Up);
    }
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

fn serve(mut stream: TcpStream, state: &Mutex<State>, changed: &Condvar) {
    let mut reader = BufReader::new(&stream);
    // An engine tries TLS first.
    if reader.fill_buf().is_ok_and(|bytes| bytes.first() == Some(&0x16)) {
        let _ = stream.write_all(b"HTTP/1.0 400 Bad Request\r\n\r\n");
        return;
    }
    let lines = reader.lines().map_while(Result::ok);
    let head = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    let Some(path) = head.split(' ').nth(1) else { return };
    let path = path.trim_start_matches("/v2/");
    let has_login = LOGINS.iter().any(|login| head.contains(&BASE64_STANDARD.encode(login)));
    let token =
        |token| (200, "application/json", json!({ "token": token }).to_string().into_bytes());

    let mut state = state.lock().unwrap();
    if state.mode == Mode::Stall && path.contains("/blobs/") {
        state.stalled += 1;
        state = changed.wait_while(state, |state| state.mode == Mode::Stall).unwrap();
    }
    let error = |status, code: &str| {
        let message = code.replace('_', " ").to_lowercase();
        let errors = json!({ "errors": [{ "code": code, "message": message }] });
        (status, "application/json", errors.to_string().into_bytes())
    };
    let (status, kind, body) = match (state.mode, state.files.get(path)) {
        (Mode::Proxy(status), _) => (status, "text/html", b"<h1>Not Found</h1>".to_vec()),
        _ if path.starts_with("/token") && has_login => token("member"),
        _ if path.starts_with("/token") && !head.contains("Basic ") => token("guest"),
        _ if !head.contains("Bearer ") => error(401, "UNAUTHORIZED"),
        _ if path.starts_with("private/") && !head.contains("Bearer member") => {
            error(401, "UNAUTHORIZED")
        }
        _ if path.is_empty() => (200, "application/json", b"{}".to_vec()),
        (Mode::RateLimit, _) => error(429, "TOOMANYREQUESTS"),
        (_, None) => error(404, "MANIFEST_UNKNOWN"),
        (_, Some(file)) if path.contains("/manifests/") => (200, MANIFEST, file.clone()),
        (_, Some(file)) => (200, "application/octet-stream", file.clone()),
    };
    drop(state);

    let mut response =
        format!("HTTP/1.1 {status} \r\nConnection: close\r\nContent-Type: {kind}\r\n");
    response += &format!("Content-Length: {}\r\nRetry-After: 0\r\n", body.len());
    if kind == MANIFEST {
        response += &format!("Docker-Content-Digest: {}\r\n", digest(&body));
    }
    if status == 401 {
        let realm = format!("http://{}/token", stream.local_addr().unwrap());
        response += &format!("WWW-Authenticate: Bearer realm=\"{realm}\",service=\"mock\"\r\n");
    }
    let body = if head.starts_with("HEAD") { &[] } else { &body[..] };
    let _ = stream.write_all(&[response.as_bytes(), b"\r\n", body].concat());
}

//! Reads an image from a directory with the [layout of OCI](https://github.com/opencontainers/image-spec).

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde_json::Value;

const DOCUMENT_BYTES_MAX: u64 = 4 << 20;
const LAYERS_MAX: usize = 512;
/// How many indexes may lead to a manifest.
const DEPTH_MAX: usize = 4;
const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// How an image wants to be run.
#[derive(Debug, Default)]
pub(super) struct Config {
    pub(super) env: Vec<String>,
    pub(super) entrypoint: Vec<String>,
    pub(super) command: Vec<String>,
    pub(super) cwd: String,
    pub(super) user: String,
}

pub(super) struct Manifest {
    /// Its digest, without the algorithm.
    pub(super) digest: String,
    pub(super) layers: Vec<PathBuf>,
    pub(super) config: Config,
}

/// The image with this tag, or for none the only one.
pub(super) fn read(dir: &Path, tag: &str) -> io::Result<Manifest> {
    let mut entry = find_tag(dir, tag)?;
    for _ in 0..DEPTH_MAX {
        let path = blob(dir, &entry)?;
        let manifest = document(&path)?;
        let Some(entries) = manifest["manifests"].as_array() else {
            return read_manifest(dir, &path, &manifest);
        };

        // This is a further index, with an entry for each architecture.
        let none = || io::Error::other(format!("it has no image for {ARCHITECTURE}"));
        entry = entries.iter().find(|entry| is_native(entry)).ok_or_else(none)?.clone();
    }
    Err(io::Error::other("its indexes lead to no image"))
}

/// The entry of `index.json` for this tag and this architecture.
fn find_tag(dir: &Path, tag: &str) -> io::Result<Value> {
    let index = document(&dir.join("index.json"))?;
    let name = |entry: &Value| text(&entry["annotations"]["org.opencontainers.image.ref.name"]);
    let all = list(&index["manifests"]);
    let is_wanted = |entry: &&Value| (tag.is_empty() && all.len() == 1) || name(entry) == tag;
    all.iter().filter(is_wanted).find(|entry| is_native(entry)).cloned().ok_or_else(|| {
        let tags: Vec<_> =
            all.iter().take(10).map(|entry| format!("`{:.80}`", name(entry))).collect();
        io::Error::other(format!(
            "it has no such tag for {ARCHITECTURE}; it has {}",
            tags.join(", ")
        ))
    })
}

fn read_manifest(dir: &Path, path: &Path, manifest: &Value) -> io::Result<Manifest> {
    let layers = list(&manifest["layers"]);
    if layers.len() > LAYERS_MAX {
        return Err(io::Error::other("it has more than 512 layers"));
    }

    let config = &document(&blob(dir, &manifest["config"])?)?["config"];
    let texts = |name: &str| list(&config[name]).iter().map(text).collect();
    Ok(Manifest {
        digest: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        layers: layers.iter().map(|layer| blob(dir, layer)).collect::<Result<_, _>>()?,
        config: Config {
            env: texts("Env"),
            entrypoint: texts("Entrypoint"),
            command: texts("Cmd"),
            cwd: text(&config["WorkingDir"]),
            user: text(&config["User"]),
        },
    })
}

fn is_native(entry: &Value) -> bool {
    let platform = &entry["platform"];
    platform.is_null() || (platform["os"] == "linux" && platform["architecture"] == ARCHITECTURE)
}

fn blob(dir: &Path, descriptor: &Value) -> io::Result<PathBuf> {
    let is_allowed = |part: &str| {
        (1..=128).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    match descriptor["digest"].as_str().and_then(|digest| digest.split_once(':')) {
        Some((kind, hash)) if is_allowed(kind) && is_allowed(hash) => {
            Ok(dir.join("blobs").join(kind).join(hash))
        }
        _ => Err(io::Error::other("it has an invalid digest")),
    }
}

fn document(path: &Path) -> io::Result<Value> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(DOCUMENT_BYTES_MAX).read_to_end(&mut bytes));
    read.and_then(|_| Ok(serde_json::from_slice(&bytes)?))
        .map_err(|error| io::Error::other(format!("`{}`: {error}", path.display())))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

//! Lists the files of the page for `include!`, each with a hash of its content.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=page");
    let root = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?).join("page");
    let mut paths = Vec::new();
    let mut list = String::new();
    collect(&root, &mut paths)?;
    paths.sort();
    for path in paths {
        let name = path.strip_prefix(&root)?;
        let mut hash = DefaultHasher::new();
        fs::read(&path)?.hash(&mut hash);
        let tag = format!("\"{:x}\"", hash.finish());
        list +=
            &format!("File {{ name: {name:?}, tag: {tag:?}, bytes: include_bytes!({path:?}) }},\n");
    }
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("files.rs"), format!("&[{list}]"))?)
}

fn collect(dir: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        match entry?.path() {
            path if path.is_dir() => collect(&path, paths)?,
            path => paths.push(path),
        }
    }
    Ok(())
}

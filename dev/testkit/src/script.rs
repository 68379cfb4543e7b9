//! Shell scripts that a test executes right after writing them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Writes a shell script that can be run.
pub fn write_script(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    // A thread that forks while this process has the file open would make it busy.
    let mut write = std::process::Command::new("sh");
    write.args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" > "$0""#]).arg(file).arg(text);
    assert!(write.status().unwrap().success());
    fs::set_permissions(file, PermissionsExt::from_mode(0o755)).unwrap();
}

//! What GNU tar writes is unpacked to what it has read.

use std::process::Command;

use tempfile::TempDir;

use super::*;

/// A tree with what every format can hold.
const TREE: &str = "mkdir -p in/BZh in/private/empty; cd in; echo text > BZh/file; ln BZh/file hard; ln -s /BZh/file soft
    echo mark > .wh.mark; seq 40000 > long; chmod 4750 long; chmod 500 private
    truncate -s 2M holes; for at in 1 3 5 7 9 11; do echo $at | dd of=holes bs=128k seek=$at conv=notrunc 2>/dev/null; done";
/// What the oldest ones cannot.
const MORE: &str = "cd in; mkfifo pipe; long=$(printf 'n%0150d' 0); echo deep > $long; ln -s $long to; ln $long z$long
    truncate -s 1M h$long";

fn sh(dir: &TempDir, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn unpack(dir: &TempDir, names: &[&str], has_whiteouts: bool) -> Result<(), String> {
    crate::state::remove_tree(&dir.path().join("out"));
    let paths: Vec<_> = names.iter().map(|name| dir.path().join(name)).collect();
    layers(&paths, has_whiteouts, &dir.path().join("out")).map_err(|error| error.to_string())
}

/// Each script packs the tree `in` as the file `packed`.
fn check(trees: &[&str], scripts: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    for tree in trees.iter() {
        drop(sh(&dir, tree));
    }
    sh(&dir, "find in -exec touch -h -d 2020-02-02 {} +");
    let list = "find . -mindepth 1 -printf '%p %M %U %n %Ts %l\\n' -type f -exec cksum {} + | sort";
    let expected = sh(&dir, &format!("cd in; {list}"));
    for script in scripts {
        sh(&dir, &format!("rm -f packed; {script}"));
        assert_eq!(unpack(&dir, &["packed"], false), Ok(()), "{script}");
        assert_eq!(sh(&dir, &format!("cd out; {list}")), expected, "{script}");
    }
}

#[test]
fn every_format_of_gnu_tar_is_read() {
    check(&[TREE], &["tar -C in -H v7 -cf packed .", "tar -C in -H ustar -cf packed ."]);
    check(
        &[TREE, MORE],
        &[
            "tar -C in -H oldgnu -cf packed .",
            "tar -C in -H gnu --sparse -cf packed .",
            "tar -C in -H gnu --label backup -cf packed .",
            "tar -C in -H gnu --incremental -cf packed .",
            "tar -C in -H posix --label backup --xattrs -cf packed .",
            "tar -C in -H posix --incremental -cf packed .",
            "tar -C in -H posix --sparse --sparse-version 0.0 -cf packed .",
            "tar -C in -H posix --sparse --sparse-version 0.1 -cf packed .",
            "tar -C in -H posix --sparse -cf packed .",
            "tar -C in -cf packed BZh . long hard",
            "tar -C in -cf packed .; tar -C in -rf packed long private",
        ],
    );
}

#[test]
fn compressed_files_are_read() {
    testkit::needs::programs(&["zstd", "xz", "bzip2"]);
    let skipped = r"printf '\120\052\115\030\003\0\0\0abc'";
    let frames = format!("tar -C in -c . | split -b 100001 --filter \"{skipped}; zstd\" > packed");
    check(
        &[TREE],
        &[
            "tar -C in -czf packed .",
            "tar -C in -cz . > packed; head -c 999 /dev/zero >> packed",
            "tar -C in --zstd -cf packed .",
            &frames,
            "tar -C in -cJf packed .",
            "tar -C in -cjf packed .",
        ],
    );
}

#[test]
fn what_is_damaged_or_only_a_part_is_refused() {
    testkit::needs::programs(&["zstd", "xz", "bzip2"]);
    let dir = tempfile::tempdir().unwrap();
    sh(&dir, TREE);
    let spoil = |back| {
        format!("printf abcd | dd of=packed bs=1 seek=$(($(wc -c < packed) - {back})) conv=notrunc")
    };
    for (script, why) in [
        ("seq 1000 > packed".to_owned(), "nor a tar file"),
        ("seq 1000 | zstd > packed".to_owned(), "nor a tar file"),
        (format!("tar -C in -czf packed .; {}", spoil(8)), "checksum"),
        (format!("tar -C in --zstd -cf packed .; {}", spoil(4)), "checksum"),
        (
            "tar -C in -cJf packed .; truncate -s -4 packed".to_owned(),
            "`xz` says that it is damaged",
        ),
        ("tar -C in -M -L 150 -cf first -f packed long".to_owned(), "several volumes"),
    ] {
        sh(&dir, &script);
        let error = unpack(&dir, &["packed"], false).unwrap_err();
        assert!(error.contains(why), "{script}: {error}");
    }
}

#[test]
fn a_whiteout_hides_only_what_lower_layers_have() {
    let dir = tempfile::tempdir().unwrap();
    sh(&dir, "mkdir -p a/dir a/opaque b/dir b/opaque; touch a/file a/gone a/dir/old a/opaque/old; tar -C a -cf lower .
        cd b; touch file .wh.file .wh.gone dir/new .wh.dir opaque/new opaque/.wh..wh..opq
        tar -cf ../late file dir opaque/new .wh.* opaque/.wh.*; tar -cf ../early .wh.* opaque/.wh.* file dir opaque/new");
    for upper in ["early", "late"] {
        assert_eq!(unpack(&dir, &["lower", upper], true), Ok(()));
        assert_eq!(sh(&dir, "cd out; find . -type f | sort"), "./dir/new\n./file\n./opaque/new\n");
    }
}

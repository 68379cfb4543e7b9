//! What an upload sends of a directory, in real repositories of git.

// Clippy does not recognise test helpers as tests.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::process::Command;

use files::{Entry, Scan};
use tempfile::TempDir;

/// Runs a script in a new directory. `files` makes empty files, and `rules FILE …` a file of lines.
fn made(script: &str) -> TempDir {
    testkit::needs::programs(&["git"]);
    let helpers = r#"set -ef
        export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
        files() { for f; do mkdir -p "$(dirname "$f")"; : > "$f"; done; }
        rules() { f=$1; shift; files "$f"; printf '%s\n' "$@" > "$f"; }
        init() { git init -q "$@"; git -C "$1" config core.excludesFile /dev/null; }
        commit() { git -c user.name=a -c user.email=a@example.org commit -qm one; }
    "#;
    let dir = tempfile::tempdir().unwrap();
    let ran =
        Command::new("sh").arg("-c").arg(format!("{helpers}{script}")).current_dir(&dir).output();
    assert!(ran.as_ref().unwrap().status.success(), "{ran:?}");
    dir
}

/// The files that are sent, except for those with rules, or why none is.
fn sent(dir: &TempDir, path: &str) -> String {
    let scan = match Scan::upload(&dir.path().join(path), "") {
        Ok(scan) => scan,
        Err(error) => return error.to_string(),
    };
    let files = scan.stored.tree.entries().filter(|(_, entry)| **entry != Entry::Dir);
    let paths = files.map(|(path, _)| String::from_utf8_lossy(path));
    paths.filter(|path| !path.ends_with("ignore")).collect::<Vec<_>>().join(" ")
}

#[test]
fn tracked_files_are_sent_and_others_unless_git_ignores_them_anywhere() {
    let dir = made(
        "init repo; cd repo; rules .gitignore '*.csv' build/ '*.{a,b}' '[z-a]'
        rules .git/info/exclude notes; rules ../mine '*.swp' '*.pem'; rules src/.gitignore '!ca.pem'
        git config core.excludesFile ../mine
        files a.csv b.csv gone.csv build/deep/kept build/deep/other x.a
        files src/notes src/a.swp src/ca.pem src/c.csv src/d.csv
        git add -f a.csv gone.csv build/deep/kept src/c.csv; rm gone.csv",
    );
    assert_eq!(sent(&dir, "repo/."), "a.csv build/deep/kept src/c.csv src/ca.pem x.a");
    assert_eq!(sent(&dir, "repo/src"), "c.csv ca.pem");
}

#[test]
fn each_repository_and_work_tree_has_its_own_rules() {
    let dir = made(
        "init repo; cd repo; rules .gitignore '*.log' 'vendor*'; rules .git/info/exclude notes
        init vendor; cd vendor; rules .gitignore '*.o'; files a.log a.o b.o; git add -f a.o; commit; cd ..
        init vendor2; files vendor2/a; git -C vendor2 add a
        files kept.log; git add -f .gitignore kept.log vendor; commit
        git worktree add -q ../linked; files ../linked/notes ../linked/new ../linked/b.log",
    );
    assert_eq!(sent(&dir, "repo"), "kept.log vendor/a.log vendor/a.o");
    assert_eq!(sent(&dir, "linked"), "kept.log new");
}

#[test]
fn windlassignore_wins_both_ways() {
    let dir = made(
        "init .; rules .gitignore '*.o' build/ dist/ 'data/*'
        rules .windlassignore tracked '!keep.o' '!build/bin/app' '!dist/' '!data' dist/map
        files tracked keep.o a.o build/bin/app build/bin/test build/keep.o dist/a.o dist/map data/a
        git add tracked",
    );
    assert_eq!(sent(&dir, "."), "build/bin/app build/keep.o data/a dist/a.o keep.o");
}

#[test]
fn a_directory_that_is_named_is_sent() {
    let dir = made(
        "init .; rules .gitignore '*.o' build/ 'data/*' 'models/**'; rules .windlassignore '*.tmp'
        rules cache/.gitignore '*' '!.gitignore'; rules only/.gitignore '*' '!*.c'
        files build/x/a.o build/x/a.tmp data/a models/x/a cache/a only/a.c only/key src/a.c src/a.o",
    );
    let named = ["build", "build/x/.", "data/", "models", "cache", "only", "src"];
    assert_eq!(named.map(|path| sent(&dir, path)), ["x/a.o", "a.o", "a", "x/a", "a", "a.c", "a.c"]);
    assert_eq!(sent(&dir, "."), "only/a.c src/a.c");
}

#[test]
fn what_stays_behind_is_counted_and_a_failure_of_git_is_told() {
    let dir = made(
        "init .; rules .gitignore '*.log' build/; files a.log b.log c.log build/a
        head -c 2048 /dev/zero > build/b",
    );
    let ignored = || Scan::upload(dir.path(), "").unwrap().ignored;
    assert_eq!(
        ignored().summary().unwrap(),
        "5 files, 2 KiB: `build`, `a.log`, `b.log` and 1 more"
    );
    assert_eq!(ignored().git_failure, None);
    fs::write(dir.path().join(".git/index"), "damaged").unwrap();
    assert!(ignored().git_failure.unwrap().contains("index"));
    assert_eq!(sent(&dir, "."), "");
}

#[test]
fn rules_are_read_as_editors_save_them_or_refused() {
    let dir = made("files build/a a.log kept Übung");
    let text = "# für alle\nbuild/\n*.log\nIcon[\r]\nÜbung\n";
    let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    };
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    for name in [".gitignore", ".windlassignore"] {
        let with = |bytes: &[u8]| {
            fs::write(dir.path().join(name), bytes).unwrap();
            let sent = sent(&dir, ".");
            fs::remove_file(dir.path().join(name)).unwrap();
            sent
        };
        for saved in [
            marked.clone().into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            text.replacen('\n', "\r", 2).replace('*', "\u{feff}*").into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            [b"# f\xfcr alle\n", text.as_bytes()].concat(),
        ] {
            assert_eq!(with(&saved), "kept", "{name}: {saved:?}");
        }
        for saved in [
            utf16(text, u16::to_le_bytes),
            [text.as_bytes(), &utf16(text, u16::to_le_bytes)].concat(),
            [&utf16(&marked, u16::to_le_bytes)[..], b"*.key\n"].concat(),
            marked.chars().flat_map(|letter| u32::from(letter).to_le_bytes()).collect(),
        ] {
            assert!(with(&saved).ends_with("save the file as UTF-8"), "{name}: {saved:?}");
        }
    }
    for (rules, why) in
        [(&b"a\n\xdcbung"[..], "line 2 is not text"), (b"a\r\n[z-a]", "line 2 is not a pattern")]
    {
        fs::write(dir.path().join(".windlassignore"), rules).unwrap();
        assert!(
            sent(&dir, ".").contains(&format!(".windlassignore`: {why}")),
            "{}",
            sent(&dir, ".")
        );
    }
}

//! The files to which an attempt writes its result and its list of items.
//!
//! Most attempts write neither, so nothing is created for them: they only get the paths. The
//! directory belongs to the task's user, so whatever is found there is distrusted.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;

use model::{Attempt, Element, Results};

/// Where the attempts of a task write their results.
#[derive(Clone, Debug)]
pub struct ResultFiles {
    /// The directory.
    pub dir: Arc<Path>,
    /// The user who must own the files, if that is not the supervisor's own.
    pub owner: Option<u32>,
    /// Whether another task takes its items from this one.
    pub has_items: bool,
}

impl ResultFiles {
    /// The variables with the paths, each as `NAME=VALUE`.
    pub(super) fn variables(&self, attempt: Attempt) -> [Vec<u8>; 2] {
        let items = if self.has_items { self.path(attempt, "items") } else { b"/dev/null".into() };
        [(task_variables::RESULT, self.path(attempt, "result")), (task_variables::ITEMS, items)]
            .map(|(name, path)| [name.as_bytes(), b"=", &path].concat())
    }

    fn path(&self, attempt: Attempt, kind: &str) -> Vec<u8> {
        let Attempt { element: Element { run, task, index }, number } = attempt;
        let name = format!("/{run}-{task}-{index}-{number}.{kind}");
        [self.dir.as_os_str().as_bytes(), name.as_bytes()].concat()
    }

    /// Reads and removes the files of an attempt whose processes are gone.
    pub fn take(&self, attempt: Attempt) -> Results {
        let result =
            self.take_file(attempt, "result", task_variables::RESULT, Results::RESULT_BYTES_MAX);
        let items = self.has_items.then(|| {
            let written =
                self.take_file(attempt, "items", task_variables::ITEMS, Results::ITEMS_BYTES_MAX);
            written.map(Option::unwrap_or_default)
        });
        match (result, items.transpose()) {
            (Ok(result), Ok(items)) => Results {
                result: result.map(|text| without_line_ending(&text).into()),
                items: items.map(|text| clean_list(&text).into()),
                ..Results::default()
            },
            (Err(fault), _) | (_, Err(fault)) => Results::refused(fault),
        }
    }

    /// The same for what the prologue of an attempt has left beside its result.
    pub fn take_fault(&self, attempt: Attempt) -> Option<String> {
        self.take_file(attempt, "result.fault", task_variables::RESULT, 8 << 10).ok().flatten()
    }

    fn take_file(
        &self,
        attempt: Attempt,
        kind: &str,
        variable: &str,
        bytes_max: usize,
    ) -> Result<Option<String>, String> {
        let path = self.path(attempt, kind);
        let path = Path::new(OsStr::from_bytes(&path));
        // A link could lead to a file that only the supervisor may read, and a pipe would block it.
        let opened =
            File::options().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path);
        if opened.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            return Ok(None);
        }
        let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));

        let fault = |problem: &str| format!("`${variable}` {problem}");
        if opened.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            return Err(fault("cannot be read by the node's user"));
        }
        let is_users_file = |file: &File| {
            let found = file.metadata();
            found.is_ok_and(|found| {
                found.is_file() && self.owner.is_none_or(|uid| found.uid() == uid)
            })
        };
        let file = opened
            .ok()
            .filter(is_users_file)
            .ok_or_else(|| fault("is not a regular file of the task's user"))?;

        let mut bytes = Vec::new();
        let read = file.take(bytes_max as u64 + 1).read_to_end(&mut bytes);
        let length = read.map_err(|error| fault(&format!("cannot be read: {error}")))?;
        if length > bytes_max {
            return Err(fault(&format!("has more than {}", model::text::size(bytes_max as u64))));
        }
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        text.map(Some).ok_or_else(|| fault("is not UTF-8 text without NUL bytes"))
    }
}

/// `echo 7 > "$WINDLASS_RESULT"` gives the result `7`.
fn without_line_ending(text: &str) -> &str {
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text)
}

/// A list without a byte-order mark and blank lines. Stored lists are read as they are, so it is done here.
fn clean_list(text: &str) -> String {
    let lines = text.trim_start_matches('\u{feff}').split_inclusive('\n');
    lines.filter(|line| !line.trim().is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use model::RunId;

    use super::*;

    /// The results after an attempt has done this with the path of its result.
    fn after(owner: Option<u32>, attempt: impl FnOnce(&Path)) -> Results {
        let dir = tempfile::tempdir().unwrap();
        let files = ResultFiles { dir: dir.path().into(), owner, has_items: true };
        attempt(&dir.path().join("1-0-0-1.result"));
        let results = files
            .take(Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number: 1 });
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "nothing is left");
        results
    }

    #[test]
    fn a_result_loses_only_its_last_line_ending() {
        let written = |text: &str| after(None, |path| fs::write(path, text).unwrap());
        assert_eq!(written(" a\n\nb\n\n").result.as_deref(), Some(" a\n\nb\n"));
        assert_eq!(written(&"x".repeat(64 << 10)).fault, "");
        assert_eq!(after(None, |_| ()), Results { items: Some("".into()), ..Results::default() });
    }

    #[test]
    fn a_byte_order_mark_and_blank_lines_are_no_items() {
        for written in ["\u{feff}a\r\n\r\n \n b\r\n\r\n", "\u{feff}[\"a\",\r\n\r\n\" b\"]"] {
            let results =
                after(None, |path| fs::write(path.with_extension("items"), written).unwrap());
            let list = model::results::ItemList::parse(results.items.unwrap()).unwrap();
            assert_eq!([0, 1, 2].map(|at| list.get(at)), [Some("a"), Some(" b"), None]);
        }
    }

    #[test]
    fn what_is_not_a_short_text_of_the_task_is_refused() {
        let check = |owner, attempt: &dyn Fn(&Path), fault: &str| {
            let results = after(owner, attempt);
            assert!(results.fault.contains(fault) && results.bytes() == 0, "{results:?}");
        };
        check(None, &|path| fs::write(path, vec![b'x'; (64 << 10) + 1]).unwrap(), "more than 64");
        check(None, &|path| fs::write(path, b"a\0").unwrap(), "NUL");
        check(None, &|path| fs::write(path, b"\xff").unwrap(), "UTF-8");
        check(
            None,
            &|path| std::os::unix::fs::symlink("/etc/passwd", path).unwrap(),
            "regular file",
        );
        check(None, &|path| fs::create_dir(path).unwrap(), "regular file");
        let fifo = |path: &Path| {
            assert!(std::process::Command::new("mkfifo").arg(path).status().unwrap().success())
        };
        check(None, &fifo, "regular file");
        check(Some(u32::MAX - 7), &|path| fs::write(path, "of another").unwrap(), "regular file");
    }
}

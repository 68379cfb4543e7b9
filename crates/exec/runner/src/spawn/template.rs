//! What the attempts of one task have in common, prepared once for all of them.

use std::ffi::{CStr, CString, NulError, c_char};
use std::fmt::Display;
use std::io::Write as _;
use std::sync::Arc;

use model::{Attempt, Fence, ProcessOptions};

use super::expected::RawExpected;
use super::replace::{ReplacedWord, replacement};
use super::results::ResultFiles;
use super::stdin::StdinFile;
use super::ulimits::RawUlimit;
use crate::user::User;

/// The file mode creation mask, unless the task sets one.
pub(super) const UMASK: u32 = 0o022;
/// Until it executes a program, a child has the supervisor's, even if that file was replaced.
pub(super) const OWN_PROGRAM: &CStr = c"/proc/self/exe";

/// A task's program, arguments, environment, working directory and user, and the options of its
/// process.
#[derive(Debug)]
pub struct ProcessTemplate {
    pub(super) programs: Vec<CString>,
    pub(super) argv: Vec<CString>,
    /// The words of `argv` that differ between attempts.
    replaced: Vec<ReplacedWord>,
    /// The directories to look up a program in that differs between attempts.
    path: String,
    pub(super) env: Vec<CString>,
    pub(super) cwd: CString,
    /// The paths of the node that its container mounts.
    pub(super) mounted: Vec<CString>,
    pub(super) user: Option<User>,
    pub(super) options: ProcessOptions,
    /// Those of `options`, as the kernel takes them.
    pub(super) ulimits: Vec<RawUlimit>,
    /// The same for its expected files.
    pub(super) expected: Vec<RawExpected>,
    pub(super) stdin: Option<Arc<StdinFile>>,
    /// Where its attempts write their results.
    pub results: Option<ResultFiles>,
    pub(super) has_prologue: bool,
    fence: Fence,
}

impl ProcessTemplate {
    /// Prepares the shared parts. `env` must contain each variable only once; `user` is `None` for
    /// the supervisor's own.
    pub fn new(
        command: &[String],
        env: &[(String, String)],
        cwd: &str,
        user: Option<User>,
        fence: Fence,
        options: &ProcessOptions,
    ) -> Result<ProcessTemplate, NulError> {
        let path = env.iter().find(|(name, _)| name == "PATH").map_or("", |(_, path)| path);
        let mut words: Vec<Vec<u8>> =
            command.iter().map(|word| word.clone().into_bytes()).collect();
        for raw in &options.raw_words {
            if let Some(word) = words.get_mut(raw.position as usize) {
                word.clone_from(&raw.bytes);
            }
        }

        let strings = |strings: Vec<Vec<u8>>| -> Result<Vec<CString>, NulError> {
            strings.into_iter().map(CString::new).collect()
        };
        let program = words.first().map(Vec::as_slice).unwrap_or_default();
        let variables = env.iter().map(|(name, value)| format!("{name}={value}").into_bytes());
        Ok(ProcessTemplate {
            programs: strings(candidates(program, path))?,
            replaced: ReplacedWord::find_all(&words, &options.replace),
            path: path.to_owned(),
            argv: strings(words)?,
            env: strings(variables.collect())?,
            cwd: CString::new(if cwd.is_empty() { "/" } else { cwd })?,
            mounted: Vec::new(),
            user,
            options: options.clone(),
            ulimits: options.ulimits.iter().map(RawUlimit::from).collect(),
            expected: RawExpected::all(&options.expected_files)?,
            stdin: None,
            results: None,
            has_prologue: false,
            fence,
        })
    }

    /// Lets its processes begin with the prologue, which executes the command.
    pub fn through_prologue(&mut self) {
        self.has_prologue = true;
    }

    /// The same with files for its results.
    #[must_use]
    pub fn with_results(mut self, results: ResultFiles) -> Self {
        self.results = Some(results);
        self
    }

    /// Runs the shim of a container instead, once the paths that the container mounts have answered.
    pub fn through_shim(&mut self, mounted: &[String]) -> Result<(), NulError> {
        self.mounted =
            mounted.iter().map(|path| CString::new(&**path)).collect::<Result<_, _>>()?;
        // They are for the task, which may have fewer rights than the shim.
        self.options.nice = None;
        self.ulimits = Vec::new();
        self.programs = vec![OWN_PROGRAM.into()];
        self.argv.splice(..0, [c"windlass".into(), CString::new(container::SHIM)?]);
        self.replaced.iter_mut().for_each(|word| word.position += 2);
        Ok(())
    }

    /// The user, unless it is the supervisor's own.
    pub fn user(&self) -> Option<&User> {
        self.user.as_ref()
    }

    /// The nice value, if the task asks for one.
    pub fn nice(&self) -> Option<i32> {
        self.options.nice
    }

    /// Whether the task asks to wait for the processes that its command leaves running.
    pub fn waits_for_background(&self) -> bool {
        self.options.wait_for_background
    }

    /// The ulimits that the task asks for.
    pub fn ulimits(&self) -> Vec<proto::supervisor::Rlimit> {
        let message =
            |RawUlimit { resource, number, limit }: &RawUlimit| proto::supervisor::Rlimit {
                name: resource.name().to_owned(),
                number: *number as u32,
                soft: limit.rlim_cur,
                hard: limit.rlim_max,
            };
        self.ulimits.iter().map(message).collect()
    }

    /// The path of the expected file at this position.
    pub fn expected_path(&self, at: usize) -> &str {
        self.options.expected_files.get(at).map_or("", |file| file.path.as_str())
    }

    /// The value of a variable that all its attempts have.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.env.iter().find_map(|one| one.to_str().ok()?.strip_prefix(name)?.strip_prefix('='))
    }

    /// The file mode creation mask.
    pub fn umask(&self) -> u32 {
        self.options.umask.unwrap_or(UMASK)
    }

    /// Sets the file for standard input, which is empty otherwise.
    pub fn set_stdin(&mut self, file: Arc<StdinFile>) {
        self.stdin = Some(file);
    }

    /// The program that an attempt executes, as named by the job.
    pub(super) fn program(&self, attempt: Attempt, item: Option<&[u8]>) -> String {
        let program = match self.replaced.first() {
            Some(word) if word.position == 0 => word.with(&replacement(attempt, item)),
            _ => self.argv.first().map(|program| program.to_bytes().to_vec()).unwrap_or_default(),
        };
        String::from_utf8_lossy(&program).into_owned()
    }

    /// The working directory.
    pub fn cwd(&self) -> std::borrow::Cow<'_, str> {
        self.cwd.to_string_lossy()
    }
}

/// The paths of a program, in the order in which `execvp` tries them. A name with a slash is a
/// path, relative to the working directory. Other names are looked up in `path`, where empty parts
/// mean the working directory.
fn candidates(program: &[u8], path: &str) -> Vec<Vec<u8>> {
    if program.contains(&b'/') || program.is_empty() {
        return vec![program.to_vec()];
    }
    let join = |dir: &str| {
        let dir = if dir.is_empty() { "." } else { dir };
        [dir.as_bytes(), b"/", program].concat()
    };
    path.split(':').map(join).collect()
}

/// The pointers for `execve`, in buffers that are reused for the next attempt.
#[derive(Debug, Default)]
pub(super) struct ExecPointers {
    attempt_env: Vec<u8>,
    /// The words, programs and paths that only this attempt has.
    attempt_words: Vec<Vec<u8>>,
    pub(super) programs: Vec<*const c_char>,
    pub(super) argv: Vec<*const c_char>,
    pub(super) envp: Vec<*const c_char>,
}

impl ExecPointers {
    /// Points to the contents of `template`, and to the variables of this attempt.
    pub(super) fn point(
        &mut self,
        template: &ProcessTemplate,
        attempt: Attempt,
        item: Option<&[u8]>,
    ) {
        fill(&mut self.programs, &template.programs);
        fill(&mut self.argv, &template.argv);
        self.attempt_words.clear();
        if !template.replaced.is_empty() {
            self.replace_words(template, &replacement(attempt, item));
        }
        fill(&mut self.envp, &template.env);
        self.envp.pop();
        self.add_attempt_variables(attempt, template.fence, item);
        for variable in template.results.iter().flat_map(|files| files.variables(attempt)) {
            let variable = self.keep(variable);
            self.envp.push(variable);
        }
        self.envp.push(std::ptr::null());
    }

    /// The command.
    pub(super) fn words(&self) -> impl Iterator<Item = &CStr> {
        strings(&self.argv)
    }

    /// Each as `NAME=VALUE`.
    pub(super) fn variables(&self) -> impl Iterator<Item = &CStr> {
        strings(&self.envp)
    }

    /// Points to words with `value` in place of the text that is replaced.
    fn replace_words(&mut self, template: &ProcessTemplate, value: &[u8]) {
        for replaced in &template.replaced {
            let word = replaced.with(value);
            if replaced.position == 0 {
                self.programs.clear();
                for program in candidates(&word, &template.path) {
                    let program = self.keep(program);
                    self.programs.push(program);
                }
                self.programs.push(std::ptr::null());
            }
            let word = self.keep(word);
            self.argv[replaced.position] = word;
        }
    }

    /// Keeps a string for the current attempt; returns the pointer to it.
    fn keep(&mut self, mut string: Vec<u8>) -> *const c_char {
        string.push(0);
        let pointer = string.as_ptr().cast();
        self.attempt_words.push(string);
        pointer
    }

    fn add_attempt_variables(&mut self, attempt: Attempt, fence: Fence, item: Option<&[u8]>) {
        const COUNT: usize = task_variables::OF_ATTEMPT.len();
        let element = attempt.element;
        let values: [&dyn Display; COUNT - 1] =
            [&element.uuid(), &element.index, &attempt.number, &fence];
        self.attempt_env.clear();
        let mut starts = [0; COUNT];
        for ((start, name), value) in starts.iter_mut().zip(task_variables::OF_ATTEMPT).zip(values)
        {
            *start = self.attempt_env.len();
            write!(self.attempt_env, "{name}={value}\0")
                .expect("writing to a vector does not fail");
        }
        // The item is the last variable. It may be missing, and need not be UTF-8.
        starts[COUNT - 1] = self.attempt_env.len();
        if let Some(item) = item {
            for part in [task_variables::ITEM.as_bytes(), b"=", item, b"\0"] {
                self.attempt_env.extend_from_slice(part);
            }
        }
        // Only now does the buffer stay where it is.
        for start in &starts[..COUNT - usize::from(item.is_none())] {
            self.envp.push(self.attempt_env[*start..].as_ptr().cast());
        }
    }
}

fn strings(pointers: &[*const c_char]) -> impl Iterator<Item = &CStr> {
    // SAFETY: each points to a string of the `ExecPointers`, or of the template that they are used with.
    pointers.iter().filter(|one| !one.is_null()).map(|one| unsafe { CStr::from_ptr(*one) })
}

fn fill(pointers: &mut Vec<*const c_char>, strings: &[CString]) {
    pointers.clear();
    pointers.extend(strings.iter().map(|string| string.as_ptr()));
    pointers.push(std::ptr::null());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_looked_up_like_execvp() {
        let find = |program: &str, path| candidates(program.as_bytes(), path);
        assert_eq!(find("ls", "/a:/b"), [b"/a/ls", b"/b/ls"]);
        assert_eq!(find("ls", "/a:"), [&b"/a/ls"[..], b"./ls"]);
        assert_eq!(find("./ls", "/a"), [b"./ls"]);
        assert_eq!(find("/bin/ls", "/a"), [b"/bin/ls"]);
    }
}

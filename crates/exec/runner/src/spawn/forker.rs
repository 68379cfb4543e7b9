//! Forks the processes that begin with the prologue, from a copy of this program that is loaded already.
//!
//! Loading it for each would take longer than a short task does. The supervisor cannot fork itself: it has threads, and the
//! secrets of all tasks. So each spawner starts a *forker* when it first needs one, which has one thread and learns nothing of
//! a task: it only passes descriptors on, and the new process reads its order from the supervisor.
//!
//! That process is a child of the spawner's thread, and takes the same steps as any other.

use std::cell::Cell;
use std::ffi::{CString, OsStr, OsString, c_char};
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::ptr::null;
use std::time::Duration;

use model::Ulimit;
use model::job::ExpectedFile;
use prost::Message;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

use super::child::{self, ChildContext, Credentials, Step};
use super::expected::RawExpected;
use super::template::{ExecPointers, ProcessTemplate};
use super::ulimits::RawUlimit;
use super::{CLONE_INTO_CGROUP, CloneArgs, Pid, files_limit, syscall};

/// The hidden command that runs a forker. Its standard input is the socket to its spawner.
pub(crate) const FORKER: &str = "__forker";
/// One that takes longer is replaced.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The socket for the order, three streams, and the cgroups.
const DESCRIPTORS_MAX: usize = 4 + 5;

unsafe extern "C" {
    static mut environ: *const *const c_char;
}

/// What a forked process has to know, beside its descriptors.
#[derive(Message)]
struct Order {
    #[prost(bytes = "vec", repeated, tag = 1)]
    words: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = 2)]
    variables: Vec<Vec<u8>>,
    #[prost(bytes = "vec", tag = 3)]
    cwd: Vec<u8>,
    /// User, group and further groups; empty for those of the supervisor.
    #[prost(uint32, repeated, tag = 4)]
    ids: Vec<u32>,
    #[prost(uint32, tag = 5)]
    umask: u32,
    #[prost(int32, optional, tag = 6)]
    nice: Option<i32>,
    #[prost(string, repeated, tag = 7)]
    ulimits: Vec<String>,
    #[prost(bytes = "vec", repeated, tag = 8)]
    mounted: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = 9)]
    expected: Vec<proto::job::ExpectedFile>,
}

/// The spawner's end.
#[derive(Debug)]
pub(super) struct Forker(UnixStream);

impl Forker {
    /// Also returns the standard input for its process.
    pub(super) fn new() -> io::Result<(Forker, UnixStream)> {
        let (own, other) = UnixStream::pair()?;
        own.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        Ok((Forker(own), other))
    }

    /// Has a process forked, which waits for its order. The inner error is that of the fork; after the outer one, this forker is
    /// of no more use. `files` are the streams and then the files of cgroups, and `cgroup` is a directory to be created in.
    pub(super) fn fork(
        &self,
        files: &[BorrowedFd<'_>],
        cgroup: Option<BorrowedFd<'_>>,
    ) -> io::Result<io::Result<Forked>> {
        let (socket, other) = match UnixStream::pair() {
            Ok(pair) => pair,
            Err(error) => return Ok(Err(error)),
        };
        let all = [&[other.as_fd()], files, cgroup.as_slice()].concat();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        attached.push(SendAncillaryMessage::ScmRights(&all));
        let has_cgroup = [u8::from(cgroup.is_some())];
        sendmsg(&self.0, &[IoSlice::new(&has_cgroup)], &mut attached, SendFlags::NOSIGNAL)?;
        let mut answer = [0; 4];
        (&self.0).read_exact(&mut answer)?;
        Ok(match Pid::from_ne_bytes(answer) {
            errno @ ..=0 => Err(io::Error::from_raw_os_error(-errno)),
            pid => Ok(Forked { pid, socket }),
        })
    }
}

/// A process that waits for its order.
pub(super) struct Forked {
    pub(super) pid: Pid,
    socket: UnixStream,
}

impl Forked {
    /// Blocks until its prologue has opened the output files, or it has ended. Returns the step that has failed, with its error.
    pub(super) fn begin(
        mut self,
        template: &ProcessTemplate,
        pointers: &ExecPointers,
    ) -> Option<(Step, i32)> {
        let user = template.user.iter();
        let order = Order {
            words: pointers.words().map(|word| word.to_bytes().to_vec()).collect(),
            variables: pointers.variables().map(|one| one.to_bytes().to_vec()).collect(),
            cwd: template.cwd.to_bytes().to_vec(),
            ids: user.flat_map(|user| [&[user.uid, user.gid], &user.groups[..]].concat()).collect(),
            umask: template.umask(),
            nice: template.options.nice,
            ulimits: template.ulimits.iter().map(|raw| raw.ulimit().to_string()).collect(),
            mounted: template.mounted.iter().map(|path| path.to_bytes().to_vec()).collect(),
            expected: template.options.expected_files.iter().map(Into::into).collect(),
        };
        // With its length, so that a part of it is never taken for the whole.
        let sent = self.socket.write_all(&order.encode_length_delimited_to_vec());
        let _ = sent.and(self.socket.shutdown(Shutdown::Write));
        let mut failure = [0; 2];
        self.socket.read_exact(&mut failure).ok()?;
        Some((steps(&template.ulimits).nth(failure[0].into())?, failure[1].into()))
    }
}

/// Numbers the steps for both ends.
fn steps(ulimits: &[RawUlimit]) -> impl Iterator<Item = Step> {
    use Step::{Descriptors, Directory, Enter, Exec, Limits, Mounted, Nice, Output, Session, User};
    let of_all =
        [Enter, Session, Descriptors, Limits, User, Nice, Directory, Mounted, Output, Exec];
    let of_ulimits = ulimits.iter().map(|ulimit| Step::Ulimit(ulimit.resource));
    of_all.into_iter().chain(of_ulimits).chain((0..ExpectedFile::COUNT_MAX).map(Step::Expected))
}

/// The socket at which the spawner waits for a forked process. Dropping it tells the spawner that the start is over.
pub(crate) struct Starting(UnixStream);

impl Starting {
    /// Tells the spawner that an output file cannot be opened, which makes this a failed start.
    pub(crate) fn fail_output(&mut self, errno: i32) {
        self.fail(&[], Step::Output, errno);
    }

    fn fail(&mut self, ulimits: &[RawUlimit], failed: Step, errno: i32) {
        if let Some(step) = steps(ulimits).position(|step| step == failed) {
            let _ = self.0.write_all(&[step as u8, errno as u8]);
        }
    }
}

impl Drop for Starting {
    fn drop(&mut self) {
        // Closing would not do: a child of another thread may have a copy until it executes its program.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// Serves the spawner until it is gone. Each forked process returns what `prologue` does with its command.
pub(crate) fn main(prologue: fn(Vec<OsString>, Starting) -> ExitCode) -> ExitCode {
    let spawner = io::stdin();
    let supervisor = std::os::unix::process::parent_id() as Pid;
    while let Some((mut files, has_cgroup)) = receive(spawner.as_fd()) {
        let cgroup = has_cgroup.then(|| files.pop()).flatten();
        let pid = fork_beside(cgroup);
        if pid == 0 {
            return match become_task(files, supervisor) {
                Some((words, starting)) => prologue(words, starting),
                None => ExitCode::from(127),
            };
        }
        drop(files);
        let _ = rustix::io::write(&spawner, &pid.to_ne_bytes());
    }
    ExitCode::SUCCESS
}

fn receive(spawner: BorrowedFd<'_>) -> Option<(Vec<OwnedFd>, bool)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let mut attached = RecvAncillaryBuffer::new(&mut space);
    let mut has_cgroup = [0];
    let data = &mut [IoSliceMut::new(&mut has_cgroup)];
    let received = recvmsg(spawner, data, &mut attached, RecvFlags::CMSG_CLOEXEC).ok()?;
    // Without all of them, the process would be outside of a cgroup.
    let is_whole = !received.flags.contains(rustix::net::ReturnFlags::CTRUNC);
    match attached.drain().next()? {
        RecvAncillaryMessage::ScmRights(files) if is_whole => {
            Some((files.collect(), has_cgroup == [1]))
        }
        _ => None,
    }
}

/// Forks a sibling. Returns its pid, 0 in it, or a negative error.
fn fork_beside(cgroup: Option<OwnedFd>) -> Pid {
    // SAFETY: this process has one thread, and the new one gets a copy of its memory.
    let result = unsafe {
        match &cgroup {
            Some(dir) => {
                let flags = libc::CLONE_PARENT as u64 | CLONE_INTO_CGROUP;
                let args =
                    CloneArgs { flags, cgroup: dir.as_raw_fd() as u64, ..CloneArgs::default() };
                let args = [(&raw const args) as usize, size_of::<CloneArgs>(), 0, 0, 0];
                syscall::call(libc::SYS_clone3, args)
            }
            None => {
                let flags = (libc::CLONE_PARENT | libc::SIGCHLD) as usize;
                syscall::call(libc::SYS_clone, [flags, 0, 0, 0, 0])
            }
        }
    };
    result as Pid
}

/// Follows the order, and returns the command. The other `files` are closed then, since they have the supervisor's rights.
fn become_task(mut files: Vec<OwnedFd>, supervisor: Pid) -> Option<(Vec<OsString>, Starting)> {
    let mut starting = Starting(UnixStream::from(files.remove(0)));
    let mut order = Vec::new();
    starting.0.read_to_end(&mut order).ok()?;
    let order = Order::decode_length_delimited(&order[..]).ok()?;

    let ulimits =
        order.ulimits.iter().map(|text| Some(RawUlimit::from(&Ulimit::parse(text).ok()?)));
    let ulimits = ulimits.collect::<Option<Vec<_>>>()?;
    let cwd = CString::new(order.cwd).ok()?;
    let mounted = order.mounted.into_iter().map(|path| CString::new(path).ok());
    let mounted = mounted.collect::<Option<Vec<_>>>()?;
    let expected = Vec::from_iter(order.expected.into_iter().map(ExpectedFile::from));
    let expected = RawExpected::all(&expected).ok()?;
    let file = |at: usize| files.get(at).map_or(-1, AsRawFd::as_raw_fd);
    let context = ChildContext {
        cgroups: [3, 4, 5, 6, 7].map(file),
        parent: supervisor,
        stdin: file(0),
        stdout: file(1),
        stderr: file(2),
        reset_oom: false,
        files: files_limit().ok()?,
        umask: order.umask,
        user: order.ids.split_first_chunk().map(|(&[uid, gid], groups)| Credentials {
            uid,
            gid,
            groups: groups.as_ptr(),
            groups_count: groups.len(),
        }),
        nice: order.nice,
        ulimits: ulimits.as_ptr(),
        ulimits_count: ulimits.len(),
        cwd: cwd.as_ptr(),
        mounted: &raw const *mounted,
        expected: &raw const *expected,
        programs: null(),
        argv: null(),
        envp: null(),
        failure: Cell::new(None),
    };

    // SAFETY: what the context points to outlives the call.
    if let Err((failed, errno)) = unsafe { child::prepare(&context) } {
        starting.fail(&ulimits, failed, errno);
        return None;
    }

    let variables = order.variables.into_iter().filter_map(|one| CString::new(one).ok());
    let pointers = variables.map(|one| one.into_raw().cast_const()).chain([null()]);
    // SAFETY: this process has one thread, and the strings and their list are never freed.
    unsafe { environ = Vec::from_iter(pointers).leak().as_ptr() };
    Some((order.words.iter().map(|word| OsStr::from_bytes(word).to_owned()).collect(), starting))
}

//! The process that has the streams of a command or of a terminal, and the frames to and from it.

use std::io;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use backoff::Backoff;
use model::Refused;
use node_cluster::session::tickets::Ends;
use proto::frame::{self, Decoder};
use proto::job::{ExecCommand, ExecOutput};
use proto::supervisor::{Description, ExecOrder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// How long the process for a command may stay after its client has gone.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);
/// The first and the longest pause while a task that has started does not yet wait for its terminal.
const PAUSES: Backoff = Backoff::ms(1, 100);
const TRIES_MAX: u32 = 100;

/// Runs a command inside of an attempt.
pub(super) async fn run(order: ExecOrder, ends: Ends) -> io::Result<()> {
    let (own, other) = net::UnixStream::pair()?;
    let other = OwnedFd::from(other);
    // The file of this program may have been replaced.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("windlass").arg(runner::exec::EXEC).env_clear().process_group(0);
    let mut child = command.stdin(other.try_clone()?).stdout(other).spawn()?;
    drop(command);
    let passed = pass(own, frame::encode(&order), ends).await;
    background::Isolated.spawn("exec cleanup", async move {
        tokio::time::sleep(EXIT_TIMEOUT).await;
        let _ = child.kill();
        let _ = tokio::task::spawn_blocking(move || child.wait()).await;
    });
    passed
}

/// Becomes the terminal that an attempt waits for, or takes that over.
pub(super) async fn attach(
    attempt: &Description,
    terminal: ExecCommand,
    ends: Ends,
) -> io::Result<()> {
    let address = SocketAddr::from_abstract_name(&attempt.terminal)?;
    let mut pauses = PAUSES;
    for _ in 0..TRIES_MAX {
        match connect(&address, attempt.pid) {
            Ok(stream) => return pass(stream, frame::encode(&terminal), ends).await,
            Err(_) if Path::new(&format!("/proc/{}", attempt.pid)).exists() => {
                tokio::time::sleep(pauses.failed()).await
            }
            Err(_) => return Err(io::Error::other(Refused::NoProcess)),
        }
    }
    Err(io::Error::other("it does not wait for a terminal"))
}

fn connect(address: &SocketAddr, pid: u32) -> io::Result<net::UnixStream> {
    let stream = system::blocking::in_place(|| net::UnixStream::connect_addr(address))?;
    let listener = rustix::net::sockopt::socket_peercred(&stream)?.pid;
    if listener.as_raw_nonzero().get().unsigned_abs() != pid {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(stream)
}

/// Sends the `first` frame, and passes messages on until either side has gone.
async fn pass(stream: net::UnixStream, first: Vec<u8>, ends: Ends) -> io::Result<()> {
    let (mut input, output) = ends;
    stream.set_nonblocking(true)?;
    let mut stream = UnixStream::from_std(stream)?;
    let (mut from_process, mut to_process) = stream.split();

    let up = async {
        let mut is_open = to_process.write_all(&first).await.is_ok();
        while let Some(message) = input.recv().await {
            is_open = is_open && to_process.write_all(&frame::encode(&message)).await.is_ok();
        }
    };

    let down = async {
        let mut decoder = Decoder::<ExecOutput>::new();
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from_process.read(&mut buffer).await {
            decoder.push(&buffer[..length]);
            while let Ok(Some(message)) = decoder.next_message() {
                let _ = output.send(message).await;
            }
        }
    };

    tokio::select! {
        () = up => {}
        () = down => {}
        () = output.closed() => {}
    }
    Ok(())
}

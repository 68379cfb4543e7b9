//! One connection to a port of an attempt.

use std::io;

use model::Hinted;
use node_cluster::session::tickets::Ends;
use proto::job::exec_output::Kind;
use proto::job::{ExecInput, ExecOutput, exec_input};
use proto::session::OpenPort;
use proto::supervisor::Description;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const PIECE_BYTES: usize = 64 << 10;

/// Passes data on until both directions have ended, or either side has gone.
pub(super) async fn forward(attempt: Description, wanted: OpenPort, ends: Ends) -> io::Result<()> {
    let (mut input, output) = ends;
    let number = if wanted.number > 0 { wanted.number } else { attempt.port };
    let port = u16::try_from(number).ok().filter(|port| *port > 0).ok_or_else(|| {
        io::Error::other(Hinted::new(
            "it was started without `--port`",
            "name the port that it listens at",
        ))
    })?;
    let send =
        async |kind: Kind| output.send(ExecOutput::from(kind)).await.map_err(io::Error::other);
    if wanted.is_probe {
        return send(Kind::Opened(number)).await;
    }

    let stream =
        tokio::task::spawn_blocking(move || runner::exec::connect::connect(&attempt, port))
            .await??;
    stream.set_nonblocking(true)?;
    stream.set_nodelay(true)?;
    let mut stream = TcpStream::from_std(stream)?;
    send(Kind::Opened(number)).await?;

    let (mut from_task, mut to_task) = stream.split();
    let up = async {
        // A server may answer and close before it has read everything.
        let mut is_open = true;
        loop {
            match input.recv().await {
                Some(ExecInput { kind: Some(exec_input::Kind::Stdin(data)) })
                    if !data.is_empty() =>
                {
                    is_open = is_open && to_task.write_all(&data).await.is_ok();
                }
                Some(_) => return to_task.shutdown().await.or(Ok(())),
                None => return Err(io::Error::from(io::ErrorKind::BrokenPipe)),
            }
        }
    };

    let down = async {
        loop {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            let length = from_task.read_buf(&mut piece).await?;
            send(Kind::Stdout(piece)).await?;
            if length == 0 {
                return Ok(());
            }
        }
    };

    tokio::select! {
        passed = futures::future::try_join(up, down) => passed.map(drop),
        () = output.closed() => Ok(()),
    }
}

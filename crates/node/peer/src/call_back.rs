//! Checks that the cluster can reach a machine that joins, at the address that the machine advertises.
//!
//! The machine has no certificate yet, so it answers with its id in plain text. This finds a firewall, or another
//! machine with the same address. It must never count as proof of an identity.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use model::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// How often the machine is called, how long each call may take, and the pause after a failure.
const TRIES: u32 = 3;
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Answers each connection with this id, until the future is dropped.
pub async fn answer(socket: &std::net::TcpListener, node: NodeId) -> io::Result<Infallible> {
    socket.set_nonblocking(true)?;
    let socket = TcpListener::from_std(socket.try_clone()?)?;
    loop {
        let (mut stream, _) = socket.accept().await?;
        // A caller that gets no answer reports that.
        let _ = stream.write_all(&node.to_bytes()).await;
    }
}

/// Calls the machine. The error says why it has not answered.
pub async fn check(address: &str, node: NodeId) -> Result<(), String> {
    for _ in 1..TRIES {
        if call(address, node).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    call(address, node).await
}

async fn call(address: &str, node: NodeId) -> Result<(), String> {
    let connected = tokio::time::timeout(CALL_TIMEOUT, TcpStream::connect(address)).await;
    let connected = connected.map_err(|_| format!("no connection within {CALL_TIMEOUT:?}"))?;
    let mut stream = connected.map_err(|error| error.to_string())?;

    let mut id = [0; 16];
    let read = tokio::time::timeout(CALL_TIMEOUT, stream.read_exact(&mut id)).await;
    match read {
        Ok(Ok(_)) if NodeId::from_bytes(&id) == Some(node) => Ok(()),
        _ => Err("something else listens there".to_owned()),
    }
}

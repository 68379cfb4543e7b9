//! A way to a server on loopback that a test can cut or slow down.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use crate::home::unique_addr;

/// Passes on connections to a server, until the test ends.
pub struct Wire {
    /// `HOST:PORT` for clients.
    pub address: String,
    faults: Arc<Faults>,
}

#[derive(Default)]
struct Faults {
    is_cut: AtomicBool,
    delay_ms: AtomicU64,
}

impl Wire {
    /// A new wire to `HOST:PORT`.
    pub fn to(server: &str) -> Wire {
        let listener = TcpListener::bind(unique_addr()).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let wire = Wire { address, faults: Arc::default() };
        let (server, faults) = (server.to_owned(), wire.faults.clone());
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&server) else { continue };
                let copies = (server.try_clone().unwrap(), client.try_clone().unwrap());
                for (from, to) in [(client, server), copies] {
                    let faults = faults.clone();
                    thread::spawn(move || faults.pass_on(from, to));
                }
            }
        });
        wire
    }

    /// While it is cut, connections stay open and silent. What was sent meanwhile arrives late.
    pub fn set_cut(&self, is_cut: bool) {
        self.faults.is_cut.store(is_cut, Ordering::Relaxed);
    }

    /// Holds up what is sent in each direction.
    pub fn set_delay(&self, delay: Duration) {
        self.faults.delay_ms.store(delay.as_millis() as u64, Ordering::Relaxed);
    }
}

impl Faults {
    fn pass_on(&self, mut from: TcpStream, mut to: TcpStream) {
        let _ = to.set_nodelay(true);
        let mut buffer = vec![0; 64 << 10];
        while from.peek(&mut buffer).is_ok_and(|length| length > 0) {
            thread::sleep(Duration::from_millis(self.delay_ms.load(Ordering::Relaxed)));
            while self.is_cut.load(Ordering::Relaxed) {
                thread::sleep(Duration::from_millis(20));
            }
            if from.read(&mut buffer).and_then(|length| to.write_all(&buffer[..length])).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}

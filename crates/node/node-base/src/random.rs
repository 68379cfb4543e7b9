//! Cryptographically secure random bytes.

use model::Refused;

/// Returns random bytes from the kernel.
pub fn random_bytes<const BYTES: usize>() -> Result<[u8; BYTES], Refused> {
    let mut bytes = [0; BYTES];
    let filled = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
    match filled {
        Ok(count) if count == BYTES => Ok(bytes),
        _ => Err(Refused::failed("cannot get random bytes from the operating system")),
    }
}

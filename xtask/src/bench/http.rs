//! The least HTTP that a baseline needs: one request on one connection.

use std::io::{Read, Write};

use anyhow::{Result, ensure};

/// Sends `request`, a method and a path, with a JSON body. Returns the body of a successful response.
pub(super) fn call(stream: impl Read + Write, request: &str, body: &str) -> Result<String> {
    call_with(stream, request, "", body)
}

/// The same with more headers, each with the end of its line.
pub(super) fn call_with(
    mut stream: impl Read + Write,
    request: &str,
    headers: &str,
    body: &str,
) -> Result<String> {
    let headers =
        format!("{headers}Content-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let is_good = response.split(' ').nth(1).is_some_and(|status| status.starts_with('2'));
    ensure!(is_good, "`{request}` was answered with: {response}");
    Ok(response.split_once("\r\n\r\n").map_or("", |(_, body)| body).to_owned())
}

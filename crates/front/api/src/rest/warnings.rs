//! Warnings: the request succeeds, but something in it may be a mistake.
//!
//! They are sent in response headers, where they break no program, and written to the log.

use std::sync::{Arc, Mutex, PoisonError};

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::{Extensions, HeaderName, HeaderValue};

/// The header, once per warning.
const WARNING: HeaderName = HeaderName::from_static("windlass-warning");
/// Warnings in one response; further ones are dropped.
const WARNINGS_MAX: usize = 10;
/// Characters of a warning; escaping takes up to ten bytes for each.
const CHARS_MAX: usize = 300;

/// The warnings of one request, stored in its extensions.
#[derive(Clone, Debug, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

/// Adds the warnings that came up while the request was handled to its response.
pub(crate) async fn add_headers(mut request: Request, next: Next) -> Response {
    let warnings = Warnings::default();
    request.extensions_mut().insert(warnings.clone());
    let mut answer = next.run(request).await;
    for text in warnings.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        answer.headers_mut().append(WARNING, header(text));
    }
    answer
}

/// Adds warnings to the response, and logs them.
pub(super) fn warn(request: &Extensions, texts: impl IntoIterator<Item = String>) {
    let texts: Vec<String> = texts.into_iter().take(WARNINGS_MAX).collect();
    if texts.is_empty() {
        return;
    }
    tracing::warn!("in a request: {}", texts.join("; "));
    if let Some(Warnings(warnings)) = request.get::<Warnings>() {
        warnings.lock().unwrap_or_else(PoisonError::into_inner).extend(texts);
    }
}

/// Escapes a warning: header values are limited to visible ASCII, and names can contain anything.
fn header(text: &str) -> HeaderValue {
    let printable = |c: char| if c == ' ' { c.to_string() } else { c.escape_default().to_string() };
    let text: String = text.chars().take(CHARS_MAX).map(printable).collect();
    HeaderValue::try_from(text).unwrap_or_else(|_| HeaderValue::from_static("a warning"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_can_be_escaped_for_a_header() {
        let name = header("`labels.é\r\nx: y` is given twice");
        assert_eq!(name.to_str().unwrap(), r"`labels.\u{e9}\r\nx: y` is given twice");
        assert!(header(&"é".repeat(100_000)).len() <= CHARS_MAX * 10);
    }
}

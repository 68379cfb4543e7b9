//! Cursors: opaque strings that tell where the next page starts.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::LINK;
use http::{HeaderMap, HeaderValue, Uri};

use crate::reply::problem::Problem;

/// Encodes a cursor. `kind` identifies the list: `r` for runs, `e` for elements.
pub(super) fn encode(kind: char, numbers: &[u64]) -> String {
    let numbers: Vec<_> = numbers.iter().map(u64::to_string).collect();
    URL_SAFE_NO_PAD.encode(format!("{kind}{}", numbers.join(".")))
}

/// Decodes a cursor of this kind, with this many numbers.
pub(super) fn decode<const N: usize>(kind: char, cursor: &str) -> Result<[u64; N], Problem> {
    let parse = || {
        let bytes = URL_SAFE_NO_PAD.decode(cursor).ok()?;
        let text = std::str::from_utf8(&bytes).ok()?.strip_prefix(kind)?;
        let numbers: Option<Vec<u64>> = text.split('.').map(|number| number.parse().ok()).collect();
        <[u64; N]>::try_from(numbers?).ok()
    };
    let problem = "the cursor is from another list or damaged";
    parse().ok_or_else(|| {
        Problem::parameter("cursor", problem).hint("omit `cursor` to get the first page")
    })
}

/// The `Link` header for the next page of `uri`, with all other parameters unchanged.
pub(super) fn link(uri: &Uri, cursor: &str) -> Option<HeaderValue> {
    let others = uri.query().unwrap_or_default().split('&');
    let others = others.filter(|pair| !pair.is_empty() && !pair.starts_with("cursor="));
    let query: Vec<_> = others
        .chain([format!("cursor={cursor}").as_str()])
        .collect::<Vec<_>>()
        .join("&")
        .into_bytes();
    let target = format!("<{}?{}>; rel=\"next\"", uri.path(), String::from_utf8(query).ok()?);
    HeaderValue::from_str(&target).ok()
}

/// The headers that link to the page with the cursor `next`, which is empty after the last page.
pub(super) fn headers(uri: &Uri, next: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if !next.is_empty()
        && let Some(link) = link(uri, next)
    {
        headers.insert(LINK, link);
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_a_round_trip() {
        let cursor = encode('e', &[3, 70_000]);
        assert_eq!(decode('e', &cursor), Ok([3, 70_000]));
        for bad in ["", "x", cursor.as_str()] {
            assert_eq!(decode::<1>('r', bad).unwrap_err().status, 422);
        }
    }

    #[test]
    fn a_link_keeps_the_other_parameters() {
        let uri = "/v1/runs?limit=2&cursor=old&state=failed".parse().unwrap();
        let link = link(&uri, "new").unwrap();
        assert_eq!(link, "</v1/runs?limit=2&state=failed&cursor=new>; rel=\"next\"");
    }
}

//! Objects in S3, or in a server that speaks its protocol. The bucket is part of the path, which
//! works with all of them and needs no names in DNS.

use std::time::Duration;

use http::Method;
use serde::Deserialize;

use super::{OBJECTS_MAX, time_us};

/// The pauses before a read is repeated. A user waits for it, so it soon fails instead.
const PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// A page has up to a thousand keys, but may have fewer.
const PAGES_MAX: usize = OBJECTS_MAX / 100;

pub(crate) struct Bucket {
    service: aws::Service,
    name: String,
    /// Empty, or with a slash at its end.
    prefix: String,
    /// The headers that ask for the encryption of new objects.
    encryption: Vec<(&'static str, String)>,
}

/// An answer to `ListObjectsV2`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Object>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Object {
    key: String,
}

impl Bucket {
    /// `place` is `BUCKET` or `BUCKET/PREFIX`.
    pub(crate) fn new(
        service: aws::Service,
        place: &str,
        encryption: Vec<(&'static str, String)>,
    ) -> Bucket {
        let (name, prefix) = place.split_once('/').unwrap_or((place, ""));
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Bucket { service, name: name.to_owned(), prefix, encryption }
    }

    pub(super) async fn put(&self, name: &str, body: Vec<u8>) -> Result<(), String> {
        let path = self.path(name);
        let headers = &self.encryption;
        let sent = self.service.rest("PutObject", Method::PUT, &path, headers, body).await;
        sent.map(drop).map_err(|error| error.to_string())
    }

    pub(super) async fn get(&self, name: &str) -> Result<Vec<u8>, String> {
        self.read("GetObject", &self.path(name)).await
    }

    /// The times of the objects in a folder.
    pub(super) async fn list(&self, folder: &str) -> Result<Vec<u64>, String> {
        let prefix = format!("{}{folder}", self.prefix);
        let first = format!("/{}?list-type=2&prefix={}", self.name, aws::encode(&prefix));
        let mut times = Vec::new();
        let mut next = first.clone();
        for _ in 0..PAGES_MAX {
            let page = self.read("ListBucket", &next).await?;
            let page: Page = aws::xml(&page).map_err(|error| error.to_string())?;
            let names = page.contents.iter().filter_map(|object| object.key.strip_prefix(&prefix));
            times.extend(names.filter_map(time_us));
            match page.next_continuation_token {
                Some(token) if page.is_truncated && times.len() < OBJECTS_MAX => {
                    next = format!("{first}&continuation-token={}", aws::encode(&token));
                }
                _ => break,
            }
        }
        Ok(times)
    }

    fn path(&self, name: &str) -> String {
        let key = format!("{}{name}", self.prefix);
        format!("/{}/{}", self.name, key.split('/').map(aws::encode).collect::<Vec<_>>().join("/"))
    }

    async fn read(&self, action: &str, path: &str) -> Result<Vec<u8>, String> {
        let mut pauses = PAUSES.into_iter();
        loop {
            match (
                self.service.rest(action, Method::GET, path, &[], Vec::new()).await,
                pauses.next(),
            ) {
                (Ok(answer), _) => return Ok(answer.into_body()),
                (Err(aws::Error::NoAnswer(_) | aws::Error::Throttled { .. }), Some(pause)) => {
                    tokio::time::sleep(pause).await;
                }
                (Err(error), _) => return Err(error.to_string()),
            }
        }
    }
}

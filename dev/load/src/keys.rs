//! Pages through the keyspace of a node, and through an etcd with the same keys.

use std::time::Instant;

use anyhow::Result;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest, request_op};
use etcd_api::mvccpb::KeyValue;
use serde_json::{Value, json};
use tonic::Request;
use tonic::transport::Channel;

use crate::target::Target;

const PREFIX: &str = "/task/status/queued/";
const END: &str = "/task/status/queued0";
const PAGE_KEYS: i64 = 10_000;
/// etcd's default for `--max-txn-ops`.
const PUTS_MAX: usize = 128;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// The URL to read from
    url: String,
    /// It is an etcd, which gets no token
    #[arg(long)]
    etcd: bool,
    /// Put the keys into the etcd at URL
    #[arg(long, value_name = "URL")]
    copy_to: Option<String>,
}

/// Reads the keys of all queued elements, with their values.
pub(crate) async fn work(args: &Args, target: &Target) -> Result<Value> {
    let token = if args.etcd { None } else { Some(target.token()?) };
    let mut from = connect(&args.url).await?;
    let mut copy = None;
    if let Some(url) = &args.copy_to {
        copy = Some(connect(url).await?);
    }
    let (key, range_end) = (PREFIX.into(), END.into());
    let mut range = RangeRequest { key, range_end, limit: PAGE_KEYS, ..Default::default() };
    let (start, mut keys) = (Instant::now(), 0);
    loop {
        let mut request = Request::new(range.clone());
        if let Some(token) = &token {
            request.metadata_mut().insert("token", token.parse()?);
        }
        let page = from.range(request).await?.into_inner();
        keys += page.kvs.len();
        if let Some(to) = &mut copy {
            put(to, &page.kvs).await?;
        }
        let Some(last) = page.kvs.last().filter(|_| page.more) else {
            return Ok(json!({ "keys": keys, "seconds": start.elapsed().as_secs_f64() }));
        };
        range.key = [&last.key[..], &[0]].concat().into();
        if range.revision == 0 {
            range.revision = page.header.unwrap_or_default().revision;
        }
    }
}

async fn connect(url: &str) -> Result<KvClient<Channel>> {
    Ok(KvClient::connect(url.to_owned()).await?.max_decoding_message_size(usize::MAX))
}

async fn put(to: &mut KvClient<Channel>, keys: &[KeyValue]) -> Result<()> {
    let put = |KeyValue { key, value, .. }: KeyValue| {
        let put = PutRequest { key, value, ..Default::default() };
        RequestOp { request: Some(request_op::Request::RequestPut(put)) }
    };
    for keys in keys.chunks(PUTS_MAX) {
        let success = keys.iter().cloned().map(put).collect();
        to.txn(TxnRequest { success, ..Default::default() }).await?;
    }
    Ok(())
}

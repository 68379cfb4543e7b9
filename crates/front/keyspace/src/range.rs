//! Answers a `Range` from the keys of one revision. `etcdctl` neither sorts nor limits by itself.

use std::ops::Range;

use etcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use etcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use etcd_api::mvccpb::KeyValue;
use prost::Message;
use tonic::Status;

use crate::keys::Keys;
use crate::span::{KeyRange, Span};

/// The size of one answer.
const BYTES_MAX: usize = 16 << 20;
/// More keys never fit, since each has a UUID. They are refused without computing any of them.
const KEYS_MAX: usize = BYTES_MAX / 36;

/// The answer without its header.
pub(crate) fn answer(keys: &Keys, request: &RangeRequest) -> Result<RangeResponse, Status> {
    let invalid_sort = |_| Status::invalid_argument("etcdserver: invalid sort option");
    let target = SortTarget::try_from(request.sort_target).map_err(invalid_sort)?;
    let order = SortOrder::try_from(request.sort_order).map_err(invalid_sort)?;

    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let mut count = 0;
    let mut matches = 0;
    for (span, ordinals) in keys.range(&range) {
        count += ordinals.len();
        if is_wanted(request, span) {
            matches += ordinals.len();
        }
    }
    if request.count_only {
        return Ok(RangeResponse { count: count as i64, ..RangeResponse::default() });
    }

    let limit = if request.limit > 0 { request.limit as usize } else { usize::MAX };
    if matches.min(limit) > KEYS_MAX {
        return Err(too_large(matches, target));
    }

    let spans = keys.range(&range).filter(|(span, _)| is_wanted(request, span));
    let is_descending = order == SortOrder::Descend;
    let kvs = match target {
        SortTarget::Key if !is_descending => collect(each(spans).take(limit), request.keys_only),
        SortTarget::Value => by_value(each(spans), is_descending, limit, request.keys_only),
        _ => {
            let mut spans: Vec<_> = spans.collect();
            spans.sort_by_key(|(span, _)| match target {
                SortTarget::Version => span.version,
                SortTarget::Create => span.created,
                SortTarget::Mod => span.modified,
                SortTarget::Key | SortTarget::Value => 0,
            });
            let keys = spans.into_iter().flat_map(|(span, ordinals)| each_of(span, ordinals));
            if is_descending {
                collect(keys.rev().take(limit), request.keys_only)
            } else {
                collect(keys.take(limit), request.keys_only)
            }
        }
    };

    let kvs = kvs.ok_or_else(|| too_large(matches, target))?;
    Ok(RangeResponse { header: None, more: kvs.len() < matches, kvs, count: count as i64 })
}

fn is_wanted(request: &RangeRequest, span: &Span) -> bool {
    let within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
    within(span.modified, request.min_mod_revision, request.max_mod_revision)
        && within(span.created, request.min_create_revision, request.max_create_revision)
}

fn each<'a>(
    spans: impl Iterator<Item = (&'a Span, Range<u32>)>,
) -> impl Iterator<Item = (&'a Span, u32)> {
    spans.flat_map(|(span, ordinals)| each_of(span, ordinals))
}

fn each_of(span: &Span, ordinals: Range<u32>) -> impl DoubleEndedIterator<Item = (&Span, u32)> {
    ordinals.map(move |ordinal| (span, ordinal))
}

/// `None` if they are too large.
fn collect<'a>(
    keys: impl Iterator<Item = (&'a Span, u32)>,
    keys_only: bool,
) -> Option<Vec<KeyValue>> {
    let mut bytes = 0;
    let within_limit = |(span, ordinal): (&Span, u32)| {
        let kv = span.key_value(ordinal, keys_only);
        bytes += kv.encoded_len();
        (bytes <= BYTES_MAX).then_some(kv)
    };
    keys.map(within_limit).collect()
}

fn by_value<'a>(
    keys: impl Iterator<Item = (&'a Span, u32)>,
    is_descending: bool,
    limit: usize,
    keys_only: bool,
) -> Option<Vec<KeyValue>> {
    let mut kvs = collect(keys, false)?;
    kvs.sort_by(|one, other| one.value.cmp(&other.value));
    if is_descending {
        kvs.reverse();
    }
    kvs.truncate(limit);
    if keys_only {
        for kv in &mut kvs {
            kv.value.clear();
        }
    }
    Some(kvs)
}

/// Not `ResourceExhausted`, which etcd's clients take for a full database.
fn too_large(keys: usize, target: SortTarget) -> Status {
    let hint = match target {
        SortTarget::Value => "sort by something else than the value, or name fewer keys",
        _ => "page: `--limit 10000`, then again from the last key, with `--rev` of the first page",
    };
    Status::failed_precondition(format!(
        "the range has {keys} keys, and one answer at most {} MiB; hint: {hint}",
        BYTES_MAX >> 20
    ))
}

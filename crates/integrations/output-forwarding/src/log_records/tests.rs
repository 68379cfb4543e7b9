//! What each answer of a collector leads to.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, header};
use http_client::Authorities;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;
use crate::parcel::examples::{entry, origin};
use otlp::logs::{
    ExportLogsPartialSuccess, ExportLogsServiceRequest, ExportLogsServiceResponse, Status,
};

/// Answers one request; returns its resource and its first record.
async fn answer(listener: &TcpListener, status: &str, body: &[u8]) -> (Resource, LogRecord) {
    let mut stream = BufReader::new(listener.accept().await.unwrap().0);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut request = vec![0; length.unwrap().parse().unwrap()];
    stream.read_exact(&mut request).await.unwrap();
    let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    let request = ExportLogsServiceRequest::decode(&request[..]).unwrap();
    let logs = &request.resource_logs[0];
    (logs.resource.clone().unwrap(), logs.scope_logs[0].log_records[0].clone())
}

/// Sends a line to a collector with these answers; returns the result and what it has received.
async fn send(answers: &[(&str, &[u8])]) -> (Result<Option<String>, Failure>, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut key = HeaderValue::from_static("Bearer hidden");
    key.set_sensitive(true);
    let headers = HeaderMap::from_iter([(header::AUTHORIZATION, key)]);
    let url = format!("http://{}/v1/logs", listener.local_addr().unwrap());
    let otlp = Otlp(otlp::LogCollector::new(url, headers, Authorities::default()));
    let (origin, names) = (origin(), Names::default());
    let parcels = encode(&[entry(Stream::Stdout, 0, b"line")], &origin, &names, 0);
    let collect = async {
        let (mut received, begun_us) = (Vec::new(), system::now_us());
        for (status, body) in answers {
            let (_, record) = answer(&listener, status, body).await;
            let is_fresh = (begun_us..=system::now_us()).contains(&(record.time_unix_nano / 1000));
            assert_eq!(is_fresh, !received.is_empty(), "a mark has the time at which it is sent");
            received.push(record.body.string_value.unwrap());
        }
        received
    };
    tokio::join!(otlp.send(&parcels[0], &origin, &names), collect)
}

#[tokio::test]
async fn a_busy_collector_gets_its_pause_and_a_wrong_key_loses_nothing() {
    let (sent, _) = send(&[("429 Busy\r\nretry-after: 7", b"")]).await;
    assert_eq!(sent.unwrap_err().pause, Duration::from_secs(7));
    let status = Status { message: "who is hidden?".into() }.encode_to_vec();
    let (sent, _) = send(&[("401 No", &status)]).await;
    assert_eq!(sent.unwrap_err().why, "the receiver answers 401 Unauthorized");
}

#[tokio::test]
async fn refused_records_are_given_up_only_for_a_mark_that_is_taken() {
    let status = Status { message: "too old".into() }.encode_to_vec();
    let (sent, received) = send(&[("400 No", &status), ("200 OK", b"")]).await;
    let why = "the receiver answers 400 Bad Request: too old";
    assert_eq!(sent.unwrap().unwrap(), why);
    assert_eq!(
        received,
        ["line", &format!("[windlass: output may be missing from here on: {why}]")]
    );
    assert!(send(&[("400 No", b""), ("400 No", b"")]).await.0.is_err());
}

/// Loki refuses what is an hour behind the newest record of its stream.
#[tokio::test]
async fn a_mark_with_the_current_time_is_not_in_the_stream_of_the_backlog() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1/logs", listener.local_addr().unwrap());
    let otlp = Otlp(otlp::LogCollector::new(url, HeaderMap::new(), Authorities::default()));
    let (origin, names) = (origin(), Names::default());
    let parcels = encode(&[entry(Stream::Stdout, 0, b"old")], &origin, &names, 0);

    let stream_of = async |status| {
        let labels = ["service.name", "service.namespace", "service.instance.id"];
        let (mut resource, _) = answer(&listener, status, b"").await;
        resource.attributes.retain(|attribute| labels.contains(&attribute.key.as_str()));
        resource.attributes
    };
    let collect = async { (stream_of("400 Too old").await, stream_of("204 Taken").await) };
    let (sent, (of_output, of_mark)) =
        tokio::join!(otlp.send(&parcels[0], &origin, &names), collect);

    assert!(sent.unwrap().is_some());
    assert_ne!(of_mark, of_output);
    assert!(of_mark.starts_with(&of_output), "a query for the output also finds the mark");
}

#[test]
fn no_line_of_a_backlog_is_an_hour_behind_an_earlier_one_of_its_stream() {
    let now_us = entry(Stream::Stdout, 0, b"").chunk.time_us;
    let aged = |minutes: u64| {
        let mut line = entry(Stream::Stdout, 0, b"line");
        line.chunk.time_us = now_us - minutes * 60_000_000;
        line
    };
    // The newest lines come first, and the others in several portions.
    let lines = Vec::from_iter((0..24 * 60).step_by(7).map(aged));
    let parcels =
        lines.chunks(20).flat_map(|portion| encode(portion, &origin(), &Names::default(), now_us));

    let mut newest_by_stream = BTreeMap::new();
    let mut taken = 0;
    for parcel in parcels {
        let request = ExportLogsServiceRequest::decode(&parcel.body[..]).unwrap();
        let logs = &request.resource_logs[0];
        let mut attributes = logs.resource.iter().flat_map(|resource| &resource.attributes);
        let stream = attributes.find(|attribute| attribute.key == "service.namespace");
        let newest = newest_by_stream.entry(stream.map(|one| one.encode_to_vec())).or_insert(0);
        for record in &logs.scope_logs[0].log_records {
            *newest = record.time_unix_nano.max(*newest);
            taken += usize::from(*newest - record.time_unix_nano <= 3_600_000_000_000);
        }
    }
    assert_eq!(taken, lines.len());
    assert!(newest_by_stream.len() <= 26 && newest_by_stream[&None] == now_us * 1000);
}

#[tokio::test]
async fn a_partial_success_is_marked_and_never_repeated() {
    let part = |rejected_log_records| {
        let part = ExportLogsPartialSuccess { rejected_log_records, error_message: "odd".into() };
        ExportLogsServiceResponse { partial_success: Some(part) }.encode_to_vec()
    };
    let (sent, received) = send(&[("200 OK", &part(1)), ("503 Away", b"")]).await;
    assert!(sent.unwrap().is_some() && received[1].contains("rejected 1 of the records: odd"));
    assert_eq!(send(&[("200 OK", &part(0))]).await.0.unwrap(), None, "it is only a warning");
}

#[test]
fn requests_stay_below_a_mebibyte() {
    let lines = vec![entry(Stream::Stdout, 0, &[0xff; LINE_BYTES_MAX]); 200];
    let parcels = encode(&lines, &origin(), &Names::default(), 0);
    assert!(parcels.len() == 4 && parcels.iter().all(|parcel| parcel.body.len() < 1 << 20));
}

//! Makes any request of REST or gRPC, and returns the bytes of its answer.

use bytes::{Buf, BufMut};
use prost::encoding;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Code, Request, Status};

/// Whether a caller has got through, and all that it was told.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) is_unknown: bool,
    pub(super) is_forbidden: bool,
    pub(super) bytes: Vec<u8>,
}

/// `route` has the method, and `more` is the query of a GET or the body of a POST.
pub(super) fn rest(api: &str, token: &str, route: &str, more: &str) -> Answer {
    let agent: ureq::Agent =
        ureq::Agent::config_builder().http_status_as_error(false).build().into();
    let (method, path) = route.split_once(' ').unwrap();
    let (url, bearer) = (format!("http://{api}{path}"), format!("Bearer {token}"));
    let mut response = match method {
        "GET" => agent.get(format!("{url}?{more}")).header("authorization", bearer).call(),
        _ => agent
            .post(url)
            .header("authorization", bearer)
            .content_type("application/json")
            .send(more),
    }
    .unwrap();
    let status = response.status().as_u16();
    // That stream has no end.
    let bytes =
        if path == "/v1/changes" { Vec::new() } else { response.body_mut().read_to_vec().unwrap() };
    Answer { is_unknown: status == 401, is_forbidden: status == 403, bytes }
}

/// `fields` are `NUMBER=VALUE`, where the value is `true` or a text.
pub(super) async fn grpc(api: &str, token: &str, call: &str, fields: &str) -> Answer {
    let mut message = Vec::new();
    for (number, value) in fields.split_whitespace().map(|field| field.split_once('=').unwrap()) {
        match value {
            "true" => encoding::bool::encode(number.parse().unwrap(), &true, &mut message),
            text => {
                encoding::string::encode(number.parse().unwrap(), &text.to_owned(), &mut message)
            }
        }
    }
    let mut client = tonic::client::Grpc::new(crate::grpc::connected(api, token).await);
    client.ready().await.unwrap();
    let (path, mut bytes) = (format!("/windlass.v1.{call}").parse().unwrap(), Vec::new());
    let read = async {
        let mut answers =
            client.server_streaming(Request::new(message), path, Raw).await?.into_inner();
        while let Some(answer) = answers.message().await? {
            bytes.extend(answer);
        }
        Ok::<_, Status>(())
    };
    let status = read.await.err().unwrap_or(Status::ok(""));
    bytes.extend(status.message().as_bytes());
    let is = |code| status.code() == code;
    Answer {
        is_unknown: is(Code::Unauthenticated),
        is_forbidden: is(Code::PermissionDenied),
        bytes,
    }
}

/// Leaves messages as they are.
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining()).to_vec()))
    }
}

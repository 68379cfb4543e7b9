//! Connects the methods to tonic, with requests as bytes and responses behind a pointer.
//!
//! The server that tonic generates compiles all of its transport once for each method. Here it is compiled once, and
//! once more for each kind of stream that clients send.

use std::future::ready;
use std::sync::Arc;

use axum::body::Body;
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use node_services::Refused;
use prost::{Message, Name};
use tonic::codec::{DecodeBuf, EncodeBuf};
use tonic::{Request, Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::status;
use crate::reply::streams::ResponseStream;

/// Has the methods that do more than make a call of the service.
#[derive(Clone)]
pub(super) struct Grpc {
    pub(super) service: Arc<Service>,
}

/// The responses to a call. Without a stream there is one.
pub(super) type Responses = Response<BoxStream<'static, Result<Box<dyn Encodable>, Status>>>;
/// Answers a request.
type Handler<T> = fn(Grpc, Request<T>) -> BoxFuture<'static, Result<Responses, Status>>;
/// The HTTP response to a call.
pub(super) type Answer = BoxFuture<'static, http::Response<tonic::body::Body>>;

/// A call whose messages have not been read yet.
pub(super) struct Call {
    pub(super) grpc: Grpc,
    pub(super) request: http::Request<Body>,
    pub(super) request_bytes_max: usize,
    pub(super) response_bytes_max: usize,
}

impl Call {
    /// Answers a call with one request.
    pub(super) fn with_message(self, handler: Handler<Bytes>) -> Answer {
        let mut server = self.server(Undecoded);
        let Call { grpc, request, .. } = self;
        Box::pin(async move {
            let service = tower::service_fn(|request| handler(grpc.clone(), request));
            server.server_streaming(service, request).await
        })
    }

    /// Answers a call with a stream of requests.
    pub(super) fn with_stream<T>(self, handler: Handler<Streaming<T>>) -> Answer
    where
        T: Message + Name + Default + Clone + 'static,
    {
        let mut server = self.server(proto::Decoder::<T>::default());
        let Call { grpc, request, .. } = self;
        Box::pin(async move {
            let service = tower::service_fn(|request| handler(grpc.clone(), request));
            server.streaming(service, request).await
        })
    }

    fn server<D>(&self, decoder: D) -> tonic::server::Grpc<Codec<D>>
    where
        Codec<D>: tonic::codec::Codec,
    {
        tonic::server::Grpc::new(Codec(decoder))
            .max_decoding_message_size(self.request_bytes_max)
            .max_encoding_message_size(self.response_bytes_max)
    }
}

pub(super) fn decode<T: Message + Name + Default>(
    request: Request<Bytes>,
) -> Result<Request<T>, Status> {
    let (metadata, extensions, message) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, proto::decode_message(message)?))
}

/// Splits a request into its caller and its message.
pub(super) fn unpack<T>(request: Request<T>) -> Result<(Caller, T), Status> {
    let caller = Caller::from_extensions(request.extensions()).map_err(refused)?;
    Ok((caller, request.into_inner()))
}

pub(super) fn refused(refusal: Refused) -> Status {
    status(&refusal)
}

pub(super) fn one<T: Message + 'static>(response: T) -> Responses {
    let response: Box<dyn Encodable> = Box::new(response);
    Response::new(stream::once(ready(Ok(response))).boxed())
}

/// Keeps the extensions, in which a stream leaves the guards of its messages.
pub(super) fn many<T: Message + 'static>(responses: Response<ResponseStream<T>>) -> Responses {
    let boxed = |response: T| -> Box<dyn Encodable> { Box::new(response) };
    responses.map(|stream| stream.map(move |response| response.map(boxed)).boxed())
}

/// Any message.
pub(super) trait Encodable: Send + Sync {
    fn encode_into(&self, buffer: &mut EncodeBuf<'_>);
}

impl<T: Message> Encodable for T {
    fn encode_into(&self, buffer: &mut EncodeBuf<'_>) {
        self.encode(buffer).expect("the buffer grows");
    }
}

/// Decodes with `D`, and encodes any message.
struct Codec<D>(D);

impl<D> tonic::codec::Codec for Codec<D>
where
    D: tonic::codec::Decoder<Error = Status, Item: Send + 'static> + Clone + Send + 'static,
{
    type Encode = Box<dyn Encodable>;
    type Decode = D::Item;
    type Encoder = Encoder;
    type Decoder = D;

    fn encoder(&mut self) -> Encoder {
        Encoder
    }

    fn decoder(&mut self) -> D {
        self.0.clone()
    }
}

struct Encoder;

impl tonic::codec::Encoder for Encoder {
    type Item = Box<dyn Encodable>;
    type Error = Status;

    fn encode(&mut self, message: Self::Item, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.as_ref().encode_into(buffer);
        Ok(())
    }
}

/// Leaves a message as it has arrived.
#[derive(Clone)]
struct Undecoded;

impl tonic::codec::Decoder for Undecoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::streams::stream_response;
    use crate::reply::unsent::Unsent;

    #[tokio::test]
    async fn the_guards_of_a_stream_reach_the_response() {
        let responses = many::<()>(stream_response(|_| ready(Ok(()))));
        assert!(responses.extensions().get::<Unsent>().is_some());
    }
}

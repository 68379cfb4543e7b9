//! The codec of all gRPC calls: that of prost, after a request has been counted.
//!
//! It is the only place that every call passes before its message is built.

use prost::bytes::{Buf, Bytes};
use prost::{Message, Name};
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf};
use tonic_prost::ProstEncoder;

use crate::count;

/// Encodes `T` and decodes `U`.
#[derive(Default)]
pub(crate) struct Codec<T, U>(std::marker::PhantomData<(T, U)>);

impl<T, U> tonic::codec::Codec for Codec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Name + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = Decoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::default())
    }

    fn decoder(&mut self) -> Decoder<U> {
        Decoder(std::marker::PhantomData)
    }
}

/// Decodes `U`.
#[derive(Clone, Default)]
pub struct Decoder<U>(std::marker::PhantomData<U>);

impl<U: Message + Name + Default> tonic::codec::Decoder for Decoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        decode_message(message.copy_to_bytes(message.remaining())).map(Some)
    }
}

/// Decodes the message of a call, unless it is a request with too many values.
pub fn decode_message<T: Message + Name + Default>(message: Bytes) -> Result<T, Status> {
    count::check(T::PACKAGE, T::NAME, &message)
        .map_err(|limit| Status::invalid_argument(format!("the request has {limit}")))?;
    // The specification of gRPC prescribes this code.
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}

//! The codec of all gRPC calls: that of prost, after a request has been counted.
//!
//! It is the only place that every call passes before its message is built.

use prost::bytes::Buf;
use prost::{Message, Name};
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf};
use tonic_prost::{ProstDecoder, ProstEncoder};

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
        Decoder(ProstDecoder::new(BufferSettings::default()))
    }
}

pub(crate) struct Decoder<U>(ProstDecoder<U>);

impl<U: Message + Name + Default> tonic::codec::Decoder for Decoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // The buffer is contiguous, so its first chunk is all of it.
        count::check(U::PACKAGE, U::NAME, message.chunk())
            .map_err(|limit| Status::invalid_argument(format!("the request has {limit}")))?;
        self.0.decode(message)
    }
}

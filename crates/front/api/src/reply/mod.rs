//! How a call is answered: refusals in the forms of gRPC and of REST, and streams.

mod details;
pub(crate) mod problem;
pub(crate) mod refusal;
pub(crate) mod response;
pub(crate) mod streams;
pub(crate) mod unsent;

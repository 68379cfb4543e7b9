//! What all gRPC methods do before and after their call.

use node_services::Refused;
use tonic::{Request, Response, Status};

use crate::auth::caller::Caller;
use crate::reply::refusal::status;

/// Splits a request into its caller and its message.
pub(crate) fn unpack<T>(request: Request<T>) -> Result<(Caller, T), Status> {
    let caller =
        Caller::from_extensions(request.extensions()).map_err(|refused| status(&refused))?;
    Ok((caller, request.into_inner()))
}

pub(crate) fn respond<T>(answered: Result<T, Refused>) -> Result<Response<T>, Status> {
    answered.map(Response::new).map_err(|refused| status(&refused))
}

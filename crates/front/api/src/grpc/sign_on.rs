//! The methods of single sign-on. They have no caller, because they are how one gets a token.

use proto::api::{BeginLoginRequest, BeginLoginResponse, FinishLoginRequest, FinishLoginResponse};
use tonic::{Request, Status};

use super::transport::{Grpc, refused};

impl Grpc {
    pub(super) async fn begin_login(
        &self,
        request: Request<BeginLoginRequest>,
    ) -> Result<BeginLoginResponse, Status> {
        let BeginLoginRequest { redirect_uri } = request.into_inner();
        self.service.handle.access().begin_login(&redirect_uri).await.map_err(refused)
    }

    pub(super) async fn finish_login(
        &self,
        request: Request<FinishLoginRequest>,
    ) -> Result<FinishLoginResponse, Status> {
        let FinishLoginRequest { flow, code } = request.into_inner();
        self.service.handle.access().finish_login(&flow, &code).await.map_err(refused)
    }
}

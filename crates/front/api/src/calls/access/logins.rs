//! The calls by which people log in and out.

use model::Hinted;
use node_services::Refused;
use proto::api::logins_server::Logins;
use proto::api::*;
use system::now_ms;
use tonic::{Request, Response, Status};

use crate::auth::caller::{Caller, Login};
use crate::auth::credential::Credential;
use crate::calls::Service;
use crate::calls::unary::{respond, unpack};
use crate::reply::refusal::invalid;

const LASTS_MS_DEFAULT: u64 = 12 * 3_600_000;
const LASTS_MS_MAX: u64 = 7 * 24 * 3_600_000;

impl Service {
    pub(crate) fn create_ticket(
        &self,
        caller: &Caller,
        CreateTicketRequest { lasts_ms, actor }: CreateTicketRequest,
    ) -> Result<CreateTicketResponse, Refused> {
        if caller.login.is_some() || caller.task.is_some() {
            let why =
                Hinted::new("neither a login nor a task can create a ticket", "run `windlass ui`");
            return Err(Refused::forbidden(why));
        }
        let lasts_ms = match lasts_ms {
            0 => LASTS_MS_DEFAULT,
            1..=LASTS_MS_MAX => lasts_ms,
            _ => return Err(invalid("a login lasts at most 7 days")),
        };
        let user = caller.owner_acting_as(&caller.resolve_actor(&actor)?);
        let login = Login { user, expires_ms: now_ms() + lasts_ms };
        let (ticket, expires_ms) = self.logins.issue(caller.credential.clone(), login)?;
        Ok(CreateTicketResponse { ticket, expires_ms })
    }

    pub(crate) async fn log_out(&self, caller: &Caller) -> Result<(), Refused> {
        match &caller.credential {
            Credential::SignOn(id) if caller.login.is_none() => {
                self.handle_for(caller)
                    .access()
                    .end_login(id, caller.cause("", String::new())?)
                    .await
            }
            _ => Err(Refused::conflict("the caller has not logged in by single sign-on")),
        }
    }
}

#[tonic::async_trait]
impl Logins for Service {
    async fn create_ticket(
        &self,
        request: Request<CreateTicketRequest>,
    ) -> Result<Response<CreateTicketResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::create_ticket(self, &caller, request))
    }

    async fn begin_login(
        &self,
        request: Request<BeginLoginRequest>,
    ) -> Result<Response<BeginLoginResponse>, Status> {
        respond(self.handle.access().begin_login(&request.into_inner().redirect_uri).await)
    }

    async fn finish_login(
        &self,
        request: Request<FinishLoginRequest>,
    ) -> Result<Response<FinishLoginResponse>, Status> {
        let FinishLoginRequest { flow, code } = request.into_inner();
        respond(self.handle.access().finish_login(&flow, &code).await)
    }

    async fn logout(
        &self,
        request: Request<LogoutRequest>,
    ) -> Result<Response<LogoutResponse>, Status> {
        respond(self.log_out(&unpack(request)?.0).await.map(|()| LogoutResponse {}))
    }
}

//! The call that creates a ticket for the dashboard.

use node_services::Refused;
use proto::api::logins_server::Logins;
use proto::api::{CreateTicketRequest, CreateTicketResponse};
use system::now_ms;
use tonic::{Request, Response, Status};

use crate::auth::caller::{Caller, Login};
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
            let why = "neither a login nor a task can create a ticket\nhint: run `windlass ui`";
            return Err(Refused::Forbidden(why.to_owned()));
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
}

//! The calls by which people log in and out.

use model::Hinted;
use node_services::Refused;
use proto::api::*;
use system::now_ms;

use crate::auth::caller::{Caller, Login};
use crate::auth::credential::Credential;
use crate::calls::Service;
use crate::reply::refusal::invalid;

const LASTS_MS_DEFAULT: u64 = 12 * 3_600_000;
const LASTS_MS_MAX: u64 = 7 * 24 * 3_600_000;

impl Service {
    pub(crate) async fn create_ticket(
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

    pub(crate) async fn logout(&self, caller: &Caller) -> Result<LogoutResponse, Refused> {
        match &caller.credential {
            Credential::SignOn(id) if caller.login.is_none() => {
                let cause = caller.cause("", String::new())?;
                self.handle_for(caller).access().end_login(id, cause).await?;
                Ok(LogoutResponse {})
            }
            _ => Err(Refused::conflict("the caller has not logged in by single sign-on")),
        }
    }
}

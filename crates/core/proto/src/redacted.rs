//! `Debug` for messages that may contain secrets in plain text: it omits their values.

use std::fmt::{Debug, Formatter, Result};

use crate::{api, job, peer, session, supervisor};

impl Debug for job::Secret {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.debug_struct("Secret").field("name", &self.name).field("key", &self.key).finish()
    }
}

impl Debug for api::SetSecretRequest {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.debug_struct("SetSecretRequest").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Debug for api::SubmitRequest {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let job = self.job.as_deref().map(<job::Job as prost::Message>::decode);
        let mut request = f.debug_struct("SubmitRequest");
        request.field("job", &job).field("idempotency_key", &self.idempotency_key);
        request.field("registered", &self.registered).field("aimed", &self.aimed).finish()
    }
}

impl Debug for api::JobToRegister {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let mut job = f.debug_struct("JobToRegister");
        job.field("if_version", &self.if_version).finish_non_exhaustive()
    }
}

impl Debug for supervisor::Start {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let mut start = f.debug_struct("Start");
        start.field("epoch", &self.epoch).field("seq", &self.seq).field("run", &self.run);
        start.field("task", &self.task).field("items", &self.items).field("spec", &self.spec);
        // `env` is omitted because it contains decrypted secrets.
        start.field("run_as", &self.run_as).finish_non_exhaustive()
    }
}

impl Debug for peer::JoinRequest {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let mut request = f.debug_struct("JoinRequest");
        request.field("token_id", &self.token_id).field("node_id", &self.node_id);
        request.field("name", &self.name).field("address", &self.address).finish_non_exhaustive()
    }
}

impl Debug for session::OutputChunk {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let mut chunk = f.debug_struct("OutputChunk");
        chunk.field("attempt", &self.attempt).field("stream", &self.stream);
        // The output itself is omitted: it may only be shown to authorized readers.
        chunk.field("bytes", &self.bytes).field("marks", &self.marks).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_contains_no_secrets() {
        let secret =
            job::Secret { name: "KEY".into(), value: b"hidden".into(), ..Default::default() };
        let env = vec![job::Variable { name: "KEY".into(), value: "hidden".into() }];
        let start = supervisor::Start { env, ..Default::default() };
        let spec = job::Task { secrets: vec![secret], ..Default::default() };
        let text = format!("{spec:?} {start:?}");
        let job = job::Job { tasks: vec![spec], ..Default::default() };
        let job = Some(prost::Message::encode_to_vec(&job).into());
        let text = format!("{text} {:?}", api::SubmitRequest { job, ..Default::default() });
        let join = peer::JoinRequest { secret: b"hidden".into(), ..Default::default() };
        let chunk = session::OutputChunk { data: b"hidden".into(), ..Default::default() };
        let applied = api::JobToRegister { definition: Some(b"hidden".into()), if_version: None };
        let text = format!("{text} {join:?} {chunk:?} {applied:?}");
        assert!(text.contains("KEY") && !text.contains("hidden"), "{text}");
        // Byte strings would be printed as numbers.
        assert!(!text.contains("104, 105"), "{text}");
    }
}

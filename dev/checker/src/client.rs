//! A REST client that runs on the machine of the node it calls.

use std::time::Duration;

use serde_json::Value;
use testkit::find;
use ureq::Agent;
use ureq::http::Request;

use crate::node::{API, Node};

/// After this time the client tries another node.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A response of a node.
pub struct Answer {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

impl Answer {
    /// The body, which must be JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {}", self.text()))
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The JSON body, if the response has this status.
    pub fn with(self, status: u16) -> Result<Value, String> {
        if self.status == status { Ok(self.json()) } else { Err(self.text()) }
    }

    /// Whether to retry, here or at another node: there is no leader, the node is overloaded, or it is shutting down.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.status, 429 | 503)
    }
}

/// A request.
#[derive(Clone, Debug, Default)]
pub struct Call<'a> {
    method: &'a str,
    path: String,
    headers: Vec<(&'a str, &'a str)>,
    accept: &'a str,
    /// With its media type.
    body: Option<(&'a str, String)>,
}

impl<'a> Call<'a> {
    /// Asks for JSON.
    pub fn get(path: String) -> Call<'a> {
        Call { method: "GET", path, accept: "application/json", ..Call::default() }
    }

    /// Sends JSON.
    pub fn post(path: String, body: &Value) -> Call<'a> {
        Call {
            method: "POST",
            body: Some(("application/json", body.to_string())),
            ..Call::get(path)
        }
    }

    /// Uploads one file.
    pub(crate) fn upload(name: &str, content: &str) -> Call<'a> {
        let head = format!("content-disposition: form-data; name=\"file\"; filename=\"{name}\"");
        let form = format!("--part\r\n{head}\r\n\r\n{content}\r\n--part--\r\n");
        let body = Some(("multipart/form-data; boundary=part", form));
        Call { method: "POST", body, ..Call::get("/v1/files".to_owned()) }
    }

    pub(crate) fn accept(self, accept: &'a str) -> Call<'a> {
        Call { accept, ..self }
    }

    /// Sets the idempotency key.
    pub(crate) fn key(self, key: &'a str) -> Call<'a> {
        self.header("idempotency-key", key)
    }

    /// Adds a header.
    pub fn header(mut self, name: &'a str, value: &'a str) -> Call<'a> {
        self.headers.push((name, value));
        self
    }

    /// Sends the request to a node once; an error says why there is no response.
    pub fn at(&self, node: &impl Node) -> Result<Answer, String> {
        let token = node.token()?;
        node.within(|| self.here(&token)).map_err(|error| error.to_string())
    }

    /// Retries until the request succeeds, for use when all disruptions are over.
    pub fn answered_by(&self, node: &impl Node) -> Answer {
        find(|| match self.at(node)? {
            answer if answer.status == 200 => Ok(answer),
            answer => Err(format!("{} to {self:?}: {}", answer.status, answer.text())),
        })
    }

    fn here(&self, token: &str) -> Result<Answer, ureq::Error> {
        let config = Agent::config_builder().http_status_as_error(false);
        let config = config.timeout_global(Some(ANSWER_TIMEOUT));
        let agent: Agent = config.build().into();
        let request = Request::builder().method(self.method);
        let request = request.uri(format!("http://{API}{}", self.path));
        let request = request.header("authorization", format!("Bearer {token}"));
        let request = request.header("accept", self.accept);
        let request = self
            .headers
            .iter()
            .fold(request, |request, (name, value)| request.header(*name, *value));
        let mut answer = match &self.body {
            None => agent.run(request.body(()).unwrap())?,
            Some((media_type, body)) => agent
                .run(request.header("content-type", *media_type).body(body.clone()).unwrap())?,
        };
        let body = answer.body_mut().with_config().limit(64 << 20).read_to_vec()?;
        Ok(Answer { status: answer.status().as_u16(), body })
    }
}

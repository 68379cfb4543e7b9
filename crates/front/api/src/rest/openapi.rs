//! The OpenAPI description, generated from the routes and types.

use std::sync::LazyLock;

use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use utoipa::OpenApi as _;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ContentBuilder, OpenApi, Ref, RefOr, Required, ResponseBuilder};

use super::negotiate;
use super::operations::{WithJson, WithOtherFormats};
use crate::reply::problem::PROBLEM;

/// The description.
#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "Windlass",
        description = "Everything that the command line can do, for any program. A request needs `authorization: Bearer TOKEN`, unless it comes over the socket of a node or is part of a single sign-on. Every error is a problem document as defined by RFC 9457.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    paths(serve),
    components(schemas(super::Problem, json::Output, json::Event)),
    tags(
        (name = "runs", description = "Runs, their elements and attempts"),
        (name = "jobs", description = "Registered jobs, and locks"),
        (name = "schedules", description = "The schedules of registered jobs, and their ticks"),
        (name = "alerts", description = "Alerts, their named receivers, and the mail server"),
        (name = "output", description = "The output of tasks"),
        (name = "events", description = "Events, and explanations of the state of runs"),
        (name = "lists", description = "Lists of items for the elements of arrays"),
        (name = "files", description = "Files that travel with jobs, and artifacts"),
        (name = "nodes", description = "Nodes and the cluster"),
        (name = "sharing", description = "Shares, quotas and usage"),
        (name = "security", description = "Tokens, rules for access, named secrets, and the audit log"),
    ),
)]
struct Description;

/// The OpenAPI description of all routes and types.
pub fn openapi() -> OpenApi {
    let mut openapi = Description::openapi()
        .merge_from(WithJson::openapi())
        .merge_from(WithOtherFormats::openapi());
    add_common_parts(&mut openapi);
    openapi
}

/// Show the OpenAPI description of all routes
#[utoipa::path(get, path = "/v1/openapi.json", tag = "nodes", operation_id = "get_openapi",
    responses((status = 200, description = "This description", body = Object)))]
pub(super) async fn serve() -> impl IntoResponse {
    static TEXT: LazyLock<String> =
        LazyLock::new(|| openapi().to_json().expect("the description is valid JSON"));
    ([(CONTENT_TYPE, negotiate::JSON)], TEXT.as_str())
}

/// Adds what all operations share: the token and the possible refusals.
fn add_common_parts(openapi: &mut OpenApi) {
    let scheme = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    let components = openapi.components.get_or_insert_default();
    components.security_schemes.insert("token".to_owned(), scheme.into());
    openapi.security = Some(vec![SecurityRequirement::new("token", [""; 0])]);
    for (path, item) in &mut openapi.paths.paths {
        let operations = [&mut item.get, &mut item.post].into_iter().flatten();
        for operation in operations {
            add_refusals(path, operation);
        }
    }
}

/// Operations whose body is optional: it has only the author and the reason, or is a list that may be empty.
const BODY_OPTIONAL: &[&str] = &[
    "cancel_run",
    "hold_run",
    "release_run",
    "rerun",
    "go_down",
    "revoke_token",
    "rotate_token",
    "drain_node",
    "resume_node",
    "reset_time",
    "remove_node",
    "remove_pool",
    "start_job",
    "remove_job",
    "pause_schedule",
    "resume_schedule",
    "run_schedule",
    "remove_secret",
    "create_ticket",
    "begin_login",
    "upload_list",
];

/// Adds the error responses that an operation can give, unless it describes them itself.
fn add_refusals(path: &str, operation: &mut Operation) {
    let mut common = vec![
        ("400", "The request cannot be parsed"),
        ("401", "The token is missing or unknown"),
        ("403", "The token does not permit this, or the request comes from a web page"),
        ("406", "The response is not available in any accepted format"),
        ("422", "The request cannot be carried out; `errors` lists all reasons"),
        ("429", "Too many requests; try again after `Retry-After`"),
        ("500", "An internal error"),
        ("503", "The node cannot answer now; try again after `Retry-After`"),
    ];

    let id = operation.operation_id.as_deref().unwrap_or_default();
    if path.contains('{') || ["find_elements", "change_rule"].contains(&id) {
        common.push(("404", "The object does not exist"));
    }

    if let Some(body) = &mut operation.request_body {
        if BODY_OPTIONAL.contains(&id)
            && let RefOr::T(body) = body
        {
            body.required = Some(Required::False);
        }
        common.push(("408", "The body took too long"));
        common.push(("413", "The body is too large"));
        common.push(("415", "The body is not JSON"));
    }

    let responses = &mut operation.responses.responses;
    for (status, description) in common {
        let problem = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).build();
        let response =
            ResponseBuilder::new().description(description).content(PROBLEM, problem).build();
        responses.entry(status.to_owned()).or_insert(RefOr::T(response));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/");

    /// Compares a page with what the code generates, so that changes of the API show up in review.
    fn check(page: &str, make: impl Fn(&str) -> String) {
        let path = format!("{DOCS}{page}");
        let kept = std::fs::read_to_string(&path).unwrap_or_default();
        let made = make(&kept);
        if made == kept {
            return;
        }
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, made).unwrap();
            return;
        }
        let mut lines = made.lines().zip(kept.lines());
        let at = lines.position(|(made, kept)| made != kept).unwrap_or(kept.lines().count());
        let line = |text: &str| text.lines().nth(at).unwrap_or("(its end)").to_owned();
        panic!(
            "docs/reference/{page} differs from the code in line {}: `{}` is now `{}`\nhint: look whether the change is meant, then run this test with UPDATE_DOCS=1",
            at + 1,
            line(&kept),
            line(&made)
        );
    }

    #[test]
    fn the_published_description_matches_the_code() {
        check("openapi.json", |_| openapi().to_pretty_json().unwrap() + "\n");
    }

    /// Both are valid, but `openapi-python-client` refuses the first and leaves out the second.
    #[test]
    fn no_list_is_a_tuple_and_every_body_has_a_schema() {
        let text = openapi().to_json().unwrap();
        assert!(!text.contains(r#""items":false"#));
        assert!(!text.contains(r#"octet-stream":{}"#));
    }

    #[test]
    fn the_page_lists_every_route() {
        const END: &str = "<!-- end of routes -->";
        let mut rows = String::from("| method | route | what it does |\n| --- | --- | --- |\n");
        for (path, item) in &openapi().paths.paths {
            for (method, operation) in [("GET", &item.get), ("POST", &item.post)] {
                let Some(operation) = operation else { continue };
                let summary = operation.summary.clone().unwrap_or_default();
                rows += &format!("| {method} | `{path}` | {summary} |\n");
            }
        }
        check("rest.md", |page| {
            let (before, rest) =
                page.split_once("<!-- routes: ").expect("the page has the marker for routes");
            let (mark, rest) = rest.split_once('\n').expect("the marker is a line of its own");
            let (_, after) = rest.split_once(END).expect("the end marker exists");
            format!("{before}<!-- routes: {mark}\n{rows}{END}{after}")
        });
    }
}

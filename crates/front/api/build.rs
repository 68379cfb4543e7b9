//! Generates the table of gRPC methods from the `.proto` files, for `src/grpc/mod.rs`.
//!
//! `rpc HoldRuns(HoldRunsRequest)` calls `Service::hold_runs(&caller, request)`, without the request if that has no
//! fields. A method with a stream, or one in [`ADAPTED`], calls the function of that name of `Grpc` instead.

use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;

use heck::ToSnakeCase as _;
use prost::Message as _;
use prost_types::{FileDescriptorSet, MethodDescriptorProto};

const PACKAGE: &str = "windlass.v1";

/// The methods without a stream that differ from their call: they shrink its page, or have no caller.
const ADAPTED: [&str; 10] = [
    "Audit",
    "FindElements",
    "GetRun",
    "ListElements",
    "ListJobs",
    "ListRuns",
    "ListSchedules",
    "ListTicks",
    "BeginLogin",
    "FinishLogin",
];

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::var("DEP_WINDLASS_PROTO_DESCRIPTORS")?;
    println!("cargo::rerun-if-changed={path}");
    let mut files = FileDescriptorSet::decode(&std::fs::read(path)?[..])?.file;
    files.retain(|file| file.package() == PACKAGE);

    let messages = files.iter().flat_map(|file| &file.message_type);
    let without_fields: Vec<String> = messages
        .filter(|message| message.field.is_empty())
        .map(|message| format!(".{PACKAGE}.{}", message.name()))
        .collect();

    let mut table = String::from("&[\n");
    for service in files.iter().flat_map(|file| &file.service) {
        writeln!(table, "(\"{PACKAGE}.{}\", &[", service.name())?;
        for method in &service.method {
            let has_fields = !without_fields.iter().any(|name| name == method.input_type());
            writeln!(table, "    ({:?}, |call| {}),", method.name(), answer(method, has_fields))?;
        }
        table.push_str("]),\n");
    }
    table.push_str("]\n");

    std::fs::write(PathBuf::from(std::env::var("OUT_DIR")?).join("methods.rs"), table)?;
    Ok(())
}

/// The expression that answers a `call` of this method.
fn answer(method: &MethodDescriptorProto, has_fields: bool) -> String {
    let function = method.name().to_snake_case();
    let request = method.input_type().replace(&format!(".{PACKAGE}."), "proto::api::");
    let response = (method.output_type().replace(&format!(".{PACKAGE}."), "proto::api::"))
        .replace(".windlass.job.v1.", "proto::job::");
    let respond = if method.server_streaming() { "many" } else { "one" };
    let respond = format!("{respond}::<{response}>");

    if method.client_streaming() {
        return format!(
            "call.with_stream::<{request}>(|grpc, request| Box::pin(async move {{ \
             Ok({respond}(grpc.{function}(request).await?)) }}))"
        );
    }
    let body = if method.server_streaming() || ADAPTED.contains(&method.name()) {
        format!("Ok({respond}(grpc.{function}(decode::<{request}>(request)?).await?))")
    } else {
        let (name, argument) = if has_fields { ("request", ", request") } else { ("_", "") };
        format!(
            "let (caller, {name}) = unpack(decode::<{request}>(request)?)?; \
             Ok({respond}(grpc.service.{function}(&caller{argument}).await.map_err(refused)?))"
        )
    };
    format!("call.with_message(|grpc, request| Box::pin(async move {{ {body} }}))")
}

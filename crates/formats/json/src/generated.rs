//! The types that have the fields of a message of the API, and their conversions. `build/main.rs` writes them.

// Some have no description in the schemas, and a comment would become one.
#![allow(missing_docs)]

use serde::Serialize;
use utoipa::ToSchema;

use crate::access::{AccessRule, Provider};
use crate::element::{Element, Outcome};
use crate::etcd::EtcdEndpoint;
use crate::files::ElementArtifacts;
use crate::format::{at_ms, at_second, at_us, number, text};
use crate::ledger::{Schedule, TickRecord};
use crate::node::Node;
use crate::pool::Pool;
use crate::registered::JobVersion;
use crate::run::Run;
use crate::shape::Resources;
use crate::tick_state::TickSummary;
use crate::why::Why;

include!(concat!(env!("OUT_DIR"), "/generated.rs"));

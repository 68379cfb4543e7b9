//! The types that have the fields of a message of the API, and their conversions. `build/main.rs` writes them.
//!
//! A type that is built on a module which uses these is included there instead.

use crate::access::{AccessRule, Provider};
use crate::etcd::EtcdEndpoint;
use crate::shape::Resources;
use crate::tick_state::TickSummary;

include!(concat!(env!("OUT_DIR"), "/generated.rs"));

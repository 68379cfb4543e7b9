//! Tests of plans: which element runs on which node.

mod awaited_lists;
mod incremental;
mod limits;
mod locks;
mod naive;
mod policies;
mod processors;
mod requirements;
mod sharing;
mod starved;
mod support;
mod when_full;

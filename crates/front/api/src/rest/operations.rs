//! The operations of REST. The attribute of each handler has its method and its path, for both the router and
//! the OpenAPI description.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;
use utoipa::OpenApi;
use utoipa::openapi::HttpMethod;

use super::state::Rest;
use super::summary::{actions, changes, cluster, days, job, pipeline, preview, results, run};
use super::{
    access, alerts, audit, elements, events, files, graph, hold, job_file, jobs, lists, locks,
    logins, members, moves, nodes, output, pools, port, retention, runs, schedules, secrets,
    security, sharing, signals, submit, triggers,
};

/// A handler with its method and its path.
pub(super) struct Operation {
    pub(super) methods: Vec<HttpMethod>,
    pub(super) path: String,
    pub(super) handler: BoxedHandler,
}

/// Any handler. With these, the layers of a route are compiled once, and not for each handler.
#[derive(Clone)]
pub(super) struct BoxedHandler(Arc<dyn Fn(Request, Rest) -> Answer + Send + Sync>);

type Answer = BoxFuture<'static, Response>;

impl Operation {
    fn new<P: utoipa::Path, T>(_attribute: P, handler: impl Handler<T, Rest>) -> Operation {
        let boxed =
            move |request, rest| -> Answer { Box::pin(handler.clone().call(request, rest)) };
        Operation { methods: P::methods(), path: P::path(), handler: BoxedHandler(Arc::new(boxed)) }
    }
}

impl Handler<(), Rest> for BoxedHandler {
    type Future = Answer;

    fn call(self, request: Request, rest: Rest) -> Answer {
        (self.0)(request, rest)
    }
}

/// Defines a type with the description of these handlers, and with their operations.
macro_rules! operations {
    ($(#[$doc:meta])* $name:ident { $($module:ident::$handler:ident,)* }) => {
        $(#[$doc])*
        #[derive(OpenApi)]
        #[openapi(paths($($module::$handler),*))]
        pub(super) struct $name;

        impl $name {
            pub(super) fn operations() -> Vec<Operation> {
                // `utoipa::path` defines a type with this name beside the handler.
                pastey::paste! {
                    vec![$(Operation::new($module::[<__path_ $handler>], $module::$handler)),*]
                }
            }
        }
    };
}

operations! {
    /// The operations that respond with JSON.
    WithJson {
        access::get, access::change_rule, access::set_provider, access::whoami,
        actions::get,
        alerts::list, alerts::test, alerts::settings, alerts::set_receiver,
        alerts::remove_receiver, alerts::set_mail_server,
        audit::list, audit::filters,
        cluster::overview, cluster::queue, cluster::search, cluster::usage,
        days::get,
        elements::find, elements::list, elements::tasks, elements::get,
        events::why,
        files::list, files::upload,
        graph::get, graph::approve,
        hold::hold, hold::release, hold::set_priority, hold::set_timeout,
        hold::update_run,
        job::grid, job::latest, job::changed_files,
        job_file::plan,
        jobs::list, jobs::apply, jobs::get, jobs::start, jobs::remove,
        lists::upload,
        locks::list, locks::set,
        logins::sign_on, logins::begin, logins::finish, logins::log_out,
        logins::create_ticket, logins::create,
        members::list, members::diagnose, members::create_token, members::outlast,
        members::set_outlast, members::confirm_off, members::reset_time, members::verify,
        moves::move_elements,
        nodes::list, nodes::add, nodes::get, nodes::elements, nodes::drain, nodes::resume,
        nodes::plan_drain, nodes::drain_gpu, nodes::resume_gpu,
        nodes::remove, nodes::down, nodes::cluster, nodes::authority, nodes::version,
        pipeline::get,
        pools::list, pools::add, pools::remove,
        preview::get,
        results::get,
        run::map, run::timeline, run::reruns, run::output_end, run::origins,
        runs::list, runs::get, runs::wait,
        schedules::list, schedules::get, schedules::ticks, schedules::pause,
        schedules::resume, schedules::run, schedules::backfill, schedules::states,
        schedules::mark,
        secrets::list, secrets::set, secrets::remove,
        security::list, security::create, security::revoke, security::rotate,
        sharing::shares, sharing::set_shares, sharing::quotas, sharing::set_quota,
        sharing::usage,
        retention::keep, retention::purge,
        signals::signal, signals::requeue,
        submit::submit, submit::cancel, submit::rerun,
        triggers::list, triggers::get, triggers::pause, triggers::resume, triggers::forget,
    }
}

operations! {
    /// The operations with other formats.
    WithOtherFormats {
        audit::follow,
        changes::watch,
        events::watch_run, events::watch_events,
        files::download,
        nodes::snapshot,
        output::read,
        port::forward,
    }
}

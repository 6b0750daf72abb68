//! Routes that accept only some methods, and answer the others as Consul does.

use super::{error::ApiError, state::App};
use axum::{
    handler::Handler,
    response::IntoResponse as _,
    routing::{self, MethodRouter},
};
use http::{HeaderValue, Method, StatusCode, header};
use std::sync::Arc;

/// A route that only accepts GET.
pub(super) fn get<H, T>(handler: H) -> MethodRouter<Arc<App>>
where
    H: Handler<T, Arc<App>>,
    T: 'static,
{
    only("OPTIONS,GET", routing::get(handler))
}

/// A route that only accepts PUT.
pub(super) fn put<H, T>(handler: H) -> MethodRouter<Arc<App>>
where
    H: Handler<T, Arc<App>>,
    T: 'static,
{
    only("OPTIONS,PUT", routing::put(handler))
}

/// Handles other methods as Consul does: `OPTIONS` returns the allowed ones, the rest get 405.
pub(super) fn only(allow: &'static str, route: MethodRouter<Arc<App>>) -> MethodRouter<Arc<App>> {
    route.fallback(async move |method: Method| {
        let allow = [(header::ALLOW, HeaderValue::from_static(allow))];
        if method == Method::OPTIONS {
            return (allow, ()).into_response();
        }
        let text = format!("method {method} not allowed");
        (allow, ApiError::new(StatusCode::METHOD_NOT_ALLOWED, text)).into_response()
    })
}

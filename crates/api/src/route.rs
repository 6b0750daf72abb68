//! Routes: a handler and an access rule for each method. Other methods are answered as Consul does.
//!
//! A handler can only be added together with its rule, so there is no route without one.

use std::sync::Arc;

use axum::{
    Router,
    handler::Handler,
    response::IntoResponse as _,
    routing::{self, MethodFilter, MethodRouter},
};
use http::{HeaderValue, Method, StatusCode, header};

use super::{
    auth::rule::{Rule, Rules},
    error::ApiError,
    state::App,
};

/// Routes with their rules.
#[derive(Debug, Default)]
pub(super) struct Routes {
    router: Router<Arc<App>>,
    rules: Rules,
}

/// The methods of one route.
#[derive(Debug, Default)]
pub(super) struct Methods {
    router: MethodRouter<Arc<App>>,
    rules: Vec<(Method, Rule)>,
}

impl Routes {
    pub(super) fn new() -> Self {
        Self::default()
    }

    /// Adds a route. `OPTIONS` returns its methods, and the rest get 405.
    pub(super) fn route(mut self, path: &str, Methods { router, rules }: Methods) -> Self {
        let allow =
            rules.iter().fold("OPTIONS".to_owned(), |all, rule| all + "," + rule.0.as_str());
        let allow = HeaderValue::try_from(allow).expect("methods are words");
        let router = router.fallback(move |method: Method| {
            let allow = [(header::ALLOW, allow.clone())];
            std::future::ready(if method == Method::OPTIONS {
                (allow, ()).into_response()
            } else {
                let text = format!("method {method} not allowed");
                (allow, ApiError::new(StatusCode::METHOD_NOT_ALLOWED, text)).into_response()
            })
        });
        self.router = self.router.route(path, router);
        self.rules.0.insert(path.to_owned(), rules);
        self
    }

    /// Makes the routes so far that end with a name answer 400 with this text if it is left out,
    /// unless they have an answer for that already. The methods and their rules are the same.
    pub(super) fn or_missing(self, text: &'static str) -> Self {
        let bare = self.rules.0.iter().filter_map(|(path, rules)| {
            let (bare, _) = path.split_once("{*")?;
            (!self.rules.0.contains_key(bare)).then(|| (bare.to_owned(), rules.clone()))
        });
        let bare: Vec<_> = bare.collect();
        let refuse = move || std::future::ready(ApiError::bad(text));
        let add = |all: Methods, (method, rule)| all.on(method, rule, refuse);
        bare.into_iter().fold(self, |routes, (path, rules)| {
            routes.route(&path, rules.into_iter().fold(Methods::default(), add))
        })
    }

    /// Answers every method on a path with the same error, whoever asks.
    pub(super) fn unsupported(mut self, path: &str, error: fn() -> ApiError) -> Self {
        self.router = self.router.route(path, routing::any(move || std::future::ready(error())));
        self.rules.0.insert(path.to_owned(), Vec::new());
        self
    }

    pub(super) fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.rules.0.extend(other.rules.0);
        self
    }

    pub(super) fn into_parts(self) -> (Router<Arc<App>>, Rules) {
        (self.router, self.rules)
    }
}

impl Methods {
    /// Adds a method.
    pub(super) fn on<H, T>(mut self, method: Method, rule: Rule, handler: H) -> Self
    where
        H: Handler<T, Arc<App>>,
        T: 'static,
    {
        let filter = MethodFilter::try_from(method.clone()).expect("a standard method");
        self.router = self.router.on(filter, handler);
        self.rules.push((method, rule));
        self
    }
}

/// A route that accepts this method.
pub(super) fn on<H, T>(method: Method, rule: Rule, handler: H) -> Methods
where
    H: Handler<T, Arc<App>>,
    T: 'static,
{
    Methods::default().on(method, rule, handler)
}

/// A route that accepts GET.
pub(super) fn get<H: Handler<T, Arc<App>>, T: 'static>(rule: Rule, handler: H) -> Methods {
    on(Method::GET, rule, handler)
}

/// A route that accepts PUT.
pub(super) fn put<H: Handler<T, Arc<App>>, T: 'static>(rule: Rule, handler: H) -> Methods {
    on(Method::PUT, rule, handler)
}

/// A route that accepts PUT and POST.
pub(super) fn put_or_post<H: Handler<T, Arc<App>>, T: 'static>(rule: Rule, handler: H) -> Methods {
    put(rule, handler.clone()).on(Method::POST, rule, handler)
}

//! The [`routes!`](crate::routes) macro, which registers handlers without compiling axum's service stack for each.
//! Also the conventions that the descriptions of routes follow.

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;
#[doc(hidden)]
pub use pastey::paste;
use utoipa::openapi::path::{Operation, PathItem};

use crate::service::AppState;

/// The OpenAPI extension in which a route declares its [`Requirement`](protocol::access::Requirement).
pub const PERMISSION_EXTENSION: &str = "x-permission";
/// The OpenAPI extension in which a route declares its [`Audit`](protocol::access::Audit).
pub const AUDIT_EXTENSION: &str = "x-audit";
/// The prefix of the routes that administer one workspace.
pub const WORKSPACE_PREFIX: &str = "/v1/admin/tenants/{tenant}";

/// Returns the operations of a path, each with its HTTP method.
pub fn operations(item: &mut PathItem) -> [(&'static str, &mut Option<Operation>); 6] {
    [
        ("GET", &mut item.get),
        ("PUT", &mut item.put),
        ("POST", &mut item.post),
        ("DELETE", &mut item.delete),
        ("PATCH", &mut item.patch),
        ("HEAD", &mut item.head),
    ]
}

/// A handler together with its extractors, as a type that all handlers share.
#[derive(Clone, Copy)]
pub struct ErasedHandler(pub fn(Request, AppState) -> BoxFuture<'static, Response>);

impl Handler<(), AppState> for ErasedHandler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, state: AppState) -> Self::Future {
        self.0(request, state)
    }
}

/// Collects the handlers of one path for `OpenApiRouter::routes`, like `utoipa_axum::routes!`. Each argument is
/// `handler` or `module::handler`.
///
/// For every type of handler, axum generates about 40 functions and proves several times that its future is `Send`.
/// This macro passes an [`ErasedHandler`](crate::http::routes::ErasedHandler) instead, under the handler's name, from
/// which utoipa finds the description.
#[macro_export]
macro_rules! routes {
    ($($first:ident $(:: $second:ident)?),+ $(,)?) => {
        $crate::routes!(@erase [] $($first $(:: $second)?,)+)
    };
    (@erase [$($erased:ident)*] $module:ident :: $handler:ident, $($rest:tt)*) => {{
        $crate::http::routes::paste! { use $module::{$handler, [<__path_ $handler>]}; }
        $crate::routes!(@erase [$($erased)*] $handler, $($rest)*)
    }};
    (@erase [$($erased:ident)*] $handler:ident, $($rest:tt)*) => {{
        let $handler = $crate::http::routes::ErasedHandler(|request, state| {
            ::axum::handler::Handler::call($handler, request, state)
        });
        $crate::routes!(@erase [$($erased)* $handler] $($rest)*)
    }};
    (@erase [$($erased:ident)*]) => {
        ::utoipa_axum::routes!($($erased),*)
    };
}

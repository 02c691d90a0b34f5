//! The [`routes!`](crate::routes) macro, which registers handlers without compiling axum's service stack for each.

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;
#[doc(hidden)]
pub use pastey::paste;

use crate::service::AppState;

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

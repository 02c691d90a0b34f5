//! Serves kaiwa's web application and chat widget from files that are embedded in the binary.
//!
//! Responses have a strict Content Security Policy and an `ETag`, and are compressed with gzip on request. The crate
//! serves only static files. It has no authentication, API routes or server-side rendering. See its `README.md` for the
//! layout of the sources.
//!
//! # Examples
//!
//! ```
//! // The pages may connect to these nodes, in addition to the one that served them.
//! let public: axum::Router = web::router(|| vec!["https://node-2.example".to_owned()]);
//! let admin: axum::Router = web::admin_router();
//! ```

use std::sync::Arc;

use axum::Router;

mod app;
mod asset;
mod cobrowse_frame;
mod email_frame;
mod pages;
mod policy;
mod translations;

pub use crate::translations::{catalogs, serve_translations};

/// Returns a router that serves the web application and the widget on the public listener.
///
/// `nodes` returns the current URLs of the cluster's nodes, which the Content Security Policy allows the pages to
/// connect to.
pub fn router(nodes: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Router {
    app::public_routes()
        .merge(cobrowse_frame::routes())
        .merge(email_frame::routes())
        .merge(pages::routes())
        .with_state(Arc::new(nodes))
}

/// Returns a router that serves the operator's pages at `/system` on the admin listener. They may connect only to
/// that listener.
pub fn admin_router() -> Router {
    app::admin_routes().with_state(Arc::new(Vec::new))
}

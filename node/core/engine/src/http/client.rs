//! The middleware that runs each request in the scope of its [`Client`].

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use runtime::budgets::Budgets;
use runtime::problem::ErrorCode;

use super::client_address::ClientAddress;
use crate::service::abuse::Client;

/// Makes the request's client known to the service layer, and limits its failed authentications. This must wrap every
/// layer that authenticates.
pub async fn scope_client(State(budgets): State<Budgets>, request: Request, next: Next) -> Response {
    let client = Client::new(budgets, ClientAddress::of(request.extensions()).0);
    let response = client.clone().scope(next.run(request)).await;
    if response.status() == StatusCode::UNAUTHORIZED
        && let Some(ErrorCode(code)) = response.extensions().get::<ErrorCode>()
        && let Err(problem) = client.charge_failure(code)
    {
        return problem.into_response();
    }
    response
}

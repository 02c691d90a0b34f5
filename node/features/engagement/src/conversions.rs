//! Conversion tracking for orders that a website reports.
//!
//! An order is attributed to the customer's most recent conversation with an agent in the previous seven days. Orders
//! without such a conversation are not stored.

use axum::extract::State;
use engine::http::caller::{Administrator, Caller};
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, feedback, query, routes};
use protocol::access::Identity;
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId, Millis, TenantId};
use routing::platform::contacts::FeedbackKind;
use runtime::clock;
use runtime::limits::{ORDER_CONVERSATIONS_MAX, ORDER_TOTAL_MAX, ORDER_WINDOW_MS, ORDERS_MAX};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::surveys;

/// Returns the public route through which customers report their own orders.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(own_order))
}

/// Returns the admin route through which a shop's server reports orders.
pub fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(order))
}

/// An order that a customer has just placed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConversionRequest {
    /// The shop's order ID. An order that is reported again counts once, with the latest total.
    #[schema(min_length = 1, max_length = 64, example = "A-1007")]
    pub id: String,
    /// The order total, which is rounded to three decimal places.
    #[schema(minimum = 0, maximum = 1_000_000_000, example = 49.9)]
    pub total: f64,
    /// The ISO 4217 currency code.
    #[schema(pattern = "^[A-Z]{3}$", example = "EUR")]
    pub currency: String,
}

/// The result of reporting an order.
#[derive(Debug, Serialize, ToSchema)]
pub struct ConversionResponse {
    /// The conversation to which the order was attributed. `null` if the customer had no conversation with an agent in
    /// the last seven days.
    pub conversation: Option<ConversationId>,
}

/// Reports an order placed by the authenticated customer.
///
/// The widget's `order` function calls this endpoint.
///
/// # Errors
///
/// Returns 403 `forbidden` if the caller is not a customer, 422 `invalid_value` if the total is out of range, or 422
/// `too_large` if the conversation already has 20 orders.
#[utoipa::path(
    post, path = "/v1/me/orders", tag = "feedback", request_body = ConversionRequest,
    responses((status = 200, body = ConversionResponse)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
pub async fn own_order(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(order): JsonBody<ConversionRequest>,
) -> Reply<ConversionResponse> {
    let customer = identity.customer().cloned();
    let customer = customer.ok_or_else(|| Problem::forbidden("this endpoint requires a customer token"))?;
    record_conversion(&state, &identity, customer, order).await
}

/// Reports a customer's order from the shop's server.
///
/// # Errors
///
/// Returns 422 `invalid_value` if the total is out of range, or 422 `too_large` if the conversation already has 20
/// orders.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/contacts/{customer}/orders", tag = "feedback", request_body = ConversionRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("customer" = String, Path, description = "The customer's ID")),
    responses((status = 200, body = ConversionResponse)),
    extensions(("x-permission" = json!("conversations:write")), ("x-audit" = json!("none")))
)]
pub async fn order(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, customer)): PathParams<(TenantId, String)>,
    JsonBody(order): JsonBody<ConversionRequest>,
) -> Reply<ConversionResponse> {
    let (by, customer) = (admin.within(tenant), CustomerId(customer));
    engine::service::scope::check_contact(&*state.backend, &by, &customer).await?;
    record_conversion(&state, &by, customer, order).await
}

async fn record_conversion(
    state: &AppState,
    by: &Identity,
    customer: CustomerId,
    order: ConversionRequest,
) -> Reply<ConversionResponse> {
    let ConversionRequest { id, total, currency } = order;
    if !(0.0..=ORDER_TOTAL_MAX).contains(&total) {
        return Err(Problem::invalid(
            "invalid_value",
            "/total",
            format!("the order total must be between 0 and {ORDER_TOTAL_MAX}"),
        ));
    }
    let mut chosen = None;
    for view in recent_conversations(state, by.tenant, customer, clock::now_ms()).await? {
        let verdicts = feedback::of(state, by.tenant, view.conversation).await?;
        let orders: Vec<&str> = verdicts.iter().filter_map(FeedbackKind::order).collect();
        // Reloading a page reports the order again, possibly after a newer chat. Keep the original attribution.
        if orders.contains(&id.as_str()) {
            chosen = Some((view, 0));
            break;
        }
        chosen.get_or_insert((view, orders.len()));
    }
    let Some((view, others)) = chosen else {
        return Ok(axum::Json(ConversionResponse { conversation: None }));
    };
    if others >= ORDERS_MAX {
        let why = format!("at most {ORDERS_MAX} orders can be attributed to one conversation");
        return Err(Problem::unprocessable("too_large", why));
    }
    let thousandths = (total * 1_000.0).round() as u64;
    let verdict = FeedbackKind::Order {
        id,
        thousandths,
        currency,
    };
    surveys::record(state, by, &view, verdict).await.map(drop)?;
    let conversation = Some(view.conversation);
    Ok(axum::Json(ConversionResponse { conversation }))
}

/// Returns the customer's answered conversations that are open or ended in the last seven days, newest first. Includes
/// those of other customer IDs that were merged with this one.
async fn recent_conversations(
    state: &AppState,
    tenant: TenantId,
    customer: CustomerId,
    now_ms: Millis,
) -> Result<Vec<ConversationView>, Problem> {
    let known = state.query(tenant, query::Contact(customer)).await?;
    let ids = known
        .into_iter()
        .flat_map(|known| [vec![known.customer], known.others].concat());
    let question = query::ContactHistory {
        customers: ids.collect(),
        before: None,
        limit: ORDER_CONVERSATIONS_MAX,
    };
    let mut views = state.query(tenant, question).await?;
    let is_late = |at_ms: Millis| at_ms + ORDER_WINDOW_MS >= now_ms;
    views.retain(|view| view.answered_at_ms.is_some() && view.ended_at_ms.is_none_or(is_late));
    Ok(views)
}

//! Customers, for the shop's own systems: many at a time.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use routing::ids::{CustomerId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::customers::{
    Contact, ContactListParams, ContactPage, ContactUpdateRequest, ContactValidator, commit_updates, page, profile,
};
use crate::erasure::{ErasureResponse, erase_customer_data};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list, update_batch))
        .routes(routes!(get, erase))
}

/// What is known of one of several customers.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactBatchItem {
    /// Their id.
    #[schema(min_length = 1, max_length = 128)]
    pub customer: String,
    /// What else is known of them.
    pub update: ContactUpdateRequest,
}

/// What is known of several customers.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactBatchRequest {
    /// All of it is noted, or nothing.
    #[schema(min_items = 1, max_items = 500)]
    pub customers: Vec<ContactBatchItem>,
}

/// Customers of whom something is known, or who have begun something; or the one with an address.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/contacts", tag = "contacts",
    params(("tenant" = String, Path, description = "`ten_…`"), ContactListParams),
    responses((status = 200, body = ContactPage))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(wanted): QueryParams<ContactListParams>,
) -> Reply<ContactPage> {
    page(&state, tenant, wanted).await
}

/// One customer, by any of their ids.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/contacts/{customer}", tag = "contacts",
    params(("tenant" = String, Path, description = "`ten_…`"), ("customer" = String, Path, description = "Their id")),
    responses((status = 200, body = Contact))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, customer)): PathParams<(TenantId, String)>,
) -> Reply<Contact> {
    Ok(axum::Json(profile(&state, tenant, customer).await?.into()))
}

/// Forgets a customer for good, as `DELETE /v1/contacts/{customer}` does.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/contacts/{customer}", tag = "contacts",
    params(("tenant" = String, Path, description = "`ten_…`"), ("customer" = String, Path, description = "Their id")),
    responses((status = 200, body = ErasureResponse))
)]
pub async fn erase(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, customer)): PathParams<(TenantId, String)>,
) -> Reply<ErasureResponse> {
    erase_customer_data(&state, &admin.within(tenant), customer).await
}

/// Notes what else is known of customers, many at a time.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/contacts", tag = "contacts", request_body = ContactBatchRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn update_batch(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    key: RequestKey,
    JsonBody(ContactBatchRequest { customers }): JsonBody<ContactBatchRequest>,
) -> Reply<ReceiptBody> {
    let fields = ContactValidator::of(&state, tenant).await?;
    let mut news = Vec::new();
    for (at, ContactBatchItem { customer, update }) in customers.into_iter().enumerate() {
        let customer = CustomerId(customer);
        let known = fields.read(update, &format!("/customers/{at}/update"))?;
        news.extend(known.into_iter().map(|known| (customer.clone(), known)));
    }
    commit_updates(&state, &admin.within(tenant), key, news).await
}

//! Admin routes for contacts, including batch updates from external systems such as a CRM.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use routing::ids::{CustomerId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::customers::{
    Contact, ContactListParams, ContactPage, ContactUpdateRequest, ContactValidator, commit_updates, page, profile,
};
use crate::erasure::{ErasureResponse, erase_customer_data};

/// Returns the admin routes that manage contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list, update_batch))
        .routes(routes!(get, erase))
}

/// An update to one contact in a batch.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactBatchItem {
    /// The customer ID of the contact.
    #[schema(min_length = 1, max_length = 128)]
    pub customer: String,
    /// The changes to apply to the contact.
    pub update: ContactUpdateRequest,
}

/// A batch of contact updates.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactBatchRequest {
    /// The updates to apply. Either all of them are applied or none is.
    #[schema(min_items = 1, max_items = 500)]
    pub customers: Vec<ContactBatchItem>,
}

/// Lists or searches a tenant's contacts, or finds contacts by an address such as an email address.
///
/// A contact is created when a customer starts a conversation or when details about the customer are first stored.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/contacts", tag = "contacts",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ContactListParams),
    responses((status = 200, body = ContactPage)),
    extensions(("x-permission" = json!("contacts:read")))
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ContactListParams>,
) -> Reply<ContactPage> {
    page(&state, &admin.within(tenant), params).await
}

/// Retrieves a contact by its own ID or by the ID of any contact that was merged into it.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/contacts/{customer}", tag = "contacts",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = Contact)),
    extensions(("x-permission" = json!("contacts:read")))
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, customer)): PathParams<(TenantId, String)>,
) -> Reply<Contact> {
    Ok(axum::Json(
        profile(&state, &admin.within(tenant), customer).await?.into(),
    ))
}

/// Permanently erases a contact and their conversations.
///
/// This is the admin equivalent of `DELETE /v1/contacts/{customer}`.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist. Returns `conversation_open` if one of their conversations
/// is not closed.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/contacts/{customer}", tag = "contacts",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ErasureResponse)),
    extensions(("x-permission" = json!("data:erase")))
)]
pub async fn erase(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, customer)): PathParams<(TenantId, String)>,
) -> Reply<ErasureResponse> {
    erase_customer_data(&state, &admin.within(tenant), customer).await
}

/// Creates or updates several contacts atomically.
///
/// # Errors
/// Returns `unknown_field` if a field is not defined for the tenant, `invalid_value` if a value does not match its
/// field's definition, and `too_large` if the batch exceeds a size limit.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/contacts", tag = "contacts", request_body = ContactBatchRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:write")))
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

//! Admin routes for contacts, including batch updates from external systems such as a CRM.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::http::tenant_routes::for_tenant;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use routing::ids::{CustomerId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::customers::{self, ContactUpdateRequest, ContactValidator, commit_updates};
use crate::erasure::receipts;
use crate::{contact_export, erasure};

/// Returns the admin routes that manage contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    let shared = |routes, permission| for_tenant(routes, "contacts", permission);
    OpenApiRouter::new()
        .routes(shared(routes!(customers::list), "contacts:read"))
        .routes(routes!(update_batch))
        .routes(shared(routes!(customers::get), "contacts:read"))
        .routes(shared(routes!(erasure::erase_customer), "data:erase"))
        .routes(shared(routes!(receipts::list_erasures), "data:erase"))
        .routes(shared(routes!(receipts::get_erasure), "data:erase"))
        .routes(shared(routes!(contact_export::export_contact), "data:export"))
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

/// Creates or updates several contacts atomically.
///
/// # Errors
/// Returns `unknown_field` if a field is not defined for the tenant, `invalid_value` if a value does not match its
/// field's definition, and `too_large` if the batch exceeds a size limit.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/contacts", tag = "contacts", request_body = ContactBatchRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("contacts:write")),
        ("x-audit" = json!("sometimes: update_contact | add_address | remove_address"))
    )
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

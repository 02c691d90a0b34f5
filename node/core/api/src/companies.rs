//! Routes that manage companies, which group contacts.

mod storage;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::customers::{COMPANY_DOMAIN, Profile};
use engine::query::{self, ContactSelection, SearchContacts};
use engine::service::companies::{member_count, visible_company};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, routes};
use protocol::limits::PAGE_MAX;
use routing::ids::CustomerId;
use routing::platform::contacts::{COMPANY_ID, ContactUpdate, NAME, NOTES};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

pub(crate) use self::storage::find_or_create;
use self::storage::{erase, save, submit};
use crate::contact_input::new_record_number;
use crate::conversation_list::search_text;

/// The number of member counts that one request queries at a time. Each round can wait for a flush of the index.
const CONCURRENT_COUNTS: usize = 50;

/// Returns the routes that manage companies.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(get, patch, delete))
}

/// An organization to which contacts belong.
#[derive(Debug, Serialize, ToSchema)]
pub struct Company {
    /// The company's ID.
    pub company: String,
    /// The company's name.
    pub name: String,
    /// The company's email domains. A contact without a `company_id` belongs to the company of their email address.
    pub domains: Vec<String>,
    /// Notes that only staff see.
    pub notes: String,
    /// The number of the company's contacts that you can see. Present only in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contacts: Option<u64>,
    /// The time of the last update, in Unix milliseconds.
    pub changed_at_ms: u64,
}

impl From<Profile> for Company {
    fn from(profile: Profile) -> Self {
        Self {
            name: profile.text(NAME).unwrap_or_default().to_owned(),
            domains: profile.addresses_on(COMPANY_DOMAIN).map(str::to_owned).collect(),
            notes: profile.text(NOTES).unwrap_or_default().to_owned(),
            contacts: None,
            changed_at_ms: profile.changed_at_ms,
            company: profile.customer.0,
        }
    }
}

/// A page of companies.
#[derive(Debug, Serialize, ToSchema)]
pub struct CompanyPage {
    /// The companies: the best matches first if `text` is set, and otherwise the most recently changed.
    pub companies: Vec<Company>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
    /// The number of matching companies on all pages, or `null` if your teams limit your queues.
    pub total: Option<u64>,
    /// Whether companies may be missing, for example because the search index is being rebuilt.
    pub incomplete: bool,
}

/// The filter and pagination parameters for listing companies.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct CompanyListParams {
    /// Words that must all occur in the company's name, domains or notes. End a prefix with `*`.
    #[param(max_length = 200)]
    pub text: Option<String>,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<String>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// The details of a company. Omitted properties are unchanged.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompanyRequest {
    /// The name, which is required for a new company. It must differ from other names in more than case.
    #[schema(min_length = 1, max_length = 254, example = "Acme")]
    pub name: Option<String>,
    /// All email domains, such as `acme.example`. Subdomains must be listed separately.
    #[schema(max_items = 64)]
    pub domains: Option<Vec<String>>,
    /// Notes that only staff see, up to 8 KiB.
    #[schema(max_length = 8192)]
    pub notes: Option<String>,
}

/// Lists or searches companies.
///
/// If your teams limit your queues, you see only the companies of the contacts that you see, and a page can be short or
/// empty although it has a cursor. To list a company's contacts, use `GET /v1/contacts?company=ID`.
///
/// # Errors
/// Returns `bad_parameter` if a parameter is invalid, and `search_unavailable` if the search index is down.
#[utoipa::path(
    get, path = "/v1/companies", tag = "contacts", params(CompanyListParams),
    responses((status = 200, body = CompanyPage)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("read: search_contacts")))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<CompanyListParams>,
) -> Reply<CompanyPage> {
    let search = SearchContacts {
        text: search_text(params.text.as_deref())?,
        selection: ContactSelection::Companies,
        recent_first: true,
        cursor: params.cursor,
        limit: page_limit(params.limit, PAGE_MAX)?,
        ..SearchContacts::default()
    };
    let query::FoundContacts { found, page } = state.query(identity.tenant, search).await?;
    let scope = scope::contact_scope(&*state.backend, &identity).await?;
    let mut counts = Vec::new();
    for chunk in found.chunks(CONCURRENT_COUNTS) {
        let mut queries = Vec::new();
        for company in chunk {
            queries.push(member_count(&state, &identity, scope.clone(), company));
        }
        counts.extend(futures::future::try_join_all(queries).await?);
    }
    let sees_all = identity.queues.is_all();
    let visible = found
        .into_iter()
        .zip(counts)
        .filter(|(_, count)| sees_all || *count > 0);
    let companies = visible.map(|(profile, count)| Company {
        contacts: Some(count),
        ..profile.into()
    });
    Ok(Json(CompanyPage {
        companies: companies.collect(),
        next_cursor: page.next,
        total: sees_all.then_some(page.total),
        incomplete: page.incomplete,
    }))
}

/// Creates a company.
///
/// # Errors
/// Returns `forbidden` if your teams limit your queues, and `missing_field` or `invalid_value` if the name or a domain
/// is missing or invalid. Returns `company_exists` or `domain_in_use` if another company has the name or a domain.
#[utoipa::path(
    post, path = "/v1/companies", tag = "contacts", request_body = CompanyRequest,
    responses((status = 200, body = Company)),
    extensions(("x-permission" = json!("contacts:write")), ("x-audit" = json!("always: update_company")))
)]
pub async fn create(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(request): JsonBody<CompanyRequest>,
) -> Reply<Company> {
    scope::require_all_queues(&identity)?;
    if request.name.is_none() {
        return Err(Problem::invalid("missing_field", "/name", "a company needs a name"));
    }
    let id = CustomerId::company(new_record_number(&identity, key, &request));
    save(&state, &identity, id, request).await.map(Json)
}

/// Retrieves a company.
///
/// # Errors
/// Returns `unknown_company` if the company does not exist or you cannot see it.
#[utoipa::path(
    get, path = "/v1/companies/{company}", tag = "contacts",
    params(("company" = String, Path, description = "The ID of the company.")),
    responses((status = 200, body = Company)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(company): PathParams<String>,
) -> Reply<Company> {
    Ok(Json(visible_company(&state, &identity, &company).await?.into()))
}

/// Updates a company's name, domains or notes.
///
/// # Errors
/// Returns `unknown_company` if you cannot see the company, and `forbidden` if you set its name or domains while your
/// teams limit your queues. Returns `company_exists` or `domain_in_use` if another company has the name or a domain.
#[utoipa::path(
    patch, path = "/v1/companies/{company}", tag = "contacts", request_body = CompanyRequest,
    params(("company" = String, Path, description = "The ID of the company.")),
    responses((status = 200, body = Company)),
    extensions(("x-permission" = json!("contacts:write")), ("x-audit" = json!("always: update_company")))
)]
pub async fn patch(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(company): PathParams<String>,
    JsonBody(request): JsonBody<CompanyRequest>,
) -> Reply<Company> {
    let company = visible_company(&state, &identity, &company).await?;
    if request.name.is_some() || request.domains.is_some() {
        scope::require_all_queues(&identity)?;
    }
    save(&state, &identity, company.customer, request).await.map(Json)
}

/// Permanently deletes a company. Its contacts and their conversations are kept.
///
/// # Errors
/// Returns `unknown_company` if you cannot see the company, and `forbidden` if your teams limit your queues. Returns
/// `legal_hold` if one of its contacts is under a legal hold.
#[utoipa::path(
    delete, path = "/v1/companies/{company}", tag = "contacts",
    params(("company" = String, Path, description = "The ID of the company.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: delete_company")))
)]
pub async fn delete(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(company): PathParams<String>,
) -> Reply<ReceiptBody> {
    let id = visible_company(&state, &identity, &company).await?.customer;
    scope::require_all_queues(&identity)?;
    state.audit_change(&identity, "delete_company", &company).await?;
    let mut members = SearchContacts {
        fields: vec![(COMPANY_ID.to_owned(), company)],
        limit: PAGE_MAX,
        ..SearchContacts::default()
    };
    let leave = ContactUpdate::Fields([(COMPANY_ID.to_owned(), None)].into());
    loop {
        let query::FoundContacts { found, page } = state.query(identity.tenant, members.clone()).await?;
        let updates = found.into_iter().map(|one| (one.customer, leave.clone())).collect();
        submit(&state, &identity, updates).await?;
        members.cursor = page.next;
        if members.cursor.is_none() {
            break;
        }
    }
    erase(&state, &identity, id).await
}

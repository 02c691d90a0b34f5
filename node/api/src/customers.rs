//! Customers: what is known of them, what they have begun, and who turned out to be whom.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::{Caller, Staff, verify};
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::customers::Profile;
use engine::query::{self, is_full};
use engine::service::addresses::{ChannelDrivers, normalize_email};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::resources::{ChannelAccount, CustomerField, Resource};
use protocol::access::Identity;
use protocol::attribute::{Attribute, AttributeOrNull, Attributes};
use protocol::conversation::{Conversation, ConversationPage};
use protocol::limits::PAGE_MAX;
use protocol::token::Role;
use routing::command::{Command, Value};
use routing::contacts::ContactUpdate;
use routing::ids::{Channel, ConversationId, CustomerId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, patch))
        .routes(routes!(history))
        .routes(routes!(merge))
        .routes(routes!(unmerge))
        .routes(routes!(identify))
}

/// Where a customer is reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomerAddress {
    /// By which channel.
    #[schema(min_length = 1, max_length = 64, example = "email")]
    pub channel: String,
    /// Theirs there. Written always in the same way, for it is compared letter by letter.
    #[schema(min_length = 1, max_length = 254, example = "hana@example.org")]
    pub address: String,
}

/// What is known of a customer.
#[derive(Debug, Serialize, ToSchema)]
pub struct Contact {
    /// The id that stands for them.
    pub customer: String,
    /// Other ids that have stood for the same person.
    pub merged_ids: Vec<String>,
    /// By name.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub fields: Attributes,
    /// Where they are reached.
    pub addresses: Vec<CustomerAddress>,
    /// When something was last told of them.
    pub changed_at_ms: Option<u64>,
}

/// Customers.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactPage {
    /// By id.
    pub customers: Vec<Contact>,
    /// `cursor` of the next page, if there may be one.
    pub next_cursor: Option<String>,
}

/// Which customers.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ContactListParams {
    /// Whoever is reached at this address of `channel`.
    pub address: Option<String>,
    /// Goes with `address`; `email` unless given.
    pub channel: Option<String>,
    /// `next_cursor` of the page before.
    pub cursor: Option<String>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// What else is known of a customer.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ContactUpdateRequest {
    /// Fields that the tenant has set up (resources of the kind `customer_field`); `null`: not known any more. Others stay.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub fields: BTreeMap<String, Option<Attribute>>,
    /// Where they are reached, too.
    #[schema(max_items = 64)]
    pub add_addresses: Vec<CustomerAddress>,
    /// Where they are not any more.
    #[schema(max_items = 64)]
    pub remove_addresses: Vec<CustomerAddress>,
}

/// Another id.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MergeContactRequest {
    /// Which.
    #[schema(min_length = 1, max_length = 128)]
    pub merged_id: String,
}

/// Who somebody was until now.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IdentifyVisitorRequest {
    /// The token that they have had: it proves that what it began is theirs.
    pub visitor: String,
}

/// Which page of what a customer has begun.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ContactHistoryParams {
    /// `next_cursor` of the page before.
    pub cursor: Option<ConversationId>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

impl From<Profile> for Contact {
    fn from(known: Profile) -> Self {
        let address = |(channel, address): (Channel, String)| CustomerAddress {
            channel: channel.0,
            address,
        };
        Self {
            customer: known.customer.0,
            merged_ids: known.others.into_iter().map(|other| other.0).collect(),
            fields: known
                .fields
                .into_iter()
                .map(|(name, value)| (name, value.into()))
                .collect(),
            addresses: known.addresses.into_iter().map(address).collect(),
            changed_at_ms: Some(known.changed_at_ms).filter(|at_ms| *at_ms > 0),
        }
    }
}

/// A page of customers.
pub(super) async fn page(state: &AppState, tenant: TenantId, wanted: ContactListParams) -> Reply<ContactPage> {
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let (found, next) = match wanted.address {
        Some(address) => {
            let address = normalize_email(address);
            let channel = Channel(wanted.channel.unwrap_or_else(|| "email".to_owned()));
            let found = state
                .query(tenant, query::ContactsByAddress { channel, address })
                .await?;
            (found, None)
        }
        None => {
            let after = wanted.cursor.map(CustomerId);
            let found = state.query(tenant, query::Contacts { after, limit }).await?;
            let next = found.last().filter(|_| is_full(&found, limit));
            let next = next.map(|last| last.customer.0.clone());
            (found, next)
        }
    };
    Ok(axum::Json(ContactPage {
        customers: found.into_iter().map(Into::into).collect(),
        next_cursor: next,
    }))
}

/// One customer.
pub(super) async fn profile(state: &AppState, tenant: TenantId, customer: String) -> Result<Profile, Problem> {
    let unknown = Problem::not_found(
        "unknown_customer",
        format!("nothing is known of a customer `{customer}`"),
    );
    let found = state.query(tenant, query::Contact(CustomerId(customer))).await?;
    found.ok_or(unknown)
}

/// The tenant's contact fields and channel accounts, against which contact updates are validated.
pub(super) struct ContactValidator {
    fields: BTreeMap<String, CustomerField>,
    accounts: Vec<ChannelAccount>,
    drivers: Arc<dyn ChannelDrivers>,
}

impl ContactValidator {
    pub(super) async fn of(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let fields = list_resources(&*state.backend, tenant, CustomerField::KIND)
            .await?
            .into_iter();
        let said = fields.filter_map(|field| {
            let said = serde_json::from_str(field.body.as_deref()?).ok()?;
            Some((field.resource.name, said))
        });
        let accounts = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
        let accounts = accounts
            .iter()
            .filter_map(|account| serde_json::from_str(account.body.as_deref()?).ok());
        Ok(Self {
            fields: said.collect(),
            accounts: accounts.collect(),
            drivers: Arc::clone(state.channel_drivers()),
        })
    }

    /// Normalizes an address with every account of `channel`, because it is not known through which one the customer will write.
    fn normalize_address(&self, channel: &str, address: String) -> String {
        if self.accounts.iter().all(|account| account.channel != channel) {
            return normalize_email(address);
        }
        let accounts = self.accounts.iter().rev().filter(|account| account.channel == channel);
        accounts.fold(address, |address, account| {
            self.drivers.normalize_address(account, address)
        })
    }

    /// As facts; what is wrong is told with its place below `at`.
    pub(super) fn read(&self, news: ContactUpdateRequest, at: &str) -> Result<Vec<ContactUpdate>, Problem> {
        let mut all = Vec::new();
        let mut fields = BTreeMap::new();
        for (name, value) in news.fields {
            let value: Option<Value> = value.map(Into::into);
            let wrong = match (self.fields.get(&name), &value) {
                // What was known before its field went may be taken back.
                (None, None) => None,
                (None, Some(_)) => {
                    let known: Vec<_> = self.fields.keys().map(String::as_str).take(20).collect();
                    let known = match known.is_empty() {
                        true => "set up resources of the kind `customer_field` first".to_owned(),
                        false => format!("there are {}", known.join(", ")),
                    };
                    Some(("unknown_field", format!("customers have no field `{name}`: {known}")))
                }
                (Some(field), value) => {
                    let wrong = value.as_ref().and_then(|value| field.wrong(value));
                    wrong.map(|wrong| ("invalid_value", format!("{name}: {wrong}")))
                }
            };
            if let Some((code, wrong)) = wrong {
                return Err(Problem::invalid(code, format!("{at}/fields/{name}"), wrong));
            }
            fields.insert(name, value);
        }
        if !fields.is_empty() {
            all.push(ContactUpdate::Fields(fields));
        }
        for (addresses, theirs) in [(news.add_addresses, true), (news.remove_addresses, false)] {
            all.extend(addresses.into_iter().map(|address| ContactUpdate::Address {
                address: self.normalize_address(&address.channel, address.address),
                channel: Channel(address.channel),
                theirs,
            }));
        }
        Ok(all)
    }
}

/// Customers of whom something is known, or who have begun something; or the one with an address.
#[utoipa::path(
    get, path = "/v1/contacts", tag = "contacts", params(ContactListParams),
    responses((status = 200, body = ContactPage))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(wanted): QueryParams<ContactListParams>,
) -> Reply<ContactPage> {
    page(&state, identity.tenant, wanted).await
}

/// One customer, by any of their ids.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}", tag = "contacts",
    params(("customer" = String, Path, description = "Their id")),
    responses((status = 200, body = Contact))
)]
pub async fn get(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
) -> Reply<Contact> {
    let profile = profile(&state, identity.tenant, customer).await?;
    Ok(axum::Json(profile.into()))
}

/// Notes what else is known of a customer; nothing has to be known of them before.
#[utoipa::path(
    patch, path = "/v1/contacts/{customer}", tag = "contacts", request_body = ContactUpdateRequest,
    params(("customer" = String, Path, description = "Their id")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn patch(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(news): JsonBody<ContactUpdateRequest>,
) -> Reply<ReceiptBody> {
    let known = ContactValidator::of(&state, identity.tenant).await?.read(news, "")?;
    let customer = CustomerId(customer);
    commit_updates(
        &state,
        &identity,
        key,
        known.into_iter().map(|known| (customer.clone(), known)).collect(),
    )
    .await
}

/// Has the log note it.
pub(super) async fn commit_updates(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    news: Vec<(CustomerId, ContactUpdate)>,
) -> Reply<ReceiptBody> {
    let by = identity.principal();
    state
        .submit(identity, key, Command::UpdateContacts { updates: news, by })
        .await
}

/// What a customer has begun under any of their ids, the newest first: an agent sees here what there was, and reads what is
/// theirs, and all of a customer whom they serve now.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}/conversations", tag = "contacts",
    params(("customer" = String, Path, description = "Their id"), ContactHistoryParams),
    responses((status = 200, body = ConversationPage))
)]
pub async fn history(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
    QueryParams(wanted): QueryParams<ContactHistoryParams>,
) -> Reply<ConversationPage> {
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let profile = profile(&state, identity.tenant, customer).await?;
    let customers = [vec![profile.customer], profile.others].concat();
    let before = wanted.cursor;
    let question = query::ContactHistory {
        customers,
        before,
        limit,
    };
    let views = state.query(identity.tenant, question).await?;
    let next = views.last().filter(|_| is_full(&views, limit));
    let conversations: Vec<Conversation> = views
        .iter()
        .map(|view| state.render_conversation(&identity, view))
        .collect();
    Ok(axum::Json(ConversationPage {
        next_cursor: next.map(|view| view.conversation.to_string()),
        conversations,
    }))
}

async fn same(
    (state, identity, key): (AppState, Identity, RequestKey),
    customer: String,
    MergeContactRequest { merged_id }: MergeContactRequest,
    merged: bool,
) -> Reply<ReceiptBody> {
    let other = CustomerId(merged_id);
    let customer = CustomerId(customer);
    if merged {
        let found = state.query(identity.tenant, query::Contact(customer.clone())).await?;
        let is_part = found.is_some_and(|profile| profile.customer == other);
        if is_part {
            let detail = format!("`{}` is part of `{}` already", customer.0, other.0);
            return Err(Problem::invalid("already_merged", "/merged_id", detail));
        }
    }
    commit_updates(
        &state,
        &identity,
        key,
        vec![(customer, ContactUpdate::Merge { other, merged })],
    )
    .await
}

/// Another id has stood for the same person: what is known of it, and what it began, is this customer's from now on.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/merge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The id that stands for them from now on")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn merge(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(other): JsonBody<MergeContactRequest>,
) -> Reply<ReceiptBody> {
    same((state, identity, key), customer, other, true).await
}

/// They were two after all: each has again what was theirs.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/unmerge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The id that stood for both")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn unmerge(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(other): JsonBody<MergeContactRequest>,
) -> Reply<ReceiptBody> {
    same((state, identity, key), customer, other, false).await
}

/// For a visitor who has signed in: with the token of who they are now, and in the body the one that they had until then. What they have
/// begun, also what is still open, goes on as theirs.
#[utoipa::path(
    post, path = "/v1/me/identify", tag = "me", request_body = IdentifyVisitorRequest,
    responses((status = 200, body = ReceiptBody))
)]
pub async fn identify(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(IdentifyVisitorRequest { visitor }): JsonBody<IdentifyVisitorRequest>,
) -> Reply<ReceiptBody> {
    let Some(customer) = identity.customer().cloned() else {
        return Err(Problem::forbidden("this is for customers"));
    };
    let wrong = |detail: &str| Problem::invalid("token_invalid", "/visitor", detail);
    let before = verify(&*state.authority, &*state.backend, &visitor).await?;
    let before = before.map_err(|error| wrong(&error.to_string()))?;
    if before.tenant != identity.tenant || before.role != Role::Customer {
        return Err(wrong("it is not a customer's of this tenant"));
    }
    let visitor = CustomerId(before.subject);
    state
        .submit(&identity, key, Command::Identify { visitor, customer })
        .await
}

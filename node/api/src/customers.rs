//! Routes that read, update and merge contacts, and list their conversation history.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::{Caller, Staff, verify};
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::customers::Profile;
use engine::query::{self, FoundContacts, PageInfo};
use engine::service::addresses::{ChannelDrivers, normalize_email};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply};
use policy::resources::{ChannelAccount, CustomerField, Resource};
use protocol::access::Identity;
use protocol::attribute::origin::Verification;
use protocol::attribute::{Attribute, AttributeOrNull, Attributes};
use protocol::conversation::{Conversation, ConversationPage};
use protocol::limits::PAGE_MAX;
use protocol::token::Role;
use routing::command::{Command, Value};
use routing::contacts::ContactUpdate;
use routing::event::ConversationView;
use routing::ids::{Channel, ConversationId, CustomerId, TenantId};
use routing::verification::VerificationSource;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::conversation_list::{field_filter, search_text};

/// Returns the routes that manage contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, patch))
        .routes(routes!(history))
        .routes(routes!(merge))
        .routes(routes!(unmerge))
        .routes(routes!(identify))
}

/// An address at which a customer can be reached, such as an email address or phone number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomerAddress {
    /// The channel to which the address belongs.
    #[schema(min_length = 1, max_length = 64, example = "email")]
    pub channel: String,
    /// The customer's address on the channel. Use a consistent format, because addresses are matched exactly after
    /// normalization.
    #[schema(min_length = 1, max_length = 254, example = "hana@example.org")]
    pub address: String,
}

/// One of a contact's addresses, with its verification.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactAddress {
    /// The channel to which the address belongs.
    pub channel: String,
    /// The normalized address.
    pub address: String,
    /// Whether the address is verified, and by what. Only a verified address leads messages to this contact.
    pub verification: Verification,
}

/// The stored profile of a customer.
#[derive(Debug, Serialize, ToSchema)]
pub struct Contact {
    /// The contact's primary customer ID.
    pub customer: String,
    /// The other customer IDs that have been merged into this contact.
    pub merged_ids: Vec<String>,
    /// The values of the contact's custom fields, keyed by field name.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub fields: Attributes,
    /// Whether each of `fields` is verified, and by what.
    pub field_verification: BTreeMap<String, Verification>,
    /// The addresses at which the customer can be reached.
    pub addresses: Vec<ContactAddress>,
    /// The time of the last update to the contact, in Unix milliseconds. `null` if it has never been updated.
    pub changed_at_ms: Option<u64>,
}

/// A page of contacts.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactPage {
    /// The contacts: the best matches first if `text` is set, and otherwise in an arbitrary but stable order.
    pub customers: Vec<Contact>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
    /// The number of matching contacts on all pages.
    pub total: u64,
    /// Whether contacts may be missing, for example because the search index is being rebuilt.
    pub incomplete: bool,
}

/// The filter and pagination parameters for listing contacts.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ContactListParams {
    /// Words that must all occur in the contact's IDs, addresses or fields. End a prefix with `*`. A phone number also
    /// matches in its national format.
    #[param(max_length = 200)]
    pub text: Option<String>,
    /// A custom field and its exact value, as `name:value`.
    #[param(pattern = ":")]
    pub field: Option<String>,
    /// Returns the contacts that have exactly this address on `channel`, verified or not. Other filters are ignored.
    pub address: Option<String>,
    /// The channel to which `address` belongs. Defaults to `email`.
    pub channel: Option<String>,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<String>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// The changes to apply to a contact.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ContactUpdateRequest {
    /// The custom fields to set, keyed by name. Each must be defined by a `customer_field` resource. A `null` value
    /// clears the field, and omitted fields are unchanged.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub fields: BTreeMap<String, Option<Attribute>>,
    /// The addresses to add to the contact. They count as verified if you have `contacts:merge` and see all queues,
    /// unless the contact is an anonymous visitor.
    #[schema(max_items = 64)]
    pub add_addresses: Vec<CustomerAddress>,
    /// The addresses to remove from the contact.
    #[schema(max_items = 64)]
    pub remove_addresses: Vec<CustomerAddress>,
}

/// A request to merge a customer ID into a contact, or to undo that merge.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MergeContactRequest {
    /// The customer ID to merge into the contact, or to split from it when undoing a merge.
    #[schema(min_length = 1, max_length = 128)]
    pub merged_id: String,
}

/// A request to link an anonymous visitor to the signed-in customer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IdentifyVisitorRequest {
    /// The token that the visitor used before signing in. It proves that the visitor's conversations belong to the
    /// caller.
    pub visitor: String,
}

/// Pagination parameters for listing a contact's conversations.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ContactHistoryParams {
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<ConversationId>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

impl From<Profile> for Contact {
    fn from(known: Profile) -> Self {
        let address = |((channel, address), source): ((Channel, String), VerificationSource)| ContactAddress {
            channel: channel.0,
            address,
            verification: source.into(),
        };
        Self {
            customer: known.customer.0,
            merged_ids: known.others.into_iter().map(|other| other.0).collect(),
            fields: known
                .fields
                .into_iter()
                .map(|(name, value)| (name, value.into()))
                .collect(),
            field_verification: (known.field_sources.into_iter())
                .map(|(name, source)| (name, source.into()))
                .collect(),
            addresses: known.addresses.into_iter().map(address).collect(),
            changed_at_ms: Some(known.changed_at_ms).filter(|at_ms| *at_ms > 0),
        }
    }
}

/// Returns a page of contacts, or the contacts that have the requested address.
pub(super) async fn page(state: &AppState, identity: &Identity, params: ContactListParams) -> Reply<ContactPage> {
    let tenant = identity.tenant;
    let scope = scope::contact_scope(&*state.backend, identity).await?;
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let FoundContacts { found, page } = match (params.address, scope) {
        (Some(address), scope) => {
            let address = normalize_email(address);
            let channel = Channel(params.channel.unwrap_or_else(|| "email".to_owned()));
            let found = state
                .query(tenant, query::ContactsByAnyAddress { channel, address })
                .await?;
            let mut visible = Vec::new();
            for contact in found {
                visible.extend(match scope.clone() {
                    Some(scope) => {
                        let customer = contact.customer;
                        state.query(tenant, query::ContactInScope { customer, scope }).await?
                    }
                    None => Some(contact),
                });
            }
            let page = PageInfo {
                next: None,
                total: visible.len() as u64,
                incomplete: false,
            };
            FoundContacts { found: visible, page }
        }
        (None, scope) => {
            let search = query::SearchContacts {
                text: search_text(params.text.as_deref())?,
                fields: field_filter(params.field.as_deref())?,
                scope,
                cursor: params.cursor,
                limit,
            };
            state.query(tenant, search).await?
        }
    };
    Ok(axum::Json(ContactPage {
        customers: found.into_iter().map(Into::into).collect(),
        next_cursor: page.next,
        total: page.total,
        incomplete: page.incomplete,
    }))
}

/// Looks up a contact by its primary customer ID or by an ID that was merged into it. Returns an `unknown_customer`
/// error if there is no match that the caller may see.
pub(super) async fn profile(state: &AppState, identity: &Identity, customer: String) -> Result<Profile, Problem> {
    scope::visible_contact(&*state.backend, identity, CustomerId(customer)).await
}

/// Validates contact updates against a tenant's custom field definitions and channel accounts.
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

    /// Normalizes a customer's address on `channel`. The rules of all of the channel's accounts are applied, because
    /// the customer might write to any of them.
    fn normalize_address(&self, channel: &str, address: String) -> String {
        if self.accounts.iter().all(|account| account.channel != channel) {
            return normalize_email(address);
        }
        let accounts = self.accounts.iter().rev().filter(|account| account.channel == channel);
        accounts.fold(address, |address, account| {
            self.drivers.normalize_address(account, address)
        })
    }

    /// Validates a request and converts it to contact updates. Error locations are prefixed with the JSON pointer `at`.
    pub(super) fn read(&self, news: ContactUpdateRequest, at: &str) -> Result<Vec<ContactUpdate>, Problem> {
        let mut all = Vec::new();
        let mut fields = BTreeMap::new();
        for (name, value) in news.fields {
            let value: Option<Value> = value.map(Into::into);
            let wrong = match (self.fields.get(&name), &value) {
                // A value can still be cleared after its field definition has been deleted.
                (None, None) => None,
                (None, Some(_)) => {
                    let known: Vec<_> = self.fields.keys().map(String::as_str).take(20).collect();
                    let known = match known.is_empty() {
                        true => "define it as a `customer_field` resource first".to_owned(),
                        false => format!("the available fields are {}", known.join(", ")),
                    };
                    Some(("unknown_field", format!("unknown contact field `{name}`; {known}")))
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
                // `commit_updates` knows the caller and replaces this.
                source: VerificationSource::Customer,
            }));
        }
        Ok(all)
    }
}

/// Lists contacts, or finds contacts by address.
///
/// A customer has a contact once details have been stored for them or they have started a conversation. Agents, and
/// people whose teams list queues, see the contacts that have a conversation in their queues.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `bad_parameter` if a parameter is invalid, and
/// `search_unavailable` if the search index is down or too far behind. A lookup by `address` does not need the index.
#[utoipa::path(
    get, path = "/v1/contacts", tag = "contacts", params(ContactListParams),
    responses((status = 200, body = ContactPage)),
    extensions(("x-permission" = json!("contacts:read")))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ContactListParams>,
) -> Reply<ContactPage> {
    page(&state, &identity, params).await
}

/// Retrieves a contact by its primary ID or any merged ID.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_customer` if the contact does not exist.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = Contact)),
    extensions(("x-permission" = json!("contacts:read")))
)]
pub async fn get(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
) -> Reply<Contact> {
    let profile = profile(&state, &identity, customer).await?;
    Ok(axum::Json(profile.into()))
}

/// Updates a contact's custom fields and addresses.
///
/// If you can see all contacts, the contact is created if it does not exist.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_field` if a field is not defined for the tenant,
/// and `invalid_value` if a value does not match its field's definition. Removing an address fails with `forbidden` if
/// the contact has a conversation outside your queues, and with `legal_hold` if the contact is held.
#[utoipa::path(
    patch, path = "/v1/contacts/{customer}", tag = "contacts", request_body = ContactUpdateRequest,
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:write")))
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
    // `commit_updates` checks the contact of each update, and an empty request has no updates.
    if known.is_empty() {
        scope::check_contact(&*state.backend, &identity, &customer).await?;
    }
    commit_updates(
        &state,
        &identity,
        key,
        known.into_iter().map(|known| (customer.clone(), known)).collect(),
    )
    .await
}

/// Applies a batch of contact updates by submitting them to the state machine as one command.
pub(super) async fn commit_updates(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    mut news: Vec<(CustomerId, ContactUpdate)>,
) -> Reply<ReceiptBody> {
    crate::contact_changes::authorize(state, identity, &news).await?;
    crate::contact_changes::audit(state, identity, &news).await?;
    let by = identity.principal();
    let may_verify = scope::may_verify_addresses(identity);
    for (customer, update) in &mut news {
        if let ContactUpdate::Address { source, .. } = update {
            *source = match may_verify && !customer.is_visitor() {
                true => (&by).into(),
                false => VerificationSource::Customer,
            };
        }
    }
    state
        .submit(identity, key, Command::UpdateContacts { updates: news, by })
        .await
}

/// Lists a contact's conversations, newest first.
///
/// The list includes the conversations of customer IDs that were merged into the contact. It is limited to the queues
/// that you or your teams serve. Agents can read a transcript only if the conversation is their own or they are currently serving the
/// customer.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_customer` if the contact does not exist.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}/conversations", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact."), ContactHistoryParams),
    responses((status = 200, body = ConversationPage)),
    extensions(("x-permission" = json!("contacts:read")))
)]
pub async fn history(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
    QueryParams(params): QueryParams<ContactHistoryParams>,
) -> Reply<ConversationPage> {
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let profile = profile(&state, &identity, customer).await?;
    let customers = [vec![profile.customer], profile.others].concat();
    let query = |before, limit| query::ContactHistory {
        customers: customers.clone(),
        before,
        limit,
    };
    let queues = scope::history_queues(&identity);
    let is_visible = |view: &ConversationView| queues.covers(view.queue) || identity.may_see(view);
    let (views, next) = scope::visible_page(
        &*state.backend,
        identity.tenant,
        (params.cursor, limit),
        query,
        is_visible,
    )
    .await?;
    let conversations: Vec<Conversation> = views
        .iter()
        .map(|view| state.render_conversation(&identity, view))
        .collect();
    Ok(axum::Json(ConversationPage {
        next_cursor: next.map(|id| id.to_string()),
        conversations,
        total: None,
        incomplete: false,
    }))
}

async fn set_merged(
    (state, identity, key): (AppState, Identity, RequestKey),
    customer: String,
    MergeContactRequest { merged_id }: MergeContactRequest,
    merged: bool,
) -> Reply<ReceiptBody> {
    let other = CustomerId(merged_id);
    let customer = CustomerId(customer);
    if merged {
        scope::check_contact(&*state.backend, &identity, &customer).await?;
        let found = state.query(identity.tenant, query::Contact(customer.clone())).await?;
        let is_part = found.is_some_and(|profile| profile.customer == other);
        if is_part {
            let detail = format!("contact `{}` is already merged into contact `{}`", customer.0, other.0);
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

/// Merges another customer ID into a contact.
///
/// The details and conversations of `merged_id` become part of this contact.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `invalid` if the two IDs are the same, and `already_merged`
/// if this contact has itself been merged into `merged_id`. Returns `forbidden` if the merge affects conversations
/// outside your queues, and `legal_hold` if either contact is held.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/merge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The customer ID that remains the primary ID after the merge.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:merge")))
)]
pub async fn merge(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(other): JsonBody<MergeContactRequest>,
) -> Reply<ReceiptBody> {
    set_merged((state, identity, key), customer, other, true).await
}

/// Undoes a contact merge.
///
/// Each customer ID gets its own details and conversations back.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `invalid` if the two IDs are the same. Returns
/// `forbidden` if the contact has a conversation outside your queues, and `legal_hold` if it is held.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/unmerge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The primary customer ID of the merged contact.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:merge")))
)]
pub async fn unmerge(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(other): JsonBody<MergeContactRequest>,
) -> Reply<ReceiptBody> {
    set_merged((state, identity, key), customer, other, false).await
}

/// Links an anonymous visitor to the signed-in customer.
///
/// Authenticate with the customer's new token, and send the visitor's previous token in the body. The visitor's
/// conversations, including open ones, move to the customer.
///
/// # Errors
/// Returns `forbidden` if the caller is not a signed-in customer, and `token_invalid` if `visitor` is not a valid
/// widget token for the same tenant or is already linked to another customer.
#[utoipa::path(
    post, path = "/v1/me/identify", tag = "me", request_body = IdentifyVisitorRequest,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer")))
)]
pub async fn identify(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(IdentifyVisitorRequest { visitor }): JsonBody<IdentifyVisitorRequest>,
) -> Reply<ReceiptBody> {
    let Some(customer) = identity.customer().filter(|customer| !customer.is_visitor()).cloned() else {
        return Err(Problem::forbidden(
            "linking an anonymous visitor requires the token of a signed-in customer",
        ));
    };
    let wrong = |detail: &str| Problem::invalid("token_invalid", "/visitor", detail);
    let before = verify(&*state.authority, &*state.backend, &visitor).await?;
    let before = before.map_err(|error| wrong(&error.to_string()))?;
    if before.tenant != identity.tenant || before.role != Role::Customer {
        return Err(wrong("the visitor token does not belong to a customer of this tenant"));
    }
    let visitor = CustomerId(before.subject);
    if !visitor.is_visitor() {
        return Err(wrong(
            "only an anonymous visitor's token, issued by the widget, can be linked",
        ));
    }
    let linked = state.query(identity.tenant, query::Contact(visitor.clone())).await?;
    let is_taken =
        |profile: Profile| ![&visitor, &customer].contains(&&profile.customer) && !profile.others.contains(&customer);
    if linked.is_some_and(is_taken) {
        return Err(wrong("the visitor is already linked to another customer"));
    }
    state
        .submit(&identity, key, Command::Identify { visitor, customer })
        .await
}

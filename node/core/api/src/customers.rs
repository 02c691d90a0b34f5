//! Routes that read, update and merge contacts, and list their conversation history.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::{Caller, Staff, verify};
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::http::tenant_routes::PathId;
use engine::query::customers::{PRIMARY_ADDRESSES, Profile, TAGS, UNSUBSCRIBED, tags_in};
use engine::query::{self, ContactSelection, FoundContacts, PageInfo, SearchContacts};
use engine::service::addresses::{ChannelDrivers, normalize_email};
use engine::service::companies::visible_company;
use engine::service::privacy::conversation_ids_of;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, routes};
use policy::resources::{ChannelAccount, CustomerField, Resource};
use protocol::access::{Identity, Permission};
use protocol::attribute::origin::Verification;
use protocol::attribute::{Attribute, AttributeOrNull, Attributes};
use protocol::conversation::{Conversation, ConversationPage};
use protocol::limits::PAGE_MAX;
use protocol::token::Role;
use routing::command::{Command, IdempotencyKey, TOKEN_ATTRIBUTES, Value};
use routing::conversation::verification::VerificationSource;
use routing::event::{ConversationView, Phase};
use routing::ids::{Channel, ConversationId, CustomerId, TenantId};
use routing::platform::contacts::{BUILT_IN_FIELDS, ContactUpdate, NAME, NOTES, field_max_bytes};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::contact_blocking::blocked_contacts;
use crate::contact_corrections::{RECENT_MAX, correct_chats};
use crate::contact_input::{conflict, new_record_number};
use crate::conversation_list::{check_tag_count, field_filter, search_text, with_summary};

/// Returns the routes that manage contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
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

/// A name, email address or phone number that a customer provided in a conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct ProvidedValue {
    /// The text, as it was provided.
    pub value: String,
    /// Whether the value is verified, and by what.
    pub verification: Verification,
}

/// The company to which a contact belongs.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactCompany {
    /// The company's ID.
    pub company: String,
    /// The company's name.
    pub name: String,
    /// The verification of the field or email address that links the contact to the company.
    pub verification: Verification,
    /// The notes on the company, if it has any. Only `GET /v1/contacts/{customer}` sets them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
}

/// A merge that can be undone.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactMerge {
    /// The customer ID that was merged into the contact.
    pub customer: String,
    /// The name that is stored under that ID.
    pub name: Option<String>,
    /// One of the addresses that are stored under that ID.
    pub address: Option<String>,
}

/// The order of a contact list.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ContactSort {
    /// The contact with the latest update or conversation first.
    Recent,
}

/// The stored profile of a customer.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Contact {
    /// The contact's primary customer ID.
    pub customer: String,
    /// The other customer IDs that have been merged into this contact.
    pub merged_ids: Vec<String>,
    /// The merges that were made directly into this contact.
    pub merges: Vec<ContactMerge>,
    /// The name to display: the field `name`, or else the name in `provided`.
    pub name: Option<String>,
    /// The company in the field `company_id` or, without that field, the one with the domain of an email address.
    pub company: Option<ContactCompany>,
    /// The latest `name`, `email` and `phone` from the customer's conversations, such as those in a pre-chat form or
    /// token. They never lead messages to this contact. Values that are also in `addresses` are omitted.
    pub provided: BTreeMap<String, ProvidedValue>,
    /// When the latest conversation started, in Unix milliseconds.
    pub last_conversation_at_ms: Option<u64>,
    /// The values of the contact's built-in and custom fields, keyed by field name.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub fields: Attributes,
    /// Whether each of `fields` is verified, and by what.
    pub field_verification: BTreeMap<String, Verification>,
    /// The addresses at which the customer can be reached.
    pub addresses: Vec<ContactAddress>,
    /// The time of the last update to the contact, in Unix milliseconds. `null` if it has never been updated.
    pub changed_at_ms: Option<u64>,
    /// Present and `true` if the contact is blocked. Only `GET /v1/contacts/{customer}` sets it, and it can be a few
    /// seconds old.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blocked: bool,
}

/// A page of contacts.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactPage {
    /// The contacts: the best matches first if `text` is set, and otherwise in the order of `sort`.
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
    /// A comma-separated list of up to 20 tags, all of which the contact must have in any letter case. It needs log
    /// version 2.
    pub tag: Option<String>,
    /// If `true`, returns only the contacts that have a tag. It needs log version 2.
    pub tagged: Option<bool>,
    /// The ID of the company whose contacts to list.
    pub company: Option<String>,
    /// If `true`, returns the blocked contacts. It can be combined only with `cursor` and `limit`, and `total` counts
    /// only the returned page. A page can be short or empty although more follow. A contact with several entries can be
    /// on several pages.
    pub blocked: Option<bool>,
    /// The order if there is no `text`. The default is arbitrary, but stable while contacts change.
    #[param(inline)]
    pub sort: Option<ContactSort>,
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
    /// The fields to set, keyed by name. `name`, `job_title`, `location`, `notes`, `company_id`, `tags` (separated by
    /// commas), `primary_email`, `primary_phone` and the boolean `unsubscribed` are built in. Others must be defined by a
    /// `customer_field` resource. A `null` value clears the field, and omitted fields are unchanged.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub fields: BTreeMap<String, Option<Attribute>>,
    /// The addresses to add to the contact. They count as verified if you have `contacts:merge` and see all queues,
    /// unless the contact is an anonymous visitor.
    #[schema(max_items = 64)]
    pub add_addresses: Vec<CustomerAddress>,
    /// The addresses to remove from the contact, including unverified ones in `provided`. In the contact's open chats
    /// that you may change, an added address replaces the removed one that the customer typed.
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
    /// Whether to add `preview`, `first_question`, `contact_name` and `unread` to the conversations that you can read.
    pub previews: Option<bool>,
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
        let name = known.name().map(str::to_owned);
        let provided = known.provided.into_iter().map(|(name, detail)| {
            let (value, verification) = (detail.value, detail.source.into());
            (name, ProvidedValue { value, verification })
        });
        let merges = known.merges.into_iter().map(|record| ContactMerge {
            customer: record.customer.0,
            name: record.name,
            address: record.address,
        });
        Self {
            name,
            company: known.company.map(|company| ContactCompany {
                company: company.id.0,
                name: company.name,
                verification: company.source.into(),
                notes: None,
            }),
            provided: provided.collect(),
            merges: merges.collect(),
            last_conversation_at_ms: known.last_conversation_at_ms,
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
            blocked: false,
        }
    }
}

/// Selects the contacts of `company`, or all contacts.
pub(super) async fn selection(
    state: &AppState,
    identity: &Identity,
    company: Option<&str>,
) -> Result<ContactSelection, Problem> {
    Ok(match company {
        Some(company) => ContactSelection::members_of(&visible_company(state, identity, company).await?),
        None => ContactSelection::Contacts,
    })
}

/// Narrows `search` to the contacts that have a tag, and all those in the comma-separated `list`.
pub(super) async fn require_tags(
    state: &AppState,
    tenant: TenantId,
    search: &mut SearchContacts,
    list: &str,
) -> Result<(), Problem> {
    let tags = tags_in(list);
    check_tag_count(tags.len())?;
    state
        .backend
        .require_version(tenant, SearchContacts::TAGS_SINCE)
        .await?;
    search.require_tags(tags);
    Ok(())
}

impl ContactListParams {
    /// Refuses the parameters that the list of blocked contacts cannot apply.
    fn check_blocked(&self) -> Result<(), Problem> {
        let others = [
            ("text", self.text.is_some()),
            ("field", self.field.is_some()),
            ("tag", self.tag.is_some()),
            ("tagged", self.tagged == Some(true)),
            ("company", self.company.is_some()),
            ("sort", self.sort.is_some()),
            ("address", self.address.is_some()),
            ("channel", self.channel.is_some()),
        ];
        match others.into_iter().find(|(_, is_set)| *is_set) {
            Some((name, _)) if self.blocked == Some(true) => {
                let detail = format!("`blocked` cannot be combined with `{name}`");
                Err(Problem::bad_request("bad_parameter", detail))
            }
            _ => Ok(()),
        }
    }
}

/// Returns a page of contacts, or the contacts that have the requested address.
async fn page(state: &AppState, identity: &Identity, params: ContactListParams) -> Reply<ContactPage> {
    params.check_blocked()?;
    let tenant = identity.tenant;
    let scope = scope::contact_scope(&*state.backend, identity).await?;
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let FoundContacts { found, page } = match (params.address, scope) {
        _ if params.blocked == Some(true) => blocked_contacts(state, identity, params.cursor, limit).await?,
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
            visible.retain(|found| !found.customer.is_company());
            let page = PageInfo {
                next: None,
                total: visible.len() as u64,
                incomplete: false,
            };
            FoundContacts { found: visible, page }
        }
        (None, scope) => {
            let mut search = SearchContacts {
                selection: selection(state, identity, params.company.as_deref()).await?,
                recent_first: params.sort.is_some(),
                text: search_text(params.text.as_deref())?,
                fields: field_filter(params.field.as_deref())?,
                scope,
                cursor: params.cursor,
                limit,
            };
            if params.tag.is_some() || params.tagged == Some(true) {
                require_tags(state, tenant, &mut search, params.tag.as_deref().unwrap_or_default()).await?;
            }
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
        let definitions = fields.filter_map(|field| {
            let definition = serde_json::from_str(field.body.as_deref()?).ok()?;
            Some((field.resource.name, definition))
        });
        let accounts = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
        let accounts = accounts
            .iter()
            .filter_map(|account| serde_json::from_str(account.body.as_deref()?).ok());
        Ok(Self {
            fields: definitions.collect(),
            accounts: accounts.collect(),
            drivers: Arc::clone(state.channel_drivers()),
        })
    }

    /// Normalizes a customer's address on `channel`. The rules of all of the channel's accounts are applied, because
    /// the customer might write to any of them.
    pub(super) fn normalize_address(&self, channel: &str, address: String) -> String {
        if self.accounts.iter().all(|account| account.channel != channel) {
            return normalize_email(address);
        }
        let accounts = self.accounts.iter().rev().filter(|account| account.channel == channel);
        accounts.fold(address, |address, account| {
            self.drivers.normalize_address(account, address)
        })
    }

    /// Returns the names of the defined fields that are not built in.
    pub(super) fn custom_fields(self) -> impl Iterator<Item = String> {
        self.fields
            .into_keys()
            .filter(|name| !BUILT_IN_FIELDS.contains(&name.as_str()))
    }

    /// Returns the error code and message if a field cannot have `value`. A definition overrides a built-in field.
    pub(super) fn field_error(&self, name: &str, value: &Value) -> Option<(&'static str, String)> {
        let max = field_max_bytes(name);
        if matches!(value, Value::Text(text) if text.len() > max) {
            return Some(("too_large", format!("{name}: the limit is {max} bytes")));
        }
        let error = match self.fields.get(name) {
            Some(CustomerField(field)) => field.value_error(value),
            None if name == UNSUBSCRIBED => {
                (!matches!(value, Value::Bool(_))).then(|| "expected `true` or `false`".to_owned())
            }
            None if name == TAGS || PRIMARY_ADDRESSES.contains(&name) || BUILT_IN_FIELDS.contains(&name) => {
                (!matches!(value, Value::Text(_))).then(|| "expected a string".to_owned())
            }
            None => {
                let defined = self.fields.keys().map(String::as_str).take(20);
                let known = defined
                    .chain(BUILT_IN_FIELDS)
                    .chain([TAGS, UNSUBSCRIBED])
                    .chain(PRIMARY_ADDRESSES)
                    .collect::<Vec<_>>()
                    .join(", ");
                let advice = format!("define it as a `customer_field` resource, or use one of {known}");
                return Some(("unknown_field", format!("unknown contact field `{name}`; {advice}")));
            }
        };
        error.map(|error| ("invalid_value", format!("{name}: {error}")))
    }

    /// Validates a request and converts it to contact updates. Error locations are prefixed with the JSON pointer `at`.
    pub(super) fn read(&self, news: ContactUpdateRequest, at: &str) -> Result<Vec<ContactUpdate>, Problem> {
        let mut all = Vec::new();
        let mut fields = BTreeMap::new();
        for (name, value) in news.fields {
            let value: Option<Value> = value.map(Into::into);
            // A value can still be cleared after its field definition has been deleted.
            if let Some((code, wrong)) = value.as_ref().and_then(|value| self.field_error(&name, value)) {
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
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("read: search_contacts")))
)]
pub async fn list(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ContactListParams>,
) -> Reply<ContactPage> {
    page(&state, &identity, params).await
}

/// Creates a contact with a generated ID.
///
/// You can see a contact that you created even if it has no conversation in your queues. To choose the ID, use
/// `PATCH /v1/contacts/{customer}`.
///
/// # Errors
/// Returns `invalid_value` if the request sets nothing or a value is invalid, `unknown_field` if a field is not defined,
/// and `address_in_use` if another contact has one of the addresses as a verified address. Returns `forbidden` for an
/// API key that is limited to some queues.
#[utoipa::path(
    post, path = "/v1/contacts", tag = "contacts", request_body = ContactUpdateRequest,
    responses((status = 200, body = Contact)),
    extensions(
        ("x-permission" = json!("contacts:write")),
        ("x-audit" = json!("always: update_contact | add_address | remove_address"))
    )
)]
pub async fn create(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(request): JsonBody<ContactUpdateRequest>,
) -> Reply<Contact> {
    // Unlike a person, an API key would not see the contact that it created.
    if identity.agent().is_none() && !scope::served_queues(&identity).is_all() {
        return Err(Problem::forbidden(
            "an API key needs access to all queues to create a contact",
        ));
    }
    if request.fields.values().all(Option::is_none) && request.add_addresses.is_empty() {
        return Err(Problem::unprocessable(
            "invalid_value",
            "a new contact needs a field or an address",
        ));
    }
    let customer = CustomerId::contact(new_record_number(&identity, key, &request));
    let mut updates = Vec::new();
    for update in ContactValidator::of(&state, identity.tenant).await?.read(request, "")? {
        if let ContactUpdate::Address { channel, address, .. } = update.clone() {
            let detail = format!("another contact has the address `{address}`");
            let owners = state
                .query(identity.tenant, query::ContactsByAddress { channel, address })
                .await?;
            if owners.iter().any(|owner| owner.customer != customer) {
                return Err(conflict("address_in_use", detail));
            }
        }
        updates.push((customer.clone(), update));
    }
    crate::contact_changes::check_companies(&state, &identity, &updates).await?;
    submit_updates(&state, &identity, key, updates).await.map(drop)?;
    Ok(axum::Json(profile(&state, &identity, customer.0).await?.into()))
}

/// Retrieves a contact by its primary ID or any merged ID.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_customer` if the contact does not exist.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = Contact)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathId(customer): PathId<String>,
) -> Reply<Contact> {
    let profile = profile(&state, &identity, customer).await?;
    let blocked = (state.blocklists)
        .blocks_contact(&*state.backend, identity.tenant, &profile.customer)
        .await?;
    let mut contact = Contact {
        blocked,
        ..Contact::from(profile)
    };
    // A caller who sees a contact also sees its company.
    if let Some(company) = &mut contact.company {
        let stored = query::Contact(CustomerId(company.company.clone()));
        let stored = state.query(identity.tenant, stored).await?;
        company.notes = stored.and_then(|stored| stored.text(NOTES).map(str::to_owned));
    }
    Ok(axum::Json(contact))
}

/// Updates a contact's fields and addresses.
///
/// If you can see all contacts, the contact is created if it does not exist. Returns the updated contact. Without
/// `contacts:read`, only its `customer` field is filled in.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_field` if a field is not defined for the tenant,
/// and `invalid_value` if a value does not match its field's definition. Removing an address fails with `forbidden` if
/// the contact has a conversation outside your queues, and with `legal_hold` if the contact is held. So does clearing
/// or overwriting a held contact's field.
#[utoipa::path(
    patch, path = "/v1/contacts/{customer}", tag = "contacts", request_body = ContactUpdateRequest,
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = Contact)),
    extensions(
        ("x-permission" = json!("contacts:write")),
        ("x-audit" = json!("always: update_contact | add_address | remove_address"))
    )
)]
pub async fn patch(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
    JsonBody(mut news): JsonBody<ContactUpdateRequest>,
) -> Reply<Contact> {
    let customer = CustomerId(customer);
    let before = state.query(identity.tenant, query::Contact(customer.clone())).await?;
    // What a customer typed was never normalized, so it is removed as it was written.
    let is_typed = |removed: &mut CustomerAddress| {
        let mut provided = before.iter().flat_map(|contact| contact.provided.values());
        provided.any(|detail| detail.value == removed.address)
    };
    let typed: Vec<_> = news.remove_addresses.extract_if(.., is_typed).collect();
    let mut known = ContactValidator::of(&state, identity.tenant).await?.read(news, "")?;
    known.extend(typed.into_iter().map(|removed| ContactUpdate::Address {
        channel: Channel(removed.channel),
        address: removed.address,
        theirs: false,
        source: VerificationSource::Customer,
    }));
    // `commit_updates` checks the contact of each update, and an empty request has no updates.
    if known.is_empty() {
        scope::check_contact(&*state.backend, &identity, &customer).await?;
    }
    // A value that stayed under a merged ID would still appear in the profile.
    let removals: Vec<_> = known.iter().filter_map(removal).collect();
    let mut updates: Vec<_> = known.iter().map(|known| (customer.clone(), known.clone())).collect();
    if !removals.is_empty()
        && let Some(contact) = &before
    {
        scope::check_contact(&*state.backend, &identity, &customer).await?;
        for id in contact.ids().filter(|id| **id != customer) {
            updates.extend(removals.iter().map(|update| (id.clone(), update.clone())));
        }
    }
    let axum::Json(receipt) = commit_updates(&state, &identity, key, updates).await?;
    Box::pin(correct_chats(&state, &identity, &customer, &known)).await?;
    let id_only = Contact {
        customer: customer.0.clone(),
        ..Contact::default()
    };
    if !identity.has(Permission::ContactsRead) {
        return Ok(axum::Json(id_only));
    }
    match profile(&state, &identity, customer.0).await {
        // An update that sets nothing creates no contact.
        Err(problem) if problem.status == 404 && !receipt.repeated => Ok(axum::Json(id_only)),
        found => Ok(axum::Json(found?.into())),
    }
}

/// Returns the part of an update that removes fields or an address, if any.
fn removal(update: &ContactUpdate) -> Option<ContactUpdate> {
    match update {
        ContactUpdate::Fields(fields) => {
            let mut cleared = fields.clone();
            cleared.retain(|_, value| value.is_none());
            (!cleared.is_empty()).then_some(ContactUpdate::Fields(cleared))
        }
        ContactUpdate::Address { theirs: false, .. } => Some(update.clone()),
        _ => None,
    }
}

/// Applies a batch of contact updates by submitting them to the state machine as one command.
pub(super) async fn commit_updates(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    updates: Vec<(CustomerId, ContactUpdate)>,
) -> Reply<ReceiptBody> {
    crate::contact_changes::authorize(state, identity, &updates).await?;
    submit_updates(state, identity, key, updates).await
}

/// Audits and submits updates that are already authorized.
async fn submit_updates(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    mut news: Vec<(CustomerId, ContactUpdate)>,
) -> Reply<ReceiptBody> {
    // A retry with an idempotency key changes nothing, and its first attempt was audited.
    let earlier = query::RequestResult(identity.key(key.instance, key.number));
    if !IdempotencyKey::is_opaque_number(key.number) || state.query(identity.tenant, earlier).await?.is_none() {
        crate::contact_changes::audit(state, identity, &news).await?;
    }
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
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("none")))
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
    let is_visible = |view: &ConversationView| {
        (queues.covers(view.queue) || identity.may_see(view)) && !query::is_unanswered_transcript(view)
    };
    let (views, next) = scope::visible_page(
        &*state.backend,
        identity.tenant,
        (params.cursor, limit),
        query,
        is_visible,
    )
    .await?;
    let mut conversations: Vec<Conversation> = Vec::new();
    for view in &views {
        let mut shown = state.render_conversation(&identity, view);
        // The history also lists conversations whose messages the caller may not read.
        if params.previews == Some(true) && identity.may_see(view) {
            let summary = query::Summarize(view.conversation, (&identity).into());
            shown = with_summary(shown, state.query(identity.tenant, summary).await?);
            if view.subject().is_none() && shown.preview.is_some() {
                let opening = query::Entries {
                    conversation: view.conversation,
                    after: 0,
                    limit: query::FIRST_QUESTION_ENTRIES,
                };
                shown.first_question = query::first_question(&state.query(identity.tenant, opening).await?);
            }
        }
        conversations.push(shown);
    }
    Ok(axum::Json(ConversationPage {
        next_cursor: next.map(|id| id.to_string()),
        conversations,
        total: None,
        incomplete: false,
        too_many_contacts: false,
    }))
}

async fn set_merged(
    (state, identity, key): (AppState, Identity, RequestKey),
    customer: String,
    MergeContactRequest { merged_id }: MergeContactRequest,
    merged: bool,
) -> Reply<ReceiptBody> {
    crate::contact_changes::require_unless_shared(&identity, Permission::ContactsMerge)?;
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
/// The details and conversations of `merged_id` become part of this contact. You need `contacts:merge` or the role
/// `shared_inbox_agent`. That role cannot merge a signed-in customer into a visitor or another signed-in customer.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `invalid` if the two IDs are the same, and `already_merged`
/// if this contact has itself been merged into `merged_id`. Returns `forbidden` if the merge affects conversations
/// outside your queues, and `legal_hold` if either contact is held.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/merge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The customer ID that remains the primary ID after the merge.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:merge | contacts:write")), ("x-audit" = json!("always: merge_contacts")))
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
/// Each customer ID gets its own details and conversations back. You need `contacts:merge` or the role
/// `shared_inbox_agent`.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `invalid` if the two IDs are the same. Returns
/// `forbidden` if the contact has a conversation outside your queues, and `legal_hold` if it is held.
#[utoipa::path(
    post, path = "/v1/contacts/{customer}/unmerge", tag = "contacts", request_body = MergeContactRequest,
    params(("customer" = String, Path, description = "The primary customer ID of the merged contact.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("contacts:merge | contacts:write")), ("x-audit" = json!("always: unmerge_contacts")))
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
/// conversations, including open ones, move to the customer. If the new token has the attribute `name`, the open ones
/// get it as `token.name`.
///
/// # Errors
/// Returns `forbidden` if the caller is not a signed-in customer, and `token_invalid` if `visitor` is not a valid
/// widget token for the same tenant or is already linked to another customer.
#[utoipa::path(
    post, path = "/v1/me/identify", tag = "me", request_body = IdentifyVisitorRequest,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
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
    let name = identity.signed.get(NAME);
    let unnamed = match name {
        Some(_) => conversation_ids_of(&state, identity.tenant, std::slice::from_ref(&visitor)).await?,
        None => Vec::new(),
    };
    let command = Command::Identify { visitor, customer };
    let receipt = state.submit(&identity, key, command).await?;
    for conversation in unnamed.into_iter().rev().take(RECENT_MAX) {
        let found = state.query(identity.tenant, query::Conversation(conversation)).await;
        let is_own_and_open =
            |view: ConversationView| view.phase != Phase::Closed && identity.customer() == Some(&view.customer);
        if found.ok().flatten().is_some_and(is_own_and_open) {
            let command = Command::SetAttributes {
                conversation,
                attributes: BTreeMap::from([(format!("{TOKEN_ATTRIBUTES}{NAME}"), name.cloned())]),
            };
            // The link is committed, so a chat that has just ended or has no room for the name does not fail it.
            let _ = state.submit(&identity, RequestKey::own(), command).await;
        }
    }
    Ok(receipt)
}

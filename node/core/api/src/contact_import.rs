//! The route that creates or updates contacts from the rows of a spreadsheet.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::JsonBody;
use engine::query::customers::Profile;
use engine::service::addresses::{PhoneNumbers, is_email};
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, query, routes};
use protocol::access::{Identity, Permission};
use protocol::attribute::{Attribute, Attributes};
use routing::command::Value;
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId};
use routing::limits::{CONTACT_UPDATES_MAX, CUSTOMER_FIELDS_MAX, CUSTOMER_MAX_BYTES};
use routing::platform::contacts::{COMPANY_ID, ContactUpdate, NAME};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::companies;
use crate::contact_input::{EMAIL, PHONE_CHANNELS};
use crate::customers::{ContactValidator, commit_updates};

/// The size at which pending updates are committed. It leaves room in the command for the largest possible row.
const PENDING_MAX_BYTES: usize = 32 << 10;
/// The maximum number of email addresses and phone numbers in one row.
const ROW_ADDRESSES_MAX: usize = 20;

/// Returns the route that imports contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(import))
}

/// A batch of contacts to import.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ContactImportRequest {
    /// The rows, which are applied in order.
    #[schema(min_items = 1, max_items = 200)]
    pub rows: Vec<ContactImportRow>,
    /// The ISO 3166 code of the country of phone numbers that do not start with `+`.
    #[schema(max_length = 3, example = "JP")]
    pub country: Option<String>,
}

/// One contact to import. It needs a customer ID, an email address or a phone number.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ContactImportRow {
    /// The customer's ID in your own system, or the ID of an existing contact.
    pub customer: Option<String>,
    /// The email addresses to add.
    pub emails: Vec<String>,
    /// The phone numbers to add.
    pub phones: Vec<String>,
    /// The name of the contact's company, which is created if it does not exist.
    pub company: Option<String>,
    /// The built-in and custom fields to set, except for `company_id`.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub fields: Attributes,
}

/// The results of a contact import.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactImportResponse {
    /// One result for each row, in the same order.
    pub results: Vec<ContactImportResult>,
}

/// The result of importing one row.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactImportResult {
    /// What happened to the row.
    pub outcome: ContactImportOutcome,
    /// The contact's ID, or `null` if the row failed.
    pub customer: Option<String>,
    /// Why the row failed, or which phone numbers were left out.
    pub issues: Vec<ContactImportIssue>,
}

/// What an import did with a row.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ContactImportOutcome {
    /// A contact was created.
    Created,
    /// An existing contact was changed.
    Updated,
    /// An existing contact already had all values.
    Unchanged,
    /// Nothing was stored.
    Failed,
}

/// A problem with a row of a contact import.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactImportIssue {
    /// `missing_identifier`, `invalid_email`, `invalid_phone`, `address_in_use`, `unknown_field`, `invalid_value` or
    /// `too_large`.
    pub code: &'static str,
    /// The address, or the name of the field, that has the problem. Empty if it concerns the whole row.
    pub subject: String,
    /// A human-readable description.
    pub detail: String,
}

fn issue(code: &'static str, subject: &str, detail: impl Into<String>) -> ContactImportIssue {
    ContactImportIssue {
        code,
        subject: subject.to_owned(),
        detail: detail.into(),
    }
}

fn in_use(address: &str) -> ContactImportIssue {
    issue("address_in_use", address, "another contact has this address")
}

/// Imports contacts, with a result for each row.
///
/// A row updates the contact with its customer ID, or else the one with one of its email addresses as a verified
/// address. A row with neither is matched by phone number. Other rows create contacts. Nothing is removed, so it is safe
/// to repeat a request. New addresses are verified. A phone number that is invalid or belongs to another contact is left
/// out and reported.
///
/// # Errors
/// Returns `forbidden` unless you also have `contacts:write` and see all queues, and `invalid_value` for an unknown
/// `country`. If the request fails with a temporary error, some rows may have been imported.
#[utoipa::path(
    post, path = "/v1/contact-import", tag = "contacts", request_body = ContactImportRequest,
    responses((status = 200, body = ContactImportResponse)),
    extensions(
        ("x-permission" = json!("contacts:merge")),
        ("x-audit" = json!("sometimes: update_contact | add_address | remove_address"))
    )
)]
pub async fn import(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(request): JsonBody<ContactImportRequest>,
) -> Reply<ContactImportResponse> {
    identity.require(Permission::ContactsWrite)?;
    if !scope::may_verify_addresses(&identity) {
        return Err(Problem::forbidden("importing contacts requires access to all queues"));
    }
    let mut importer = Importer {
        phones: PhoneNumbers::new(request.country.as_deref()).map_err(|problem| problem.at("/country"))?,
        validator: ContactValidator::of(&state, identity.tenant).await?,
        state,
        identity,
        pending: Pending::default(),
    };
    let mut results = Vec::new();
    for row in request.rows {
        let mut issues = Vec::new();
        let (outcome, customer) = match importer.import(row, &mut issues).await {
            Ok((outcome, customer)) => (outcome, Some(customer.0)),
            Err(Failure::Request(problem)) => return Err(problem),
            Err(Failure::Row(issue)) => {
                issues.push(issue);
                (ContactImportOutcome::Failed, None)
            }
        };
        results.push(ContactImportResult {
            outcome,
            customer,
            issues,
        });
    }
    importer.commit().await?;
    Ok(Json(ContactImportResponse { results }))
}

enum Failure {
    Row(ContactImportIssue),
    Request(Problem),
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::Request(problem)
    }
}

impl From<ContactImportIssue> for Failure {
    fn from(issue: ContactImportIssue) -> Self {
        Self::Row(issue)
    }
}

/// The updates of consecutive rows, which share one command.
#[derive(Default)]
struct Pending {
    updates: Vec<(CustomerId, ContactUpdate)>,
    bytes: usize,
    /// The IDs and addresses of the affected contacts. A row that has one of them must see the updates.
    keys: BTreeSet<String>,
}

struct Importer {
    state: AppState,
    identity: Identity,
    validator: ContactValidator,
    phones: PhoneNumbers,
    pending: Pending,
}

impl Importer {
    async fn commit(&mut self) -> Result<(), Problem> {
        let updates = std::mem::take(&mut self.pending).updates;
        if updates.is_empty() {
            return Ok(());
        }
        commit_updates(&self.state, &self.identity, RequestKey::own(), updates)
            .await
            .map(drop)
    }

    fn fields(&self, row: &ContactImportRow) -> Result<BTreeMap<String, Option<Value>>, ContactImportIssue> {
        if row.fields.len() >= CUSTOMER_FIELDS_MAX || row.emails.len() + row.phones.len() > ROW_ADDRESSES_MAX {
            return Err(issue("too_large", "", "the row has too many fields or addresses"));
        }
        if row.fields.contains_key(COMPANY_ID) {
            return Err(issue("unknown_field", COMPANY_ID, "name the company in `company`"));
        }
        let mut fields = BTreeMap::new();
        for (name, value) in &row.fields {
            let value: Value = value.clone().into();
            if let Some((code, detail)) = self.validator.field_error(name, &value) {
                return Err(issue(code, name, detail));
            }
            fields.insert(name.clone(), Some(value));
        }
        Ok(fields)
    }

    /// Returns a row's normalized addresses as (channel, address), with email addresses first.
    fn addresses(
        &self,
        row: &ContactImportRow,
        issues: &mut Vec<ContactImportIssue>,
    ) -> Result<BTreeSet<(Channel, String)>, ContactImportIssue> {
        let mut addresses = BTreeSet::new();
        for input in &row.emails {
            let email = self.validator.normalize_address(EMAIL, input.trim().to_owned());
            if !is_email(&email) {
                return Err(issue("invalid_email", input, "this is not an email address"));
            }
            addresses.insert((Channel(EMAIL.to_owned()), email));
        }
        for input in &row.phones {
            match self.phones.to_e164(input) {
                Some(number) => _ = addresses.insert((Channel(PHONE_CHANNELS[0].to_owned()), number)),
                None => issues.push(issue(
                    "invalid_phone",
                    input,
                    "this is not a phone number with a known country",
                )),
            }
        }
        Ok(addresses)
    }

    /// Returns the ID that a row names, and its contact.
    async fn by_id(&self, id: Option<String>) -> Result<(Option<CustomerId>, Option<Profile>), Failure> {
        let Some(id) = id.filter(|id| !id.is_empty()).map(CustomerId) else {
            return Ok((None, None));
        };
        if id.0.len() > CUSTOMER_MAX_BYTES || id.is_company() {
            return Err(issue("invalid_value", "customer", "this cannot be a customer ID").into());
        }
        let contact = self
            .state
            .query(self.identity.tenant, query::Contact(id.clone()))
            .await?;
        // A generated ID from another workspace's export means nothing here.
        let is_foreign = contact.is_none() && (id.is_address() || id.is_visitor() || id.is_staff_created());
        Ok(((!is_foreign).then_some(id), contact))
    }

    async fn import(
        &mut self,
        row: ContactImportRow,
        issues: &mut Vec<ContactImportIssue>,
    ) -> Result<(ContactImportOutcome, CustomerId), Failure> {
        let (mut fields, addresses) = (self.fields(&row)?, self.addresses(&row, issues)?);
        let mut keys: BTreeSet<String> = addresses.iter().map(|(_, address)| address.clone()).collect();
        keys.extend(row.customer.clone());
        let is_full = self.pending.bytes >= PENDING_MAX_BYTES
            || self.pending.updates.len() + ROW_ADDRESSES_MAX >= CONTACT_UPDATES_MAX;
        if is_full || !self.pending.keys.is_disjoint(&keys) {
            self.commit().await?;
        }
        let (id, mut contact) = self.by_id(row.customer).await?;
        if id.is_none() && addresses.is_empty() {
            let detail = "the row needs an email address, a phone number or a customer ID";
            return Err(issue("missing_identifier", "", detail).into());
        }
        let mut updates = Vec::new();
        for (channel, address) in addresses {
            let lookup = (channel.clone(), address.clone());
            // An import must not verify an address that the contact only claims.
            if contact
                .as_ref()
                .is_some_and(|known| known.addresses.contains_key(&lookup))
            {
                continue;
            }
            let owners = query::ContactsByAddress {
                channel: lookup.0,
                address: lookup.1,
            };
            let owner = self.state.query(self.identity.tenant, owners).await?.into_iter().next();
            // Colleagues share a switchboard, so a number identifies only a row without an email address or another name.
            let identifies = |owner: &Profile| {
                let is_namesake = match (owner.text(NAME), fields.get(NAME)) {
                    (Some(known), Some(Some(Value::Text(name)))) => known.to_lowercase() == name.to_lowercase(),
                    _ => true,
                };
                channel.0 == EMAIL || (row.emails.is_empty() && is_namesake)
            };
            match owner {
                Some(owner) if id.is_none() && contact.is_none() && identifies(&owner) => contact = Some(owner),
                Some(_) if channel.0 == EMAIL => return Err(in_use(&address).into()),
                Some(_) => issues.push(in_use(&address)),
                None => updates.push(ContactUpdate::Address {
                    channel,
                    address,
                    theirs: true,
                    // `commit_updates` replaces this.
                    source: VerificationSource::Customer,
                }),
            }
        }
        if id.is_none() && contact.is_none() && updates.is_empty() {
            return Err(issue("missing_identifier", "", "the row has no address of its own").into());
        }
        if let Some(name) = row.company.filter(|name| !name.trim().is_empty()) {
            let company = match companies::find_or_create(&self.state, &self.identity, &name).await {
                Err(problem) if problem.status == 422 => {
                    return Err(issue(problem.code, "company", problem.detail).into());
                }
                company => company?,
            };
            fields.insert(COMPANY_ID.to_owned(), Some(Value::Text(company)));
        }
        if let Some(contact) = &contact {
            fields.retain(|name, value| !has_value(contact, name, value.as_ref()));
            keys.extend(contact.ids().map(|id| id.0.clone()));
            keys.extend(contact.addresses.keys().map(|(_, address)| address.clone()));
        }
        if !fields.is_empty() || contact.is_none() {
            updates.push(ContactUpdate::Fields(fields));
        }
        let (outcome, customer) = match contact {
            Some(contact) if updates.is_empty() => (ContactImportOutcome::Unchanged, contact.customer),
            Some(contact) => (ContactImportOutcome::Updated, contact.customer),
            None => (
                ContactImportOutcome::Created,
                id.unwrap_or_else(|| CustomerId::contact(rand::random())),
            ),
        };
        self.pending.keys.extend(keys);
        for update in updates {
            let update = (customer.clone(), update);
            self.pending.bytes += cluster::codec::encode(&update).len();
            self.pending.updates.push(update);
        }
        Ok((outcome, customer))
    }
}

/// Returns whether a contact already shows a value. Storing a name or company that is only derived would verify it.
fn has_value(contact: &Profile, field: &str, value: Option<&Value>) -> bool {
    match (field, value) {
        (NAME, Some(Value::Text(name))) => contact.name() == Some(name.as_str()),
        (COMPANY_ID, Some(Value::Text(id))) => contact.company.as_ref().is_some_and(|company| company.id.0 == *id),
        _ => contact.fields.get(field) == value,
    }
}

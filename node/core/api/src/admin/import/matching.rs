//! Matches imported contacts and companies with existing ones, and works out what to add to them.

use std::collections::{BTreeMap, BTreeSet};

use engine::AppState;
use engine::query::customers::{COMPANY_DOMAIN, COMPANY_NAME};
use engine::query::{ContactCandidates, ImportCandidates, KnownContact};
use engine::service::addresses::{PhoneNumbers, is_domain, is_email, normalize_email};
use protocol::attribute::attributes_in;
use protocol::import::{ImportCompany, ImportContact, ImportStatus};
use routing::command::Value;
use routing::conversation::channels::EMAIL;
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::contacts::{COMPANY_ID, ContactUpdate, NAME, NOTES};
use routing::state::validate_contact_import;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

/// The contact field that holds a phone number.
const PHONE: &str = "phone";
/// The channel on which an imported phone number is stored.
pub(super) const SMS: &str = "sms";
/// The number of records that one query looks up.
const LOOKUP_MAX: usize = 50;
const DOMAINS_MAX: usize = 64;

type Address = (Channel, String);

/// A valid contact or company from a request.
#[derive(Clone)]
pub(super) struct Incoming {
    id: CustomerId,
    fields: BTreeMap<String, Option<Value>>,
    /// The addresses. Only the first one identifies the record.
    addresses: Vec<Address>,
    warnings: Vec<String>,
}

impl Incoming {
    pub(super) fn contact(contact: ImportContact) -> Result<Self, String> {
        let mut new = Self::new(CustomerId(contact.id), attributes_in(contact.fields))?;
        if new.id.is_company() {
            return Err("this is the ID of a company, not of a customer".to_owned());
        }
        if new.id.is_visitor() {
            return Ok(new);
        }
        match new.text(EMAIL).map(normalize_email) {
            Some(email) if is_email(&email) => new.add_address(EMAIL, email),
            Some(_) => new
                .warnings
                .push("the email address is invalid, and is kept only as text".to_owned()),
            None => {}
        }
        if let Some(phone) = new.text(PHONE) {
            match PhoneNumbers::new(None).ok().and_then(|numbers| numbers.to_e164(&phone)) {
                Some(number) => new.add_address(SMS, number),
                None => new
                    .warnings
                    .push("the phone number is not international, and is kept only as text".to_owned()),
            }
        }
        Ok(new)
    }

    pub(super) fn company(company: ImportCompany) -> Result<Self, String> {
        let name = company.name.split_whitespace().collect::<Vec<_>>().join(" ");
        let key = name.to_lowercase();
        if !(1..=ADDRESS_MAX_BYTES).contains(&key.len()) || company.domains.len() > DOMAINS_MAX {
            return Err(format!(
                "a company needs a name of 1 to {ADDRESS_MAX_BYTES} bytes, and can have {DOMAINS_MAX} domains"
            ));
        }
        // A derived ID still finds the company after staff have renamed or deleted it.
        let number = Sha256::digest(&key)
            .first_chunk()
            .copied()
            .map_or(0, u128::from_be_bytes);
        let fields = [(NAME, Some(name)), (NOTES, company.notes)].into_iter();
        let fields = fields.filter_map(|(field, text)| Some((field.to_owned(), Value::Text(text?))));
        let mut new = Self::new(CustomerId::company(number), fields.collect())?;
        new.add_address(COMPANY_NAME, key);
        for domain in company.domains {
            match domain.trim().trim_start_matches('@').to_lowercase() {
                domain if is_domain(&domain) => new.add_address(COMPANY_DOMAIN, domain),
                _ => new.warnings.push(format!("`{domain:.64}` is not a domain")),
            }
        }
        Ok(new)
    }

    fn new(id: CustomerId, fields: BTreeMap<String, Value>) -> Result<Self, String> {
        let fields: BTreeMap<_, _> = fields.into_iter().map(|(name, value)| (name, Some(value))).collect();
        validate_contact_import(&id, &ContactUpdate::Fields(fields.clone())).map_err(|why| why.to_string())?;
        Ok(Self {
            id,
            fields,
            addresses: Vec::new(),
            warnings: Vec::new(),
        })
    }

    fn add_address(&mut self, channel: &str, address: String) {
        self.addresses.push((Channel(channel.to_owned()), address));
    }

    fn text(&self, field: &str) -> Option<String> {
        match self.fields.get(field) {
            Some(Some(Value::Text(text))) => Some(text.clone()),
            _ => None,
        }
    }

    /// Returns whether the owner of the first address is the same person or company.
    fn is(&self, owner: &KnownContact) -> bool {
        // Two customers with their own IDs stay apart, because each one's token would read the other's conversations.
        let is_generated = |id: &CustomerId| id.is_address() || id.is_staff_created() || id.is_company();
        // Colleagues share a switchboard.
        let names = owner.name.as_ref().zip(self.text(NAME));
        let is_colleague = self.addresses.first().is_some_and(|(channel, _)| channel.0 == SMS)
            && names.is_some_and(|(known, name)| known.to_lowercase() != name.to_lowercase());
        (is_generated(&self.id) || is_generated(&owner.customer)) && !owner.customer.is_visitor() && !is_colleague
    }
}

/// An imported contact or company, and the record that it belongs to.
pub(super) struct Matched {
    pub customer: CustomerId,
    /// `Imported`, `Updated`, `Exists` or `Erased`.
    pub status: ImportStatus,
    /// The unclaimed addresses and the fields that the stored record lacks.
    pub updates: Vec<ContactUpdate>,
    pub company: Option<CustomerId>,
    pub warnings: Vec<String>,
    addresses: Vec<Address>,
}

impl Matched {
    pub(super) fn address(&self, channel: &str) -> Option<&str> {
        let found = self.addresses.iter().find(|(of, _)| of.0 == channel);
        found
            .map(|(_, address)| address.as_str())
            .or(self.customer.address_on(channel))
    }
}

/// Matches each record with the stored ones and with those before it.
pub(super) async fn match_all(
    state: &AppState,
    tenant: TenantId,
    records: Vec<Incoming>,
) -> Result<Vec<Matched>, Problem> {
    let mut candidates = Vec::new();
    for page in records.chunks(LOOKUP_MAX) {
        let keys = page.iter().map(|one| (one.id.clone(), one.addresses.clone())).collect();
        candidates.extend(state.query(tenant, ImportCandidates(keys)).await?);
    }
    let mut claims = BTreeMap::new();
    let pairs = records.into_iter().zip(candidates);
    Ok(pairs
        .map(|(record, found)| match_one(record, found, &mut claims))
        .collect())
}

/// `claims` holds the addresses that earlier lines of the request add.
fn match_one(mut record: Incoming, found: ContactCandidates, claims: &mut BTreeMap<Address, KnownContact>) -> Matched {
    let owner = found.by_address.first().and_then(Option::as_ref);
    let owner = owner.or_else(|| claims.get(record.addresses.first()?));
    let existing = found.by_id.or_else(|| owner.filter(|owner| record.is(owner)).cloned());
    let is_new = existing.is_none();
    let known = existing.unwrap_or_else(|| KnownContact {
        customer: record.id.clone(),
        name: record.text(NAME),
        fields: BTreeSet::new(),
        company: None,
    });
    let company = match record.text(COMPANY_ID) {
        Some(id) => Some(CustomerId(id)).filter(CustomerId::is_company),
        None if known.has_company() => known.company.clone(),
        None => found.domain_company,
    };
    let mut updates = Vec::new();
    for (key, stored) in record.addresses.iter().zip(&found.by_address) {
        let owner = stored
            .as_ref()
            .unwrap_or_else(|| claims.entry(key.clone()).or_insert_with(|| known.clone()));
        let (channel, address) = key.clone();
        if owner.customer != known.customer {
            record
                .warnings
                .push(format!("`{address}` already belongs to `{}`", owner.customer.0));
        } else if stored.is_none() {
            updates.push(ContactUpdate::Address {
                channel,
                address,
                theirs: true,
                source: VerificationSource::Api,
            });
        }
    }
    updates.push(ContactUpdate::Fields(record.fields));
    keep_new(&mut updates, &mut known.fields.clone());
    let status = match is_new {
        _ if found.erased => ImportStatus::Erased,
        true => ImportStatus::Imported,
        false if updates.is_empty() => ImportStatus::Exists,
        false => ImportStatus::Updated,
    };
    Matched {
        customer: known.customer,
        status,
        updates,
        company,
        warnings: record.warnings,
        addresses: record.addresses,
    }
}

/// Drops the fields that are in `known`, and adds the others to it. An address is dropped with its field, so that a
/// repeated import does not bring back one that staff have removed. The last of `updates` must set the fields.
pub(super) fn keep_new(updates: &mut Vec<ContactUpdate>, known: &mut BTreeSet<String>) {
    let Some(ContactUpdate::Fields(mut fields)) = updates.pop() else {
        return;
    };
    fields.retain(|name, _| known.insert(name.clone()));
    updates.retain(|update| match update {
        ContactUpdate::Address { channel, .. } => match channel.0.as_str() {
            EMAIL => fields.contains_key(EMAIL),
            SMS => fields.contains_key(PHONE),
            COMPANY_NAME => fields.contains_key(NAME),
            _ => true,
        },
        _ => false,
    });
    if !fields.is_empty() || !updates.is_empty() {
        updates.push(ContactUpdate::Fields(fields));
    }
}

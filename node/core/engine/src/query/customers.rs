//! Builds contact profiles from stored rows. Contacts are never held in memory, so their number does not affect memory
//! use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::Range;

use bytes::Bytes;
use protocol::limits::PAGE_MAX;
use routing::command::{Principal, Value};
use routing::conversation::verification::VerificationSource;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, TenantId};
use routing::platform::contacts::{COMPANY_ID, ContactUpdate, ContactUpdateRecord, NAME};
use routing::platform::keys::CustomerNumber;
use runtime::limits::MERGED_MAX;
use serde::{Deserialize, Serialize};

use crate::query::{Paged, page_read};
use crate::store::provided_details::ProvidedDetail;
use crate::store::tables::{
    ADDRESSES, CUSTOMERS, Decryptor, address_key, customer_key, customer_number, detail_key, fact_key, visit_key,
};
use crate::store::tenant_rows::TenantRows;

/// The channel under which a company's domains are stored as addresses, so that a domain leads to its company.
pub const COMPANY_DOMAIN: &str = "company_domain";
/// The channel under which a company's lowercase name is stored as an address.
pub const COMPANY_NAME: &str = "company_name";

// The following fields are not in `BUILT_IN_FIELDS`, which replaying an import depends on.

/// The text field with a contact's tags, separated by commas.
pub const TAGS: &str = "tags";
/// The text fields that name a contact's primary email address and phone number.
pub const PRIMARY_ADDRESSES: [&str; 2] = ["primary_email", "primary_phone"];
/// The boolean field that keeps campaigns, and rules that need consent, from writing to a contact.
pub const UNSUBSCRIBED: &str = "unsubscribed";

/// The number of a customer's rows that are read at once. A scan costs far more than a row, and most customers have few.
const READ_AHEAD_ROWS: usize = 32;

/// Returns the distinct tags in the text of a [`TAGS`] field, in lowercase.
pub fn tags_in(list: &str) -> BTreeSet<String> {
    let tags = list.split([',', '、', '，']).map(str::trim);
    tags.filter(|tag| !tag.is_empty()).map(str::to_lowercase).collect()
}

/// The company to which a contact belongs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The company's ID.
    pub id: CustomerId,
    /// The company's name.
    pub name: String,
    /// The source of the field or email address that links the contact to the company.
    pub source: VerificationSource,
}

/// A contact's profile, combined from all customer IDs that were merged into it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The contact's primary customer ID.
    pub customer: CustomerId,
    /// The other customer IDs that were merged into this contact.
    pub others: Vec<CustomerId>,
    /// The contact's custom fields, by name. The primary ID's value wins over those of merged IDs.
    pub fields: BTreeMap<String, Value>,
    /// The source of each of `fields`.
    pub field_sources: BTreeMap<String, VerificationSource>,
    /// The contact's addresses, as `(channel, address)`, each with its source.
    pub addresses: BTreeMap<(Channel, String), VerificationSource>,
    /// The time of the last update in Unix milliseconds, or 0 if the contact was never updated.
    pub changed_at_ms: Millis,
    /// The details that the customer provided in conversations, by name. A verified value wins over an unverified one.
    pub provided: BTreeMap<String, ProvidedDetail>,
    /// The company in the field `company_id` or, without that field, the one that has the domain of an email address.
    pub company: Option<Membership>,
    /// When the latest conversation started, in Unix milliseconds.
    pub last_conversation_at_ms: Option<Millis>,
    /// The agent who created the contact by hand, and therefore sees it. `None` while it is merged with another one.
    pub created_by: Option<AgentId>,
    /// The IDs that were merged directly into the primary ID.
    pub merges: Vec<MergedRecord>,
}

impl Profile {
    /// Returns the primary ID and the merged IDs.
    pub fn ids(&self) -> impl Iterator<Item = &CustomerId> {
        std::iter::once(&self.customer).chain(&self.others)
    }

    /// Returns the value of a text field.
    pub fn text(&self, field: &str) -> Option<&str> {
        text(&self.fields, field)
    }

    /// Returns the name to show to staff: the field `name`, or else the name that the customer provided.
    pub fn name(&self) -> Option<&str> {
        let provided = || self.provided.get(NAME).map(|detail| detail.value.as_str());
        self.text(NAME).filter(|name| !name.is_empty()).or_else(provided)
    }

    /// Returns whether staff chose `address` as a primary one. That only ranks addresses, and verifies none.
    pub fn is_primary(&self, address: &str) -> bool {
        let mut chosen = PRIMARY_ADDRESSES.into_iter().filter_map(|field| self.text(field));
        // Some services write a phone number without its plus sign.
        chosen.any(|primary| primary.trim_start_matches('+') == address.trim_start_matches('+'))
    }

    /// Returns whether the field [`UNSUBSCRIBED`] is `true`.
    pub fn is_unsubscribed(&self) -> bool {
        self.fields.get(UNSUBSCRIBED) == Some(&Value::Bool(true))
    }

    /// Returns whether the contact holds only the address in its ID, as after a failed attempt to write to it.
    pub fn is_bare_address(&self) -> bool {
        let mut addresses = self.addresses.keys();
        self.customer.is_address()
            && addresses.all(|(channel, address)| self.customer == CustomerId::of_address(&channel.0, address))
            && self.last_conversation_at_ms.is_none()
            && self.others.is_empty()
            && self.fields.is_empty()
            && self.provided.is_empty()
    }

    /// Returns the addresses on one channel.
    pub fn addresses_on<'a>(&'a self, channel: &'a str) -> impl Iterator<Item = &'a str> {
        let all = self.addresses.keys().filter(move |(of, _)| of.0 == channel);
        all.map(|(_, address)| address.as_str())
    }

    /// Returns the email domains that decide the contact's company. Addresses that any agent can add do not count,
    /// because membership reveals a company to the agent.
    pub(crate) fn company_domains(&self) -> Vec<(&str, VerificationSource)> {
        if self.fields.contains_key(COMPANY_ID) {
            return Vec::new();
        }
        let addresses = self
            .reply_addresses()
            .filter(|(_, source)| **source != VerificationSource::Customer);
        let signed = self
            .provided
            .get("email")
            .filter(|email| email.source == VerificationSource::Token);
        addresses
            .map(|((_, address), source)| (address, *source))
            .chain(signed.map(|email| (&email.value, email.source)))
            .filter_map(|(address, source)| Some((address.rsplit_once('@')?.1, source)))
            .collect()
    }

    /// Returns the addresses at which to write to the contact. A `Reply-To` address replaces an unverified `From`.
    pub fn reply_addresses(&self) -> impl Iterator<Item = (&(Channel, String), &VerificationSource)> {
        let has_reply_to = self
            .addresses
            .values()
            .any(|source| *source == VerificationSource::ReplyTo);
        let addresses = self.addresses.iter();
        addresses.filter(move |(_, source)| !has_reply_to || **source != VerificationSource::FromHeader)
    }
}

/// A customer ID that was merged into a contact, described by its own data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergedRecord {
    /// The merged ID.
    pub customer: CustomerId,
    /// Its name.
    pub name: Option<String>,
    /// One of its addresses.
    pub address: Option<String>,
}

fn text<'a>(fields: &'a BTreeMap<String, Value>, name: &str) -> Option<&'a str> {
    match fields.get(name) {
        Some(Value::Text(text)) => Some(text),
        _ => None,
    }
}

impl Paged for Profile {
    fn text_bytes(&self) -> usize {
        let fields = self.fields.iter().map(|(name, value)| match value {
            Value::Text(text) => name.len() + text.len(),
            _ => name.len(),
        });
        let addresses = self.addresses.keys().map(|(_, address)| address.len());
        let provided = self.provided.values().map(|detail| detail.value.len());
        let merges = self.merges.iter().flat_map(|one| one.name.iter().chain(&one.address));
        fields
            .chain(addresses)
            .chain(provided)
            .chain(merges.map(String::len))
            .sum()
    }
}

/// The contact data of one customer ID, built by replaying its stored updates.
#[derive(Default)]
struct ContactFacts {
    fields: BTreeMap<String, Value>,
    field_sources: BTreeMap<String, VerificationSource>,
    addresses: BTreeMap<(Channel, String), VerificationSource>,
    /// The addresses that were ever removed, in lowercase. Typing one into a chat does not bring it back.
    removed: BTreeSet<String>,
    others: BTreeSet<CustomerId>,
    part_of: Option<CustomerId>,
    created_by: Option<AgentId>,
    changed_at_ms: Millis,
}

impl ContactFacts {
    fn add(&mut self, of: &CustomerId, fact: ContactUpdateRecord) {
        if let (0, Principal::Agent(agent)) = (self.changed_at_ms, &fact.by) {
            self.created_by = of.is_staff_created().then_some(*agent);
        }
        self.changed_at_ms = fact.at_ms;
        match fact.update {
            ContactUpdate::Fields(fields) => {
                for (name, value) in fields {
                    match value {
                        Some(value) => {
                            self.field_sources.insert(name.clone(), (&fact.by).into());
                            self.fields.insert(name, value);
                        }
                        None => {
                            self.field_sources.remove(&name);
                            self.fields.remove(&name);
                        }
                    }
                }
            }
            ContactUpdate::Address {
                channel,
                address,
                theirs,
                source,
            } => {
                self.removed.extend((!theirs).then(|| address.to_lowercase()));
                let address = (channel, address);
                match theirs {
                    true => add_address(&mut self.addresses, address, source),
                    false => _ = self.addresses.remove(&address),
                }
            }
            // A merge is stored in the rows of both IDs.
            ContactUpdate::Merge { other, merged } if fact.customer == *of => match merged {
                true => _ = self.others.insert(other),
                false => _ = self.others.remove(&other),
            },
            ContactUpdate::Merge { merged, .. } => match merged {
                true => self.part_of = Some(fact.customer),
                false if self.part_of.as_ref() == Some(&fact.customer) => self.part_of = None,
                false => {}
            },
            // Feedback has its own table.
            ContactUpdate::Feedback(_) => {}
        }
    }
}

/// Adds an address, unless it is already there as a verified one.
fn add_address(
    all: &mut BTreeMap<(Channel, String), VerificationSource>,
    address: (Channel, String),
    source: VerificationSource,
) {
    let known = all.entry(address).or_insert(source);
    if !known.is_verified() {
        *known = source;
    }
}

/// Reads and decrypts one tenant's contact data from the row store.
pub(crate) struct CustomerRows<'a> {
    pub rows: TenantRows<'a>,
    pub decryptor: &'a Decryptor,
    pub tenant: TenantId,
    pub ahead: Option<ReadAhead<'a>>,
}

/// The first rows of one customer ID in [`CUSTOMERS`].
pub(crate) struct ReadAhead<'a> {
    customer: &'a CustomerId,
    number: CustomerNumber,
    /// The keys in which there are no other rows.
    range: Range<Vec<u8>>,
    rows: Vec<(Vec<u8>, Bytes)>,
}

/// Returns an exclusive upper bound for the keys that start with `prefix`.
fn prefix_end(mut prefix: Vec<u8>) -> Vec<u8> {
    prefix.extend([0xff; 4]);
    prefix
}

impl CustomerRows<'_> {
    /// Returns a reader that has the first rows of `customer` from one scan. It does not see later changes to them.
    pub(crate) fn read_ahead<'a>(&'a self, customer: &'a CustomerId) -> io::Result<CustomerRows<'a>> {
        let number = self.number(customer);
        let from = customer_key(self.tenant, number);
        let mut until = prefix_end(from.clone());
        let rows = self.rows.scan(CUSTOMERS, &from, &until, READ_AHEAD_ROWS)?;
        if let Some((last, _)) = rows.get(READ_AHEAD_ROWS - 1) {
            until = [last.as_slice(), &[0]].concat();
        }
        Ok(CustomerRows {
            rows: self.rows,
            decryptor: self.decryptor,
            tenant: self.tenant,
            ahead: Some(ReadAhead {
                customer,
                number,
                range: from..until,
                rows,
            }),
        })
    }

    /// Works like [`TenantRows::scan`], but uses the rows that were read ahead if they suffice.
    fn scan(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        if let Some(ReadAhead { range, rows, .. }) = &self.ahead
            && table == CUSTOMERS
            && range.start.as_slice() <= from
        {
            let inside = rows.iter().filter(|(key, _)| (from..until).contains(&key.as_slice()));
            let found: Vec<_> = inside.take(limit).cloned().collect();
            if found.len() == limit || until <= range.end.as_slice() {
                return Ok(found);
            }
        }
        self.rows.scan(table, from, until, limit)
    }

    /// Calls `visit` for each contact update in a key range of `table`.
    fn each(
        &self,
        table: u8,
        (mut from, until): (Vec<u8>, Vec<u8>),
        mut visit: impl FnMut(ContactUpdateRecord),
    ) -> io::Result<()> {
        loop {
            let page = self.scan(table, &from, &until, PAGE_MAX)?;
            for (_, row) in &page {
                self.decryptor.open(row)?.into_iter().for_each(&mut visit);
            }
            match page.last().filter(|_| page.len() == PAGE_MAX) {
                Some((last, _)) => from = [last.as_slice(), &[0]].concat(),
                None => return Ok(()),
            }
        }
    }

    pub(crate) fn number(&self, customer: &CustomerId) -> CustomerNumber {
        match &self.ahead {
            Some(ahead) if ahead.customer == customer => ahead.number,
            _ => self.decryptor.keys().customer(customer),
        }
    }

    /// Returns the customer ID whose hash is `number`, or `None` if the customer was erased.
    pub(crate) fn whose(&self, number: CustomerNumber) -> io::Result<Option<CustomerId>> {
        let from = customer_key(self.tenant, number);
        let first = self.rows.scan(CUSTOMERS, &from, &prefix_end(from.clone()), 1)?;
        first
            .first()
            .map_or(Ok(None), |(key, row)| self.owner(number, key, row))
    }

    /// Returns the first customer ID that has rows and a hash from `first` to `last`, unless it was erased.
    pub(crate) fn first_between(&self, first: CustomerNumber, last: CustomerNumber) -> io::Result<Option<CustomerId>> {
        let [from, until] = [first, last].map(|number| customer_key(self.tenant, number));
        let rows = self.rows.scan(CUSTOMERS, &from, &prefix_end(until), 1)?;
        let number = rows.first().and_then(|(key, _)| customer_number(key));
        number.map_or(Ok(None), |number| self.whose(number))
    }

    /// Returns the customer ID that a row of the customers table belongs to.
    fn owner(&self, number: CustomerNumber, key: &[u8], row: &[u8]) -> io::Result<Option<CustomerId>> {
        if key >= &detail_key(self.tenant, number, "", false)[..] {
            let detail: Option<ProvidedDetail> = self.decryptor.open(row)?;
            return Ok(detail.map(|detail| detail.customer));
        }
        if key >= &visit_key(self.tenant, number, ConversationId(u128::MAX))[..] {
            return self.decryptor.open(row);
        }
        let fact: Option<ContactUpdateRecord> = self.decryptor.open(row)?;
        Ok(fact.map(|fact| match fact.update {
            ContactUpdate::Merge { other, .. } if self.number(&other) == number => other,
            _ => fact.customer,
        }))
    }

    fn facts(&self, customer: &CustomerId) -> io::Result<ContactFacts> {
        let number = self.number(customer);
        let key = |index| fact_key(self.tenant, number, index, 0);
        let mut facts = ContactFacts::default();
        self.each(CUSTOMERS, (key(0), key(u64::MAX)), |fact| facts.add(customer, fact))?;
        Ok(facts)
    }

    /// Returns the details that were provided under one customer ID.
    fn provided(&self, customer: &CustomerId) -> io::Result<BTreeMap<String, ProvidedDetail>> {
        let number = self.number(customer);
        let from = detail_key(self.tenant, number, "", false);
        let until = prefix_end(customer_key(self.tenant, number));
        let mut details = BTreeMap::new();
        // Verified values sort last.
        for (_, row) in self.scan(CUSTOMERS, &from, &until, PAGE_MAX)? {
            let detail: Option<ProvidedDetail> = self.decryptor.open(&row)?;
            details.extend(detail.map(|detail| (detail.name.clone(), detail)));
        }
        Ok(details)
    }

    fn membership(&self, profile: &Profile) -> io::Result<Option<Membership>> {
        let chosen = profile.text(COMPANY_ID).map(|id| CustomerId(id.to_owned()));
        let mut candidates: Vec<_> = chosen
            .zip(profile.field_sources.get(COMPANY_ID).copied())
            .into_iter()
            .collect();
        for (domain, source) in profile.company_domains() {
            let owners = self.owners(&Channel(COMPANY_DOMAIN.to_owned()), domain)?;
            candidates.extend(owners.into_iter().map(|id| (id, source)));
        }
        let Some((id, source)) = candidates.into_iter().find(|(id, _)| id.is_company()) else {
            return Ok(None);
        };
        let name = text(&self.facts(&id)?.fields, NAME).map(str::to_owned);
        Ok(name.map(|name| Membership { id, name, source }))
    }

    /// Returns the company that a contact belongs to, or will belong to once it has the address `email`.
    pub(super) fn company_of(&self, customer: &CustomerId, email: Option<&str>) -> io::Result<Option<CustomerId>> {
        if let Some(profile) = self.profile(customer)?
            && (profile.company.is_some() || profile.fields.contains_key(COMPANY_ID))
        {
            let company = profile
                .company
                .filter(|company| company.source != VerificationSource::Customer);
            return Ok(company.map(|company| company.id));
        }
        let Some((_, domain)) = email.and_then(|email| email.rsplit_once('@')) else {
            return Ok(None);
        };
        let owners = self.owners(&Channel(COMPANY_DOMAIN.to_owned()), &domain.to_lowercase())?;
        Ok(owners.into_iter().find(CustomerId::is_company))
    }

    /// Returns whether a customer ID has ever been part of a merge. This is cheaper than building its profile.
    pub(super) fn was_merged(&self, number: CustomerNumber) -> io::Result<bool> {
        let key = |index| fact_key(self.tenant, number, index, 0);
        let mut was_merged = false;
        self.each(CUSTOMERS, (key(0), key(u64::MAX)), |record| {
            was_merged |= matches!(record.update, ContactUpdate::Merge { .. });
        })?;
        Ok(was_merged)
    }

    /// Returns the ID that a customer ID was merged into, or the ID itself.
    pub(super) fn primary(&self, customer: &CustomerId) -> io::Result<CustomerId> {
        let (mut primary, mut seen) = (customer.clone(), BTreeSet::from([customer.clone()]));
        while let Some(next) = self.facts(&primary)?.part_of.filter(|next| seen.insert(next.clone())) {
            primary = next;
        }
        Ok(primary)
    }

    /// Returns the field `name` of the contact that a customer ID belongs to. It takes one scan unless the ID is merged.
    pub(super) fn saved_name(&self, customer: &CustomerId) -> io::Result<Option<String>> {
        let ContactFacts {
            mut fields,
            others,
            part_of,
            ..
        } = self.facts(customer)?;
        if part_of.is_some() || !others.is_empty() {
            fields = self.profile(customer)?.map(|all| all.fields).unwrap_or_default();
        }
        Ok(text(&fields, NAME).map(str::to_owned))
    }

    /// Returns the contact that a customer ID belongs to, with the data of all merged IDs. The primary ID's fields take
    /// precedence.
    pub(crate) fn profile(&self, customer: &CustomerId) -> io::Result<Option<Profile>> {
        self.read_ahead(customer)?.build_profile(customer)
    }

    /// Works like [`Self::profile`], for a caller that has already read ahead.
    pub(crate) fn build_profile(&self, customer: &CustomerId) -> io::Result<Option<Profile>> {
        let (mut main, mut facts) = (customer.clone(), self.facts(customer)?);
        let mut seen = BTreeSet::from([main.clone()]);
        while let Some(next) = facts.part_of.take().filter(|next| seen.insert(next.clone())) {
            facts = self.facts(&next)?;
            main = next;
        }
        let (provided, mut latest) = (self.provided(&main)?, self.started_by(&main)?);
        if facts.changed_at_ms == 0 && latest.is_none() && provided.is_empty() {
            return Ok(None);
        }
        let mut profile = Profile {
            customer: main.clone(),
            others: Vec::new(),
            fields: facts.fields,
            field_sources: facts.field_sources,
            addresses: facts.addresses,
            changed_at_ms: facts.changed_at_ms,
            provided,
            company: None,
            last_conversation_at_ms: None,
            created_by: facts.created_by.filter(|_| facts.others.is_empty()),
            merges: Vec::new(),
        };
        let (direct, mut removed) = (facts.others, facts.removed);
        let mut rest: VecDeque<_> = direct.iter().cloned().collect();
        seen = BTreeSet::from([main]);
        while let Some(other) = rest.pop_front().filter(|_| seen.len() < MERGED_MAX) {
            if !seen.insert(other.clone()) {
                continue;
            }
            let (facts, provided) = (self.facts(&other)?, self.provided(&other)?);
            latest = latest.max(self.started_by(&other)?);
            if direct.contains(&other) {
                let detail = |name: &str| provided.get(name).map(|detail| detail.value.clone());
                let address = facts.addresses.keys().next().map(|(_, address)| address.clone());
                profile.merges.push(MergedRecord {
                    customer: other.clone(),
                    name: text(&facts.fields, NAME).map(str::to_owned).or_else(|| detail(NAME)),
                    address: address.or_else(|| detail("email")),
                });
            }
            for (name, detail) in provided {
                profile.provided.entry(name).or_insert(detail);
            }
            for (name, value) in facts.fields {
                profile.fields.entry(name).or_insert(value);
            }
            for (name, source) in facts.field_sources {
                profile.field_sources.entry(name).or_insert(source);
            }
            for (address, source) in facts.addresses {
                add_address(&mut profile.addresses, address, source);
            }
            profile.changed_at_ms = profile.changed_at_ms.max(facts.changed_at_ms);
            removed.extend(facts.removed);
            rest.extend(facts.others);
            profile.others.push(other);
        }
        let is_address = |value: &str| {
            profile
                .addresses
                .keys()
                .any(|(_, address)| address.eq_ignore_ascii_case(value))
        };
        let is_removed =
            |detail: &ProvidedDetail| !detail.source.is_verified() && removed.contains(&detail.value.to_lowercase());
        profile
            .provided
            .retain(|_, detail| !is_address(&detail.value) && !is_removed(detail));
        profile.company = self.membership(&profile)?;
        // A conversation's ID starts with its time.
        profile.last_conversation_at_ms = latest.map(|id| (id.0 >> 80) as Millis);
        Ok(Some(profile))
    }

    /// Returns `primary` and every customer ID that is merged into it, nearest first. Unlike a profile, the list is
    /// not limited to [`MERGED_MAX`] IDs.
    pub(crate) fn all_ids(&self, primary: CustomerId) -> io::Result<Vec<CustomerId>> {
        let (mut seen, mut rest) = (BTreeSet::from([primary.clone()]), VecDeque::from([primary]));
        let mut all = Vec::new();
        while let Some(customer) = rest.pop_front() {
            let others = self.facts(&customer)?.others.into_iter();
            rest.extend(others.filter(|other| seen.insert(other.clone())));
            all.push(customer);
        }
        Ok(all)
    }

    /// Returns `customer` and every ID that was ever merged with it directly, even if the merge was undone.
    pub(super) fn ever_merged(&self, customer: CustomerId) -> io::Result<Vec<CustomerId>> {
        let number = self.number(&customer);
        let key = |index| fact_key(self.tenant, number, index, 0);
        let mut all = BTreeSet::from([customer]);
        self.each(CUSTOMERS, (key(0), key(u64::MAX)), |fact| {
            if let ContactUpdate::Merge { other, .. } = fact.update {
                all.extend([fact.customer, other]);
            }
        })?;
        Ok(all.into_iter().collect())
    }

    /// Returns the merges that `customer` is directly part of, each as the ID that was merged into and the merged ID.
    pub(crate) fn merges(&self, customer: &CustomerId) -> io::Result<BTreeSet<(CustomerId, CustomerId)>> {
        let number = self.number(customer);
        let key = |index| fact_key(self.tenant, number, index, 0);
        let mut all = BTreeSet::new();
        self.each(CUSTOMERS, (key(0), key(u64::MAX)), |fact| match fact.update {
            ContactUpdate::Merge { other, merged: true } => _ = all.insert((fact.customer, other)),
            ContactUpdate::Merge { other, merged: false } => _ = all.remove(&(fact.customer, other)),
            _ => {}
        })?;
        Ok(all)
    }

    /// Returns the newest conversation started by the customer with this ID.
    fn started_by(&self, customer: &CustomerId) -> io::Result<Option<ConversationId>> {
        Ok(self.visits(customer, None, 1)?.into_iter().next())
    }

    fn visits(
        &self,
        customer: &CustomerId,
        before: Option<ConversationId>,
        limit: usize,
    ) -> io::Result<Vec<ConversationId>> {
        let number = self.number(customer);
        let key = |id| visit_key(self.tenant, number, ConversationId(id));
        // Keys sort newest first.
        let from = before.map_or(key(u128::MAX), |before| key(before.0.saturating_sub(1)));
        let until = [key(0).as_slice(), &[0]].concat();
        let found = self.scan(CUSTOMERS, &from, &until, limit)?;
        let id = |(key, _): &(Vec<u8>, Bytes)| key.last_chunk().map(|id| ConversationId(!u128::from_be_bytes(*id)));
        Ok(found.iter().filter_map(id).collect())
    }

    /// Returns the conversations started under any of the given customer IDs, newest first.
    pub(crate) fn history(
        &self,
        customers: &[CustomerId],
        before: Option<ConversationId>,
        limit: usize,
    ) -> io::Result<Vec<ConversationId>> {
        let mut all = Vec::new();
        for customer in customers.iter().take(MERGED_MAX) {
            all.extend(self.visits(customer, before, limit)?);
        }
        all.sort_unstable_by(|a, b| b.cmp(a));
        all.dedup();
        all.truncate(limit);
        Ok(all)
    }

    /// Returns a page of contacts in an arbitrary but stable order. Merged IDs appear only within their primary
    /// contact.
    pub(crate) fn list(&self, after: Option<CustomerId>, limit: usize) -> io::Result<Vec<Profile>> {
        self.list_after(after.map(|after| self.number(&after)), limit)
    }

    /// Like [`Self::list`], with a cursor that does not reveal a customer ID.
    pub(super) fn list_after(&self, after: Option<CustomerNumber>, limit: usize) -> io::Result<Vec<Profile>> {
        let mut from = match after {
            Some(after) => prefix_end(customer_key(self.tenant, after)),
            None => self.tenant.0.to_be_bytes().to_vec(),
        };
        let until = (self.tenant.0 + 1).to_be_bytes();
        let mut next = || -> io::Result<Option<Profile>> {
            loop {
                let found = self.rows.scan(CUSTOMERS, &from, &until, 1)?;
                let Some((key, row)) = found.first() else {
                    return Ok(None);
                };
                let Some(number) = customer_number(key) else {
                    return Ok(None);
                };
                from = prefix_end(customer_key(self.tenant, number));
                let Some(customer) = self.owner(number, key, row)? else {
                    continue;
                };
                if let Some(profile) = self.profile(&customer)?.filter(|found| found.customer == customer) {
                    return Ok(Some(profile));
                }
            }
        };
        page_read(std::iter::from_fn(|| next().transpose()), limit)
    }

    /// Returns the customer IDs that currently have this address. Of several companies, only the first in the log has it.
    fn owners(&self, channel: &Channel, address: &str) -> io::Result<BTreeSet<CustomerId>> {
        let key = |index| address_key(self.tenant, self.decryptor.keys(), channel, address, index, 0);
        let (mut whose, mut companies) = (BTreeSet::new(), Vec::<CustomerId>::new());
        self.each(ADDRESSES, (key(0), key(u64::MAX)), |fact| match fact.update {
            ContactUpdate::Address { theirs, .. } if fact.customer.is_company() => match theirs {
                true => companies.push(fact.customer),
                false => companies.retain(|company| *company != fact.customer),
            },
            ContactUpdate::Address { theirs: true, .. } => _ = whose.insert(fact.customer),
            _ => _ = whose.remove(&fact.customer),
        })?;
        whose.extend(companies.into_iter().take(1));
        Ok(whose)
    }

    /// Returns whether an erased contact had this address. Its rows remain under the address's hash, but are unreadable.
    pub(super) fn had_erased_owner(&self, channel: &Channel, address: &str) -> io::Result<bool> {
        let key = |index| address_key(self.tenant, self.decryptor.keys(), channel, address, index, 0);
        for (_, row) in self.rows.scan(ADDRESSES, &key(0), &key(u64::MAX), PAGE_MAX)? {
            if self.decryptor.open::<ContactUpdateRecord>(&row)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the contacts that currently have this address.
    pub(crate) fn at(&self, channel: &Channel, address: &str) -> io::Result<Vec<Profile>> {
        let mut found: Vec<Profile> = Vec::new();
        for customer in self.owners(channel, address)? {
            let profile = self.profile(&customer)?;
            found.extend(profile.filter(|new| found.iter().all(|known| known.customer != new.customer)));
        }
        Ok(found)
    }
}

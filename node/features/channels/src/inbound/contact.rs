//! Finds the contact of a chat by its address and aliases.

use engine::query::customers::Profile;
use engine::query::{self, EvictedChats, FindChat};
use engine::service::addresses::generated_customer_id;
use engine::service::request_key::RequestKey;
use engine::service::{blocklist, privacy};
use messaging::inbound::Chat;
use protocol::access::Identity;
use routing::command::Command;
use routing::conversation::channels::{ChannelAddress, ProviderId};
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::contacts::{ContactUpdate, NAME};
use routing::platform::holds::HoldTarget;
use runtime::problem::Problem;

use super::{Receiver, find_chat};
use crate::channel::{AddressKind, is_user_id};

/// The maximum number of a chat's addresses that are used.
const ADDRESSES_MAX: usize = 8;

/// The customer or group of a chat.
pub(super) struct Contact<'a> {
    receiver: Receiver<'a>,
    /// The ID under which the chat's events are stored.
    pub customer: CustomerId,
    /// Every ID under which the chat may have conversations.
    pub ids: Vec<CustomerId>,
    /// The chat's address, followed by its aliases.
    addresses: Vec<String>,
    /// The addresses that no contact has.
    missing: Vec<String>,
    /// The contacts that have the other addresses, with the preferred one first.
    owners: Vec<Profile>,
    /// The IDs of the contacts that have the chat's phone number, but another user ID.
    pub former_ids: Vec<CustomerId>,
}

/// Returns a phone number with its plus sign if it has none, and the other way around.
fn other_spelling(number: &str) -> Option<String> {
    match number.strip_prefix('+') {
        Some(digits) => Some(digits.to_owned()),
        None => number
            .bytes()
            .all(|byte| byte.is_ascii_digit())
            .then(|| format!("+{number}")),
    }
}

/// Returns the chat's normalized address, followed by its usable aliases.
fn addresses_of(receiver: Receiver<'_>, chat: &Chat) -> Result<Vec<String>, Problem> {
    let normalize = |address: &String| receiver.active.config.normalize_address(address.clone());
    let is_usable = |address: &String| (1..=ADDRESS_MAX_BYTES).contains(&address.len());
    let mut addresses = vec![normalize(&chat.address)];
    if !is_usable(&addresses[0]) {
        let detail = format!("the customer's address must have between 1 and {ADDRESS_MAX_BYTES} bytes");
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    for alias in chat.aliases.iter().map(normalize).filter(is_usable) {
        if addresses.len() < ADDRESSES_MAX && !addresses.contains(&alias) {
            addresses.push(alias);
        }
    }
    Ok(addresses)
}

/// Returns the contacts that have `address` as a verified address.
async fn contacts_with(receiver: Receiver<'_>, address: &str) -> Result<Vec<Profile>, Problem> {
    let Receiver {
        state, tenant, active, ..
    } = receiver;
    let query = |address: String| query::ContactsByAddress {
        channel: Channel(active.channel_name.clone()),
        address,
    };
    let found = state.query(tenant, query(address.to_owned())).await?;
    let is_phone = active.config.capabilities().address_kind == AddressKind::Phone;
    match other_spelling(address).filter(|_| found.is_empty() && is_phone) {
        Some(other) => state.query(tenant, query(other)).await,
        None => Ok(found),
    }
}

/// Returns the contacts that have a chat's phone number but another user ID, because a number can pass to another
/// person. `matches` has the contacts of each of the `addresses`.
fn former_owners(
    receiver: Receiver<'_>,
    addresses: &[String],
    matches: &[Vec<Profile>],
    is_address_change: bool,
) -> Vec<Profile> {
    let is_phone = receiver.active.config.capabilities().address_kind == AddressKind::Phone;
    if !is_phone || !addresses.iter().any(|address| is_user_id(address)) {
        return Vec::new();
    }
    let by_user_id = addresses.iter().zip(matches).filter(|(address, _)| is_user_id(address));
    let current: Vec<&CustomerId> = by_user_id
        .flat_map(|(_, found)| found)
        .map(|owner| &owner.customer)
        .collect();
    // The notice of a new user ID may name the customer only by their number.
    if is_address_change && current.is_empty() {
        return Vec::new();
    }
    let channel = &receiver.active.channel_name;
    let is_former =
        |owner: &&Profile| !current.contains(&&owner.customer) && owner.addresses_on(channel).any(is_user_id);
    matches.iter().flatten().filter(is_former).cloned().collect()
}

impl<'a> Contact<'a> {
    /// Looks up a chat's contact. A new ID is derived from the address, so that concurrent first messages get the same
    /// customer.
    pub(super) async fn find(receiver: Receiver<'a>, chat: &Chat, is_address_change: bool) -> Result<Self, Problem> {
        let channel = &receiver.active.channel_name;
        let addresses = addresses_of(receiver, chat)?;
        let (mut owners, mut missing, mut ids) = (Vec::<Profile>::new(), Vec::new(), Vec::new());
        let (mut matches, mut generated) = (Vec::new(), Vec::new());
        for address in &addresses {
            matches.push(contacts_with(receiver, address).await?);
        }
        let former = former_owners(receiver, &addresses, &matches, is_address_change);
        let former_ids: Vec<CustomerId> = former.iter().flat_map(Profile::ids).cloned().collect();
        for (address, mut found) in addresses.iter().zip(matches) {
            found.retain(|owner| !former_ids.contains(&owner.customer));
            // The number stays with its former owner. User IDs differ by business portfolio, so they may still have it.
            let is_own = former.is_empty() || is_user_id(address);
            generated.extend(is_own.then(|| generated_customer_id(channel, address)));
            ids.extend(found.iter().flat_map(Profile::ids).cloned());
            match found.into_iter().next() {
                None => missing.extend(is_own.then(|| address.clone())),
                Some(owner) if owners.iter().any(|known| known.customer == owner.customer) => {}
                Some(owner) => owners.push(owner),
            }
        }
        // An anonymous visitor's token would read the conversation.
        owners.retain(|owner| !owner.customer.is_visitor());
        // A contact that the business created outranks one that was generated from an address.
        owners.sort_by_key(|owner| owner.customer.is_address());
        let customer = owners.first().map_or(&generated[0], |owner| &owner.customer).clone();
        // A campaign may have used a generated ID before the address was added to a contact.
        ids.append(&mut generated);
        ids.sort_unstable();
        ids.dedup();
        Ok(Self {
            receiver,
            customer,
            ids,
            addresses,
            missing,
            owners,
            former_ids,
        })
    }

    /// Switches to the ID of the chat's current conversation. A conversation keeps the ID that it started with, also
    /// after a merge. If a conversation already has the event `provider`, its ID lets the state see the redelivery.
    pub(super) async fn follow_conversation(&mut self, provider: ProviderId) -> Result<(), Problem> {
        let Receiver { state, tenant, .. } = self.receiver;
        let query = self.chat_query(Some(provider), EvictedChats::IfReadable);
        // Most contacts have no conversation under another ID, so this reads nothing from the archive.
        let mut others = query.clone();
        others.customers.retain(|id| *id != self.customer);
        if others.customers.is_empty() || find_chat(state, tenant, others).await?.is_none() {
            return Ok(());
        }
        let Some(chat) = find_chat(state, tenant, query).await? else {
            return Ok(());
        };
        let is_same_contact = |owner: &Profile| owner.ids().any(|id| *id == chat.customer);
        if chat.is_open || chat.target.is_some() || self.owners.first().is_none_or(is_same_contact) {
            self.customer = chat.customer;
        }
        Ok(())
    }

    pub(super) fn chat_query(&self, target: Option<ProviderId>, evicted: EvictedChats) -> FindChat {
        let verified = self.ids.iter().filter(|id| !id.is_visitor() && !id.is_unverified());
        FindChat {
            customers: verified.cloned().collect(),
            account: self.receiver.account.to_owned(),
            target,
            evicted,
        }
    }

    /// Returns the address at which the chat receives replies.
    pub(super) fn address(&self) -> &str {
        &self.addresses[0]
    }

    /// Returns whether `address` is the chat's address or one of its aliases.
    pub(super) fn has_address(&self, address: &str) -> bool {
        let is_same = |known: &String| known.trim_start_matches('+') == address.trim_start_matches('+');
        self.addresses.iter().any(is_same)
    }

    pub(super) fn reach(&self) -> ChannelAddress {
        ChannelAddress {
            account: self.receiver.account.into(),
            address: self.address().into(),
        }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity::for_customer(self.receiver.tenant, self.customer.clone())
    }

    pub(super) fn is_known(&self) -> bool {
        !self.owners.is_empty()
    }

    /// Returns the name that the customer had in an earlier conversation.
    pub(super) fn provided_name(&self) -> Option<String> {
        let detail = self.owners.iter().find_map(|owner| owner.provided.get(NAME));
        detail.map(|detail| detail.value.clone())
    }

    /// Returns whether the tenant has blocked the contact or any of the chat's addresses.
    pub(super) async fn is_blocked(&self) -> Result<bool, Problem> {
        let Receiver { state, tenant, .. } = self.receiver;
        let mut senders = Vec::new();
        for address in &self.addresses {
            senders.push(blocklist::Sender {
                channel_address: Some(address),
                ..Default::default()
            });
        }
        for customer in &self.ids {
            senders.push(blocklist::Sender {
                customer: Some(customer),
                ..Default::default()
            });
        }
        for sender in senders {
            match state.check_sender(tenant, sender).await {
                Err(problem) if problem.code == "blocked" => return Ok(true),
                result => result?,
            }
        }
        Ok(false)
    }

    /// Adds the missing addresses to the contact, and merges the contacts that the chat's other addresses have created.
    /// Call it before the event is committed, so that the customer's next event finds the contact by any address.
    pub(super) async fn save(&self) -> Result<(), Problem> {
        let Receiver { state, active, .. } = self.receiver;
        let primary = self.owners.first().map_or(&self.customer, |owner| &owner.customer);
        let mut updates = Vec::new();
        for address in &self.missing {
            let update = ContactUpdate::Address {
                channel: Channel(active.channel_name.clone()),
                address: address.clone(),
                theirs: true,
                source: VerificationSource::Provider,
            };
            updates.push((primary.clone(), update));
        }
        for other in self.owners.iter().skip(1) {
            if self.may_merge(&self.owners[0], other).await? {
                let other = other.customer.clone();
                updates.push((primary.clone(), ContactUpdate::Merge { other, merged: true }));
            }
        }
        if updates.is_empty() {
            return Ok(());
        }
        let identity = self.identity();
        let by = identity.principal();
        let command = Command::UpdateContacts { updates, by };
        state.submit(&identity, RequestKey::own(), command).await.map(drop)
    }

    async fn may_merge(&self, primary: &Profile, other: &Profile) -> Result<bool, Problem> {
        // A phone number can pass to another person, whose user ID differs.
        let has_other_address = |profile: &Profile| {
            let mut addresses = profile.addresses_on(&self.receiver.active.channel_name);
            addresses.any(|address| !self.has_address(address))
        };
        if !other.customer.is_address() || has_other_address(primary) || has_other_address(other) {
            return Ok(false);
        }
        let contacts = [primary, other].map(|profile| HoldTarget::Contact(profile.customer.clone()));
        match privacy::must_not_be_held(self.receiver.state, self.receiver.tenant, &contacts).await {
            Err(problem) if problem.code == "legal_hold" => Ok(false),
            result => result.map(|()| true),
        }
    }
}

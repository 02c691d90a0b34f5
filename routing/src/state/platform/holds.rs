//! Placing, releasing and checking legal holds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command::Principal;
use crate::event::{EntryKind, Event, Receipt};
use crate::helpdesk::MergeDirection;
use crate::ids::{ConversationId, CustomerId, Millis};
use crate::limits;
use crate::platform::appearances::{APPEARANCES_SINCE, Appearance, hold_alias};
use crate::platform::contacts::ContactUpdate;
use crate::platform::holds::{Hold, HoldTarget};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

pub(crate) fn place(
    d: &mut Draft<'_>,
    target: &HoldTarget,
    reason: &str,
    (customers, conversations): (&[CustomerId], &[ConversationId]),
    by: &Principal,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    if reason.trim().is_empty() {
        return Err(validate::invalid("reason", "must not be empty"));
    }
    validate::length("reason", reason.len(), limits::REMARK_MAX_BYTES)?;
    validate_lists(customers, conversations)?;
    let holds = d.base().holds();
    let mut hold = match holds.get(target) {
        Some(hold) => hold.clone(),
        None => {
            validate::at_most("number of legal holds", holds.len() + 1, limits::HOLDS_MAX)?;
            Hold {
                reason: String::new(),
                by: by.clone(),
                at_ms: d.at_ms,
                customers: BTreeSet::new(),
                conversations: BTreeSet::new(),
            }
        }
    };
    match target {
        HoldTarget::Contact(customer) => {
            validate::customer(customer)?;
            hold.customers.insert(customer.clone());
        }
        HoldTarget::Conversation(id) if d.stored().keys.is_erased(*id) => {
            return Err(Rejection::UnknownConversation(*id));
        }
        HoldTarget::Conversation(id) => _ = hold.conversations.insert(*id),
    }
    reason.clone_into(&mut hold.reason);
    store(d, target.clone(), hold, (customers, conversations));
    Ok(d.receipt())
}

/// Adds data to the hold on a contact. It does nothing if there is no such hold.
pub(super) fn extend(
    d: &mut Draft<'_>,
    contact: &CustomerId,
    (customers, conversations): (&[CustomerId], &[ConversationId]),
) -> Result<Receipt, Rejection> {
    validate_lists(customers, conversations)?;
    let target = HoldTarget::Contact(contact.clone());
    if let Some(hold) = d.base().holds().get(&target).cloned() {
        store(d, target, hold, (customers, conversations));
    }
    Ok(d.receipt())
}

fn validate_lists(customers: &[CustomerId], conversations: &[ConversationId]) -> Result<(), Rejection> {
    validate::at_most("number of customers", customers.len(), limits::ERASE_BATCH_MAX)?;
    validate::at_most("number of conversations", conversations.len(), limits::ERASE_BATCH_MAX)?;
    customers.iter().try_for_each(validate::customer)
}

fn store(
    d: &mut Draft<'_>,
    target: HoldTarget,
    mut hold: Hold,
    (customers, conversations): (&[CustomerId], &[ConversationId]),
) {
    hold.customers.extend(customers.iter().cloned());
    hold.conversations.extend(conversations);
    for customer in &hold.customers {
        hold.conversations.extend(d.base().recently_evicted(customer, d.at_ms));
    }
    d.changes.hold = Some((target, Some(hold)));
}

pub(crate) fn release(d: &mut Draft<'_>, target: &HoldTarget, by: &Principal) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    if !d.base().holds().contains_key(target) {
        return Err(Rejection::UnknownResource("the legal hold".to_owned()));
    }
    d.changes.hold = Some((target.clone(), None));
    Ok(d.receipt())
}

/// Rejects a command that would destroy data of a held conversation.
pub(crate) fn must_not_be_held(d: &Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    match d.base().is_conversation_held(id) {
        true => Err(Rejection::LegalHold),
        false => Ok(()),
    }
}

impl Tenant {
    /// Returns the tenant's legal holds.
    pub fn holds(&self) -> &BTreeMap<HoldTarget, Hold> {
        &self.stored.holds
    }

    /// Returns whether a legal hold protects the conversation, either directly or through its customer.
    pub fn is_conversation_held(&self, id: ConversationId) -> bool {
        let row = self.stored.conversations.get(&id);
        row.is_some_and(|row| self.is_customer_held(&row.customer))
            || self.holds().values().any(|hold| hold.conversations.contains(&id))
    }

    /// Returns whether a legal hold protects the customer's contact data.
    pub fn is_customer_held(&self, customer: &CustomerId) -> bool {
        self.holds().values().any(|hold| hold.customers.contains(customer))
    }

    /// Applies a command's change to a hold, if it made one. Then extends the holds on contacts to the conversations
    /// that `events` remove from the state, and to the customer IDs that they merge.
    pub(crate) fn update_holds(&mut self, change: Option<(HoldTarget, Option<Hold>)>, events: &[Event], at_ms: Millis) {
        match change {
            Some((target, Some(hold))) => _ = Arc::make_mut(&mut self.stored.holds).insert(target, hold),
            Some((target, None)) => _ = Arc::make_mut(&mut self.stored.holds).remove(&target),
            None => {}
        }
        if self.holds().is_empty() {
            return;
        }
        for event in events {
            match event {
                Event::Archived { conversation, view, .. } => {
                    self.extend_holds_of(&view.customer, |hold| _ = hold.conversations.insert(*conversation));
                }
                Event::Imported {
                    closed: Some(closed), ..
                } => {
                    let view = &closed.view;
                    self.extend_holds_of(&view.customer, |hold| _ = hold.conversations.insert(view.conversation));
                }
                Event::Customer(record) => {
                    if let ContactUpdate::Merge { other, merged: true } = &record.update {
                        for (held, added) in [(&record.customer, other), (other, &record.customer)] {
                            let evicted = self.recently_evicted(added, at_ms);
                            self.extend_holds_of(held, |hold| {
                                hold.customers.insert(added.clone());
                                hold.conversations.extend(&evicted);
                            });
                        }
                    }
                }
                _ => {}
            }
        }
    }

    /// Extends the holds on contacts to what `events` say is about a held contact, or derives from their data.
    pub(crate) fn spread_holds(&mut self, events: &[Event], version: u16) {
        if version < APPEARANCES_SINCE || self.holds().is_empty() {
            return;
        }
        for event in events {
            match event {
                Event::Derived { source, conversation } => self.hold_with(*source, *conversation),
                Event::Entry(entry) => {
                    let id = entry.conversation;
                    if let EntryKind::Merged {
                        conversation,
                        direction: MergeDirection::Into,
                        ..
                    } = &entry.kind
                    {
                        self.hold_with(id, *conversation);
                    }
                    let row = self.stored.conversations.get(&id);
                    let participants = row.map(|row| row.features().external_participants.as_slice());
                    let named = entry.kind.addresses(participants.unwrap_or_default()).into_iter();
                    let aliases: Vec<CustomerId> = named.filter_map(|(_, address)| hold_alias(address)).collect();
                    for alias in aliases {
                        self.extend_holds_of(&alias, |hold| _ = hold.conversations.insert(id));
                    }
                }
                Event::Appeared {
                    conversation,
                    how: Appearance::Author | Appearance::Header,
                    address,
                } => {
                    if let Some(alias) = hold_alias(address) {
                        self.extend_holds_of(&alias, |hold| _ = hold.conversations.insert(*conversation));
                    }
                }
                Event::Customer(record) | Event::ContactImported(record) => {
                    if let ContactUpdate::Address {
                        address,
                        theirs: true,
                        source,
                        ..
                    } = &record.update
                        && let Some(alias) = hold_alias(address)
                    {
                        let customer = &record.customer;
                        if source.is_verified() {
                            self.extend_holds_of(customer, |hold| _ = hold.customers.insert(alias.clone()));
                        } else if customer.is_unverified() {
                            self.extend_holds_of(&alias, |hold| _ = hold.customers.insert(customer.clone()));
                        }
                    }
                }
                _ => {}
            }
        }
    }

    /// Adds `added` to each hold on a contact that protects `source`.
    fn hold_with(&mut self, source: ConversationId, added: ConversationId) {
        let row = self.stored.conversations.get(&source);
        let customer = row.map(|row| CustomerId::clone(&row.customer));
        let protects = |hold: &Hold| {
            let is_theirs = customer.as_ref().is_some_and(|id| hold.customers.contains(id));
            is_theirs || (!hold.customers.is_empty() && hold.conversations.contains(&source))
        };
        if self.holds().values().any(protects) {
            for hold in Arc::make_mut(&mut self.stored.holds).values_mut() {
                if protects(hold) {
                    hold.conversations.insert(added);
                }
            }
        }
    }

    fn extend_holds_of(&mut self, customer: &CustomerId, extend: impl FnMut(&mut Hold)) {
        if self.is_customer_held(customer) {
            let holds = Arc::make_mut(&mut self.stored.holds).values_mut();
            holds.filter(|hold| hold.customers.contains(customer)).for_each(extend);
        }
    }
}

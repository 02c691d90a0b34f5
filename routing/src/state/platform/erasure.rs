//! Permanent erasure. Stored content is encrypted, and erasing it discards its keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{files, holds};
use crate::command::Principal;
use crate::event::{Event, Receipt};
use crate::ids::{ConversationId, CustomerId, Millis, Seq};
use crate::limits;
use crate::platform::keys::{Keys, RuleNumber, Seed, Slot};
use crate::rejection::Rejection;
use crate::state::conversation::close;
use crate::state::draft::Draft;
use crate::state::rows::conversation::Stage;
use crate::state::rows::tenant::{Tenant, TenantRows};
use crate::state::validate;

/// The log version from which an erasure also clears the reasons for declining its conversations' offers.
const DECLINE_REASONS_SINCE: u16 = 2;

/// A change to the tenant's encryption keys, applied once the command has succeeded.
pub(crate) enum KeyChange {
    Begin(Seed),
    Conversation(ConversationId),
    /// Redacts an entry, whose replacement is encrypted with the key in this slot.
    Entry(ConversationId, Seq, Slot),
    /// Erases the keys of a conversation's blocks that precede the one in this slot.
    Block(ConversationId, Slot),
    Customers(Vec<CustomerId>),
    Before(RuleNumber, Millis, Vec<ConversationId>),
    /// Clears the text that agents' event streams hold about the conversations whose keys are erased.
    DeclineReasons,
}

pub(crate) fn initialize_keys(d: &mut Draft<'_>, seed: Seed) -> Result<Receipt, Rejection> {
    if d.stored().keys.any() {
        let what = "the tenant's encryption key seed".to_owned();
        return Err(Rejection::AlreadyExists { what });
    }
    change(d, KeyChange::Begin(seed));
    Ok(d.receipt())
}

/// Permanently erases the listed conversations and customers. Erasing a customer also erases their conversations and
/// the command results stored for their retries.
///
/// # Errors
/// Rejects the command if the caller is not permitted to erase, the tenant has no encryption keys, a list is invalid,
/// or an affected conversation is not closed. Also rejects it if a legal hold protects any of the data.
pub(crate) fn erase_listed(
    d: &mut Draft<'_>,
    conversations: &[ConversationId],
    customers: &[CustomerId],
    by: &Principal,
) -> Result<Receipt, Rejection> {
    erase(d, conversations, customers, by, true)
}

/// Like [`erase_listed`], but leaves the conversations of `customers`.
pub(super) fn erase_contacts(
    d: &mut Draft<'_>,
    customers: &[CustomerId],
    by: &Principal,
) -> Result<Receipt, Rejection> {
    erase(d, &[], customers, by, false)
}

fn erase(
    d: &mut Draft<'_>,
    conversations: &[ConversationId],
    customers: &[CustomerId],
    by: &Principal,
    cascades: bool,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    has_keys(d)?;
    let most = limits::ERASE_BATCH_MAX;
    validate::at_most("number of conversations", conversations.len(), most)?;
    validate::at_most("number of customers", customers.len(), most)?;
    let mut all: BTreeSet<_> = conversations.iter().copied().collect();
    for customer in customers {
        validate::contact_or_company(customer)?;
        if d.base().is_customer_held(customer) {
            return Err(Rejection::LegalHold);
        }
        if cascades {
            all.extend(d.base().conversations_of_customer(customer));
            all.extend(d.base().tombstones_of(customer, d.at_ms).into_iter().map(|(id, _)| id));
        }
    }
    all.iter().try_for_each(|id| holds::must_not_be_held(d, *id))?;
    files::cancel_all(d, |upload| {
        all.contains(&upload.conversation)
            || matches!(&upload.by, Principal::Customer(customer) if customers.contains(customer))
    });
    for &id in &all {
        if let Ok(row) = d.conversation(id) {
            if !matches!(row.stage, Stage::Closed { .. }) {
                return Err(validate::wrong_state(row, "closed"));
            }
            close::leave(d, id)?;
        }
        change(d, KeyChange::Conversation(id));
        d.emit(Event::Erased { conversation: id });
    }
    if !all.is_empty() {
        clear_decline_reasons(d);
    }
    let mut windows = Vec::new();
    for principal in customers.iter().cloned().map(Principal::Customer) {
        windows.extend(d.stored().windows_of(&principal).map(|(key, _)| key.clone()));
    }
    if !windows.is_empty() {
        d.expire_windows(windows);
    }
    if !customers.is_empty() {
        change(d, KeyChange::Customers(customers.to_vec()));
    }
    for customer in customers {
        let number = d.stored().keys.customer(customer);
        d.emit(Event::CustomerErased { number });
    }
    Ok(d.receipt())
}

/// Permanently erases conversations that fall under the retention rule `rule` and started before `before_ms`.
/// Conversations that are open or can still be reopened are erased by a later purge. Held conversations
/// are erased by the first purge after their release.
pub(crate) fn purge_older_than(d: &mut Draft<'_>, rule: RuleNumber, before_ms: Millis) -> Result<Receipt, Rejection> {
    has_keys(d)?;
    if before_ms > d.at_ms {
        return Err(validate::invalid("before_ms", "must not be in the future"));
    }
    let still = d.base().exempt_from_purge(rule, before_ms, d.at_ms);
    files::cancel_all(d, |upload| {
        is_expired(upload.conversation, rule, before_ms) && !still.contains(&upload.conversation)
    });
    change(d, KeyChange::Before(rule, before_ms, still.into_iter().collect()));
    clear_decline_reasons(d);
    Ok(d.receipt())
}

fn clear_decline_reasons(d: &mut Draft<'_>) {
    if d.version >= DECLINE_REASONS_SINCE {
        change(d, KeyChange::DeclineReasons);
    }
}

fn started_at_ms(id: ConversationId) -> Millis {
    (id.0 >> 80) as Millis
}

fn is_expired(id: ConversationId, rule: RuleNumber, before_ms: Millis) -> bool {
    RuleNumber::of(id) == rule && started_at_ms(id) < before_ms
}

impl Tenant {
    /// Returns the conversations under `rule` that started before `before_ms`, but that a purge at `at_ms` keeps. They
    /// are open, can still be reopened, or are under a legal hold.
    pub fn exempt_from_purge(&self, rule: RuleNumber, before_ms: Millis, at_ms: Millis) -> BTreeSet<ConversationId> {
        let is_old = |id: &ConversationId| started_at_ms(*id) < before_ms;
        let in_memory = self.stored.conversations.iter().map(|(id, _)| *id).take_while(is_old);
        let evicted = self
            .stored
            .tombstones
            .rows()
            .iter()
            .map(|(id, _)| *id)
            .take_while(is_old);
        let held = self.holds().values().flat_map(|hold| &hold.conversations);
        in_memory
            .chain(evicted.filter(|id| self.is_recently_evicted(*id, at_ms)))
            .chain(held.copied())
            .filter(|id| is_expired(*id, rule, before_ms))
            .collect()
    }
}

pub(super) fn has_keys(d: &Draft<'_>) -> Result<(), Rejection> {
    match d.stored().keys.any() {
        true => Ok(()),
        false => Err(validate::invalid(
            "tenant",
            "encryption keys are not initialized yet; retry shortly",
        )),
    }
}

pub(super) fn change(d: &mut Draft<'_>, change: KeyChange) {
    if d.changes.keys.is_empty() {
        d.emit(Event::KeysChanged);
    }
    d.changes.keys.push(change);
}

impl TenantRows {
    pub(crate) fn change_keys(&mut self, change: KeyChange) {
        let keys = Arc::make_mut(&mut self.keys);
        match change {
            KeyChange::Begin(seed) => *keys = Keys::of(seed),
            KeyChange::Conversation(id) => {
                keys.erase_conversation(id);
                self.tombstones.remove(id);
                if self.mentions.values().flatten().any(|one| one.conversation == id) {
                    Arc::make_mut(&mut self.mentions).retain(|_, mentions| {
                        mentions.retain(|one| one.conversation != id);
                        !mentions.is_empty()
                    });
                }
            }
            KeyChange::Entry(id, seq, slot) => keys.redact(id, seq, slot),
            KeyChange::Block(id, slot) => keys.erase_blocks_before(id, slot),
            KeyChange::Before(rule, before_ms, still) => keys.purge_before(rule, before_ms, &still),
            KeyChange::DeclineReasons => {
                let is_erased = |id: ConversationId| keys.is_erased(id);
                let streams = self.streams.iter().filter(|(_, stream)| stream.has_reason(is_erased));
                for agent in streams.map(|(agent, _)| *agent).collect::<Vec<_>>() {
                    self.streams.change(agent, |stream| stream.clear_reasons(is_erased));
                }
            }
            KeyChange::Customers(customers) => {
                for customer in &customers {
                    keys.erase_customer(customer);
                }
                let streams = self.streams.iter().filter(|(_, stream)| stream.names(&customers));
                for agent in streams.map(|(agent, _)| *agent).collect::<Vec<_>>() {
                    self.streams.change(agent, |stream| stream.erase(&customers));
                }
            }
        }
    }
}

//! Decides what an erasure does about a contact's traces outside their own conversations.
//!
//! Only proof leads to removal, because anybody can type or forge an address. The receipt names the rest.

use std::collections::BTreeSet;

use engine::query::customers::Profile;
use engine::service::privacy::{self, OwnMailboxes, PROVEN_WAYS, SharedConversation, Subject, claimed_addresses};
use engine::service::subjects::{ErasureReceipt, KeptReason};
use engine::{AppState, query};
use protocol::access::Identity;
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId};
use routing::platform::appearances::Appearance;
use routing::platform::holds::HoldTarget;
use runtime::problem::Problem;

/// The maximum number of unproven conversations that are read for a receipt. Any others are only counted.
const NAMED_MAX: usize = 100;
const CONVERSATIONS: &str = "conversations";
const CONTACTS: &str = "contacts";

/// Returns whether the caller's teams allow them to erase data in a conversation.
pub(super) fn is_in_scope(identity: &Identity, view: &ConversationView) -> bool {
    identity.queues.covers(view.queue) || identity.may_see(view)
}

/// Returns the conversations of other customers from which the subject is to be removed. Adds the ones that stay as
/// they are to the receipt.
pub(super) async fn shared_conversations(
    state: &AppState,
    by: &Identity,
    subject: &Subject,
    receipt: &mut ErasureReceipt,
) -> Result<Vec<SharedConversation>, Problem> {
    let tenant = by.tenant;
    let contact = &OwnMailboxes::load(state, tenant).await?.remove_from(&subject.contact);
    let found = privacy::shared_with(state, tenant, contact, &subject.conversations, &PROVEN_WAYS).await?;
    let ways = [Appearance::Author, Appearance::Header, Appearance::Typed];
    let mut unproven = privacy::appearances(state, tenant, &claimed_addresses(contact), &ways).await?;
    for view in &subject.conversations {
        unproven.remove(&view.conversation);
    }
    let mut shared = Vec::new();
    for (id, addresses) in found {
        unproven.remove(&id);
        let Some(view) = read(state, by, id, receipt).await? else {
            continue;
        };
        if is_customers_address(state, by, &view, &addresses).await? {
            unproven.insert(id);
        } else if !is_in_scope(by, &view) {
            receipt.keep(CONVERSATIONS, KeptReason::OutsideTeams, Some(id.to_string()));
        } else if is_held(state, by, &view).await? {
            receipt.keep(CONVERSATIONS, KeptReason::LegalHold, Some(id.to_string()));
        } else {
            shared.push(SharedConversation { view, addresses });
        }
    }
    name_unproven(state, by, contact, unproven, receipt).await?;
    Ok(shared)
}

/// Returns whether a conversation or one of its copies is under a legal hold. A redaction changes the copies too.
async fn is_held(state: &AppState, by: &Identity, view: &ConversationView) -> Result<bool, Problem> {
    let id = view.conversation;
    let mut targets = vec![HoldTarget::Conversation(id), HoldTarget::Contact(view.customer.clone())];
    for derived in state.query(by.tenant, query::DerivedConversations(id)).await? {
        targets.push(HoldTarget::Conversation(derived));
    }
    state.query(by.tenant, query::IsHeld(targets)).await
}

/// Returns whether the conversation's own customer has one of `addresses` too. Removing it would damage their thread.
async fn is_customers_address(
    state: &AppState,
    by: &Identity,
    view: &ConversationView,
    addresses: &BTreeSet<String>,
) -> Result<bool, Problem> {
    let is_in_id = |address: &String| view.customer == CustomerId::of_address(&view.channel.0, address);
    if addresses.iter().any(is_in_id) {
        return Ok(true);
    }
    let customer = state.query(by.tenant, query::Contact(view.customer.clone())).await?;
    Ok(customer.is_some_and(|customer| !privacy::verified_addresses(&customer).is_disjoint(addresses)))
}

/// Adds conversations that have one of the contact's addresses to the receipt, with the customers who claim it.
async fn name_unproven(
    state: &AppState,
    by: &Identity,
    contact: &Profile,
    conversations: BTreeSet<ConversationId>,
    receipt: &mut ErasureReceipt,
) -> Result<(), Problem> {
    let addresses = claimed_addresses(contact);
    for (position, id) in conversations.into_iter().enumerate() {
        if position >= NAMED_MAX {
            receipt.keep(CONVERSATIONS, KeptReason::Unproven, None);
        } else if let Some(view) = read(state, by, id, receipt).await? {
            let is_visible = is_in_scope(by, &view);
            receipt.keep(CONVERSATIONS, KeptReason::Unproven, is_visible.then(|| id.to_string()));
            let customer = state.query(by.tenant, query::Contact(view.customer.clone())).await?;
            if is_visible && customer.is_some_and(|other| !claimed_addresses(&other).is_disjoint(&addresses)) {
                receipt.keep(CONTACTS, KeptReason::Unproven, Some(view.customer.0));
            }
        }
    }
    Ok(())
}

/// Returns a conversation, unless it is erased or unreadable. Another customer's lost segment must not block an erasure.
async fn read(
    state: &AppState,
    by: &Identity,
    id: ConversationId,
    receipt: &mut ErasureReceipt,
) -> Result<Option<ConversationView>, Problem> {
    match state.query(by.tenant, query::Conversation(id)).await {
        Err(problem) if problem.code == "archive_corrupt" => {
            receipt.keep(CONVERSATIONS, KeptReason::Unreadable, Some(id.to_string()));
            Ok(None)
        }
        found => found,
    }
}

/// Returns the contacts that exist only because kaiwa sent one of the `conversations` to their address as a copy. Adds
/// the other recipients of such copies to the receipt, except for `owners`, whom the copies are about.
pub(super) async fn recipients_of_copies(
    state: &AppState,
    by: &Identity,
    conversations: &[ConversationView],
    owners: &[CustomerId],
    receipt: &mut ErasureReceipt,
) -> Result<Vec<CustomerId>, Problem> {
    let copies = conversations.iter().filter(|view| privacy::is_copy(view));
    let recipients: BTreeSet<CustomerId> = copies.map(|view| view.customer.clone()).collect();
    let erased: BTreeSet<ConversationId> = conversations.iter().map(|view| view.conversation).collect();
    let mut found = Vec::new();
    for customer in recipients {
        if owners.contains(&customer) {
            continue;
        }
        let Some(contact) = state.query(by.tenant, query::Contact(customer.clone())).await? else {
            continue;
        };
        let theirs = privacy::conversation_ids_of(state, by.tenant, std::slice::from_ref(&customer)).await?;
        // Stored addresses and fields come from staff or from the recipient's own messages.
        let is_bare = contact.others.is_empty() && contact.fields.is_empty() && contact.addresses.is_empty();
        if is_bare && customer.is_address() && theirs.iter().all(|id| erased.contains(id)) {
            found.push(customer);
        } else {
            receipt.keep(CONTACTS, KeptReason::Unproven, Some(customer.0));
        }
    }
    Ok(found)
}

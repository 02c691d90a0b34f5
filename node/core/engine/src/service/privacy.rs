//! Finds the data that an erasure, a legal hold or an export must cover.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, Resource};
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::command::Value;
use routing::conversation::channels::{SURVEY_OF, TRANSCRIPT_OF};
use routing::event::{ConversationView, Entry};
use routing::ids::{ConversationId, CustomerId, Seq, TenantId};
use routing::platform::appearances::{Appearance, hold_alias};
use routing::platform::contacts::ContactUpdate;
use routing::platform::holds::HoldTarget;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::limits::{ENTRIES_PAGE_MAX, MERGED_MAX};
use runtime::problem::Problem;
use text::email::{canonical, spellings};

use super::{AppState, addresses};
use crate::executor::list_resources;
use crate::query;
use crate::query::customers::Profile;

/// The person whose data is erased or exported.
pub struct Subject {
    /// Their contact.
    pub contact: Profile,
    /// The customer IDs that the request covers.
    pub customers: Vec<CustomerId>,
    /// Their conversations, and those that derive from them.
    pub conversations: Vec<ConversationView>,
    /// The conversations of other customers in which they may have written or be a recipient.
    pub shared: Vec<SharedConversation>,
}

/// Another customer's conversation in which a [`Subject`] may appear.
pub struct SharedConversation {
    /// The conversation.
    pub view: ConversationView,
    /// The addresses that count as the subject's in this conversation, in lowercase.
    pub addresses: BTreeSet<String>,
}

/// Redacts a whole transcript entry and its quotations, without checking access. The feature that makes copies of
/// conversations installs it.
#[derive(Clone, Copy)]
pub struct EntryRedactor(pub RedactEntry);

/// The function of an [`EntryRedactor`].
pub type RedactEntry =
    for<'a> fn(&'a AppState, &'a Identity, &'a ConversationView, Seq) -> BoxFuture<'a, Result<(), Problem>>;

/// Returns the customer IDs that an erasure or a legal hold of a contact covers: its own, followed by those of its
/// [unverified claimants](addresses::unverified_claimants).
///
/// # Errors
/// Returns an error if a query fails.
pub async fn covered_ids(state: &AppState, tenant: TenantId, profile: &Profile) -> Result<Vec<CustomerId>, Problem> {
    let mut customers = state.query(tenant, query::ContactIds(profile.customer.clone())).await?;
    customers.extend(addresses::unverified_claimants(state, tenant, profile).await?);
    Ok(customers)
}

/// Returns all conversations that were started under any of `customers`, oldest first.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn conversations_of(
    state: &AppState,
    tenant: TenantId,
    customers: &[CustomerId],
) -> Result<Vec<ConversationView>, Problem> {
    let mut all: Vec<ConversationView> = Vec::new();
    for customers in customers.chunks(MERGED_MAX) {
        let mut before = None;
        loop {
            let history = query::ContactHistory {
                customers: customers.to_vec(),
                before,
                limit: PAGE_MAX,
            };
            let views = state.query(tenant, history).await?;
            let Some(last) = views.last() else { break };
            before = Some(last.conversation);
            all.extend(views);
        }
    }
    all.sort_unstable_by_key(|view| view.conversation);
    all.dedup_by_key(|view| view.conversation);
    Ok(all)
}

/// Returns the IDs of what [`conversations_of`] returns. It works even if their segments are lost.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn conversation_ids_of(
    state: &AppState,
    tenant: TenantId,
    customers: &[CustomerId],
) -> Result<Vec<ConversationId>, Problem> {
    let mut all = BTreeSet::new();
    for chunk in customers.chunks(MERGED_MAX) {
        let mut before = None;
        loop {
            let customers = chunk.to_vec();
            let ids = state
                .query(tenant, query::ContactConversationIds { customers, before })
                .await?;
            let Some(last) = ids.last() else { break };
            before = Some(*last);
            all.extend(ids);
        }
    }
    Ok(all.into_iter().collect())
}

/// Returns the conversations that copy or quote any of `sources`, directly or through one another. These are emailed
/// transcripts, survey invitations, and replies that started a new conversation. The result excludes `sources`, and lists each conversation
/// after the one that it derives from. Some may be erased.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn derived_from(
    state: &AppState,
    tenant: TenantId,
    mut sources: Vec<ConversationId>,
) -> Result<Vec<ConversationId>, Problem> {
    let mut seen: BTreeSet<_> = sources.iter().copied().collect();
    let mut all = Vec::new();
    while let Some(source) = sources.pop() {
        for id in state.query(tenant, query::DerivedConversations(source)).await? {
            if seen.insert(id) {
                sources.push(id);
                all.push(id);
            }
        }
    }
    Ok(all)
}

/// Checks that no legal hold protects any of `targets`. The state machine enforces holds for each command. This check
/// keeps a request with several steps from being refused halfway.
///
/// # Errors
/// Returns `legal_hold` (409) if one of them is held. Also fails if a query fails.
pub async fn must_not_be_held(state: &AppState, tenant: TenantId, targets: &[HoldTarget]) -> Result<(), Problem> {
    for targets in targets.chunks(PAGE_MAX) {
        if state.query(tenant, query::IsHeld(targets.to_vec())).await? {
            return Err(EngineError::Rejected(Rejection::LegalHold).into());
        }
    }
    Ok(())
}

/// Checks that no update destroys the value of a field of a contact under a legal hold.
/// [`AppState::submit`] calls it for every writer.
///
/// # Errors
/// Returns `legal_hold` (409) if one does. Also fails if a query fails.
pub async fn check_held_fields(
    state: &AppState,
    tenant: TenantId,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<(), Problem> {
    let mut changes = Vec::new();
    for (customer, update) in updates {
        if let ContactUpdate::Fields(fields) = update {
            changes.push((HoldTarget::Contact(customer.clone()), customer, fields));
        }
    }
    // Holds are rare, so one query usually clears a whole batch.
    let targets: Vec<HoldTarget> = changes.iter().map(|change| change.0.clone()).collect();
    match must_not_be_held(state, tenant, &targets).await {
        Err(problem) if problem.code == "legal_hold" => {}
        result => return result,
    }
    for (target, customer, fields) in changes {
        let Some(contact) = state.query(tenant, query::Contact(customer.clone())).await? else {
            continue;
        };
        let mut stored = contact.fields.iter();
        if stored.any(|(name, old)| fields.get(name).is_some_and(|new| destroys(old, new.as_ref()))) {
            must_not_be_held(state, tenant, &[target]).await?;
        }
    }
    Ok(())
}

/// Returns whether replacing a field's value loses information that a legal hold must keep.
fn destroys(old: &Value, new: Option<&Value>) -> bool {
    match (old, new) {
        (Value::Text(old), Some(Value::Text(new))) => !new.contains(old.as_str()),
        // A held customer can still give and withdraw consent.
        (Value::Bool(_), Some(Value::Bool(_))) => false,
        _ => new != Some(old),
    }
}

/// Returns whether `address` is a verified address of a contact under a legal hold.
///
/// # Errors
/// Returns an error if the query fails.
pub async fn is_address_held(state: &AppState, tenant: TenantId, address: &str) -> Result<bool, Problem> {
    let targets = Vec::from_iter(hold_alias(address).map(HoldTarget::Contact));
    state.query(tenant, query::IsHeld(targets)).await
}

/// Returns a conversation's whole transcript, without checking access.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn entries(state: &AppState, tenant: TenantId, conversation: ConversationId) -> Result<Vec<Entry>, Problem> {
    let (mut entries, mut next, limit) = (Vec::new(), Some(0), ENTRIES_PAGE_MAX);
    while let Some(after) = next {
        let request = query::Entries {
            conversation,
            after,
            limit,
        };
        let page = state.query(tenant, request).await?;
        let has_more = query::is_full(&page, limit);
        next = page.last().filter(|_| has_more).map(|last| last.seq);
        entries.extend(page);
    }
    Ok(entries)
}

/// The addresses of a tenant's own mailboxes, in their [`canonical`] form.
pub struct OwnMailboxes(BTreeSet<String>);

impl OwnMailboxes {
    /// Reads the tenant's channel accounts.
    ///
    /// # Errors
    /// Returns an error if a query fails.
    pub async fn load(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let mut addresses = BTreeSet::new();
        for stored in list_resources(&*state.backend, tenant, ChannelAccount::KIND).await? {
            let Some(body) = stored.body else { continue };
            let account: ChannelAccount = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
            addresses.extend(account.email.map(|mailbox| canonical(&mailbox.address)));
        }
        Ok(Self(addresses))
    }

    /// Returns whether `address` is one of them, with or without a `+` tag.
    pub fn contains(&self, address: &str) -> bool {
        let address = canonical(address);
        let untagged = address.rsplit_once('@').and_then(|(local, domain)| {
            let (name, _) = local.split_once('+')?;
            Some(format!("{name}@{domain}"))
        });
        self.0.contains(&address) || untagged.is_some_and(|untagged| self.0.contains(&untagged))
    }

    /// Returns `contact` without these addresses. Staff can give one to a contact, who would then appear in the emails of
    /// all other customers.
    pub fn remove_from(&self, contact: &Profile) -> Profile {
        let mut contact = contact.clone();
        contact.addresses.retain(|(_, address), _| !self.contains(address));
        contact
    }
}

/// Returns whether kaiwa itself made a conversation out of another one, as an emailed transcript or a survey invitation.
pub fn is_copy(view: &ConversationView) -> bool {
    view.attributes.contains_key(TRANSCRIPT_OF) || view.attributes.contains_key(SURVEY_OF)
}

/// Returns a contact's verified addresses, in all their lowercase [`spellings`].
pub fn verified_addresses(contact: &Profile) -> BTreeSet<String> {
    let verified = contact.addresses.iter().filter(|(_, source)| source.is_verified());
    verified.flat_map(|((_, address), _)| spellings(address)).collect()
}

/// Returns a contact's addresses, verified or not, and those that they provided, in all their lowercase [`spellings`].
pub fn claimed_addresses(contact: &Profile) -> BTreeSet<String> {
    let provided = ["email", "phone"]
        .into_iter()
        .filter_map(|name| contact.provided.get(name));
    let stored = contact.addresses.keys().flat_map(|(_, address)| spellings(address));
    stored
        .chain(provided.flat_map(|detail| spellings(&detail.value)))
        .collect()
}

/// Returns the conversations in which one of `addresses` appears in one of the `ways`. It lacks some from before
/// log version 2 until the index [is complete](super::address_index::is_complete).
///
/// # Errors
/// Returns an error if a query fails.
pub async fn appearances(
    state: &AppState,
    tenant: TenantId,
    addresses: &BTreeSet<String>,
    ways: &[Appearance],
) -> Result<BTreeSet<ConversationId>, Problem> {
    let mut found = BTreeSet::new();
    for address in addresses {
        for &how in ways {
            let address = address.clone();
            match state.query(tenant, query::Appearances { how, address }).await {
                Err(problem) if problem.code == "feature_not_enabled" => return Ok(found),
                ids => found.extend(ids?),
            }
        }
    }
    Ok(found)
}

/// Returns the conversations, other than the contact's `own`, in which the contact may appear in one of the `ways`,
/// each with the addresses that count as theirs.
///
/// Anybody can claim an address, so an unverified one counts only where a merge has passed the contact's replies on.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn shared_with(
    state: &AppState,
    tenant: TenantId,
    contact: &Profile,
    own: &[ConversationView],
    ways: &[Appearance],
) -> Result<BTreeMap<ConversationId, BTreeSet<String>>, Problem> {
    let all: BTreeSet<String> = contact
        .addresses
        .keys()
        .flat_map(|(_, address)| spellings(address))
        .collect();
    let mut shared = BTreeMap::new();
    let mut targets: Vec<ConversationId> = own.iter().filter_map(|view| view.merged_into).collect();
    while let Some(id) = targets.pop() {
        if shared.insert(id, all.clone()).is_none() {
            match state.query(tenant, query::Conversation(id)).await {
                Err(problem) if problem.code == "archive_corrupt" => {}
                target => targets.extend(target?.and_then(|view| view.merged_into)),
            }
        }
    }
    let verified = verified_addresses(contact);
    for id in appearances(state, tenant, &verified, ways).await? {
        shared.entry(id).or_insert_with(|| verified.clone());
    }
    for view in own {
        shared.remove(&view.conversation);
    }
    Ok(shared)
}

/// The ways of appearing in another customer's conversation that an erasure removes and a legal hold protects.
pub const PROVEN_WAYS: [Appearance; 2] = [Appearance::Author, Appearance::Header];

/// Returns the customer IDs and conversations that a legal hold on `contact` protects, which is all that their erasure
/// would change. Every item that derives from one of these conversations is protected with it. The
/// IDs include the [aliases](hold_alias) of the contact's verified addresses.
///
/// # Errors
/// Returns an error if a query fails. A lost archive segment is no error.
pub async fn data_to_hold(
    state: &AppState,
    tenant: TenantId,
    contact: &Profile,
) -> Result<(Vec<CustomerId>, Vec<ConversationId>), Problem> {
    let mut customers = covered_ids(state, tenant, contact).await?;
    let mut all = conversation_ids_of(state, tenant, &customers).await?;
    let mut merged = Vec::new();
    for &id in &all {
        match state.query(tenant, query::Conversation(id)).await {
            Err(problem) if problem.code == "archive_corrupt" => {}
            view => merged.extend(view?.filter(|view| view.merged_into.is_some())),
        }
    }
    let contact = OwnMailboxes::load(state, tenant).await?.remove_from(contact);
    let shared = shared_with(state, tenant, &contact, &merged, &PROVEN_WAYS).await?;
    all.extend(shared.into_keys());
    let derived = derived_from(state, tenant, all.clone()).await?;
    all.extend(derived);
    all.sort_unstable();
    all.dedup();
    for address in verified_addresses(&contact) {
        customers.extend(hold_alias(&address));
    }
    let source = contact.field_sources.get("phone");
    if source.is_some_and(|source| source.is_verified()) {
        customers.extend(contact.text("phone").and_then(hold_alias));
    }
    Ok((customers, all))
}

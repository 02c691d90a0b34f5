//! Finds the data that an erasure, a legal hold or an export must cover.

use std::collections::{BTreeMap, BTreeSet};

use protocol::limits::PAGE_MAX;
use routing::conversation::channels::{SURVEY_OF, TRANSCRIPT_OF};
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId, TenantId};
use routing::platform::holds::HoldTarget;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::limits::MERGED_MAX;
use runtime::problem::Problem;

use super::{AppState, addresses};
use crate::query;
use crate::query::customers::Profile;
use crate::store::appearances::Appearance;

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

/// Returns whether kaiwa itself made a conversation out of another one, as an emailed transcript or a survey invitation.
pub fn is_copy(view: &ConversationView) -> bool {
    view.attributes.contains_key(TRANSCRIPT_OF) || view.attributes.contains_key(SURVEY_OF)
}

/// Returns a contact's verified addresses, in lowercase.
pub fn verified_addresses(contact: &Profile) -> BTreeSet<String> {
    let verified = contact.addresses.iter().filter(|(_, source)| source.is_verified());
    verified.map(|((_, address), _)| address.to_lowercase()).collect()
}

/// Returns the conversations in which one of `addresses` appears in one of the `ways`. The index has nothing from
/// before log version 2.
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
        .map(|(_, address)| address.to_lowercase())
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

/// Returns what a legal hold on a contact with these `customers` covers: their conversations, those that derive from
/// them, and those of other customers in which the contact wrote from a verified address. It never reads the archive.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn conversations_to_hold(
    state: &AppState,
    tenant: TenantId,
    contact: &Profile,
    customers: &[CustomerId],
) -> Result<Vec<ConversationId>, Problem> {
    let own = conversation_ids_of(state, tenant, customers).await?;
    let mut all = appearances(state, tenant, &verified_addresses(contact), &[Appearance::Author]).await?;
    all.extend(derived_from(state, tenant, own.clone()).await?);
    all.extend(own);
    Ok(all.into_iter().collect())
}

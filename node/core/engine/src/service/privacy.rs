//! Finds the data that an erasure, a legal hold or an export must cover.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId, TenantId};
use routing::platform::holds::HoldTarget;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::limits::MERGED_MAX;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::{AppState, addresses};
use crate::query;
use crate::query::customers::Profile;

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
/// transcripts, and replies that started a new conversation. The result excludes `sources`, and lists each conversation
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

/// A feature's records about contacts that belong to no conversation. A feature adds its implementation to the
/// `Vec<Arc<dyn ContactRecords>>` in the node's extensions.
pub trait ContactRecords: Send + Sync {
    /// Erases the records about a contact.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable. The call can be repeated.
    fn erase<'a>(
        &'a self,
        state: &'a AppState,
        tenant: TenantId,
        contact: &'a Profile,
    ) -> BoxFuture<'a, Result<(), Problem>>;

    /// Returns the records about a contact that `caller` may see.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    fn export<'a>(
        &'a self,
        state: &'a AppState,
        caller: &'a Identity,
        contact: &'a Profile,
    ) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>>;
}

/// A record in the export of a contact that belongs to no conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExportedRecord {
    /// The kind of record, such as `call_campaign` or `do_not_call`.
    pub kind: String,
    /// The record. For `call_campaign`, it has the name in `campaign` and a `CallListContact` in `contact`. For
    /// `do_not_call`, it has `number`, `reason` and `added_at_ms`.
    pub data: serde_json::Value,
}

/// Returns a contact's [`ContactRecords`] in all features.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn export_contact_records(
    state: &AppState,
    caller: &Identity,
    contact: &Profile,
) -> Result<Vec<ExportedRecord>, Problem> {
    let mut exported = Vec::new();
    if let Some(features) = state.extensions.get::<Vec<Arc<dyn ContactRecords>>>() {
        for records in features {
            exported.extend(records.export(state, caller, contact).await?);
        }
    }
    Ok(exported)
}

/// Erases a contact's [`ContactRecords`] in all features.
///
/// # Errors
/// Fails if the cluster is unavailable. The call can be repeated.
pub async fn erase_contact_records(state: &AppState, tenant: TenantId, contact: &Profile) -> Result<(), Problem> {
    let Some(features) = state.extensions.get::<Vec<Arc<dyn ContactRecords>>>() else {
        return Ok(());
    };
    for records in features {
        records.erase(state, tenant, contact).await?;
    }
    Ok(())
}

//! Adds the conversations from before log version 2 to the indexes of addresses and of derived conversations, and
//! gives their grants an expiry time.
//!
//! The state machine indexes what is written from that version on. The backfill reads the older conversations in the
//! order of their IDs, and keeps its position in a record, so another leader continues where it stopped.

use std::collections::BTreeSet;

use routing::command::{Command, PrivacyCommand, Value};
use routing::conversation::channels::SURVEY_OF;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::appearances::{Appearance, comparable};
use routing::platform::grants::Grantee;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use super::records::Collection;
use super::{AppState, grants, privacy};
use crate::query;
use crate::store::provided_details::provided_in;

const PROGRESS: Collection<Progress> = Collection::new(query::INDEX_PROGRESS_COLLECTION);
const KEY: &str = "position";
/// The number of conversations in one step.
const STEP_CONVERSATIONS: usize = 100;
/// The number of addresses in one command, which then has at most about 50 KiB.
const COMMAND_ADDRESSES: usize = (50 << 10) / (ADDRESS_MAX_BYTES + 32);
/// How far the clock that dated a conversation's ID may have been ahead of the leader's, in milliseconds.
const SKEW_MS: Millis = 3_600_000;

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// The last conversation that was indexed.
    after: Option<ConversationId>,
    is_complete: bool,
}

/// What a step has found.
#[derive(Default)]
struct Links {
    derived: Vec<(ConversationId, ConversationId)>,
    addresses: BTreeSet<(ConversationId, Appearance, String)>,
    with_grants: Vec<ConversationId>,
}

/// Returns whether the indexes cover all of the tenant's conversations. They do not before log version 2.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn is_complete(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    match progress(state, tenant).await {
        Err(problem) if problem.code == "feature_not_enabled" => Ok(false),
        found => Ok(found?.0.is_complete),
    }
}

/// Records that the indexes are complete, and that every legal hold has been extended since.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn confirm_holds(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let done = Progress {
        after: None,
        is_complete: true,
    };
    state
        .records(tenant)
        .put(PROGRESS, query::HOLDS_EXTENDED_KEY, &done)
        .await
        .map(drop)
}

/// Returns the backfill's position, and the time since which the tenant has used log version 2.
async fn progress(state: &AppState, tenant: TenantId) -> Result<(Progress, Option<Millis>), Problem> {
    let since_ms = state.query(tenant, query::ResponsesSince).await?;
    let progress = match since_ms {
        // The tenant had no conversation before.
        Some(0) => Some(Progress {
            after: None,
            is_complete: true,
        }),
        _ => state.records(tenant).get(PROGRESS, KEY).await?.map(|found| found.value),
    };
    Ok((progress.unwrap_or_default(), since_ms))
}

/// Indexes the next 100 conversations, and returns whether the indexes are now complete. Steps may overlap or repeat.
///
/// # Errors
/// Returns `feature_not_enabled` (409) before log version 2. Also fails if the cluster or the archive is unavailable.
pub async fn backfill_step(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    let (Progress { after, is_complete }, since_ms) = progress(state, tenant).await?;
    if is_complete {
        return Ok(true);
    }
    let limit = STEP_CONVERSATIONS;
    let mut ids = state.query(tenant, query::AllConversationIds { after, limit }).await?;
    if let Some(since_ms) = since_ms {
        ids.retain(|id| *id < query::dated_from(since_ms + SKEW_MS));
    }
    let mut links = Links::default();
    for &id in &ids {
        match read(state, tenant, id, &mut links).await {
            Err(problem) if problem.code == "archive_corrupt" => {
                tracing::warn!(%tenant, conversation = %id, "a conversation in a damaged segment cannot be indexed");
                metrics::address_index_backfilled("unreadable");
            }
            Err(problem) => return Err(problem),
            Ok(()) => metrics::address_index_backfilled("indexed"),
        }
    }
    let (mut derived, mut rest) = (links.derived, Vec::from_iter(links.addresses));
    while !derived.is_empty() || !rest.is_empty() {
        let command = Command::Privacy(PrivacyCommand::Index {
            derived: std::mem::take(&mut derived),
            addresses: rest.split_off(rest.len().saturating_sub(COMMAND_ADDRESSES)),
        });
        state.backend.command(tenant, None, command).await?;
    }
    // This comes last, because an external participant's address leaves the conversation when their grant ends.
    for id in links.with_grants {
        match Box::pin(grants::adopt(&*state.backend, tenant, id)).await {
            // Erasures wait for the backfill, so one conversation must not stop it.
            Err(EngineError::Rejected(why)) => {
                tracing::warn!(%tenant, conversation = %id, ?why, "the grants of a conversation got no expiry time");
            }
            adopted => adopted?,
        }
    }
    let progress = Progress {
        after: ids.last().copied(),
        is_complete: ids.is_empty(),
    };
    state.records(tenant).put(PROGRESS, KEY, &progress).await?;
    Ok(progress.is_complete)
}

async fn read(state: &AppState, tenant: TenantId, id: ConversationId, links: &mut Links) -> Result<(), Problem> {
    let Some(view) = state.query(tenant, query::Conversation(id)).await? else {
        return Ok(());
    };
    let entries = privacy::entries(state, tenant, id).await?;
    if !Grantee::all_in(&view.features).is_empty() {
        links.with_grants.push(id);
    }
    if let Some(Value::Text(source)) = view.attributes.get(SURVEY_OF)
        && let Ok(source) = source.parse::<ConversationId>()
    {
        links.derived.push((source, id));
    }
    let mut add = |how: Appearance, address: &str| {
        if address.len() <= ADDRESS_MAX_BYTES && comparable(address).is_some() {
            links.addresses.insert((id, how, address.to_owned()));
        }
    };
    for detail in provided_in(&view) {
        add(Appearance::Typed, &detail.value);
    }
    for entry in &entries {
        for (how, address) in entry.kind.addresses(&view.features.external_participants) {
            add(how, address);
        }
    }
    Ok(())
}

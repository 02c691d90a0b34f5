//! Shared helpers for loading a tenant's secrets, routing configuration and transcripts.

use std::collections::HashMap;
use std::sync::Arc;

use policy::lint::{Agents, Finding, lint_channels, lint_trust};
use policy::resources::{AutomationRule, ChannelAccount, Flow, OAuthClient, Resource, Secret};
use protocol::access::Identity;
use protocol::conversation::TranscriptEntry;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{ConversationId, CustomerId, Seq, TenantId};
use routing::settings::{AgentSettings, Policy};
use runtime::http_client::TokenSource;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;

use super::AppState;
use super::cpu_slots::LINTING;
use crate::executor::list_resources;
use crate::query::{self, ConversationFilter, is_full};
use crate::restore::optional_read;

/// Returns up to `limit` of a customer's open and recently closed conversations. While the archive cannot be read, it
/// returns only those in memory, so that the customer can still chat.
///
/// # Errors
/// Returns an error if the cluster is unavailable.
pub async fn recent_conversations(
    state: &AppState,
    tenant: TenantId,
    customer: &CustomerId,
    limit: usize,
) -> Result<Vec<ConversationView>, Problem> {
    let page = |filter| query::Conversations {
        filter,
        after: None,
        limit,
    };
    let recent = page(ConversationFilter::RecentOfCustomer(customer.clone()));
    match optional_read(state.backend.query(tenant, recent)).await? {
        Ok(views) => Ok(views),
        Err(_) => {
            state
                .query(tenant, page(ConversationFilter::Customer(customer.clone())))
                .await
        }
    }
}

/// Loads the tenant's `secret` resources with the given names. Names that do not exist are left out.
///
/// # Errors
/// Returns an error if a query fails or a secret cannot be parsed.
pub async fn load_secrets(
    state: &AppState,
    tenant: TenantId,
    names: impl Iterator<Item = &str>,
) -> Result<HashMap<String, Secret>, Problem> {
    let mut secrets = HashMap::new();
    for name in names {
        if let Some(found) = state.resource(tenant, name).await? {
            secrets.insert(name.to_owned(), found);
        }
    }
    Ok(secrets)
}

/// Returns the source of access tokens for a resource's `oauth` setting, or `None` if it has none.
///
/// # Errors
/// Returns `unknown_resource` (404) if the client secret does not exist. Also fails if the query fails.
pub async fn load_oauth(
    state: &AppState,
    tenant: TenantId,
    client: Option<&OAuthClient>,
) -> Result<Option<Arc<TokenSource>>, Problem> {
    let Some(client) = client else { return Ok(None) };
    let secret = state.resource(tenant, &client.client_secret).await?;
    let secret =
        secret.ok_or_else(|| Problem::not_found("unknown_resource", "the OAuth client secret was not found"))?;
    Ok(Some(Arc::new(TokenSource::new(&state.egress, tenant, client, secret))))
}

/// Returns the tenant's active routing policy and the settings of all its agents.
///
/// # Errors
/// Returns an error if the tenant is unknown or the query fails.
pub async fn routing_config(state: &AppState, tenant: TenantId) -> Result<(Policy, Agents), Problem> {
    let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
    let agents = agents.into_iter().map(|(id, agent)| (id, AgentSettings::clone(&agent)));
    Ok((*policy, agents.collect()))
}

/// Checks the tenant's channel accounts against the routing policy and agent settings, and returns any configuration
/// problems.
///
/// # Errors
/// Returns an error if the channel accounts cannot be listed.
pub async fn channel_findings(
    state: &AppState,
    tenant: TenantId,
    policy: &Policy,
    agents: &Agents,
) -> Result<Vec<Finding>, Problem> {
    let resources = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
    let accounts: Vec<_> = (resources.into_iter())
        .filter_map(|one| Some((one.resource.name, serde_json::from_str(one.body.as_deref()?).ok()?)))
        .collect();
    let (policy, agents) = (policy.clone(), agents.clone());
    LINTING
        .run(tenant, move || lint_channels(&policy, &agents, &accounts))
        .await
}

/// Returns the warnings about rules and SLA policies that expect an unverified attribute among the trusted ones.
///
/// # Errors
/// Returns an error if the flows or the automation rules cannot be listed.
pub async fn trust_findings(state: &AppState, tenant: TenantId, policy: &Policy) -> Result<Vec<Finding>, Problem> {
    let flows = resources_of::<Flow>(state, tenant).await?;
    let automation = resources_of::<AutomationRule>(state, tenant).await?;
    let policy = policy.clone();
    LINTING
        .run(tenant, move || lint_trust(&policy, &flows, &automation))
        .await
}

/// Returns the tenant's readable resources of one kind, each after its name.
async fn resources_of<T: Resource>(state: &AppState, tenant: TenantId) -> Result<Vec<(String, T)>, Problem> {
    let resources = list_resources(&*state.backend, tenant, T::KIND).await?;
    Ok((resources.into_iter())
        .filter_map(|one| Some((one.resource.name, serde_json::from_str(one.body.as_deref()?).ok()?)))
        .collect())
}

/// Returns a page of transcript entries, starting after `after` and omitting entries that the caller may not see. Also
/// returns a cursor if more entries may follow.
///
/// This function does not check access to the conversation itself.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn visible_entries(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    mut after: Seq,
    limit: usize,
) -> Result<(Vec<TranscriptEntry>, Option<Seq>), Problem> {
    loop {
        let question = query::Entries {
            conversation,
            after,
            limit,
        };
        let found = state.query(identity.tenant, question).await?;
        let full = is_full(&found, limit);
        let last = found.last().map(|entry| entry.seq);
        let entries: Vec<_> = found
            .iter()
            .filter_map(|entry| TranscriptEntry::of(entry, identity.viewer()))
            .map(|entry| entry.named(|agent| state.agent_name_for(identity, agent)))
            .collect();
        match last {
            // Skip a page in which every entry is hidden from the caller.
            Some(last) if full && entries.is_empty() && last > after => after = last,
            _ => return Ok((entries, last.filter(|_| full))),
        }
    }
}

/// Returns a conversation's whole transcript without notes, whispers and the text of messages.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn lifecycle_entries(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Vec<Entry>, Problem> {
    let (mut all, mut after) = (Vec::new(), 0);
    loop {
        let question = query::Entries {
            conversation,
            after,
            limit: ENTRIES_PAGE_MAX,
        };
        let page = state.query(tenant, question).await?;
        let last = page.last().map(|entry| entry.seq);
        let whole = !is_full(&page, ENTRIES_PAGE_MAX);
        for mut entry in page {
            match &mut entry.kind {
                EntryKind::Note { .. } | EntryKind::Whisper { .. } => continue,
                EntryKind::Message { body, .. } => body.text = String::new(),
                _ => {}
            }
            all.push(entry);
        }
        match last {
            Some(last) if !whole => after = last,
            _ => return Ok(all),
        }
    }
}

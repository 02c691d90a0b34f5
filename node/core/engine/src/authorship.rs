//! Decides what becomes of a setting that keeps acting after its author has lost the access to save it.
//!
//! A person is responsible for each such resource: its last author, or the member who has confirmed that version. The
//! responsibility lapses while they could not save the resource again. What follows depends on whom it [acts for](ActsFor).
//! The access review lists every lapse.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use policy::resources::{Kind, Macro, ReportSchedule, Resource, ResourceScope};
use protocol::access::Identity;
use routing::command::Principal;
use routing::ids::{Millis, TenantId};
use routing::settings::resources::ResourceVersion;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::http::caller::author_identity;
use crate::service::AppState;
use crate::service::records::Collection;
use crate::service::resource_checks::could_save;

/// The latest confirmation of each resource or API key, by `KIND/NAME`.
pub const CONFIRMATIONS: Collection<Confirmation> = Collection::new("access.confirmations");
/// The kinds that cover all queues, but only describe data. A new kind counts as acting unless it is listed here.
const PASSIVE_KINDS: [&str; 6] = [
    "conversation_field",
    "costs",
    "customer_field",
    "modules",
    "segment",
    "staff_policy",
];

/// Whom a resource serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActsFor {
    /// The workspace depends on it, like on a webhook or a rule. It keeps running after a lapse.
    Workspace,
    /// It delivers data to recipients whom a person chose. Its feature calls [`require_responsible`] before each effect.
    Person,
}

impl ActsFor {
    /// Returns whom the resources of a kind serve, or `None` if they do nothing by themselves.
    pub fn of(kind: &Kind) -> Option<Self> {
        if kind.word == ReportSchedule::KIND {
            return Some(Self::Person);
        }
        // A macro runs with its user's access, but can call a webhook on its author's.
        let acts = kind.scope == ResourceScope::Workspace || kind.word == Macro::KIND;
        (acts && !PASSIVE_KINDS.contains(&kind.word)).then_some(Self::Workspace)
    }
}

/// A member's statement that a resource or an API key is still wanted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Confirmation {
    /// The confirmed version of the resource, or 0 for an API key.
    pub version: u64,
    /// The member, key or operator that confirmed it.
    pub by: Principal,
    /// The time of the confirmation, in Unix milliseconds.
    pub at_ms: Millis,
}

impl Confirmation {
    /// Returns the confirmation that the caller gives now.
    pub fn new(by: &Identity, version: u64) -> Self {
        let (by, at_ms) = (by.principal(), now_ms());
        Self { version, by, at_ms }
    }
}

fn key_of(stored: &ResourceVersion) -> String {
    format!("{}/{}", stored.resource.kind, stored.resource.name)
}

async fn is_entitled(
    state: &AppState,
    tenant: TenantId,
    who: &Principal,
    stored: &ResourceVersion,
) -> Result<bool, Problem> {
    let kind = Kind::named(&stored.resource.kind).ok_or_else(Problem::internal)?;
    let identity = author_identity(&*state.backend, tenant, who).await?;
    let Some(identity) = identity else { return Ok(false) };
    could_save(state, &identity, &kind, stored).await
}

/// Returns the resources among `all` whose responsibility [has lapsed](has_lapsed). It looks up each author
/// once, since a tenant can have thousands of macros.
///
/// # Errors
/// Fails if a query fails.
pub async fn lapsed(
    state: &AppState,
    tenant: TenantId,
    kind: &Kind,
    all: Vec<ResourceVersion>,
) -> Result<Vec<ResourceVersion>, Problem> {
    let mut authors: BTreeMap<Principal, Option<Identity>> = BTreeMap::new();
    let mut found = Vec::new();
    for stored in all {
        if stored.body.is_none() {
            continue;
        }
        let author = match authors.entry(stored.by.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(author_identity(&*state.backend, tenant, &stored.by).await?),
        };
        let is_authorized = match author.as_ref() {
            Some(author) => could_save(state, author, kind, &stored).await?,
            None => false,
        };
        if !is_authorized && has_lapsed(state, tenant, &stored).await? {
            found.push(stored);
        }
    }
    Ok(found)
}

/// Returns whether neither the author of a resource nor the member who confirmed it could save it now.
///
/// # Errors
/// Fails if a query fails.
pub async fn has_lapsed(state: &AppState, tenant: TenantId, stored: &ResourceVersion) -> Result<bool, Problem> {
    if is_entitled(state, tenant, &stored.by, stored).await? {
        return Ok(false);
    }
    let confirmed = state.records(tenant).get(CONFIRMATIONS, &key_of(stored)).await?;
    match confirmed.filter(|record| record.value.version == stored.version) {
        Some(record) => Ok(!is_entitled(state, tenant, &record.value.by, stored).await?),
        None => Ok(true),
    }
}

/// Checks that a resource that [acts for a person](ActsFor::Person) may take effect now.
///
/// # Errors
/// Returns `forbidden` (403) if the responsibility has lapsed. Also fails if a query fails.
pub async fn require_responsible(state: &AppState, tenant: TenantId, stored: &ResourceVersion) -> Result<(), Problem> {
    match has_lapsed(state, tenant, stored).await? {
        false => Ok(()),
        true => Err(Problem::forbidden(format!(
            "the author of {} has lost the access that it needs; confirm it in the access review",
            stored.resource
        ))),
    }
}

/// Makes the caller responsible for this version of a resource, and records that in the audit log.
///
/// # Errors
/// Returns `forbidden` (403) if the caller could not save the resource. Also fails if the cluster is unavailable.
pub async fn confirm(state: &AppState, by: &Identity, stored: &ResourceVersion) -> Result<(), Problem> {
    let is_authorized = match Kind::named(&stored.resource.kind) {
        Some(kind) => could_save(state, by, &kind, stored).await?,
        None => false,
    };
    if !is_authorized {
        return Err(Problem::forbidden(
            "confirming a setting requires the access to save it",
        ));
    }
    state.audit_change(by, "confirm_access", &stored.resource).await?;
    let (records, confirmation) = (state.records(by.tenant), Confirmation::new(by, stored.version));
    records.put(CONFIRMATIONS, &key_of(stored), &confirmation).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_that_covers_all_queues_acts_unless_it_is_listed() {
        let acts_for = |word: &str| ActsFor::of(&Kind::named(word).unwrap());
        for word in PASSIVE_KINDS {
            assert_eq!(acts_for(word), None, "{word}");
        }
        for word in [
            "webhook",
            "stream",
            "automation_rule",
            "macro",
            "campaign",
            "call_campaign",
        ] {
            assert_eq!(acts_for(word), Some(ActsFor::Workspace), "{word}");
        }
    }
}

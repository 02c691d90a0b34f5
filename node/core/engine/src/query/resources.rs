//! Queries for configuration resources.

use std::collections::BTreeMap;

use policy::resources::{Resource as _, RetentionRule};
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{ConversationId, Millis};
use routing::platform::automation::{ElapsedSince, RuleState};
use routing::settings::resources::{CheckpointSlot, ResourceId, ResourceVersion};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::page::{page_of, page_read};
use super::replica::{Replica, internal};
use crate::store::tables::{RESOURCES, read_plain, resource_key};

/// Returns the statistics of each automation rule, by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleStates;

impl RuleStates {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<BTreeMap<String, RuleState>, EngineError> {
        replica.with_tenant(|tenant| tenant.automation_rules().clone())
    }
}

/// The number of conversations that one [`RuleBacklog`] query examines.
const BACKLOG_SCAN_MAX: usize = 2_000;

/// Returns a page of the conversations in which an elapsed-time rule is due and has not run. It tests no conditions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleBacklog {
    /// The rule's name. No rule needs to have it.
    pub rule: String,
    /// The kind of period.
    pub since: ElapsedSince,
    /// The earliest start of a period, in Unix milliseconds.
    pub from_ms: Millis,
    /// The time before which a period must have begun, in Unix milliseconds.
    pub before_ms: Millis,
    /// The lowest ID to examine.
    pub first: ConversationId,
}

/// The output of [`RuleBacklog`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleBacklogPage {
    /// The conversations, each with whether its queue is open.
    pub found: Vec<(ConversationView, Option<bool>)>,
    /// The ID at which to continue, or `None` on the last page.
    pub next: Option<ConversationId>,
}

impl RuleBacklog {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<RuleBacklogPage, EngineError> {
        replica.with_tenant(|tenant| {
            let (starts_ms, is_handled) = (
                self.from_ms..self.before_ms,
                tenant.handled_periods(&self.rule, self.since),
            );
            let mut rows = tenant.period_starts(self.first);
            let due = rows.by_ref().take(BACKLOG_SCAN_MAX).filter_map(|(id, starts)| {
                let since_ms = starts[self.since as usize]?;
                (starts_ms.contains(&since_ms) && !is_handled(id, since_ms)).then_some(id)
            });
            let due: Vec<ConversationId> = due.collect();
            let views = page_of(due.iter().filter_map(|id| tenant.conversation(*id)), PAGE_MAX);
            let next = due.get(views.len()).copied().or(rows.next().map(|(id, _)| id));
            let found = views.into_iter().map(|view| {
                let is_open = view.queue.and_then(|queue| tenant.queue(queue)).map(|queue| queue.open);
                (view, is_open)
            });
            RuleBacklogPage {
                found: found.collect(),
                next,
            }
        })
    }
}

/// Returns one version of a configuration resource, such as a webhook.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Resource {
    /// The resource's kind and name.
    pub id: ResourceId,
    /// The version, or `None` for the current one.
    pub version: Option<u64>,
}

impl Resource {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<ResourceVersion>, EngineError> {
        let current = replica.with_tenant(|tenant| tenant.resource(&self.id))?;
        match self.version.or(current) {
            Some(version) => replica.resource(&self.id, version),
            None => Ok(None),
        }
    }
}

/// Returns a page of the resources of one kind, ordered by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Resources {
    /// The kind, such as `webhook`.
    pub kind: String,
    /// The name of the last resource on the previous page, or an empty string for the first page.
    pub after: String,
    /// The maximum page size.
    pub limit: usize,
}

impl Resources {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ResourceVersion>, EngineError> {
        replica.resources(&self.kind, &self.after, self.limit.clamp(1, PAGE_MAX))
    }
}

/// Returns the name and current version of every resource of one kind, ordered by name. It reads no bodies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResourceHeads {
    /// The kind, such as `article`.
    pub kind: String,
}

impl ResourceHeads {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(String, u64)>, EngineError> {
        replica.with_tenant(|tenant| {
            let heads = tenant.resources(&self.kind, "");
            heads.map(|(id, version)| (id.name.clone(), version)).collect()
        })
    }
}

/// Returns a page of a resource's versions, oldest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResourceVersions {
    /// The resource's kind and name.
    pub id: ResourceId,
    /// The last version number on the previous page, or 0 for the first page.
    pub after: u64,
    /// The maximum page size.
    pub limit: usize,
}

impl ResourceVersions {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ResourceVersion>, EngineError> {
        let key = |version| resource_key(replica.tenant, &self.id, version);
        let (mut from, until) = (key(self.after.saturating_add(1)), key(u64::MAX));
        let (limit, mut versions) = (self.limit.clamp(1, PAGE_MAX), Vec::new());
        // Erased versions must not shorten the page, which would end the list.
        while versions.len() < limit {
            let found = replica.scan(RESOURCES, &from, &until, limit - versions.len())?;
            let Some((last, _)) = found.last() else { break };
            from = [&last[..], &[0]].concat();
            for (_, row) in &found {
                versions.extend(replica.resource_version(row)?);
            }
        }
        Ok(page_of(versions.into_iter(), self.limit))
    }
}

/// Returns the checkpoint of a resource, such as a webhook's position in the feed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Checkpoint(pub ResourceId, pub CheckpointSlot);

impl Checkpoint {
    pub(super) fn execute(
        self,
        replica: &Replica<'_>,
    ) -> Result<Option<routing::settings::resources::Checkpoint>, EngineError> {
        replica.with_tenant(|tenant| tenant.checkpoint(&self.0, self.1).cloned())
    }
}

impl Replica<'_> {
    /// Returns the tenant's retention rules, ordered by name.
    pub(crate) fn retention_rules(&self) -> Result<Vec<ResourceVersion>, EngineError> {
        self.resources(RetentionRule::KIND, "", PAGE_MAX)
    }

    pub(super) fn resources(&self, kind: &str, after: &str, limit: usize) -> Result<Vec<ResourceVersion>, EngineError> {
        let current = self.with_tenant(|tenant| {
            let page = tenant.resources(kind, after).take(limit);
            page.map(|(id, version)| (id.clone(), version)).collect::<Vec<_>>()
        })?;
        let rows = current
            .iter()
            .filter_map(|(id, version)| self.resource(id, *version).transpose());
        page_read(rows, limit)
    }

    pub(super) fn resource(&self, id: &ResourceId, version: u64) -> Result<Option<ResourceVersion>, EngineError> {
        let row = self.get(RESOURCES, &resource_key(self.tenant, id, version))?;
        row.map_or(Ok(None), |row| self.resource_version(&row))
    }

    /// Decodes a row of [`RESOURCES`], or returns `None` if the resource's deletion has erased that version.
    fn resource_version(&self, row: &[u8]) -> Result<Option<ResourceVersion>, EngineError> {
        let Ok(version) = read_plain::<ResourceVersion>(row) else {
            return self.decryptor.open(row).map_err(internal);
        };
        // A body from before log version 2 is not encrypted, so it can only be hidden.
        let owner = version.resource.key_owner().filter(|_| version.body.is_some());
        let is_erased = owner.is_some_and(|owner| self.keys().was_erased(&owner));
        Ok((!is_erased).then_some(version))
    }
}

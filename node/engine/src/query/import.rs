//! The queries that precede an import.

use std::collections::BTreeSet;

use routing::archive::ObjectKind;
use routing::ids::{AgentId, ConversationId, CustomerId, QueueId, Seq};
use routing::keys::RuleNumber;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::store::tables::{CLOSED, ENTRIES, entry_key};

/// Returns the number of import batches that the tenant has applied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportCount;

impl ImportCount {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<u64, EngineError> {
        replica.with_tenant(Tenant::imports)
    }
}

/// Returns the agent and the queue that each of the given names or IDs refers to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResolveNames(pub Vec<String>);

/// The agent and the queue that have a given name or ID.
pub type ResolvedName = (Option<AgentId>, Option<QueueId>);

impl ResolveNames {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ResolvedName>, EngineError> {
        let resolve = |tenant: &Tenant, name: &str| {
            let agent = name.parse::<AgentId>().ok().filter(|id| tenant.agent(*id).is_some());
            let queue = name.parse::<QueueId>().ok().filter(|id| tenant.queue(*id).is_some());
            (
                agent.or_else(|| tenant.agent_named(name)),
                queue.or_else(|| tenant.queue_named(name)),
            )
        };
        replica.with_tenant(|tenant| self.0.iter().map(|name| resolve(tenant, name)).collect())
    }
}

/// Returns what is stored about each conversation that is to be imported for a customer.
///
/// A conversation is found under any retention rule, because the rules may have changed since it was imported.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportCheck(pub Vec<(ConversationId, CustomerId)>);

/// What is stored about a conversation that is to be imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportTarget {
    /// The conversation does not exist.
    New {
        /// The number of entries that an interrupted import has stored.
        entries: usize,
        /// The names of the fields that the contact has.
        fields: BTreeSet<String>,
    },
    /// The conversation exists under this ID.
    Exists(ConversationId),
    /// The conversation or its customer was erased.
    Erased,
}

/// Returns the range of the IDs that differ from `id` only in their retention rule.
fn any_rule(id: ConversationId) -> (ConversationId, ConversationId) {
    let first = RuleNumber::default().tag_id(id);
    (first, ConversationId(first.0.saturating_add(1 << 24)))
}

impl ImportCheck {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ImportTarget>, EngineError> {
        let local = self.0.iter().map(|(id, customer)| local_target(replica, *id, customer));
        let local = local.collect::<Result<Vec<_>, _>>()?;
        replica.with_catalog(|catalog| {
            let mut targets = local.clone();
            for object in catalog.iter() {
                let ObjectKind::Conversations { first, last, .. } = object.kind else {
                    continue;
                };
                for ((id, _), target) in self.0.iter().zip(&mut targets) {
                    let (from, until) = any_rule(*id);
                    if first >= until || last < from || !matches!(target, ImportTarget::New { .. }) {
                        continue;
                    }
                    let footer = replica.archive_footer(object)?;
                    let keys = footer.keys();
                    let next = keys.get(keys.partition_point(|key| ConversationId(*key) < from));
                    if let Some(id) = next.copied().map(ConversationId).filter(|id| *id < until) {
                        *target = stored(replica, id);
                    }
                }
            }
            Ok(targets)
        })
    }
}

fn stored(replica: &Replica<'_>, id: ConversationId) -> ImportTarget {
    match replica.keys().is_erased(id) {
        true => ImportTarget::Erased,
        false => ImportTarget::Exists(id),
    }
}

/// Looks for a conversation in the row store.
fn local_target(replica: &Replica<'_>, id: ConversationId, customer: &CustomerId) -> Result<ImportTarget, EngineError> {
    let ((from, until), contacts) = (any_rule(id), replica.contacts());
    // The customer's list of conversations also has those that were archived or erased.
    let listed = contacts.history(std::slice::from_ref(customer), Some(until), 1);
    if let Some(id) = listed.map_err(internal)?.pop().filter(|id| *id >= from) {
        return Ok(stored(replica, id));
    }
    if let Some(id) = replica.local_ids(CLOSED, (from, until), 1)?.pop_first() {
        return Ok(stored(replica, id));
    }
    if replica.keys().is_erased(id) || replica.keys().was_erased(customer) {
        return Ok(ImportTarget::Erased);
    }
    let [first, last] = [1, Seq::MAX].map(|seq| entry_key(replica.tenant, id, seq));
    let profile = contacts.profile(customer).map_err(internal)?;
    Ok(ImportTarget::New {
        entries: replica.scan(ENTRIES, &first, &last, usize::MAX)?.len(),
        fields: profile
            .into_iter()
            .flat_map(|profile| profile.fields.into_keys())
            .collect(),
    })
}

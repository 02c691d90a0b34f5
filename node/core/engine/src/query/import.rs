//! The queries that precede an import.

use std::collections::BTreeSet;

use protocol::attribute::reserved::IMPORT_VERSION;
use routing::command::Value;
use routing::conversation::verification::VerificationSource;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, Seq};
use routing::platform::archive::ObjectKind;
use routing::platform::contacts::COMPANY_ID;
use routing::platform::keys::RuleNumber;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::customers::Profile;
use super::replica::{Replica, internal};
use crate::store::tables::{CLOSED, ENTRIES, STORED_FILES, child_key, entry_key};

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
///
/// An empty customer ID stands for an erased contact. Its conversation is [`ImportTarget::New`] only if an interrupted
/// import has left entries or files behind.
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
    /// The conversation exists under this ID, and was imported with this version.
    Exists(ConversationId, Option<String>),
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
        let mut targets = replica.with_catalog(|catalog| {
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
        })?;
        for target in &mut targets {
            if let ImportTarget::Exists(id, version) = target
                && let Some(view) = replica.conversation(*id)?
                && let Some(Value::Text(text)) = view.attributes.get(IMPORT_VERSION)
            {
                *version = Some(text.clone());
            }
        }
        Ok(targets)
    }
}

fn stored(replica: &Replica<'_>, id: ConversationId) -> ImportTarget {
    match replica.keys().is_erased(id) {
        true => ImportTarget::Erased,
        false => ImportTarget::Exists(id, None),
    }
}

/// Looks for a conversation in the row store.
fn local_target(replica: &Replica<'_>, id: ConversationId, customer: &CustomerId) -> Result<ImportTarget, EngineError> {
    let ((from, until), contacts) = (any_rule(id), replica.contacts());
    if replica.with_tenant(|tenant| tenant.last_seq(id))?.is_some() {
        return Ok(stored(replica, id));
    }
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
    let entries = replica.scan(ENTRIES, &first, &last, usize::MAX)?.len();
    if customer.0.is_empty() && entries == 0 {
        let [first, last] = [0, u128::MAX].map(|file| child_key(replica.tenant, id, file));
        if replica.scan(STORED_FILES, &first, &last, 1)?.is_empty() {
            return Ok(ImportTarget::Erased);
        }
    }
    let profile = contacts.profile(customer).map_err(internal)?;
    Ok(ImportTarget::New {
        entries,
        fields: profile
            .into_iter()
            .flat_map(|profile| profile.fields.into_keys())
            .collect(),
    })
}

/// Returns the stored records that each imported contact or company could be, given its ID and its addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportCandidates(pub Vec<(CustomerId, Vec<(Channel, String)>)>);

/// The stored records that an imported contact or company could be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactCandidates {
    /// Whether the ID, or the contact that had the first address, was erased.
    pub erased: bool,
    /// The record with the ID.
    pub by_id: Option<KnownContact>,
    /// For each address, the record that has it as a verified address.
    pub by_address: Vec<Option<KnownContact>>,
    /// The company that has the domain of the first address.
    pub domain_company: Option<CustomerId>,
}

/// What an import needs to know about an existing contact or company.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownContact {
    /// The primary ID.
    pub customer: CustomerId,
    /// The name.
    pub name: Option<String>,
    /// The names of the fields that are set.
    pub fields: BTreeSet<String>,
    /// The company that conditions test.
    pub company: Option<CustomerId>,
}

impl KnownContact {
    /// Returns whether the contact's company does not depend on a new email address.
    pub fn has_company(&self) -> bool {
        self.company.is_some() || self.fields.contains(COMPANY_ID)
    }
}

impl From<Profile> for KnownContact {
    fn from(profile: Profile) -> Self {
        Self {
            name: profile.name().map(str::to_owned),
            customer: profile.customer,
            fields: profile.fields.into_keys().collect(),
            company: profile
                .company
                .filter(|company| company.source != VerificationSource::Customer)
                .map(|company| company.id),
        }
    }
}

impl ImportCandidates {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ContactCandidates>, EngineError> {
        let found = self.0.iter().map(|(id, addresses)| candidates(replica, id, addresses));
        found.collect::<Result<_, _>>().map_err(internal)
    }
}

fn candidates(
    replica: &Replica<'_>,
    id: &CustomerId,
    addresses: &[(Channel, String)],
) -> std::io::Result<ContactCandidates> {
    let contacts = replica.contacts();
    let mut by_address = Vec::new();
    for key in addresses {
        let is_owner = |profile: &Profile| profile.addresses.get(key).is_some_and(|source| source.is_verified());
        by_address.push(
            contacts
                .at(&key.0, &key.1)?
                .into_iter()
                .find(is_owner)
                .map(KnownContact::from),
        );
    }
    let first = addresses.first();
    let generated = first.map(|(channel, address)| CustomerId::of_address(&channel.0, address));
    let email = first.map(|(_, address)| address.as_str()).or(id.email_address());
    let by_id = contacts.profile(id)?.map(KnownContact::from);
    let mut erased = generated.iter().chain([id]).any(|id| replica.keys().was_erased(id));
    // The record would have matched a contact with another ID, if that still existed.
    if let (Some((channel, address)), Some(None), None) = (first, by_address.first(), &by_id)
        && !id.is_company()
    {
        erased |= contacts.had_erased_owner(channel, address)?;
    }
    Ok(ContactCandidates {
        erased,
        by_id,
        by_address,
        domain_company: contacts.company_of(id, email)?,
    })
}

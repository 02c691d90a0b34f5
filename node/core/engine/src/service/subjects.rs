//! The inventory of stored data: whom each kind of item is about, and how erasure and exports reach it.
//!
//! Every feature lists its kinds in [`crate::Feature::stored_kinds`]. A test in the server crate refuses a table, a
//! collection, an entry or event type, a resource kind or an index document that is not listed.

mod retention;

use futures::future::BoxFuture;
use protocol::access::Identity;
use routing::event::ConversationView;
use runtime::limits::EXPORT_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::retention::{Expire, Retention};
use super::AppState;
use super::privacy::Subject;

/// Removes what a kind holds about a person, and adds the result to the receipt. It must be safe to repeat.
pub type Erase =
    for<'a> fn(&'a AppState, &'a Identity, &'a Subject, &'a mut ErasureReceipt) -> BoxFuture<'a, Result<(), Problem>>;

/// Returns what a kind holds about a person, as far as the caller may see it.
pub type Collect =
    for<'a> fn(&'a AppState, &'a Identity, &'a Subject) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>>;

/// Returns what a kind holds that derives from a conversation, which the caller may see.
pub type CollectDerived =
    for<'a> fn(&'a AppState, &'a Identity, &'a ConversationView) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>>;

/// The bytes that the export of a contact may still take. It is built in memory, and can have 64 MiB.
pub struct ExportBudget(usize);

impl Default for ExportBudget {
    fn default() -> Self {
        Self(4 * EXPORT_MAX_BYTES)
    }
}

impl ExportBudget {
    /// Subtracts the size of `part` as JSON.
    ///
    /// # Errors
    /// Returns `too_large` (422) if less is left.
    pub fn charge(&mut self, part: &impl Serialize) -> Result<(), Problem> {
        let bytes = serde_json::to_vec(part).map_err(|_| Problem::internal())?.len();
        self.0 = self.0.checked_sub(bytes).ok_or_else(|| {
            let detail = "the contact's data exceeds the export limit; export the conversations one by one";
            Problem::unprocessable("too_large", detail)
        })?;
        Ok(())
    }
}

/// Whom the items of a kind are about, and what they derive from.
#[derive(Clone, Copy)]
pub enum About {
    /// No person, like configuration and counters.
    Nobody,
    /// Members of staff, but no customer.
    Staff,
    /// Customers, but only by the IDs of conversations or by keyed hashes. An erasure keeps the items, and says so.
    Pseudonyms,
    /// The people in one conversation. An item is erased, held and expired with that conversation. The record store
    /// therefore refuses a record that is not written with [`super::records::Batch::put_for_conversation`].
    Conversation(Export),
    /// One contact. An item is erased and held with that contact.
    Contact(Export),
    /// People to whom an item refers, although it does not belong to their contact or conversations.
    Mentioned(Erase, Export),
}

/// How the items of a kind reach the export of a contact.
#[derive(Clone, Copy)]
pub enum Export {
    /// The export's own fields have their content.
    Included,
    /// The function returns them, for the export's `records`.
    Records(Collect),
    /// The function returns those of one conversation, for the export's `records` and for the export of the tenant.
    Derived(CollectDerived),
    /// They are left out, for this reason.
    Withheld(&'static str),
}

/// Where the items of a kind are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Store {
    /// A row table, named like its constant in [`crate::store::tables`], in lowercase.
    Table,
    /// A collection of records, or of conversations' records.
    Records,
    /// A feature's entry or event type.
    History,
    /// A kind of resource.
    Resource,
    /// A type of document in the search index.
    Index,
    /// A part of the replicated state, or of another kind's items.
    Part,
}

/// A kind of stored item.
#[derive(Clone, Copy)]
pub struct StoredKind {
    /// Where the items are stored.
    pub store: Store,
    /// The kind's name in that store.
    pub name: &'static str,
    /// Whom the items are about.
    pub about: About,
    /// Whether a tenant's export has each record of this collection as it is stored.
    pub is_exported_as_stored: bool,
    /// What [`Self::kept_for`] has declared.
    pub declared_retention: Option<Retention>,
}

impl StoredKind {
    /// Declares a kind.
    pub const fn new(store: Store, name: &'static str, about: About) -> Self {
        Self {
            store,
            name,
            about,
            is_exported_as_stored: false,
            declared_retention: None,
        }
    }

    /// Declares a collection that a tenant's export includes.
    pub const fn records(name: &'static str, about: About) -> Self {
        Self {
            store: Store::Records,
            name,
            about,
            is_exported_as_stored: true,
            declared_retention: None,
        }
    }

    /// Declares a collection that a tenant's export leaves out, such as credentials, an index or background work.
    pub const fn internal_records(name: &'static str, about: About) -> Self {
        Self::new(Store::Records, name, about)
    }
}

/// The kinds of all features. [`crate::feature::install_all`] installs it.
#[derive(Clone)]
pub struct Inventory(pub Vec<StoredKind>);

impl Inventory {
    /// Returns the names of the collections that a tenant's export includes.
    pub fn exported_collections(&self) -> Vec<&'static str> {
        let exported = self.0.iter().filter(|kind| kind.is_exported_as_stored);
        exported.map(|kind| kind.name).collect()
    }

    /// Returns the names of the collections whose records derive from conversations.
    pub fn derived_collections(&self) -> Vec<&'static str> {
        let collections = self.0.iter().filter(|kind| kind.store == Store::Records);
        let derived = collections.filter(|kind| matches!(kind.about, About::Conversation(_)));
        derived.map(|kind| kind.name).collect()
    }

    /// Removes `subject` from every kind that mentions people.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable. The call can be repeated.
    pub async fn erase_mentions(
        &self,
        state: &AppState,
        by: &Identity,
        subject: &Subject,
        receipt: &mut ErasureReceipt,
    ) -> Result<(), Problem> {
        for kind in &self.0 {
            if let About::Mentioned(erase, _) = kind.about {
                erase(state, by, subject, receipt).await?;
            }
        }
        Ok(())
    }

    /// Adds what follows from erasing a number of `conversations` and `contacts` to the receipt.
    pub fn account_for(&self, conversations: usize, contacts: usize, receipt: &mut ErasureReceipt) {
        receipt.remove("conversations", conversations);
        receipt.remove("contacts", contacts);
        for kind in &self.0 {
            let sources = match kind.about {
                About::Conversation(_) => conversations,
                About::Contact(_) => contacts,
                About::Pseudonyms => {
                    receipt.keep_uncounted(kind.name, KeptReason::Pseudonymous);
                    continue;
                }
                About::Nobody | About::Staff | About::Mentioned(..) => continue,
            };
            // The tables are the conversations and contacts themselves.
            if sources > 0 && kind.store != Store::Table {
                receipt.removed.push(RemovedData {
                    kind: kind.name.to_owned(),
                    count: None,
                });
            }
        }
    }

    /// Returns the records that derive from a conversation.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn export_derived(
        &self,
        state: &AppState,
        caller: &Identity,
        view: &ConversationView,
    ) -> Result<Vec<ExportedRecord>, Problem> {
        let mut records = Vec::new();
        for kind in &self.0 {
            if let About::Conversation(Export::Derived(collect)) = kind.about {
                records.extend(collect(state, caller, view).await?);
            }
        }
        Ok(records)
    }

    /// Returns the records about `subject` that `caller` may see.
    ///
    /// # Errors
    /// Returns `too_large` (422) if they exceed `budget`. Also fails if the cluster is unavailable.
    pub async fn export(
        &self,
        state: &AppState,
        caller: &Identity,
        subject: &Subject,
        budget: &mut ExportBudget,
    ) -> Result<Vec<ExportedRecord>, Problem> {
        let mut records = Vec::new();
        for view in &subject.conversations {
            let found = self.export_derived(state, caller, view).await?;
            budget.charge(&found)?;
            records.extend(found);
        }
        for kind in &self.0 {
            if let About::Conversation(export) | About::Contact(export) | About::Mentioned(_, export) = kind.about
                && let Export::Records(collect) = export
            {
                let found = collect(state, caller, subject).await?;
                budget.charge(&found)?;
                records.extend(found);
            }
        }
        Ok(records)
    }
}

/// A record in the export of a contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExportedRecord {
    /// The kind of record, such as `ai_trace`, `third_party_message`, `call_campaign` or `do_not_call`.
    pub kind: String,
    /// The record. For `ai_trace`, it has `conversation` and an `AiTrace` in `trace`. For `third_party_message`, it has
    /// `conversation`, `at_ms` and `text`. For `call_campaign`, it has the name in `campaign` and a `CallListContact` in
    /// `contact`. For `do_not_call`, it has `number`, `reason` and `added_at_ms`. For `visit`, it has `conversation` and a
    /// `Visit` in `visit`.
    pub data: serde_json::Value,
}

/// What an erasure removed and what it kept.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ErasureReceipt {
    /// The kinds of data that were removed.
    pub removed: Vec<RemovedData>,
    /// The data that may be about the same person and was kept.
    pub kept: Vec<KeptData>,
}

/// One kind of data that an erasure removed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RemovedData {
    /// The kind, such as `conversations`, `third_party_messages` or `ai_agent.traces`.
    pub kind: String,
    /// The number of items, or `null` if any that existed went with their conversations or contact, uncounted.
    pub count: Option<usize>,
}

/// One kind of data that an erasure kept for one reason.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct KeptData {
    /// The kind, such as `conversations`, `contacts` or `blocklist`.
    pub kind: String,
    /// Why it was kept.
    pub reason: KeptReason,
    /// The number of items, or `null` if they are not counted.
    pub count: Option<usize>,
    /// The IDs or names of the items. It can list fewer than `count`, for example if you may not see them all.
    pub ids: Vec<String>,
}

/// Why an erasure kept data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeptReason {
    /// It has one of the contact's addresses, but nothing proves that it is about the same person.
    Unproven,
    /// It is in another customer's conversation, which is under a legal hold.
    LegalHold,
    /// It is in a conversation outside the queues of your teams.
    OutsideTeams,
    /// It is in a conversation whose archive segment is damaged.
    Unreadable,
    /// It blocks the person, who must not lift the block by requesting an erasure.
    Block,
    /// It prevents calls to the person.
    DoNotCall,
    /// It has only the IDs of conversations or keyed hashes, and no name, address or message.
    Pseudonymous,
    /// It is another customer's email that the contact's address passed on, as a web form or a mailing list does. The
    /// address was removed from the headers, but the original email has it.
    Relayed,
    /// It is a survey invitation that a reply has reopened. The invitation's text was redacted.
    Open,
    /// Conversations from before log version 2 are not all indexed yet, so the erasure may have missed some that name the
    /// contact or derive from theirs.
    Unindexed,
    /// It was split off an erased conversation, and belongs to another contact. The copied message and files were
    /// redacted.
    Split,
}

impl ErasureReceipt {
    /// Records that `count` items of `kind` were removed, unless there were none.
    pub fn remove(&mut self, kind: &str, count: usize) {
        if count > 0 {
            self.removed.push(RemovedData {
                kind: kind.to_owned(),
                count: Some(count),
            });
        }
    }

    /// Records that an unknown number of items of `kind` were kept.
    pub fn keep_uncounted(&mut self, kind: &str, reason: KeptReason) {
        self.kept.push(KeptData {
            kind: kind.to_owned(),
            reason,
            count: None,
            ids: Vec::new(),
        });
    }

    /// Returns whether nothing was kept that staff may still have to remove.
    pub fn is_complete(&self) -> bool {
        let deliberate = [KeptReason::Block, KeptReason::DoNotCall, KeptReason::Pseudonymous];
        self.kept.iter().all(|kept| deliberate.contains(&kept.reason))
    }

    /// Records that one item of `kind` was kept. An `id` that is already listed is not counted again.
    pub fn keep(&mut self, kind: &str, reason: KeptReason, id: Option<String>) {
        let found = self
            .kept
            .iter()
            .position(|kept| kept.kind == kind && kept.reason == reason);
        let position = found.unwrap_or(self.kept.len());
        if found.is_none() {
            self.keep_uncounted(kind, reason);
        }
        let kept = &mut self.kept[position];
        if id.as_ref().is_none_or(|id| !kept.ids.contains(id)) {
            kept.count = Some(kept.count.unwrap_or(0) + 1);
            kept.ids.extend(id);
        }
    }

    /// Returns the number of removed items of `kind`, or `None` if there were none or they are not counted.
    pub fn removed_count(&self, kind: &str) -> Option<usize> {
        self.removed.iter().find(|removed| removed.kind == kind)?.count
    }

    /// Returns the IDs of the kept items of `kind`.
    pub fn kept_ids(&self, kind: &str) -> Vec<String> {
        let of_kind = self.kept.iter().filter(|kept| kept.kind == kind);
        of_kind.flat_map(|kept| kept.ids.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_refuses_the_part_that_exceeds_it() {
        let mut budget = ExportBudget(10);
        assert!(budget.charge(&"four").is_ok());
        assert_eq!(budget.charge(&"four").unwrap_err().code, "too_large");
    }

    #[test]
    fn a_receipt_counts_each_kept_item_once() {
        let mut receipt = ErasureReceipt::default();
        for id in [Some("a"), Some("a"), None, Some("b")] {
            receipt.keep("contacts", KeptReason::Unproven, id.map(str::to_owned));
        }
        assert_eq!(receipt.kept[0].count, Some(3));
        assert_eq!(receipt.kept_ids("contacts"), ["a", "b"]);
    }
}

//! The changes that a restore makes to a shard's state before the new cluster starts. A failover also skips numbers.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::numbers::{NUMBERS_LOST, TIMELINES_SINCE};
use super::platform::erasure::KeyChange;
use super::rows::conversation::Stage;
use super::{State, Tenant};
use crate::command::{Author, Command, Principal};
use crate::ids::{ConversationId, CustomerId, FileId, Millis, TenantId};
use crate::limits::ERASE_BATCH_MAX;
use crate::platform::keys::Erasures;
use crate::platform::records::KeyRange;

/// The collections of records in which a restore lists the contacts to erase and the entries to redact.
pub const REMOVAL_COLLECTIONS: [&str; 2] = ["restore.contacts", "restore.redactions"];
/// The key prefix of the records in [`REMOVAL_COLLECTIONS`] that must be processed before the tenant is served.
pub const DUE_REMOVALS: &str = "due/";

impl State {
    /// Starts a new timeline in a restored copy of the state, and enables [`TIMELINES_SINCE`]. No later event is dated
    /// before `from_ms`, in Unix milliseconds, and no later conversation gets the number of one that the restore lost.
    pub fn begin_timeline(&mut self, from_ms: Millis) {
        self.enter(TIMELINES_SINCE);
        self.at_ms = self.at_ms.max(from_ms);
        self.skip_lost_numbers();
    }

    /// Makes each tenant's next conversation number and versions exceed any that were issued after this state and then
    /// lost. It needs [`TIMELINES_SINCE`], and all replicas must call it at the same point of the log.
    pub fn skip_lost_numbers(&mut self) {
        for tenant in self.tenants.values_mut().chain(self.parked.values_mut()) {
            tenant.stored.last_number |= NUMBERS_LOST;
            tenant.stored.has_lost_versions = true;
        }
    }

    /// Destroys the keys of `erasures` in a restored copy of the state, without events, like a retention rule. First
    /// apply the commands of [`Tenant::commands_to_repeat`].
    pub fn repeat_erasures(&mut self, tenant: TenantId, erasures: &Erasures) {
        let Some(Tenant { stored, .. }) = self.tenants.get_mut(&tenant) else {
            return;
        };
        erasures.repeat(Arc::make_mut(&mut stored.keys));
        stored.change_keys(KeyChange::DeclineReasons);
        let mut erased = Vec::new();
        for (agent, stream) in stored.streams.iter() {
            let named = stream.items().filter_map(|item| item.kind.customer());
            let named = named.filter(|customer| erasures.has_customer(&stored.keys, customer));
            erased.push((*agent, named.cloned().collect::<Vec<CustomerId>>()));
        }
        for (agent, customers) in erased.into_iter().filter(|(_, customers)| !customers.is_empty()) {
            stored.streams.change(agent, |stream| stream.erase(&customers));
        }
    }
}

impl Tenant {
    /// Returns whether a restore has brought back data that the leader is about to remove again.
    pub fn has_due_removals(&self) -> bool {
        let due = KeyRange::prefix(DUE_REMOVALS);
        REMOVAL_COLLECTIONS
            .iter()
            .any(|collection| !self.records(collection, &due, 1).is_empty())
    }

    /// Returns the last [`crate::limits::DELETED_FILES_MAX`] files that were deleted, oldest first. They include those
    /// of erased and expired conversations.
    pub fn recently_deleted_files(&self) -> &Arc<VecDeque<FileId>> {
        &self.stored.deleted_files
    }

    /// Returns the next commands that remove the conversations of `erasures` from memory, or none if that is done.
    ///
    /// Data that was erased later can still be open or under a legal hold here. The commands end that first, as someone
    /// must have done before the erasure. They also release the holds on `edited`, which lost a file or a text.
    pub fn commands_to_repeat(&self, erasures: &Erasures, edited: &BTreeSet<ConversationId>) -> Vec<Command> {
        let (stored, by) = (&self.stored, || Principal::Admin("restore".to_owned()));
        let mut commands = Vec::new();
        for (target, hold) in stored.holds.iter() {
            let own = hold.customers.iter().flat_map(|id| self.conversations_of_customer(id));
            let mut protected = hold.conversations.iter().copied().chain(own);
            if protected.any(|id| erasures.has_conversation(id) || edited.contains(&id))
                || hold.customers.iter().any(|id| erasures.has_customer(&stored.keys, id))
            {
                let target = target.clone();
                commands.push(Command::ReleaseHold { target, by: by() });
            }
        }
        for (id, row) in stored.conversations.iter() {
            let conversation = *id;
            match row.stage {
                _ if !erasures.has_conversation(conversation) => {}
                Stage::Closed { .. } => {}
                Stage::WrapUp { agent, .. } => commands.push(Command::FinishWrapUp {
                    conversation,
                    agent,
                    epoch: row.epoch,
                    disposition: None,
                }),
                _ => commands.push(Command::Close {
                    conversation,
                    by: Author::System,
                    disposition: None,
                    resolved: None,
                }),
            }
        }
        if !commands.is_empty() {
            return commands;
        }
        let in_memory = stored.conversations.iter().map(|(id, _)| *id);
        let evicted = stored.tombstones.rows().iter().map(|(id, _)| *id);
        let mentioned = stored.mentions.values().flatten().map(|mention| mention.conversation);
        let all: BTreeSet<ConversationId> = in_memory.chain(evicted).chain(mentioned).collect();
        let erased: Vec<_> = all.into_iter().filter(|id| erasures.has_conversation(*id)).collect();
        let erase = |some: &[ConversationId]| Command::Erase {
            conversations: some.to_vec(),
            customers: Vec::new(),
            by: by(),
        };
        erased.chunks(ERASE_BATCH_MAX).map(erase).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{AgentItem, AgentItemKind, OfferOutcome};
    use crate::ids::{AgentId, Epoch};
    use crate::platform::keys::Keys;

    #[test]
    fn a_repeated_erasure_clears_the_reasons_for_declining_an_evicted_conversation() {
        let (id, agent) = (TenantId(1), AgentId(1));
        let (erased, kept) = (ConversationId(u128::MAX / 3), ConversationId(u128::MAX / 5));
        let declined = |conversation, reason: &str| AgentItem {
            agent,
            agent_seq: 1,
            at_ms: 1,
            kind: AgentItemKind::OfferEnded {
                conversation,
                epoch: Epoch(1),
                outcome: OfferOutcome::Declined {
                    reason: reason.to_owned(),
                },
            },
        };
        let (mut state, mut later, mut erasures) = (State::new(), Keys::of([7; 16]), Erasures::default());
        let stored = &mut state.tenants.entry(id).or_default().stored;
        stored.keys = Arc::new(later.clone());
        for conversation in [erased, kept] {
            let item = declined(conversation, "my neighbor");
            stored.streams.change(agent, |stream| stream.push(item));
        }
        later.erase_conversation(erased);
        erasures.add(&stored.keys, &later);

        state.repeat_erasures(id, &erasures);
        let stream = state.tenants[&id].stored.streams.get(&agent).unwrap();
        let items: Vec<AgentItem> = stream.items().cloned().collect();
        assert_eq!(items, [declined(erased, ""), declined(kept, "my neighbor")]);
    }
}

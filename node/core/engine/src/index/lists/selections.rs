//! The sorted matches of the filters that were used recently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use foldhash::HashMap;
use routing::ids::ConversationId;
use runtime::metrics;
use search::{Filter, SortKey};

use crate::index::memory::{self, Listed};
use crate::query::Audience;

/// The most selections of a tenant. Every change of a conversation is matched against each.
const SELECTIONS_MAX: usize = 1_024;
/// The most members of all of a tenant's selections, which take about 50 bytes each.
const MEMBERS_MAX: usize = 1_000_000;
/// The limit of a larger tenant, per conversation in memory. A fixed one would leave it too few selections.
const MEMBERS_PER_CONVERSATION: usize = 64;

/// A match of a filter: its sort value and its ID.
pub(in crate::index) type Member = (u64, ConversationId);
/// The matches of a filter, by audience.
pub(super) type Members = BTreeMap<Audience, BTreeSet<Member>>;

struct Selection {
    members: Members,
    /// Whether a message can add a conversation to the selection or remove it.
    follows_messages: bool,
    used: Instant,
}

impl Selection {
    fn insert(&mut self, key: SortKey, view: &Listed) {
        let members = self.members.entry(Audience::of(view)).or_default();
        members.insert((memory::sort_value(key, view), view.conversation));
    }

    /// Returns whether the conversation was a member.
    fn remove(&mut self, key: SortKey, view: &Listed) -> bool {
        let members = self.members.get_mut(&Audience::of(view));
        members.is_some_and(|members| members.remove(&(memory::sort_value(key, view), view.conversation)))
    }

    fn len(&self) -> usize {
        self.members.values().map(BTreeSet::len).sum()
    }
}

/// The selections of one tenant, by filter and order.
#[derive(Default)]
pub(super) struct Selections(HashMap<(Filter, SortKey), Selection>);

impl Selections {
    /// Returns the matches of `filter`. They are selected from `all` if the filter is new.
    pub(super) fn get<'a>(
        &mut self,
        filter: Filter,
        key: SortKey,
        all: impl ExactSizeIterator<Item = &'a Listed>,
    ) -> &Members {
        let id = (filter, key);
        if !self.0.contains_key(&id) {
            self.make_room(MEMBERS_MAX.max(MEMBERS_PER_CONVERSATION * all.len()));
        }
        let selection = self.0.entry(id).or_insert_with_key(|(filter, _)| {
            metrics::inbox::scanned("selection");
            let mut selection = Selection {
                members: Members::new(),
                follows_messages: memory::follows_messages(filter),
                used: Instant::now(),
            };
            all.filter(|view| memory::matches(filter, view))
                .for_each(|view| selection.insert(key, view));
            selection
        });
        selection.used = Instant::now();
        &selection.members
    }

    /// Drops the least recently used selections until the rest are within the limits.
    fn make_room(&mut self, members_max: usize) {
        while self.0.len() >= SELECTIONS_MAX || self.0.values().map(Selection::len).sum::<usize>() > members_max {
            let oldest = self.0.values().map(|selection| selection.used).min();
            self.0.retain(|_, selection| Some(selection.used) != oldest);
        }
    }

    pub(super) fn expire(&mut self, idle_max: Duration) {
        self.0.retain(|_, selection| selection.used.elapsed() < idle_max);
    }

    /// Applies any change of a conversation.
    pub(super) fn replace(&mut self, before: Option<&Listed>, after: Option<&Listed>) {
        for ((filter, key), selection) in &mut self.0 {
            if let Some(before) = before {
                selection.remove(*key, before);
            }
            if let Some(after) = after.filter(|after| memory::matches(filter, after)) {
                selection.insert(*key, after);
            }
        }
    }

    /// Applies a change for which [`memory::differs_only_by_messages`] holds. Most filters need not be applied again.
    pub(super) fn reorder(&mut self, before: &Listed, after: &Listed) {
        for ((filter, key), selection) in &mut self.0 {
            if !selection.follows_messages && memory::sort_value(*key, before) == memory::sort_value(*key, after) {
                continue;
            }
            let was_member = selection.remove(*key, before);
            let is_member = match selection.follows_messages {
                true => memory::matches(filter, after),
                false => was_member,
            };
            if is_member {
                selection.insert(*key, after);
            }
        }
    }
}

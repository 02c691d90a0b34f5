//! What rows have had since version 3. It stands behind the rest of its row in snapshots of that version, and is empty before.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::conversation::Conversation;
use super::outbox::Outbox;
use super::report::KeptWaits;
use super::seldom::{Seldom, usually_default};
use crate::audit::AuditChain;
use crate::channels::{Fate, ProviderId, Reach};
use crate::command::Author;
use crate::feed::FeedCount;
use crate::files::Upload;
use crate::ids::{AgentId, FileId, Millis, QueueId, Seq};
use crate::view::{Mention, Turns, stride};

/// Of a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OfConversation {
    pub detours: Seldom<Detours>,
    /// What is counted of its waiting.
    pub waits: KeptWaits,
    pub delivery: Seldom<Delivery>,
}

/// Of one that did not simply wait for its turn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Detours {
    /// Its priority before waiting raised it.
    pub priority_asked: Option<u8>,
    /// It goes to this queue as soon as that admits it.
    pub wants: Option<QueueId>,
    /// Came while its queue was closed, and is offered to nobody before it opens.
    pub for_opening: bool,
    /// Who was not waited for, because they could not come in time.
    pub not_awaited: Option<AgentId>,
    /// Time in which nobody was to serve it: put off, between two lives, outside business hours.
    pub rested_ms: u64,
    /// Put off since then.
    pub rests_since_ms: Option<Millis>,
    /// Agents who are excluded because they transferred it, earliest first. Snapshots store it after the row from version 4 on.
    #[serde(skip)]
    pub transferred_by: Vec<AgentId>,
}

/// Of one whose messages come and go by a provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    /// Where its customer was last heard from, if they are not connected.
    pub reach: Option<Reach>,
    /// What their provider calls the last messages that came.
    pub received: Vec<ProviderId>,
    /// What it calls the last ones that went out.
    pub sent: Vec<(ProviderId, Seq)>,
    /// What became of some that are not known yet: receipts can be faster than the answer that says what a message is called.
    pub early: Vec<(ProviderId, Fate)>,
    /// Messages that did not reach them.
    pub failed: Vec<Seq>,
    /// When something was last said in it, if somebody takes part by a channel.
    pub told_ms: Millis,
    /// The last that programs have said for people: answers that come of themselves.
    pub by_programs: Vec<(Seq, Author)>,
    /// Since version 4. Snapshots store it after the rest of the row.
    #[serde(skip)]
    pub outbox: Outbox,
}

/// Of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OfTenant {
    /// So that a new leader's choices go on from the last.
    pub turns: Turns,
    /// Changes of documents so far.
    pub documents_version: u64,
    pub feed: FeedCount,
    /// Files that are not whole yet.
    pub uploads: BTreeMap<FileId, Upload>,
    /// Of all files, those that are being uploaded included.
    pub files_bytes: u64,
    pub audit: AuditChain,
    /// Where agents are mentioned and have not looked yet; oldest first.
    pub mentions: BTreeMap<AgentId, Vec<Mention>>,
    /// When the next message may leave to somebody who has not written first, by the queue that has the answers.
    pub outbound: BTreeMap<QueueId, Millis>,
}

/// An offer that came of itself, as far as later choices ask for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn {
    pub queue: QueueId,
    /// Of a queue that goes round.
    pub agent: Option<AgentId>,
    /// The queue's, where queues are served by weight.
    pub weight: Option<u32>,
    /// Before all others, whatever the weights say.
    pub expedited: bool,
}

impl OfTenant {
    pub(crate) fn had(&mut self, turn: Turn) {
        let turns = &mut self.turns;
        if let Some(agent) = turn.agent {
            turns.last.insert(turn.queue, agent);
        }
        if let Some(weight) = turn.weight {
            let pass = turns.passes.entry(turn.queue).or_default();
            let (start, next) = stride(*pass, turns.pass, weight);
            *pass = next;
            if !turn.expedited {
                turns.pass = start;
            }
        }
    }
}

/// Notes since when a queue's rings are shared; of a queue that is no more, nothing is kept.
pub(crate) fn note_queue(kept: &mut Arc<OfTenant>, id: QueueId, shared: (u8, u8), ended: bool, at_ms: Millis) {
    let (before, after) = shared;
    if before != after {
        let since_ms = &mut Arc::make_mut(kept).turns.shared_since_ms;
        for ring in (0..8).filter(|ring| (before ^ after) >> ring & 1 == 1) {
            match after >> ring & 1 {
                1 => _ = since_ms.insert((id, ring), at_ms),
                _ => _ = since_ms.remove(&(id, ring)),
            }
        }
    }
    let turns = &kept.turns;
    if ended && (turns.last.contains_key(&id) || turns.passes.contains_key(&id) || kept.outbound.contains_key(&id)) {
        let kept = Arc::make_mut(kept);
        kept.turns.last.remove(&id);
        kept.turns.passes.remove(&id);
        kept.outbound.remove(&id);
    }
}

usually_default!(Detours, Delivery);

static NOTHING: OfConversation = OfConversation {
    detours: Seldom::USUAL,
    waits: KeptWaits::None,
    delivery: Seldom::USUAL,
};

impl Conversation {
    pub(crate) fn more(&self) -> &OfConversation {
        self.since_3.as_deref().unwrap_or(&NOTHING)
    }

    /// Changes it; what says nothing is not kept, so that equal histories give equal bytes.
    pub(crate) fn more_mut(&mut self, change: impl FnOnce(&mut OfConversation)) {
        let mut more = self.since_3.take().unwrap_or_else(|| Box::new(NOTHING.clone()));
        change(&mut more);
        more.detours.tidy();
        more.delivery.tidy();
        self.since_3 = Some(more).filter(|more| **more != NOTHING);
    }
}

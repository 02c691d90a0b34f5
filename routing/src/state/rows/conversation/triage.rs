//! The part of a conversation's row that staff set, and the status that follows from it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Alarm, Conversation, Stage};
use crate::event::{CloseOutcome, Phase};
use crate::helpdesk::{ConversationStatus, IN_TRASH, TRASH_SINCE};
use crate::ids::{AgentId, ConversationId, Millis, Seq};
use crate::state::report::Closure;
use crate::state::rows::sparse_box::{SparseBox, impl_shared_default};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Triage {
    pub team: Option<String>,
    pub spam: bool,
    pub quarantine: Option<crate::conversation::quarantine::QuarantineReason>,
    pub merged_into: Option<ConversationId>,
    pub merged: BTreeSet<ConversationId>,
    pub snooze: Option<Snooze>,
    /// Whether staff keep a chat for later. It stays assigned like an email until the customer writes again.
    pub is_follow_up: bool,
    /// The hash of the channel and subject before staff first edited the subject. The customer still uses that one.
    pub original_topic: Option<u32>,
    /// The agent who last gave the conversation away, and the length of the transcript afterward.
    pub undo: Option<(AgentId, Seq)>,
    /// The record from which a closure by staff can be taken out of the reports.
    pub closure: Option<Box<Closure>>,
    /// Whether an undone resolution is already marked for first contact resolution, so that the next one must not be.
    pub has_resolution_mark: bool,
}

/// A snooze by staff. The stage is `Paused` with an assignee and `Scheduled` without one. [`Alarm::Scheduled`] ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Snooze {
    pub since_ms: Millis,
    /// The phase that the customer continues to see.
    pub shown: Phase,
}

impl_shared_default!(Triage);

static UNTRIAGED: SparseBox<Triage> = SparseBox::DEFAULT;

impl Conversation {
    pub(crate) fn triage(&self) -> &Triage {
        match &self.extras {
            Some(extras) => &extras.triage,
            None => &UNTRIAGED,
        }
    }

    pub(crate) fn update_triage(&mut self, change: impl FnOnce(&mut Triage)) {
        let triage = &mut self.extras_mut().triage;
        change(triage);
        triage.compact();
        self.compact();
    }

    /// Returns whether the conversation is a chat or a call, as opposed to email or messaging.
    pub(crate) fn is_live(&self) -> bool {
        self.delivery().reach.is_none() && !self.channel.is_asynchronous()
    }

    /// Returns whether the conversation can wait for an assignee who is offline or at capacity.
    pub(crate) fn can_wait(&self) -> bool {
        !self.is_live() || self.triage().is_follow_up
    }

    /// Returns the agent who owns the conversation, whether it is open or has ended.
    pub(crate) fn assignee(&self) -> Option<AgentId> {
        match self.open() {
            true => self.owner(),
            false => self.service.assignee,
        }
    }

    /// Returns whether staff have [deleted](IN_TRASH) the conversation, under the log version `version`.
    pub(crate) fn is_deleted(&self, version: u16) -> bool {
        version >= TRASH_SINCE && self.triage().spam && self.attributes.contains_key(IN_TRASH)
    }

    /// Returns whether the customer's messages do not reopen the conversation, because staff marked it as spam.
    pub(crate) fn ignores_customer(&self, version: u16) -> bool {
        self.triage().spam && !self.is_deleted(version)
    }

    /// Returns whether the conversation was canceled as spam or as a duplicate.
    pub(crate) fn is_discarded(&self) -> bool {
        let triage = self.triage();
        (triage.spam || triage.merged_into.is_some()) && self.service.outcome == Some(CloseOutcome::Canceled)
    }

    pub(crate) fn status(&self) -> ConversationStatus {
        match self.stage {
            Stage::WrapUp { .. } | Stage::Closed { .. } => ConversationStatus::Resolved,
            // A conversation that awaits admission to a closed or full queue has no alarm, and counts as open.
            _ if self.alarm(Alarm::Scheduled).is_some() => ConversationStatus::Snoozed,
            Stage::Paused { .. } if !self.returns => ConversationStatus::Pending,
            _ => ConversationStatus::Open,
        }
    }

    pub(crate) fn customer_phase(&self) -> Phase {
        match (self.triage().snooze, self.stage.phase()) {
            (Some(snooze), _) => snooze.shown,
            (None, Phase::Offered) => Phase::Waiting,
            (None, Phase::WrapUp) => Phase::Closed,
            (None, phase) => phase,
        }
    }

    /// Returns the agent who may undo giving the conversation away.
    pub(crate) fn undo_by(&self) -> Option<AgentId> {
        let (agent, seq) = self.triage().undo?;
        (seq == self.last_seq).then_some(agent)
    }

    /// Ends a snooze by staff, if there is one, and deducts its duration from the conversation's wait.
    pub(crate) fn end_snooze(&mut self, at_ms: Millis) {
        let Some(snooze) = self.triage().snooze else { return };
        let snoozed_ms = at_ms.saturating_sub(snooze.since_ms);
        self.update_triage(|triage| triage.snooze = None);
        self.clear_alarm(Alarm::Scheduled);
        self.since_ms = self.since_ms.saturating_add(snoozed_ms).min(at_ms);
        // Leaving the `Scheduled` stage makes its own deduction.
        if self.stage != Stage::Scheduled {
            self.service.snoozed_ms = self.service.snoozed_ms.saturating_add(snoozed_ms);
            self.update_queueing(|queueing| queueing.excluded_ms = queueing.excluded_ms.saturating_add(snoozed_ms));
        }
    }
}

//! The times in a conversation from which automation rules count.

use serde::{Deserialize, Serialize};

use super::Conversation;
use crate::command::{Author, Principal};
use crate::event::EntryKind;
use crate::ids::Millis;
use crate::platform::automation::{ACTOR, ElapsedSince};

/// Times in Unix milliseconds. Zero means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Activity {
    pub customer_message_ms: Millis,
    agent_reply_ms: Millis,
    pub status_change_ms: Millis,
    /// The number of runs of rules that set the status since the last message.
    pub status_runs: u16,
}

impl Activity {
    pub(crate) fn record(&mut self, entry: &EntryKind, at_ms: Millis) {
        if let EntryKind::Message { author, .. }
        | EntryKind::File {
            author, private: false, ..
        } = entry
        {
            match author {
                Author::Customer => self.customer_message_ms = at_ms,
                Author::Agent { .. } | Author::Participant { .. } => self.agent_reply_ms = at_ms,
                _ => return,
            }
            self.status_runs = 0;
        }
    }

    /// Records a reply that [`Self::record`] does not see as one.
    pub(crate) fn record_reply(&mut self, at_ms: Millis) {
        (self.agent_reply_ms, self.status_runs) = (at_ms, 0);
    }

    pub(crate) fn last_message_ms(&self) -> Millis {
        self.customer_message_ms.max(self.agent_reply_ms)
    }
}

impl Conversation {
    /// Returns the time of the latest message or note, or of the start if there is none.
    pub(crate) fn active_at_ms(&self) -> Millis {
        let written_ms = self.extension().written_ms.max(self.started_at_ms);
        self.tracking.activity.last_message_ms().max(written_ms)
    }

    /// Makes [`Self::active_at_ms`] follow an entry that was appended. It needs log version 2.
    pub(crate) fn record_writing(&mut self, entry: &EntryKind, at_ms: Millis) {
        let is_written = match entry {
            EntryKind::Note { by, .. } => !matches!(by, Principal::Admin(name) if name == ACTOR),
            EntryKind::Message { author, .. } | EntryKind::File { author, .. } => *author != Author::System,
            _ => false,
        };
        if is_written && at_ms > self.active_at_ms() {
            self.extension_mut().written_ms = at_ms;
        }
    }

    /// Returns the time of the customer's last message under log version 1, or 0 if it is of no consequence.
    /// `upgraded_ms` is [`Tenant::responses_since_ms`](crate::state::Tenant::responses_since_ms).
    pub(crate) fn version_1_message_ms(&self, upgraded_ms: Option<Millis>) -> Millis {
        let message_ms = self.tracking.activity.customer_message_ms;
        match upgraded_ms.is_none_or(|upgraded_ms| message_ms < upgraded_ms) {
            true => message_ms,
            false => self.extension().version_1_message_ms,
        }
    }

    /// Returns the start of a period, or `None` if that period is not running.
    pub(crate) fn period_start_ms(&self, since: ElapsedSince, is_version_2: bool) -> Option<Millis> {
        let (activity, waiting_ms) = (&self.tracking.activity, self.waiting_for_reply_since_ms(is_version_2));
        let (start_ms, is_running) = match since {
            ElapsedSince::Created => (self.started_at_ms, true),
            ElapsedSince::CustomerMessage => (waiting_ms?, true),
            ElapsedSince::AgentReply => (activity.agent_reply_ms, waiting_ms.is_none()),
            ElapsedSince::StatusChange => (activity.status_change_ms.max(self.started_at_ms), true),
        };
        (is_running && start_ms > 0 && self.open()).then_some(start_ms)
    }
}

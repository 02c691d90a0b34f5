//! The stored list of a call campaign.
//!
//! A contact's key is `CAMPAIGN/STATUS/TIME/ORDER/ID`, so the next contact to call is the first of a range. Each change
//! moves the record by compare-and-set, which is why two agents cannot reserve the same contact.

use std::collections::BTreeMap;

use engine::service::records::{Batch, Collection, KeyRange, Record, RecordStore, retry_on_conflict};
use engine::{AppState, query};
use policy::resources::CallCampaign;
use routing::conversation::channels::DIAL_STATUS;
use routing::event::Phase;
use routing::ids::{AgentId, ConversationId, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::calls::dialing::DialStatus;

pub(crate) const CONTACTS: Collection<Entry> = Collection::new("voice.campaign_contacts");
/// The current key in [`CONTACTS`], by `ID/CAMPAIGN`.
pub(super) const POSITIONS: Collection<String> = Collection::new("voice.campaign_positions");
/// The number of contacts that one write changes.
pub(super) const BATCH_CONTACTS: usize = 100;

/// Returns the start of a campaign's keys in [`CONTACTS`]. The length keeps the names `a` and `a/b` apart.
pub(super) fn prefix_of(campaign: &str) -> String {
    format!("{}:{campaign}/", campaign.len())
}

/// The status of a contact in a call campaign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CallListStatus {
    /// The contact is waiting for a first or further call.
    #[default]
    Pending,
    /// An agent is previewing or calling the contact.
    Reserved,
    /// The contact was reached.
    Completed,
    /// The number is wrong, or the last attempt failed.
    Unreachable,
    /// The number is on the do-not-call list.
    Excluded,
}

impl CallListStatus {
    /// Returns the start of the keys of a campaign's contacts with this status.
    pub(super) fn prefix(self, campaign: &str) -> String {
        let name = match self {
            Self::Pending => "pending",
            Self::Reserved => "reserved",
            Self::Completed => "completed",
            Self::Unreachable => "unreachable",
            Self::Excluded => "excluded",
        };
        format!("{}{name}/", prefix_of(campaign))
    }

    /// Returns the range of a campaign's contacts with this status whose time is before `at_ms`.
    pub(super) fn before(self, campaign: &str, at_ms: u64) -> KeyRange {
        KeyRange::between(self.prefix(campaign), format!("{}{at_ms:013}", self.prefix(campaign)))
    }
}

/// The result of an agent's work on a campaign contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CallOutcome {
    /// The agent spoke with the contact.
    Reached,
    /// The contact declined the offer.
    NotInterested,
    /// The contact asked to be called at another time. That call is made even after the last attempt.
    CallLater,
    /// The call was not answered. It is retried.
    NoAnswer,
    /// The line was busy. The call is retried.
    Busy,
    /// An answering machine picked up. The call is retried.
    Voicemail,
    /// The call could not be connected. It is retried.
    Failed,
    /// The number does not exist or belongs to another person.
    WrongNumber,
    /// The contact must not be called again. The number is added to the do-not-call list.
    DoNotCall,
    /// The agent passed over the contact, who moves to the end of the list.
    Skipped,
}

/// A contact in a call campaign.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct CallListContact {
    /// An opaque ID, which is derived from the number.
    pub id: String,
    /// The phone number in E.164 format.
    pub number: String,
    /// The contact's name, if it is known.
    pub name: Option<String>,
    /// The contact's IANA time zone, if it is known.
    pub time_zone: Option<String>,
    /// Further details that agents see, by label.
    pub values: BTreeMap<String, String>,
    /// The status.
    pub status: CallListStatus,
    /// When a pending contact is due, when a reservation ends, or when the contact was finished, in Unix milliseconds.
    pub at_ms: u64,
    /// The number of finished calls.
    pub attempts: u32,
    /// The latest outcome.
    pub outcome: Option<CallOutcome>,
    /// The agent who last reserved the contact.
    pub agent: Option<AgentId>,
    /// The conversation of the latest finished call.
    pub conversation: Option<ConversationId>,
}

/// The stored form of a contact.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub campaign: String,
    pub contact: CallListContact,
    /// The position in the request that added the contact.
    pub order: usize,
    /// When a reserved contact was due, so that a release restores their place.
    pub due_ms: u64,
    /// The ID for this reservation's call. It is stored first, so the conversation may not exist.
    pub call: Option<ConversationId>,
    /// Whether the call was in progress when the reservation was last extended.
    pub was_calling: bool,
}

/// The call to a reserved contact.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
pub(crate) struct CampaignCall {
    /// The call's conversation.
    pub conversation: ConversationId,
    /// The progress of dialing.
    pub status: DialStatus,
    /// Whether the call has ended.
    pub ended: bool,
    /// The outcome that is recorded if the agent chooses none.
    pub default_outcome: CallOutcome,
}

impl Entry {
    fn position_key(&self) -> String {
        format!("{}/{}", self.contact.id, self.campaign)
    }

    fn put(&self, batch: &mut Batch) {
        let CallListContact { id, status, at_ms, .. } = &self.contact;
        let key = format!("{}{at_ms:013}/{:03}/{id}", status.prefix(&self.campaign), self.order);
        batch
            .put(CONTACTS, &key, self)
            .put(POSITIONS, &self.position_key(), &key);
    }

    /// Adds the contact on condition that the list does not have it.
    pub(super) fn insert(&self, batch: &mut Batch) {
        self.put(batch.expect(POSITIONS, &self.position_key(), 0));
    }

    /// Ends the reservation. Without an outcome or a call, the contact gets their place back.
    pub(super) fn settle(
        &mut self,
        settings: &CallCampaign,
        call: Option<CampaignCall>,
        outcome: Option<CallOutcome>,
        now_ms: u64,
    ) {
        use CallListStatus::{Completed, Excluded, Pending, Unreachable};
        (self.call, self.was_calling) = (None, false);
        let contact = &mut self.contact;
        let mut outcome = outcome;
        if let Some(call) = call {
            contact.attempts += 1;
            contact.conversation = Some(call.conversation);
            // Skipping after a call would evade the retry delay and the limit on attempts.
            outcome = outcome
                .filter(|it| *it != CallOutcome::Skipped)
                .or(Some(call.default_outcome));
        }
        contact.outcome = outcome.or(contact.outcome);
        (contact.status, contact.at_ms) = match outcome {
            None => (Pending, self.due_ms),
            Some(CallOutcome::Skipped) => (Pending, now_ms),
            Some(CallOutcome::Reached | CallOutcome::NotInterested) => (Completed, now_ms),
            Some(CallOutcome::DoNotCall) => (Excluded, now_ms),
            Some(CallOutcome::WrongNumber) => (Unreachable, now_ms),
            Some(it) if it != CallOutcome::CallLater && contact.attempts >= settings.attempts_max => {
                (Unreachable, now_ms)
            }
            Some(_) => (Pending, now_ms + settings.retry_after_ms),
        };
    }
}

/// Deletes contacts on condition that they are unchanged.
pub(super) async fn remove(store: &RecordStore, records: &[Record<Entry>]) -> Result<(), Problem> {
    let mut batch = Batch::default();
    for Record { key, version, value } in records {
        batch
            .expect(CONTACTS, key, *version)
            .delete(CONTACTS, key)
            .delete(POSITIONS, &value.position_key());
    }
    store.commit(batch).await.map(drop)
}

/// Returns the contact that a key of [`POSITIONS`] refers to.
pub(super) async fn find(store: &RecordStore, position: &str) -> Result<Option<Record<Entry>>, Problem> {
    let mut seen = 0;
    // The contact can move between the two reads.
    while let Some(key) = store.get(POSITIONS, position).await?.filter(|key| key.version != seen) {
        if let Some(found) = store.get(CONTACTS, &key.value).await? {
            return Ok(Some(found));
        }
        seen = key.version;
    }
    Ok(None)
}

/// Deletes the contact that a key of [`POSITIONS`] refers to, if it exists.
pub(super) async fn remove_at(store: &RecordStore, position: &str) -> Result<(), Problem> {
    retry_on_conflict(|| async {
        match find(store, position).await? {
            Some(record) => remove(store, &[record]).await,
            None => Ok(()),
        }
    })
    .await
}

/// One campaign's list.
pub(super) struct CallList {
    pub state: AppState,
    pub tenant: TenantId,
    pub store: RecordStore,
    pub name: String,
    pub settings: CallCampaign,
}

impl CallList {
    /// Loads a campaign, or fails with `unknown_campaign`.
    pub(super) async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let unknown = || Problem::not_found("unknown_campaign", format!("call campaign `{name}` was not found"));
        Ok(Self {
            settings: state.resource(tenant, name).await?.ok_or_else(unknown)?,
            state: state.clone(),
            tenant,
            store: state.records(tenant),
            name: name.to_owned(),
        })
    }

    pub(super) async fn get(&self, id: &str) -> Result<Option<Record<Entry>>, Problem> {
        find(&self.store, &format!("{id}/{}", self.name)).await
    }

    /// Changes a contact and returns the result. Fails with `stale_version` if it changed since it was read.
    pub(super) async fn change(
        &self,
        record: Record<Entry>,
        change: impl FnOnce(&mut Entry),
    ) -> Result<Entry, Problem> {
        let (mut entry, mut batch) = (record.value, Batch::default());
        change(&mut entry);
        entry.put(
            batch
                .expect(CONTACTS, &record.key, record.version)
                .delete(CONTACTS, &record.key),
        );
        self.store.commit(batch).await?;
        Ok(entry)
    }

    /// Returns the call of the contact's current reservation, if one was placed.
    pub(super) async fn call_of(&self, entry: &Entry) -> Result<Option<CampaignCall>, Problem> {
        let Some(conversation) = entry.call else {
            return Ok(None);
        };
        let Some(view) = self.state.query(self.tenant, query::Conversation(conversation)).await? else {
            return Ok(None);
        };
        let ended = matches!(view.phase, Phase::WrapUp | Phase::Closed);
        let status = DialStatus::of(&view, DIAL_STATUS).filter(|status| !(ended && status.is_pending()));
        let status = status.unwrap_or(DialStatus::Canceled);
        let default_outcome = match status {
            DialStatus::Answered => CallOutcome::Reached,
            DialStatus::Busy => CallOutcome::Busy,
            DialStatus::InvalidNumber => CallOutcome::WrongNumber,
            DialStatus::Failed | DialStatus::Blocked => CallOutcome::Failed,
            _ => CallOutcome::NoAnswer,
        };
        Ok(Some(CampaignCall {
            conversation,
            status,
            ended,
            default_outcome,
        }))
    }

    /// Ends the reservations that have run out. One with a call lasts at least `reserve_for_ms` beyond the call's end.
    pub(super) async fn expire_reservations(&self) -> Result<(), Problem> {
        let now_ms = now_ms();
        for record in self
            .store
            .all(CONTACTS, CallListStatus::Reserved.before(&self.name, now_ms))
            .await?
        {
            let call = self.call_of(&record.value).await?;
            let is_calling = call.is_some_and(|call| !call.ended);
            let expire = |entry: &mut Entry| match is_calling || entry.was_calling {
                true => (entry.was_calling, entry.contact.at_ms) = (is_calling, now_ms + self.settings.reserve_for_ms),
                false => entry.settle(&self.settings, call, None, now_ms),
            };
            self.change(record, expire).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::CallListStatus::{Completed, Excluded, Pending, Unreachable};
    use super::*;

    #[test]
    fn the_outcome_decides_the_next_attempt() {
        let settings = serde_json::json!({
            "title": "Renewals", "line": "main", "queue": routing::ids::QueueId(1), "attempts_max": 2, "retry_after_ms": 1000,
        });
        let settings = serde_json::from_value(settings).unwrap();
        let busy = Some(CampaignCall {
            conversation: ConversationId(1),
            status: DialStatus::Busy,
            ended: true,
            default_outcome: CallOutcome::Busy,
        });
        for (before, call, outcome, expected) in [
            (0, None, None, (Pending, 7, 0)),
            (0, None, Some(CallOutcome::Skipped), (Pending, 50, 0)),
            (0, busy, None, (Pending, 1050, 1)),
            (1, busy, None, (Unreachable, 50, 2)),
            (1, busy, Some(CallOutcome::Skipped), (Unreachable, 50, 2)),
            (1, busy, Some(CallOutcome::CallLater), (Pending, 1050, 2)),
            (1, busy, Some(CallOutcome::Reached), (Completed, 50, 2)),
            (0, busy, Some(CallOutcome::DoNotCall), (Excluded, 50, 1)),
        ] {
            let mut entry = Entry::default();
            (entry.due_ms, entry.contact.attempts) = (7, before);
            entry.settle(&settings, call, outcome, 50);
            let contact = entry.contact;
            assert_eq!(
                (contact.status, contact.at_ms, contact.attempts),
                expected,
                "{outcome:?}"
            );
        }
    }
}

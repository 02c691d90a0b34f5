//! Which bridge owns a call.
//!
//! A call belongs to one bridge *instance*, which its [`Call`] record names. The record is committed with the start of
//! the call, and only a takeover changes it. Every command that follows from a report requires the version of the record
//! that the report was checked against. The state therefore rejects a report that was in flight during a takeover.
//!
//! The attribute [`bridges::OWNER`] publishes the owner, and is written in the same transactions. It stands in for the record of
//! a call that began before log version 2 was enabled. Until then, a report is checked only when it arrives.

use engine::AppState;
use engine::service::commands::Start;
use engine::service::records::{ConversationCollection, Transaction};
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::{ConversationId, TenantId};
use routing::settings::Classification;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use super::AuthenticatedLine;
use crate::bridges;

const CALLS: ConversationCollection<Call> = ConversationCollection::new("voice.calls");

#[derive(Serialize, Deserialize)]
struct Call {
    /// The instance ID of the bridge.
    bridge: String,
}

/// The version of a call's record under which a bridge was found to own the call.
#[derive(Clone, Copy)]
pub(crate) struct Fence {
    conversation: ConversationId,
    version: u64,
}

/// Returns a command that applies `command` and makes `bridge` the owner of the call. `command` must set [`bridges::OWNER`].
pub(crate) async fn with_owner(
    state: &AppState,
    tenant: TenantId,
    (conversation, bridge): (ConversationId, &str),
    command: Command,
) -> Result<Command, Problem> {
    let records = state.records(tenant);
    if !records.supports_transactions().await? {
        return Ok(command);
    }
    let (mut transaction, bridge) = (Transaction::with_command(command), bridge.to_owned());
    transaction.put(CALLS, conversation, &Call { bridge });
    records.prepare(transaction).await
}

impl AuthenticatedLine {
    /// Returns the command that starts a call or a voicemail, and stores the trust in its attributes. A call also gets
    /// the bridge `owner`.
    pub(super) async fn start_command(
        &self,
        start: Start,
        classification: Classification,
        owner: Option<&str>,
    ) -> Result<Command, Problem> {
        let (records, conversation, trust) = (self.state.records(self.tenant), start.conversation, start.trust.clone());
        let command = start.command(classification);
        if !records.supports_transactions().await? {
            return Ok(command);
        }
        let mut transaction = Transaction::with_command(command);
        for (name, trust) in trust.iter() {
            transaction.state_trust(name, trust);
        }
        if let Some(bridge) = owner.map(str::to_owned) {
            transaction.put(CALLS, conversation, &Call { bridge });
        }
        records.prepare(transaction).await
    }

    /// Returns whether `bridge` may report on the call. If so, [`Self::fenced`] holds later commands to that answer.
    pub(super) async fn check_owner(&mut self, view: &ConversationView, bridge: &str) -> Result<bool, Problem> {
        let (records, conversation, mut call) = (self.state.records(self.tenant), view.conversation, None);
        if records.supports_transactions().await? {
            call = records.of_conversation(CALLS, conversation).await?;
            let version = call.as_ref().map_or(0, |call| call.version);
            self.fence = Some(Fence { conversation, version });
        }
        let owner = call.as_ref().map(|call| call.value.bridge.as_str());
        Ok(owner.or(bridges::owner(view)).is_none_or(|owner| owner == bridge))
    }

    /// Returns a command that applies `command` unless the call has changed owners since [`Self::check_owner`].
    pub(super) async fn fenced(&self, command: Command) -> Result<Command, Problem> {
        let Some(Fence { conversation, version }) = self.fence else {
            return Ok(command);
        };
        let mut transaction = Transaction::with_command(command);
        transaction.expect(CALLS, conversation, version);
        self.state.records(self.tenant).prepare(transaction).await
    }
}

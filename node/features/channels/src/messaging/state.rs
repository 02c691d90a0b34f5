//! The replicated state of a channel account other than a mailbox, which is stored in its connection checkpoint.

use std::collections::BTreeMap;

use engine::actors::leader_context::LeaderContext;
use engine::{AppState, counters};
use policy::resources::{ChannelAccount, id_of};
use protocol::channel_health::ChannelHealth;
use routing::ids::TenantId;
use routing::settings::resources::{CheckpointSlot, ResourceId};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// Everything that nodes share about an account, apart from its settings. It must contain no customer data, because
/// erasure does not reach it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AccountState {
    /// The list of channel accounts in the `webhooks` crate also reads this field.
    pub channel_health: ChannelHealth,
    pub profile: Option<MessagingProfile>,
    pub webhook_registered_ms: Option<u64>,
    /// Increases when the message templates change, which invalidates every node's cache.
    pub templates_revision: u64,
    /// The messages that wait for a retry after some of their parts were sent, by the idempotency key of part 0.
    pub partial_sends: BTreeMap<String, PartialSend>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_today: Option<DailyCounts>,
    /// The fields of the checkpoint's other users, which an update must preserve.
    #[serde(flatten)]
    other: Map<String, Value>,
}

/// The messages of one day that count toward the account's sending limits.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DailyCounts {
    /// The number of days since the Unix epoch.
    pub day: u64,
    pub messages: u64,
    pub replies: u64,
    /// The part of `replies` that went to numbers that the account may not write to first.
    pub replies_elsewhere: u64,
}

/// What a messaging service says about an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct MessagingProfile {
    /// The name that customers see.
    pub name: String,
    /// The phone number or user name at which customers reach the account.
    pub handle: Option<String>,
    /// A URL that opens a chat with the account.
    pub chat_url: Option<String>,
}

/// The progress of a message that has several parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartialSend {
    /// The number of parts that the provider has accepted.
    pub sent: usize,
    /// A hash of the way in which the message was split.
    pub layout: u64,
    pub at_ms: u64,
}

/// A handle through which any node reads and updates one account's replicated state.
#[derive(Clone)]
pub(crate) struct AccountStore {
    app: AppState,
    pub tenant: TenantId,
    pub account: ResourceId,
}

impl AccountStore {
    pub(crate) fn new(app: &AppState, tenant: TenantId, account: &str) -> Self {
        Self {
            app: app.clone(),
            tenant,
            account: id_of::<ChannelAccount>(account),
        }
    }

    pub(crate) async fn read(&self) -> Result<AccountState, Problem> {
        let slot = CheckpointSlot::Connection;
        let (state, _) = counters::read_slot(&*self.app.backend, self.tenant, &self.account, slot).await?;
        Ok(state)
    }

    /// Returns whether the tenant's shard has enabled log version `version`.
    pub(crate) async fn has_log_version(&self, version: u16) -> Result<bool, Problem> {
        match self.app.backend.require_version(self.tenant, version).await {
            Ok(()) => Ok(true),
            Err(EngineError::NotSwitchedOn { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the number of the tenant's agents.
    pub(crate) async fn agent_count(&self) -> Result<u64, Problem> {
        Ok(self.app.query(self.tenant, engine::query::Usage).await?.agents)
    }

    /// Reads the leader's own replica, which needs no round trip.
    pub(crate) fn read_local(&self, leader: &LeaderContext) -> AccountState {
        let state = leader.state.read();
        let tenant = state.tenant(self.tenant);
        let checkpoint = tenant.and_then(|tenant| tenant.checkpoint(&self.account, CheckpointSlot::Connection));
        let stored = checkpoint.and_then(|checkpoint| serde_json::from_str(&checkpoint.content).ok());
        stored.unwrap_or_default()
    }

    /// Applies `change` by compare-and-set. Returns `false`, and writes nothing, if it has no effect.
    pub(crate) async fn update(&self, change: impl Fn(&mut AccountState) + Send + Sync) -> Result<bool, Problem> {
        let has_effect = |state: &mut AccountState| {
            let before = state.clone();
            change(state);
            *state != before
        };
        let slot = CheckpointSlot::Connection;
        Ok(counters::change_slot(&*self.app.backend, self.tenant, &self.account, slot, has_effect).await?)
    }
}

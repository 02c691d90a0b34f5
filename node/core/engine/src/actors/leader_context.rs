//! The context that a shard's actors share while this node is the shard's leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::error::ProposeError;
use cluster::shards::{Lane, Shards};
use cluster::state_machine::ShardId;
use routing::command::Command;
use routing::event::Receipt;
use routing::ids::TenantId;
use routing::rejection::Rejection;
use runtime::encryption::Keyring;
use runtime::workers::Workers;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::actors::fan_out::FanOut;
use crate::metadata::SharedMetadata;
use crate::secrets::Unsealer;
use crate::store::applied_events::EventFeed;
use crate::store::log_codec;
use crate::store::log_encryption;
use crate::store::state_machine::SharedState;
use crate::store::tables::Cipher;

/// The resources that a shard's actors share during one leadership term.
pub struct LeaderContext {
    /// The handle to the Raft cluster.
    pub shards: Shards,
    /// The shard that this node leads.
    pub shard: ShardId,
    /// The Raft term of this leadership.
    pub term: u64,
    /// When this node began to run the actors of this term.
    pub(crate) began_at: Instant,
    /// The shard's replicated state.
    pub state: SharedState,
    /// The stream of events from applied log entries.
    pub feed: EventFeed,
    /// Sends live updates to the nodes that subscribe to this shard's conversations and agents.
    pub fan_out: FanOut,
    /// A token that is canceled when the leadership term ends.
    pub ended: CancellationToken,
    /// Background workers that stop when leadership is lost.
    pub workers: Workers,
    /// Wakes the retention worker when the shard has a new tenant.
    pub(crate) tenant_added: Notify,
    /// The cluster metadata.
    pub directory: SharedMetadata,
    /// The operator's encryption keys on this node.
    pub keyring: Keyring,
    /// Reads the shard's local replica and its archive.
    pub reader: crate::query::LocalReader,
}

impl LeaderContext {
    /// Proposes a command once and waits up to `deadline` for it to be applied. The inner result is the state machine's
    /// receipt or rejection.
    ///
    /// # Errors
    /// Returns a [`ProposeError`] if the command was not proposed or its outcome is unknown.
    pub async fn try_propose(
        &self,
        tenant: TenantId,
        lane: Lane,
        command: &Command,
        deadline: Duration,
    ) -> Result<Result<Receipt, Rejection>, ProposeError> {
        let version = self.shards.version(self.shard);
        // The shard itself refuses a command that is too large or needs a newer log version.
        let bytes = match self.log_key_for(tenant, command) {
            Some(key) => log_encryption::encode(&Cipher::new(&key), tenant, None, command.clone()),
            None => log_codec::encode(tenant, None, command.clone()).map_err(|_| ProposeError::TooLarge)?,
        };
        let bytes = runtime::next_format::encode(bytes, || version);
        let proposing = self.shards.propose(self.shard, tenant.0 as u64, lane, bytes, deadline);
        let proposed = match proposing.await {
            // Callers retry errors, and a retry would fail in the same way.
            Err(ProposeError::Invalid(why)) => return Ok(Err(crate::store::log_codec::invalid_command(&why))),
            proposed => proposed?,
        };
        codec::decode(&proposed.reply, cluster::limits::FRAME_MAX_BYTES).map_err(|_| ProposeError::OutcomeUnknown)
    }

    /// Returns the tenant's log key if `command` must be encrypted. A tenant without keys has no customers' data yet.
    fn log_key_for(&self, tenant: TenantId, command: &Command) -> Option<routing::platform::keys::Seed> {
        if !log_encryption::is_confidential(command) {
            return None;
        }
        self.state.read().tenant(tenant)?.keys().log_key()
    }

    /// Proposes a command in a background task, retrying until it is applied or rejected or the leadership term ends.
    pub fn propose(self: &Arc<Self>, tenant: TenantId, command: Command) {
        let leader = self.clone();
        runtime::task::spawn(async move { leader.propose_until_done(tenant, &command).await });
    }

    /// Proposes a command, retrying until it is applied or rejected or the leadership term ends.
    pub(super) async fn propose_until_done(&self, tenant: TenantId, command: &Command) {
        while !self.ended.is_cancelled() {
            let attempt = async {
                cluster::fail_point!("actors::propose", |_| Err(ProposeError::OutcomeUnknown));
                self.try_propose(tenant, Lane::Decision, command, Duration::from_secs(5))
                    .await
            };
            match attempt.await {
                Ok(Ok(_)) => return,
                Ok(Err(why)) => {
                    tracing::debug!(shard = %self.shard, code = why.code(), "an actor's command was rejected");
                    return;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Returns a decryptor of tenants' secrets.
    pub fn unsealer(&self) -> Unsealer {
        Unsealer {
            metadata: self.directory.read().clone(),
            keyring: self.keyring.clone(),
        }
    }

    /// Returns the tenant's name for metric labels, or its ID if the tenant is not in the cluster metadata.
    pub fn tenant_name(&self, tenant: TenantId) -> String {
        let directory = self.directory.read();
        directory
            .tenants
            .get(&tenant)
            .map_or_else(|| tenant.to_string(), |place| place.name.clone())
    }
}

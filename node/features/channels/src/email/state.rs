//! The replicated state of a mailbox, which is stored in its channel account's connection checkpoint.

use std::fmt;

use engine::{AppState, counters};
use policy::resources::{ChannelAccount, id_of};
use protocol::mailbox::{MailboxError, MailboxErrorCode, MailboxHealth};
use routing::ids::TenantId;
use routing::settings::resources::{CheckpointSlot, ResourceId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use super::cursor::ImapCursor;

/// Everything that nodes share about a mailbox, apart from its settings. It must contain no customer data, because
/// erasure does not reach it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MailboxState {
    /// The list of channel accounts in the `webhooks` crate also reads this field.
    pub health: MailboxHealth,
    pub cursor: Option<ImapCursor>,
    pub grant: Option<OAuthGrant>,
    pub sign_in: Option<PendingSignIn>,
    /// The latest test emails, oldest first.
    pub tests: Vec<TestRecord>,
}

/// The tokens of a completed sign-in. They are not a `secret` resource, so no other resource can refer to them, and a
/// rotation is not a change of settings.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OAuthGrant {
    /// A hash of the servers for which the grant was given. The tokens are sent to no others.
    pub binding: String,
    pub sealed_refresh_token: String,
    pub sealed_access_token: String,
    pub refresh_at_ms: u64,
    /// The end of the lease of the node that is refreshing the tokens.
    pub leased_until_ms: u64,
}

/// An authorization request whose browser has not returned yet.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingSignIn {
    /// See [`OAuthGrant::binding`].
    pub binding: String,
    /// A hash of the request's `state` parameter.
    pub state_hash: String,
    pub sealed_verifier: String,
    pub redirect_uri: String,
    pub return_to: String,
    pub expires_ms: u64,
}

/// A test email that the mailbox sent to itself.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct TestRecord {
    pub token: String,
    pub started_ms: u64,
    pub error: Option<MailboxError>,
    pub received_ms: Option<u64>,
}

/// A handle through which any node reads and updates one mailbox's replicated state.
#[derive(Clone)]
pub struct MailboxStore {
    pub(super) app: AppState,
    pub(super) tenant: TenantId,
    pub(super) account: ResourceId,
}

impl fmt::Debug for MailboxStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MailboxStore").field(&self.account.name).finish()
    }
}

impl MailboxStore {
    pub(crate) fn new(app: &AppState, tenant: TenantId, account: &str) -> Self {
        Self {
            app: app.clone(),
            tenant,
            account: id_of::<ChannelAccount>(account),
        }
    }

    pub(super) async fn read(&self) -> Result<MailboxState, Problem> {
        let slot = CheckpointSlot::Connection;
        let (state, _) = counters::read_slot(&*self.app.backend, self.tenant, &self.account, slot).await?;
        Ok(state)
    }

    /// Applies `change` by compare-and-set. Returns `false`, and writes nothing, if `change` returns `false`.
    pub(super) async fn update(
        &self,
        change: impl Fn(&mut MailboxState) -> bool + Send + Sync,
    ) -> Result<bool, Problem> {
        let slot = CheckpointSlot::Connection;
        Ok(counters::change_slot(&*self.app.backend, self.tenant, &self.account, slot, change).await?)
    }

    pub(super) async fn seal(&self, plaintext: &str) -> Result<String, Problem> {
        self.app.seal(self.tenant, plaintext).await
    }

    pub(super) async fn unseal(&self, sealed: &str) -> Result<String, Problem> {
        // Another node may have created the data key just now.
        Ok(self.app.backend.ensure_data_key(self.tenant).await?.unseal(sealed)?)
    }
}

/// Converts a failure of the cluster itself.
pub(super) fn unavailable(problem: Problem) -> MailboxError {
    MailboxErrorCode::Unavailable.because(problem.detail)
}

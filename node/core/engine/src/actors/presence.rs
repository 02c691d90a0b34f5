//! Records whether an agent or a customer is connected.

use std::sync::Arc;
use std::time::Duration;

use routing::command::Command;
use routing::ids::TenantId;

use super::leader_context::LeaderContext;
use super::mailbox::Mailbox;

/// How long the agents and customers of an earlier leader have to reconnect.
pub(super) const FAILOVER_GRACE: Duration = Duration::from_secs(6);

/// Returns how long a client has to reconnect after its last connection has ended, which is normally `usual`.
///
/// A client that `was_present` before its actor started keeps the rest of [`FAILOVER_GRACE`]. A node that was slow to
/// start reports connections that the client has already given up, and those must not shorten its time.
pub(super) fn reconnect_grace(leader: &LeaderContext, was_present: bool, usual: Duration) -> Duration {
    match was_present {
        true => usual.max(FAILOVER_GRACE.saturating_sub(leader.began_at.elapsed())),
        false => usual,
    }
}

/// Proposes one actor's changes of presence, one at a time.
///
/// An actor decides what to propose by comparing its connections with the state, which is outdated while a command is
/// in flight. It therefore passes the message that calls for a decision to [`Self::defer`], and must not be stopped
/// before [`Self::finish`].
pub(super) struct PresenceWriter<M> {
    is_busy: bool,
    /// The latest deferred message. Earlier ones are about connections that have changed since.
    deferred: Option<M>,
}

impl<M> Default for PresenceWriter<M> {
    fn default() -> Self {
        Self {
            is_busy: false,
            deferred: None,
        }
    }
}

impl<M: Send + 'static> PresenceWriter<M> {
    /// Returns whether a command is in flight.
    pub(super) fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Keeps a message until the command in flight has been applied.
    pub(super) fn defer(&mut self, message: M) {
        tracing::debug!("a change of presence waits for the previous one");
        self.deferred = Some(message);
    }

    /// Proposes `command` until it is applied or rejected or the term ends. It then posts `done` to the actor, which
    /// must call [`Self::finish`].
    pub(super) fn start(
        &mut self,
        leader: &Arc<LeaderContext>,
        tenant: TenantId,
        command: Command,
        to: Mailbox<M>,
        done: M,
    ) {
        tracing::debug!(%tenant, "recording a change of presence");
        self.is_busy = true;
        let leader = Arc::clone(leader);
        runtime::task::spawn(async move {
            leader.propose_until_done(tenant, &command).await;
            // The actor may have stopped in the meantime.
            let _ = to.post(done);
        });
    }

    /// Ends the command in flight, and posts the deferred message to the actor again. Returns whether there was one.
    pub(super) fn finish(&mut self, to: &Mailbox<M>) -> bool {
        tracing::debug!("recorded a change of presence");
        self.is_busy = false;
        self.deferred.take().is_some_and(|message| to.post(message).is_ok())
    }
}

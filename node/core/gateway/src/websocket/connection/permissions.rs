//! Closes a connection whose access has been revoked.
//!
//! When agents or signing keys change, the token is verified again with the same rules as for the handshake and for
//! REST requests. An active connection notices the change before it sends its next frame. An idle one is woken by the
//! node's `access_monitor`.

use std::sync::Arc;

use runtime::problem::Problem;

use super::{Connection, JobResult, READ_RETRY_DELAY};
use crate::websocket::backend::Caller;
use crate::websocket::outbound::OutboundQueue;

/// The state of a connection's token revalidation.
pub(super) struct PermissionState {
    token: String,
    /// The permissions version and the number of revocations at the last check, or `None` to force a check.
    seen: Option<(u64, u64)>,
    checking: bool,
    over: bool,
}

impl PermissionState {
    pub(super) fn of(token: String) -> Self {
        Self {
            token,
            seen: None,
            checking: false,
            over: false,
        }
    }
}

impl Connection {
    /// Starts verifying the token again if the caller's permissions may have changed. Call this before sending frames.
    /// It costs one comparison if nothing has changed.
    pub(in crate::websocket) fn look_at_rights(&mut self) {
        let version = Some((self.backend.permissions_version(), self.backend.revocations()));
        if self.rights.checking || self.rights.seen == version {
            return;
        }
        self.rights.seen = version;
        if self.backend.is_authorization_current(&self.caller) {
            return;
        }
        self.rights.checking = true;
        let (backend, token) = (Arc::clone(&self.backend), self.rights.token.clone());
        let caller = Arc::clone(&self.caller);
        self.jobs.push(Box::pin(async move {
            let result = backend.identify_again(&caller, &token).await;
            if result.as_ref().is_err_and(|problem| problem.retry_after_ms.is_some()) {
                tokio::time::sleep(READ_RETRY_DELAY).await;
            }
            JobResult::Identified(result)
        }));
    }

    /// Makes the next [`Self::look_at_rights`] compare the caller with the node's state.
    pub(super) fn doubt_rights(&mut self) {
        self.rights.seen = None;
    }

    /// Returns the caller as of the last verification of the token.
    pub(in crate::websocket) fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// Starts checking a customer against the block list, which can change while the connection is open.
    pub(in crate::websocket) fn check_block_list(&mut self) {
        let (backend, caller) = (Arc::clone(&self.backend), Arc::clone(&self.caller));
        self.push_job(async move { JobResult::Blocked(backend.is_now_blocked(&caller.identity).await) });
    }

    pub(super) fn block_list_checked(&mut self, blocked: bool) {
        self.rights.over |= blocked;
    }

    /// Returns when the caller's credential expires. Rotating an API key can bring this time forward.
    pub(in crate::websocket) fn expires_at_ms(&self) -> u64 {
        self.caller.expires_at_ms
    }

    /// Adopts the current expiry time of the caller's session, which their activity may have moved, and returns it.
    pub(in crate::websocket) fn reload_session_end(&mut self) -> Option<u64> {
        let expires_at_ms = self.backend.session_end_ms(&self.caller)?;
        Arc::make_mut(&mut self.caller).expires_at_ms = expires_at_ms;
        Some(expires_at_ms)
    }

    /// Returns whether the caller's access has been revoked.
    pub(in crate::websocket) fn is_over(&self) -> bool {
        self.rights.over
    }

    pub(super) fn identified(&mut self, result: Result<Caller, Problem>, out: &mut OutboundQueue) {
        self.rights.checking = false;
        let who = |caller: &Caller| (caller.identity.tenant, caller.identity.principal());
        match result {
            // A token can identify an agent by name, and names can be reassigned. The existing subscriptions belong to
            // the previous agent.
            Ok(caller) if who(&caller) != who(&self.caller) => {
                tracing::debug!("the name in a connection's token now belongs to a different agent");
                self.rights.over = true;
            }
            // The existing subscriptions deliver entries without checking access, so the client must reconnect.
            Ok(caller)
                if self.caller.identity.sees_all_conversations() && !caller.identity.sees_all_conversations() =>
            {
                tracing::debug!("a connection's caller can no longer read every conversation");
                self.rights.over = true;
            }
            Ok(caller) => {
                let has_changed = caller.identity != self.caller.identity;
                self.caller = Arc::new(caller);
                self.drop_invisible(out);
                if has_changed {
                    self.restart_watches();
                }
            }
            Err(problem) if problem.retry_after_ms.is_some() => self.rights.seen = None,
            Err(problem) => {
                tracing::debug!(code = %problem.code, "a connection's access was revoked");
                self.rights.over = true;
            }
        }
    }

    /// Unfollows the conversations that the caller's new settings no longer allow them to see.
    fn drop_invisible(&mut self, out: &mut OutboundQueue) {
        let identity = &self.caller.identity;
        let views = self.conversations.values().filter_map(|followed| followed.view.clone());
        let hidden: Vec<_> = views.filter(|view| !identity.may_see(view)).collect();
        hidden
            .iter()
            .for_each(|view| self.revoke_visibility(view, (&[], false), out));
    }
}

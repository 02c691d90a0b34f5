//! A connection lasts no longer than the right to it: when agents or keys have changed, its token is checked again, by the same rules as
//! at its greeting and as REST checks each request.

use std::sync::Arc;

use runtime::problem::Problem;

use super::{Connection, JobResult, READ_RETRY_DELAY};
use crate::websocket::backend::Caller;
use crate::websocket::outbound::OutboundQueue;

/// What a connection knows of its right to be there.
pub(super) struct PermissionState {
    token: String,
    /// As of which version of the node's agents and keys. `None`: to be looked at.
    seen: Option<u64>,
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
    /// Before anything else is sent; costs one comparison as long as no agent and no key has changed.
    pub(in crate::websocket) fn look_at_rights(&mut self) {
        let version = Some(self.backend.permissions_version());
        if self.rights.checking || self.rights.seen == version {
            return;
        }
        self.rights.seen = version;
        if self.backend.is_authorization_current(&self.caller) {
            return;
        }
        self.rights.checking = true;
        let (backend, token) = (Arc::clone(&self.backend), self.rights.token.clone());
        self.jobs.push(Box::pin(async move {
            let result = backend.identify(&token).await;
            if result.as_ref().is_err_and(|problem| problem.retry_after_ms.is_some()) {
                tokio::time::sleep(READ_RETRY_DELAY).await;
            }
            JobResult::Identified(result)
        }));
    }

    /// The right to be there has ended.
    pub(in crate::websocket) fn is_over(&self) -> bool {
        self.rights.over
    }

    pub(super) fn identified(&mut self, result: Result<Caller, Problem>, out: &mut OutboundQueue) {
        self.rights.checking = false;
        let who = |caller: &Caller| (caller.identity.tenant, caller.identity.principal());
        match result {
            // An agent's token may name them, and names are given anew. All that is followed here is followed for the one before.
            Ok(caller) if who(&caller) != who(&self.caller) => {
                tracing::debug!("the name in a connection's token is another agent's now");
                self.rights.over = true;
            }
            Ok(caller) => {
                self.caller = Arc::new(caller);
                self.drop_invisible(out);
            }
            Err(problem) if problem.retry_after_ms.is_some() => self.rights.seen = None,
            Err(problem) => {
                tracing::debug!(code = %problem.code, "a connection has lost its right to be there");
                self.rights.over = true;
            }
        }
    }

    /// With other settings: what they may no longer see is no longer followed.
    fn drop_invisible(&mut self, out: &mut OutboundQueue) {
        let identity = &self.caller.identity;
        let views = self.conversations.values().filter_map(|followed| followed.view.clone());
        let hidden: Vec<_> = views.filter(|view| !identity.may_see(view)).collect();
        hidden
            .iter()
            .for_each(|view| self.revoke_visibility(view, (&[], false), out));
    }
}

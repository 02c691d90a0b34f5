//! Runs a conversation's side effects, such as outbound deliveries, on the conversation's actor.
//!
//! Side effects are never persisted. A sink (a feature that reacts to events) derives each one from the event feed or
//! the replicated state, and advances its checkpoint only after it has the result. A new leader therefore repeats any
//! unfinished side effect.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use routing::ids::{ConversationId, TenantId};
use routing::settings::resources::ResourceId;
use runtime::metrics;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::activity::Activity;
use super::mailbox::Mailbox;
use super::supervisor_mailbox::{Effect, SupervisorMessage, post_when_ready};

/// The delay before each retry of a side effect, in milliseconds. After the last retry, the caller gets an error and
/// schedules any further attempt. This keeps one failing conversation from using up the caller's concurrency limit.
const RETRY_DELAYS_MS: [u64; 3] = [100, 200, 400];

/// The reason that a conversation's side effect failed to return a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EffectError {
    /// The effect did not start, because the conversation's actor kept failing or its queue was full.
    #[error("internal error: the conversation's background worker is overloaded or keeps failing")]
    Unavailable,
    /// Every attempt panicked. The effect may have happened in part.
    #[error("internal error: a background task for the conversation panicked")]
    Panicked,
}

/// A handle through which a subscription runs side effects on conversation actors. Cheap to clone.
#[derive(Clone)]
pub struct Effects {
    pub(super) supervisor: Mailbox<SupervisorMessage>,
    pub(super) canceled: CancellationToken,
    pub(super) tenant: TenantId,
    /// The token that a move of the tenant waits for. An effect holds it, because it can outlive its subscription.
    pub(super) activity: Weak<Activity>,
    pub(super) kind: &'static str,
    pub(super) destination: Arc<ResourceId>,
}

impl Effects {
    /// Runs `attempt()` in a child task of the conversation's actor and returns its output. Activates the actor if
    /// necessary.
    ///
    /// The effect starts after the conversation's earlier effects for the same resource have ended. Once started, it is
    /// canceled only by the end of the leadership term or by a move of the tenant that it delays for too long, and not
    /// by a failure of the actor or by dropping this future.
    /// `attempt` is called again, with backoff, after a panic.
    ///
    /// # Errors
    /// Returns an [`EffectError`] if the actor is still unavailable, or `attempt` still panics, after three retries.
    pub async fn perform<T, F, Fut>(&self, conversation: ConversationId, attempt: F) -> Result<T, EffectError>
    where
        T: Send + 'static,
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = T> + Send + 'static,
    {
        let attempt: Attempt<T> = Arc::new(move || attempt().boxed());
        for delay_ms in RETRY_DELAYS_MS {
            match self.submit(conversation, attempt.clone()).await {
                Err(EffectError::Unavailable) => {}
                result => return result,
            }
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
        self.submit(conversation, attempt).await
    }

    async fn submit<T: Send + 'static>(
        &self,
        conversation: ConversationId,
        attempt: Attempt<T>,
    ) -> Result<T, EffectError> {
        let (reply, result) = oneshot::channel();
        let (pending, canceled) = (Pending::new(self.kind), self.canceled.clone());
        let activity = self.activity.upgrade();
        let work = async move {
            tokio::select! {
                biased;
                () = canceled.cancelled() => {}
                outcome = retry_panics(pending.kind, conversation, attempt) => {
                    // A sink that stopped waiting derives the effect again.
                    let _ = reply.send(outcome);
                }
            }
            drop((pending, activity));
        };
        let effect = Effect {
            destination: self.destination.clone(),
            work: work.boxed(),
        };
        let message = SupervisorMessage::Effect(self.tenant, conversation, effect);
        post_when_ready(&self.supervisor, message).await;
        result.await.unwrap_or(Err(EffectError::Unavailable))
    }
}

type Attempt<T> = Arc<dyn Fn() -> BoxFuture<'static, T> + Send + Sync>;

async fn retry_panics<T: Send + 'static>(
    kind: &'static str,
    conversation: ConversationId,
    attempt: Attempt<T>,
) -> Result<T, EffectError> {
    let mut delays_ms = RETRY_DELAYS_MS.into_iter();
    loop {
        let attempt = attempt.clone();
        let run = async move {
            cluster::fail_point!("actors::effect");
            cluster::fail_point!(&format!("actors::effect::{conversation}"));
            attempt().await
        };
        if let Ok(output) = AssertUnwindSafe(run).catch_unwind().await {
            return Ok(output);
        }
        tracing::error!(kind, %conversation, "an effect panicked");
        metrics::effect_panicked(kind);
        let delay_ms = delays_ms.next().ok_or(EffectError::Panicked)?;
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
    }
}

/// A guard that includes a side effect in the gauge of pending side effects until the guard is dropped.
struct Pending {
    kind: &'static str,
}

impl Pending {
    fn new(kind: &'static str) -> Self {
        metrics::effects_pending(kind, 1.0);
        Self { kind }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        metrics::effects_pending(self.kind, -1.0);
    }
}

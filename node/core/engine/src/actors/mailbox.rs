//! Bounded actor mailboxes. ractor's own mailboxes are unbounded and do not expose their length, so every sender goes
//! through a [`Mailbox`], which limits the depth and records metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use ractor::ActorRef;
use runtime::limits::MAILBOX_MAX;

/// A guard that counts one queued message toward a mailbox's capacity until the guard is dropped.
#[derive(Debug)]
struct MailboxSlot(Arc<AtomicUsize>);

impl Drop for MailboxSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A queued actor message. It counts toward the mailbox's capacity until it is opened or dropped.
#[derive(Debug)]
pub struct Envelope<M> {
    message: M,
    posted_at: Instant,
    _place: MailboxSlot,
}

impl<M> Envelope<M> {
    /// Unwraps the message, frees its place in the mailbox and records how long it was queued. Hold the returned timer
    /// until the message is handled.
    pub fn open(self, actor_type: &'static str) -> (M, HandlingTimer) {
        let began_at = Instant::now();
        runtime::metrics::actor_mailbox_wait(actor_type, began_at.duration_since(self.posted_at));
        (self.message, HandlingTimer { actor_type, began_at })
    }
}

/// A guard that records the handling time of an actor message when it is dropped.
#[must_use = "the handling time is recorded when the timer is dropped"]
#[derive(Debug)]
pub struct HandlingTimer {
    actor_type: &'static str,
    began_at: Instant,
}

impl Drop for HandlingTimer {
    fn drop(&mut self) {
        runtime::metrics::actor_message_duration(self.actor_type, self.began_at.elapsed());
    }
}

/// A bounded sender of messages to an actor. Clones share the same capacity.
pub struct Mailbox<M: Send + 'static> {
    actor: ActorRef<Envelope<M>>,
    actor_type: &'static str,
    depth: Arc<AtomicUsize>,
    limit: usize,
}

impl<M: Send + 'static> Clone for Mailbox<M> {
    fn clone(&self) -> Self {
        Self {
            actor: self.actor.clone(),
            actor_type: self.actor_type,
            depth: self.depth.clone(),
            limit: self.limit,
        }
    }
}

/// The reason that a message could not be posted to an actor. The message is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PostError {
    /// The mailbox already holds [`MAILBOX_MAX`] messages.
    #[error("cannot send a message to an internal task: its queue is full")]
    Full,
    /// The actor has stopped or failed.
    #[error("cannot send a message to an internal task: it has stopped")]
    Ended,
}

impl<M: Send + 'static> Mailbox<M> {
    /// Creates a sender for `actor` with its own capacity of [`MAILBOX_MAX`] messages. `actor_type` is the label in
    /// metrics.
    pub fn new(actor: ActorRef<Envelope<M>>, actor_type: &'static str) -> Self {
        Self {
            actor,
            actor_type,
            depth: Arc::default(),
            limit: MAILBOX_MAX,
        }
    }

    /// Sends a message to the actor without waiting.
    ///
    /// # Errors
    /// Returns a [`PostError`] if the mailbox is full or the actor has stopped.
    pub fn post(&self, message: M) -> Result<(), PostError> {
        let waiting = self.depth.fetch_add(1, Ordering::Relaxed);
        let place = MailboxSlot(self.depth.clone());
        if waiting >= self.limit {
            runtime::metrics::actor_mailbox_rejected(self.actor_type);
            return Err(PostError::Full);
        }
        self.actor
            .cast(Envelope {
                message,
                posted_at: Instant::now(),
                _place: place,
            })
            .map_err(|_| PostError::Ended)
    }

    /// Returns the number of messages from this sender and its clones that the actor has not yet taken.
    pub fn depth(&self) -> usize {
        self.depth.load(Ordering::Relaxed)
    }

    /// Returns the underlying ractor reference, for example to stop or link the actor.
    pub fn actor(&self) -> &ActorRef<Envelope<M>> {
        &self.actor
    }
}

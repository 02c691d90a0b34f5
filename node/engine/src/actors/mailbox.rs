//! Bounded ways in. ractor's mailboxes have no bound and no length: every sender goes through a [`Mailbox`], which
//! counts, measures and, when full, says so.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use ractor::ActorRef;
use runtime::limits::MAILBOX_MAX;

/// A place in a mailbox, free again when dropped.
#[derive(Debug)]
struct MailboxSlot(Arc<AtomicUsize>);

impl Drop for MailboxSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A message and its place.
#[derive(Debug)]
pub struct Envelope<M> {
    message: M,
    posted_at: Instant,
    _place: MailboxSlot,
}

impl<M> Envelope<M> {
    /// Takes the message out: its place is free, and how long it waited is noted. Hold the second until the message is
    /// handled.
    pub fn open(self, actor_type: &'static str) -> (M, HandlingTimer) {
        let began_at = Instant::now();
        runtime::metrics::actor_mailbox_wait(actor_type, began_at.duration_since(self.posted_at));
        (self.message, HandlingTimer { actor_type, began_at })
    }
}

/// A message that is being handled; notes how long that took when it is dropped.
#[must_use = "what is not held measures nothing"]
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

/// A way into an actor. A cheap clone.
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

/// Why a message was not taken; it was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PostError {
    /// The mailbox is at its bound.
    #[error("the mailbox is full")]
    Full,
    /// The actor is no longer there.
    #[error("the actor has ended")]
    Ended,
}

impl<M: Send + 'static> Mailbox<M> {
    /// The way into `actor`.
    pub fn new(actor: ActorRef<Envelope<M>>, actor_type: &'static str) -> Self {
        Self {
            actor,
            actor_type,
            depth: Arc::default(),
            limit: MAILBOX_MAX,
        }
    }

    /// Sends a message, unless the mailbox is full.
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

    /// Messages that wait.
    pub fn depth(&self) -> usize {
        self.depth.load(Ordering::Relaxed)
    }

    /// The actor itself.
    pub fn actor(&self) -> &ActorRef<Envelope<M>> {
        &self.actor
    }
}

//! Sends the parts of a message in order, and each of them once.
//!
//! Progress is stored only when an attempt ends with a retry. A node that fails during an attempt leaves the message
//! marked as in flight, so it is reported as unknown, or sent again with the same keys to a provider that deduplicates.

use messaging::outbound::{Part, PartContent};
use routing::conversation::channels::{ProviderId, provider_id};
use runtime::clock::now_ms;
use runtime::limits::WEBHOOK_RETRY_WINDOW_MS;
use serde_json::json;

use crate::channel::{Channel, SendResult};
use crate::message::OutboundMessage;
use crate::messaging::state::{AccountStore, PartialSend};

/// The space for the progress of an account's messages, which leaves room in the checkpoint for its health.
const STORED_MAX_BYTES: usize = 48 << 10;
/// How long progress is retained if its message is never settled, in milliseconds.
const STORED_TTL_MS: u64 = 2 * WEBHOOK_RETRY_WINDOW_MS;

pub(super) struct PartSender<'a> {
    pub channel: &'a dyn Channel,
    pub store: &'a AccountStore,
    pub is_idempotent: bool,
}

impl PartSender<'_> {
    /// Sends the parts that `progress` does not cover, and advances it. Stops at the first part that is not accepted.
    ///
    /// Awaits `record_part` with the ID of each accepted part but the last, whose ID is in the result. The service can
    /// echo a part before the next one is sent.
    pub(super) async fn send<F: Future<Output = ()>>(
        &self,
        message: &OutboundMessage,
        parts: &[Part],
        progress: &mut PartialSend,
        record_part: impl Fn(ProviderId) -> F,
    ) -> SendResult {
        let resumed_at = progress.sent;
        if resumed_at > 0 && progress.layout != layout(message, parts, resumed_at) {
            return SendResult::Rejected("the rest no longer fits the parts that were sent".to_owned());
        }
        for part in parts.iter().skip(resumed_at) {
            match self.channel.send(message, part).await {
                SendResult::Accepted(id) => {
                    progress.sent += 1;
                    if progress.sent == parts.len() {
                        return SendResult::Accepted(id);
                    }
                    if let Some(id) = id {
                        record_part(provider_id(&self.store.account.name, &id)).await;
                    }
                }
                result if progress.sent == resumed_at => return result,
                result => {
                    let (SendResult::Retry(reason, _) | SendResult::RecipientDeferred(reason)) = &result else {
                        return result;
                    };
                    (progress.layout, progress.at_ms) = (layout(message, parts, progress.sent), now_ms());
                    return match self.save(message, progress).await || self.is_idempotent {
                        true => result,
                        // A retry would duplicate the earlier parts.
                        false => SendResult::Rejected(reason.clone()),
                    };
                }
            }
        }
        SendResult::Accepted(None)
    }

    /// Stores the progress, and returns whether it is durable.
    async fn save(&self, message: &OutboundMessage, progress: &PartialSend) -> bool {
        let update = self.store.update(|state| {
            let mut all = state.partial_sends.clone();
            all.retain(|_, other| other.at_ms + STORED_TTL_MS > progress.at_ms);
            all.insert(key(message), progress.clone());
            if json!(all).to_string().len() <= STORED_MAX_BYTES {
                state.partial_sends = all;
            }
        });
        matches!(update.await, Ok(true))
    }
}

/// Returns the key under which the progress of a message is stored.
pub(super) fn key(message: &OutboundMessage) -> String {
    message.idempotency_key(0)
}

/// Removes the stored progress of a settled message. After a failure, it expires instead.
pub(super) async fn forget(store: &AccountStore, message: &OutboundMessage) {
    let key = key(message);
    let _ = store.update(|state| _ = state.partial_sends.remove(&key)).await;
}

/// Adds the number of parts that the customer did receive to the reason of a failure.
pub(super) fn mention_progress(mut result: SendResult, sent: usize) -> SendResult {
    use SendResult::{AccountError, AddressGone, RecipientDeferred, Rejected, Unknown};
    if let Rejected(reason) | AccountError(reason) | AddressGone(reason) | RecipientDeferred(reason) | Unknown(reason) =
        &mut result
        && sent > 0
    {
        *reason = format!("the message stopped after part {sent}: {reason}");
    }
    result
}

/// Returns a hash of the way in which the first `sent` parts were cut. It changes with the channel's limits and with a
/// redaction. It uses lengths instead of texts, because erasure does not reach it.
fn layout(message: &OutboundMessage, parts: &[Part], sent: usize) -> u64 {
    let lengths = parts.iter().take(sent).map(|part| match &part.content {
        PartContent::Text { text, .. } => text.len(),
        PartContent::SmsSegment(segment) => segment.text.len(),
        _ => 0,
    });
    // Each attempt signs a new link, so the pieces of two attempts do not form a valid one.
    let is_cut = |url: &&String| {
        !parts.iter().any(|part| match &part.content {
            PartContent::Text { text, .. } => text.contains(url.as_str()),
            content => matches!(content, PartContent::File(_)),
        })
    };
    let link = message.content.file.as_ref().map(|file| &file.url).filter(is_cut);
    provider_id("", &json!([parts.len(), lengths.collect::<Vec<_>>(), link]).to_string())
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use messaging::outbound::ContentSupport;
    use parking_lot::Mutex;
    use testing::OWN_TENANT;

    use super::*;

    /// A provider that is rate limited on its third request, and records the numbers of the parts that it accepts.
    /// The second field has the IDs that the sender has recorded.
    #[derive(Default)]
    struct Flaky(Mutex<(usize, Vec<usize>)>, Mutex<Vec<ProviderId>>);

    impl Channel for Flaky {
        fn send<'a>(&'a self, _: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult> {
            Box::pin(async move {
                let (requests, accepted) = &mut *self.0.lock();
                *requests += 1;
                if *requests == 3 {
                    return SendResult::Retry("rate limit".to_owned(), 0);
                }
                accepted.push(part.number);
                SendResult::Accepted(Some(format!("id{}", part.number)))
            })
        }
    }

    /// Makes one attempt with nothing but the stored progress, as a new leader would.
    async fn attempt(channel: &Flaky, store: &AccountStore, text_max: usize) -> (SendResult, PartialSend) {
        let message = OutboundMessage::example("U1", "one two six ten");
        let support = ContentSupport {
            text_max: Some(text_max),
            ..ContentSupport::TEXT
        };
        let mut stored = store.read().await.unwrap_or_default();
        let mut progress = stored.partial_sends.remove(&key(&message)).unwrap_or_default();
        let sender = PartSender {
            channel,
            store,
            is_idempotent: false,
        };
        let parts = message.content.parts(&support, 0).unwrap();
        let record = |id| async move { channel.1.lock().push(id) };
        (sender.send(&message, &parts, &mut progress, record).await, progress)
    }

    #[tokio::test]
    async fn a_retry_resumes_at_the_part_that_failed() {
        let node = crate::tests::rig().await;
        node.with_pigeons().await;
        let (channel, store) = (Flaky::default(), AccountStore::new(&node.state, OWN_TENANT, "pigeon"));
        assert!(matches!(attempt(&channel, &store, 4).await.0, SendResult::Retry(..)));
        assert_eq!(*channel.1.lock(), ["id1", "id2"].map(|id| provider_id("pigeon", id)));
        let (result, _) = attempt(&channel, &store, 100).await;
        assert!(
            matches!(result, SendResult::Rejected(_)),
            "other limits would repeat text"
        );

        let (result, _) = attempt(&channel, &store, 4).await;
        assert_eq!(result, SendResult::Accepted(Some("id4".to_owned())));
        assert_eq!(channel.0.lock().1, [1, 2, 3, 4]);
        assert_eq!(
            *channel.1.lock(),
            ["id1", "id2", "id3"].map(|id| provider_id("pigeon", id))
        );
        forget(&store, &OutboundMessage::example("U1", "")).await;
        assert!(store.read().await.unwrap().partial_sends.is_empty());
    }

    #[tokio::test]
    async fn a_message_is_not_retried_if_its_progress_cannot_be_stored() {
        let node = crate::tests::rig().await;
        let store = AccountStore::new(&node.state, OWN_TENANT, "deleted");
        let (result, progress) = attempt(&Flaky::default(), &store, 4).await;
        let expected = SendResult::Rejected("the message stopped after part 2: rate limit".to_owned());
        assert_eq!(mention_progress(result, progress.sent), expected);
    }
}

//! Sends a push notification to each of a customer's devices, and combines the results.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use messaging::outbound::Part;
use parking_lot::Mutex;
use routing::command::Command;
use routing::conversation::features::{PushChange, PushSubscription, PushTransport};
use routing::ids::{ConversationId, Seq};

use super::ChannelSender;
use crate::channel::{Channel, SendResult};
use crate::message::OutboundMessage;
use crate::messaging::health::Observation;

/// How long the other devices are retried after one was notified. Meanwhile, it gets no later replies.
const STRAGGLER_WINDOW: Duration = Duration::from_secs(30);
/// How long an attempt is remembered. Retries end without notice when the customer returns.
const ATTEMPT_TTL: Duration = Duration::from_secs(3_600);

/// The last attempt for each device address, for the messages that are being retried.
#[derive(Default)]
pub(super) struct DeviceAttempts(Mutex<HashMap<(ConversationId, Seq), HashMap<String, Attempt>>>);

#[derive(Clone)]
struct Attempt {
    at: Instant,
    result: SendResult,
}

impl Attempt {
    fn is_due_again(&self) -> bool {
        matches!(self.result, SendResult::Retry(_, delay_ms) if self.at.elapsed() >= Duration::from_millis(delay_ms))
    }
}

impl ChannelSender {
    /// Notifies the devices that use this account. A retry skips those that have a final result.
    pub(super) async fn notify_devices(
        &self,
        channel: &dyn Channel,
        message: &OutboundMessage,
        part: &Part,
    ) -> SendResult {
        let key = (message.conversation, message.seq);
        let mut attempts = self.device_attempts.0.lock().remove(&key).unwrap_or_default();
        let mut devices = self.devices(message.conversation);
        attempts.retain(|address, _| devices.iter().any(|device| device.address == *address));
        devices.retain(|device| attempts.get(&device.address).is_none_or(Attempt::is_due_again));
        let sends: Vec<_> = devices
            .into_iter()
            .map(|device| self.notify(channel, message, part, device))
            .collect();
        attempts.extend(join_all(sends).await);
        let result = combine(attempts.values(), Instant::now());
        let mut pending = self.device_attempts.0.lock();
        pending.retain(|_, attempts| attempts.values().any(|attempt| attempt.at.elapsed() < ATTEMPT_TTL));
        if matches!(result, SendResult::Retry(..)) {
            pending.insert(key, attempts);
        }
        result
    }

    fn devices(&self, conversation: ConversationId) -> Vec<PushSubscription> {
        let state = self.leader.state.read();
        let view = state
            .tenant(self.tenant)
            .and_then(|tenant| tenant.conversation(conversation));
        let mut devices = view
            .map(|view| view.features.push_subscriptions.clone())
            .unwrap_or_default();
        devices.retain(|device| device.account == self.name);
        devices
    }

    async fn notify(
        &self,
        channel: &dyn Channel,
        message: &OutboundMessage,
        part: &Part,
        device: PushSubscription,
    ) -> (String, Attempt) {
        let mut message = message.clone();
        message.push_subscription = Some(device.clone());
        let result = channel.send(&message, part).await;
        // Each service has its own problem, so that one that works does not hide one that fails.
        let problem = match device.transport {
            PushTransport::Fcm => Some("fcm_failed"),
            PushTransport::Apns { .. } => Some("apns_failed"),
            PushTransport::Web { .. } => None,
        };
        match (&result, problem) {
            (SendResult::AddressGone(_), _) => {
                // Without any subscription, later replies can fall back to email.
                let command = Command::SetPushSubscription {
                    conversation: message.conversation,
                    change: PushChange::Remove(device.address.clone()),
                };
                self.leader.propose(self.tenant, command);
            }
            (SendResult::Accepted(_), Some(code)) => self.observe(Observation::Resolved(code)).await,
            (
                SendResult::AccountError(reason) | SendResult::Retry(reason, _) | SendResult::Rejected(reason),
                Some(code),
            ) => self.observe(Observation::Problem(code, reason)).await,
            _ => {}
        }
        let at = Instant::now();
        (device.address, Attempt { at, result })
    }
}

/// Returns the result of the message, which fails only if no device was notified.
fn combine<'a>(attempts: impl Iterator<Item = &'a Attempt>, now: Instant) -> SendResult {
    let decisive = attempts.min_by_key(|attempt| match attempt.result {
        SendResult::Accepted(_) if now >= attempt.at + STRAGGLER_WINDOW => 0,
        SendResult::Retry(..) => 1,
        SendResult::Accepted(_) => 2,
        SendResult::AccountError(_) => 3,
        _ => 4,
    });
    match decisive {
        Some(attempt) => attempt.result.clone(),
        None => SendResult::AddressGone("the customer has no push subscription".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_device_delays_a_working_one_only_briefly() {
        let at = Instant::now();
        let results = [
            SendResult::AddressGone(String::new()),
            SendResult::Retry(String::new(), 0),
            SendResult::Accepted(None),
        ];
        let attempts = results.clone().map(|result| Attempt { at, result });
        assert_eq!(combine(attempts.iter(), at), results[1]);
        assert_eq!(combine(attempts.iter(), at + STRAGGLER_WINDOW), results[2]);
        assert_eq!(combine(attempts[..2].iter(), at + STRAGGLER_WINDOW), results[1]);
    }
}

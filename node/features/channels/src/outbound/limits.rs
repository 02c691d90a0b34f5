//! The allowed destinations and the daily cap of an account that sends to phone numbers. Every message passes
//! [`SendingGuard::admit`] just before it is sent, regardless of its author.

use std::collections::HashSet;

use parking_lot::Mutex;
use policy::resources::{ChannelAccount, SendingLimits};
use runtime::clock::now_ms;
use runtime::metrics;
use text::phone::Country;

use crate::channel::{Capabilities, SendResult};
use crate::message::OutboundMessage;
use crate::messaging::state::AccountStore;

/// The default of `messages_per_day` for SMS, in segments.
const SMS_PER_DAY: u32 = 1_000;
const DAY_MS: u64 = 86_400_000;

/// The sending limits of one account, with their defaults.
pub(super) struct SendingGuard {
    limits: SendingLimits,
    is_sms: bool,
    /// The account's own country, if its settings reveal it.
    country: Option<Country>,
    /// The messages that are counted but not settled, so that the retries of an outage do not use up the day's cap.
    counted: Mutex<HashSet<String>>,
}

impl SendingGuard {
    /// Returns `None` if the account does not send to phone numbers.
    pub(super) fn of(account: &ChannelAccount, capabilities: &Capabilities) -> Option<Self> {
        if !capabilities.uses_phone_numbers() {
            return None;
        }
        let (_, options) = account.driver_options();
        let country: Option<Country> = options["country"].as_str().and_then(|code| code.trim().parse().ok());
        Some(Self {
            limits: account.sending_limits.clone(),
            is_sms: capabilities.sms,
            country: country.or_else(|| Country::of_number(options["phone_number"].as_str()?)),
            counted: Mutex::default(),
        })
    }

    fn may_write_first(&self, number: &str) -> bool {
        match self.limits.allowed_destinations.is_empty() {
            true => !self.is_sms || self.country.is_some_and(|country| country.has_ordinary_number(number)),
            false => self.limits.allows(number),
        }
    }

    /// Checks the recipient, and commits the message's `parts` to the day's count unless it is a reply. `has_written`
    /// says whether the recipient has written to the account. On failure, returns the result of this attempt.
    pub(super) async fn admit(
        &self,
        store: &AccountStore,
        message: &OutboundMessage,
        parts: usize,
        has_written: bool,
    ) -> Result<(), SendResult> {
        // The defaults wait until an administrator can change them.
        let is_enabled = store.has_log_version(SendingLimits::SINCE).await;
        if !is_enabled.map_err(|_| SendResult::Retry("the log version could not be read".to_owned(), 0))? {
            return Ok(());
        }
        let number: &str = &message.to.address;
        if self.limits.blocks(number) || !(has_written || self.may_write_first(number)) {
            metrics::rate_limited("message_destinations");
            let reason = "the account may not send to this number; see the destinations in its `sending_limits`";
            return Err(SendResult::Rejected(reason.to_owned()));
        }
        let Some(most) = self.limits.messages_per_day.or(self.is_sms.then_some(SMS_PER_DAY)) else {
            return Ok(());
        };
        let (key, is_reply) = (message.idempotency_key(0), has_written && !message.is_unsolicited);
        let is_counted = self.counted.lock().contains(&key);
        if is_reply || is_counted || parts == 0 {
            return Ok(());
        }
        let today = now_ms() / DAY_MS;
        let counting = store.update(|state| {
            // A leader whose clock is behind must not start the previous day again.
            let (day, used) = state.daily_count.filter(|(day, _)| *day >= today).unwrap_or((today, 0));
            if used + parts as u64 <= u64::from(most) {
                state.daily_count = Some((day, used + parts as u64));
            }
        });
        match counting.await {
            Ok(true) => {
                self.counted.lock().insert(key);
                Ok(())
            }
            Ok(false) => {
                metrics::rate_limited("messages_per_day");
                Err(SendResult::AccountError(format!(
                    "the account has reached its limit of {most} messages per day; raise `sending_limits.messages_per_day`"
                )))
            }
            Err(_) => Err(SendResult::Retry("the daily count could not be stored".to_owned(), 0)),
        }
    }

    /// Forgets a message that will not be tried again.
    pub(super) fn settle(&self, message: &OutboundMessage) {
        self.counted.lock().remove(&message.idempotency_key(0));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use testing::OWN_TENANT;

    use super::*;

    fn guard(limits: Value) -> SendingGuard {
        let driver = json!({"name": "twilio", "options": {"phone_number": "+12025550100"}});
        let account: ChannelAccount =
            serde_json::from_value(json!({"channel": "sms", "driver": driver, "sending_limits": limits})).unwrap();
        let capabilities = Capabilities {
            sms: true,
            ..Capabilities::default()
        };
        SendingGuard::of(&account, &capabilities).unwrap()
    }

    #[test]
    fn sms_stays_in_its_own_country_by_default() {
        let default = guard(json!({}));
        assert!(default.may_write_first("+12025550123"));
        // The United Kingdom, a premium-rate number, Jamaica, and a short code.
        for number in ["+449098790000", "+19002345678", "+18765230123", "12345"] {
            assert!(!default.may_write_first(number), "{number}");
        }
        let listed = guard(json!({"allowed_destinations": ["+44"]}));
        assert!(listed.may_write_first("+447700900123") && !listed.may_write_first("+12025550123"));
    }

    #[tokio::test]
    async fn limits_can_be_set_and_apply_only_from_log_version_2() {
        let rig = crate::tests::rig().await;
        rig.with_pigeons().await;
        let store = AccountStore::new(&rig.state, OWN_TENANT, "pigeon");
        let (default, abroad) = (guard(json!({})), OutboundMessage::example("+447700900123", "hello"));
        let account = |limits: Value| {
            json!({"channel": "web_chat", "sending_limits": limits, "http": {
                "secrets": {"key": "key"}, "country": "81",
                "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
                "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
                "send": {"url": "'http://127.0.0.1/'", "body": "{'to': to, 'text': text}"},
            }})
        };
        let capped = account(json!({"messages_per_day": 3}));

        *rig.node.older_version.lock() = Some(1);
        let refused = rig.resource("channel", "pigeon", capped.clone()).await;
        assert_eq!(refused.problem(), (409, "feature_not_enabled"));
        rig.resource("channel", "pigeon", account(json!({}))).await.ok();
        assert_eq!(default.admit(&store, &abroad, 1, false).await, Ok(()));

        *rig.node.older_version.lock() = None;
        rig.resource("channel", "pigeon", capped).await.ok();
        let result = default.admit(&store, &abroad, 1, false).await;
        assert!(matches!(result, Err(SendResult::Rejected(_))), "{result:?}");
    }

    #[tokio::test]
    async fn the_daily_cap_survives_a_new_leader_and_spares_replies() {
        let node = crate::tests::rig().await;
        node.with_pigeons().await;
        let store = AccountStore::new(&node.state, OWN_TENANT, "pigeon");
        let limits = json!({"messages_per_day": 3, "blocked_destinations": ["+4409"]});
        let (old, new) = (guard(limits.clone()), guard(limits));
        let to = |number: &str| OutboundMessage::example(number, "hello");
        let home = to("+12025550123");
        assert_eq!(old.admit(&store, &home, 2, false).await, Ok(()));
        assert_eq!(old.admit(&store, &home, 2, false).await, Ok(()), "a retry is free");
        let over = new.admit(&store, &home, 2, false).await;
        assert!(matches!(over, Err(SendResult::AccountError(_))), "{over:?}");

        let mut reply = to("+447700900123");
        reply.is_unsolicited = false;
        assert_eq!(new.admit(&store, &reply, 2, true).await, Ok(()));
        let unsolicited = new.admit(&store, &reply, 1, false).await;
        assert!(matches!(unsolicited, Err(SendResult::Rejected(_))), "{unsolicited:?}");
        let blocked = new.admit(&store, &to("+449098790000"), 1, true).await;
        assert!(matches!(blocked, Err(SendResult::Rejected(_))), "{blocked:?}");
    }
}

//! The allowed destinations and the daily caps of an account that sends to phone numbers. Every message passes
//! [`SendingGuard::admit`] just before it is sent, regardless of its author.

use std::collections::HashSet;

use messaging::outbound::{Part, PartContent};
use parking_lot::Mutex;
use policy::resources::{ChannelAccount, SendingLimits};
use runtime::clock::now_ms;
use runtime::metrics;
use text::phone::Country;
use text::sms;

use crate::channel::{Capabilities, SendResult};
use crate::message::OutboundMessage;
use crate::messaging::state::{AccountStore, DailyCounts};
use crate::registry::{has_sending_limits, sends_sms};

/// The default of `messages_per_day` for SMS, in segments.
const SMS_PER_DAY: u32 = 1_000;
/// The default of `replies_per_day` for SMS, in segments: per agent, and at least.
const SMS_REPLIES_PER_AGENT: u64 = 500;
const SMS_REPLIES_MIN: u64 = 10_000;
/// Numbers outside the allowed destinations get at most this fraction of the replies. SMS pumping uses such numbers, so it
/// costs little and leaves the other customers their replies.
const ELSEWHERE_DIVISOR: u64 = 10;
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
        if !has_sending_limits(account, capabilities) {
            return None;
        }
        let (_, options) = account.driver_options();
        let country: Option<Country> = options["country"].as_str().and_then(|code| code.trim().parse().ok());
        Some(Self {
            limits: account.sending_limits.clone(),
            is_sms: sends_sms(account, capabilities),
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

    /// Returns how much `parts` count toward a cap. A gateway that splits texts itself still charges for each segment.
    pub(super) fn cost(&self, parts: &[Part]) -> usize {
        let cost = |part: &Part| match &part.content {
            PartContent::Text { text, .. } if self.is_sms => sms::parts(text, 0).len(),
            _ => 1,
        };
        parts.iter().map(cost).sum()
    }

    /// Returns the day's cap on replies or on other messages, or `None` if there is none.
    async fn cap(&self, store: &AccountStore, is_reply: bool) -> Result<Option<u64>, SendResult> {
        if !is_reply {
            return Ok(self
                .limits
                .messages_per_day
                .or(self.is_sms.then_some(SMS_PER_DAY))
                .map(u64::from));
        }
        if self.limits.replies_per_day.is_some() || !self.is_sms {
            return Ok(self.limits.replies_per_day.map(u64::from));
        }
        let agents = store.agent_count().await;
        let agents = agents.map_err(|_| SendResult::Retry("the number of agents could not be read".to_owned(), 0))?;
        Ok(Some(SMS_REPLIES_MIN.max(agents * SMS_REPLIES_PER_AGENT)))
    }

    /// Checks the recipient, and commits the message's `parts` to the day's counts. `has_written`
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
        let (key, is_reply) = (message.idempotency_key(0), has_written && !message.is_unsolicited);
        let is_counted = self.counted.lock().contains(&key);
        if is_counted || parts == 0 {
            return Ok(());
        }
        let Some(most) = self.cap(store, is_reply).await? else {
            return Ok(());
        };
        let (today, is_elsewhere) = (now_ms() / DAY_MS, is_reply && !self.may_write_first(number));
        let counting = store.update(|state| {
            // A leader whose clock is behind must not start the previous day again.
            let mut sent = state
                .sent_today
                .filter(|sent| sent.day >= today)
                .unwrap_or(DailyCounts {
                    day: today,
                    ..DailyCounts::default()
                });
            let count = if is_reply {
                &mut sent.replies
            } else {
                &mut sent.messages
            };
            *count += parts as u64;
            let mut fits = *count <= most;
            if is_elsewhere {
                sent.replies_elsewhere += parts as u64;
                fits &= sent.replies_elsewhere <= most.div_ceil(ELSEWHERE_DIVISOR);
            }
            if fits {
                state.sent_today = Some(sent);
            }
        });
        match counting.await {
            Ok(true) => {
                self.counted.lock().insert(key);
                Ok(())
            }
            Ok(false) => {
                let kind = if is_reply { "replies" } else { "messages" };
                let setting = if is_reply {
                    "replies_per_day"
                } else {
                    "messages_per_day"
                };
                let part = if is_elsewhere {
                    ", or a tenth of it for numbers outside its allowed destinations"
                } else {
                    ""
                };
                metrics::rate_limited(setting);
                Err(SendResult::AccountError(format!(
                    "the account has reached its limit of {most} {kind} per day{part}; raise `sending_limits.{setting}`"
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

    #[test]
    fn a_text_that_the_gateway_splits_counts_as_its_segments() {
        let parts = ["a".repeat(1600), "あ".repeat(1600), "Hello".to_owned()].map(|text| Part {
            number: 1,
            count: 1,
            content: PartContent::Text {
                text,
                choices: Vec::new(),
            },
        });
        let mut account = guard(json!({}));
        assert_eq!(account.cost(&parts), 11 + 24 + 1);
        account.is_sms = false;
        assert_eq!(account.cost(&parts), 3);
    }

    #[test]
    fn a_custom_gateway_has_the_default_limits_without_declaring_sms() {
        let account: ChannelAccount = serde_json::from_value(json!({"channel": "sms", "http": {
            "secrets": {"key": "key"},
            "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
            "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
            "send": {"url": "'http://127.0.0.1/'", "body": "{'to': to, 'text': text}"},
        }}))
        .unwrap();
        let guard = SendingGuard::of(&account, &Capabilities::default()).unwrap();
        assert!(guard.is_sms && !guard.may_write_first("+449098790000"));
    }

    #[tokio::test]
    async fn replies_are_capped_and_pumping_leaves_most_of_them() {
        let node = crate::tests::rig().await;
        node.with_pigeons().await;
        let store = AccountStore::new(&node.state, OWN_TENANT, "pigeon");
        assert_eq!(guard(json!({})).cap(&store, true).await, Ok(Some(SMS_REPLIES_MIN)));
        for (number, parts, is_sent) in [
            ("+447700900123", 2, true),
            ("+447700900124", 1, false),
            ("+12025550123", 18, true),
            ("+12025550124", 1, false),
        ] {
            let mut reply = OutboundMessage::example(number, "hello");
            reply.is_unsolicited = false;
            let result = guard(json!({"replies_per_day": 20}))
                .admit(&store, &reply, parts, true)
                .await;
            assert_eq!(result.is_ok(), is_sent, "{number}: {result:?}");
        }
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

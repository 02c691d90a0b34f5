//! The `push` driver, which notifies customers of replies after they have left a live chat.
//!
//! One account serves browsers (Web Push), Android apps (FCM) and iOS apps (APNs). A notification replaces the previous
//! one of its conversation, so sending it twice is harmless.
//!
//! A conversation holds its customer's push subscriptions, so they are replicated and erased with it. The account's
//! sender reads the event feed like any other. `outbound/devices.rs` sends an unread reply to each device, retries only
//! those that failed, and removes dead ones. A new leader may repeat a notification. APNs gets an HTTP/2 connection per
//! account, because Apple binds a connection to one team.

mod apns;
mod fcm;
mod notification;
mod request;
mod subscriptions;
pub mod web;

use futures::future::BoxFuture;
use messaging::outbound::{ContentSupport, FileDelivery, FileRule, Part};
use policy::resources::PushService;
use routing::conversation::features::PushTransport;

use self::apns::Apns;
use self::fcm::Fcm;
use self::notification::Notification;
pub use self::notification::preview;
pub use self::subscriptions::WebPushConfig;
pub(crate) use self::subscriptions::{router, web_config};
use self::web::{WebPayload, WebPush};
use crate::Account;
use crate::channel::{AddressKind, Capabilities, Channel, ChannelConfig, SendResult};
use crate::message::OutboundMessage;

impl ChannelConfig for PushService {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        Ok(Box::new(PushChannel {
            web: self
                .key
                .as_ref()
                .map(|key| WebPush::for_account(key, self, account))
                .transpose()?,
            fcm: self.fcm.as_ref().map(|fcm| Fcm::new(fcm, account)).transpose()?,
            apns: self.apns.as_ref().map(|apns| Apns::new(apns, account)).transpose()?,
            settings: self.clone(),
        }))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            address_kind: AddressKind::PushSubscription,
            idempotent: true,
            ..Capabilities::default()
        }
    }
}

struct PushChannel {
    web: Option<WebPush>,
    fcm: Option<Fcm>,
    apns: Option<Apns>,
    settings: PushService,
}

impl Channel for PushChannel {
    /// Declares support for quick replies, to keep them from being appended to the notification's text.
    fn content(&self) -> ContentSupport {
        ContentSupport {
            choices_max: usize::MAX,
            choice_max: usize::MAX,
            files: FileDelivery::NameOnly,
            file_rules: &[FileRule::ANY],
            ..ContentSupport::TEXT
        }
    }

    fn send<'a>(&'a self, message: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult> {
        Box::pin(async move {
            let Some(to) = &message.push_subscription else {
                return SendResult::AddressGone("the customer has no push subscription".to_owned());
            };
            let notification = Notification::new(&self.settings, message, part);
            let result = match (&to.transport, &self.web, &self.fcm, &self.apns) {
                (PushTransport::Web { p256dh, auth }, Some(web), ..) => {
                    let payload = WebPayload {
                        title: notification.title,
                        body: &notification.body,
                        url: notification.page,
                        tag: &notification.conversation,
                        rings: false,
                    };
                    web.send(&to.address, p256dh, auth, &payload).await
                }
                (PushTransport::Fcm, _, Some(fcm), _) => fcm.send(&to.address, &notification).await,
                (PushTransport::Apns { sandbox }, .., Some(apns)) => {
                    apns.send(&to.address, *sandbox, &notification).await
                }
                _ => Err(SendResult::AddressGone(
                    "the push account no longer has settings for the customer's device".to_owned(),
                )),
            };
            result.err().unwrap_or(SendResult::Accepted(None))
        })
    }
}

//! Adapters for messaging services: WhatsApp, Messenger, Instagram, LINE, Telegram, Slack, Viber, WeChat, KakaoTalk, X,
//! SMS and XMPP.
//!
//! A [`Service`] declares its settings and capabilities, and builds an [`Adapter`] for one account. The adapter
//! translates the service's webhooks into [events](inbound::Event), and [outbound messages](outbound::Outbound) into
//! calls of its API. It reaches the network only through a [`Transport`](transport::Transport).
//!
//! # Example
//!
//! ```
//! let whatsapp = messaging::services::find("whatsapp").expect("a built-in service");
//! assert_eq!(whatsapp.capabilities.reply_window_hours, Some(24));
//! ```
//!
//! # Out of scope
//!
//! Adapters store nothing. Contacts, deduplication, ordering, retries and failover are in the `channels` crate.

mod adapter;
pub mod inbound;
mod json;
pub mod outbound;
mod service;
pub mod services;
mod signature;
#[cfg(test)]
mod testing;
pub mod transport;

pub use self::adapter::{AccountInfo, Adapter, Download, EventSink, Failure};
pub use self::service::{AddressKind, Capabilities, Field, FieldKind, InboundKind, Service, Settings, SettingsError};
pub use self::transport::MEDIA_MAX_BYTES;

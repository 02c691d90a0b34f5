//! Notifications of staff: in the application's bell, by Web Push and by email.
//!
//! # Design
//!
//! Each member has one record with their latest notifications, the **inbox** (`inbox.rs`). An item names its
//! conversation and entry, but copies nothing from them. Access is checked and the text is read whenever it is shown or
//! sent (`reading.rs`), so an erasure, a redaction or a lost permission takes effect at once.
//!
//! Three sinks run on the leader of the tenant's shard:
//!
//! 1. `feed.rs` derives items from the event feed. It starts when a member first saves a preference, which the web
//!    application does when it is first opened. A workspace that does not use it pays nothing per message.
//! 2. `intake.rs` turns the [notices](engine::notifications::Notice) of other features into items.
//! 3. `delivery.rs` sends unread items by the [escalation rule](engine::notifications::escalation), within each member's
//!    quiet hours and digest.
//!
//! The first two save their progress only after the inboxes, and adding an item twice changes nothing. The third records
//! a delivery after making it. A failover therefore loses no notification, but can repeat a push or an email. The repeat has
//! the same tag or `Message-ID`.
//!
//! `reminders.rs` stores a notice for a later time. `references.rs` has a fourth sink, which adds an entry to each
//! conversation that a note names. It is here because `feed.rs` already reads every note.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! let feature: Arc<dyn engine::Feature> = Arc::new(notifications::NotificationsFeature);
//! assert_eq!(feature.topics()[0].name, "notifications");
//! ```
//!
//! # Out of scope
//!
//! Customers are reached by the `channels` crate, with the same rule and the same Web Push client. An offer lasts
//! seconds, so it is never emailed. It is pushed unless a visible tab marks it as read first.

mod delivery;
mod email;
mod feature;
mod feed;
mod inbox;
mod intake;
mod marks;
mod preferences;
mod push;
mod reading;
mod references;
mod reminders;
mod roster;
mod routes;
#[cfg(test)]
mod tests;
mod texts;

pub use self::feature::NotificationsFeature;

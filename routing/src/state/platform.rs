//! Commands for features beyond routing, such as channels, files and bots.
//!
//! They are part of this state machine because they must be applied atomically with changes to conversations.

pub(super) mod archive;
pub(super) mod automation;
pub(super) mod bot_turn;
pub(super) mod channel_change;
pub(super) mod chat;
pub(super) mod contact_expiry;
pub(super) mod contacts;
pub(super) mod delivery_status;
pub(super) mod downloads;
pub(super) mod email_threads;
pub(super) mod erasure;
pub(super) mod features;
pub(super) mod files;
pub(super) mod grants;
pub(super) mod handoff;
pub(super) mod holds;
pub(super) mod import;
pub(super) mod inbound;
pub(super) mod mentions;
pub(super) mod out_of_office;
pub(super) mod outbound;
pub(super) mod outbox;
pub(super) mod privacy;
pub(super) mod quarantine;
pub(super) mod records;
pub(super) mod redaction;
pub(super) mod reply_limits;
pub(super) mod resources;
pub(super) mod saved_views;
pub(super) mod send_email;
pub(super) mod transaction;
pub(super) mod upload_limits;

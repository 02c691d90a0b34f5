//! What a conversation carries besides its routing: its channel, email, files and rich messages.
//!
//! These are types and pure checks. The commands that use them are handled in [`crate::state`].

pub mod channels;
pub mod chat;
pub mod email;
pub mod features;
pub mod files;
pub mod outbound_email;
pub mod quarantine;
pub mod rich;
pub mod turn;
pub mod verification;

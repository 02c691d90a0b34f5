//! The `email` driver: receives email over LMTP or IMAP, and sends it over SMTP.

mod addresses;
mod brand;
mod channel;
pub(crate) mod compose;
mod connection;
mod copies;
mod credentials;
mod cursor;
mod dkim;
mod draft;
mod health;
mod history;
pub mod ids;
mod imap;
pub mod inbound;
pub mod lmtp;
pub mod mailboxes;
pub(crate) mod monitor;
pub mod notification;
mod oauth;
pub(crate) mod outgoing;
mod redaction;
mod render;
pub(crate) mod routes;
pub(crate) mod setup;
mod signatures;
mod smtp;
mod state;
mod test_email;
mod unread;

pub(crate) use self::addresses::smtp_address;

pub use self::state::MailboxStore;

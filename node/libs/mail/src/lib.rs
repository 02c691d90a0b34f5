//! Parses, sanitizes and classifies email.
//!
//! [`parse`] turns the bytes of an email into a [`Message`]. The modules [`authentication`], [`automatic`], [`report`],
//! [`requester`] and [`spam`] then say who sent it and why. The crate does no I/O, and treats all input as untrusted.
//!
//! ```
//! let raw = b"From: Ann <ann@example.net>\r\nContent-Type: text/html\r\n\r\n<p>Where is <b>it</b>?</p>";
//! let message = mail::parse(raw)?;
//! assert_eq!(message.text, "Where is it?");
//! # Ok::<(), mail::ParseError>(())
//! ```

mod address;
mod attachment;
pub mod authentication;
pub mod automatic;
mod body;
mod charset;
mod extract;
mod flowed;
mod header;
pub mod html;
mod message;
pub mod mime;
mod parser;
mod phrases;
pub mod report;
pub mod requester;
mod sender;
mod smime;
pub mod spam;
pub mod subject;
#[cfg(test)]
mod tests;
mod tnef;
mod transfer;

pub use self::address::parse_mailboxes;
pub use self::charset::{decode_text, detect_charset};
pub use self::header::decode_header;
pub use self::message::{Attachment, HeaderField, Mailbox, Message, ParseError};
pub use self::parser::{parse, parse_headers};

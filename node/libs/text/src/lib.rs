//! Text utilities for messaging: [`phone`] number and [`email`] address normalization, [`sms`] segmentation, [`markdown`]
//! and message [`template`]s.
//!
//! The crate performs no I/O and depends on no other kaiwa crate. It does not send messages, check that a phone number
//! is assigned, or escape HTML in templates.
//!
//! # Examples
//!
//! ```
//! use text::phone::{Country, to_e164};
//!
//! let japan: Country = "JP".parse()?;
//! assert_eq!(to_e164("090-1234-5678", japan).as_deref(), Some("+819012345678"));
//!
//! // One SMS segment, with space for 155 more characters.
//! assert_eq!(text::sms::measure("Hello"), (1, 155));
//! # Ok::<(), text::phone::UnknownCountry>(())
//! ```

pub mod email;
pub mod markdown;
pub mod phone;
pub mod sms;
pub mod template;

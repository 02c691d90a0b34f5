//! Text utilities that depend on no other kaiwa crate.

pub mod phone;
pub mod sms;
pub mod template;

//! What every feature needs to reach a person who is not looking.
//!
//! Staff and customers share one [`escalation`] rule.

pub mod escalation;

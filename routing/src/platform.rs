//! A tenant's replicated data outside its conversations: records, contacts, encryption keys, the archive's catalog and
//! the like. The queue manager reads none of it.
//!
//! These are types and pure checks. The commands that use them are handled in [`crate::state`].

pub mod appearances;
pub mod archive;
pub mod automation;
pub mod contacts;
pub mod feature_history;
pub mod grants;
pub mod holds;
pub mod keys;
pub mod out_of_office;
pub mod quotas;
pub mod records;
pub mod repeats;
pub mod residence;

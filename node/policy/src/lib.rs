//! What a tenant has set: queues, agents, rules, calendars. As people write it, what is wrong with it, what it would change, and what
//! it would have done on a recorded day.

pub mod articles;
pub mod calendars;
pub mod difference;
pub mod document;
pub mod documents;
pub mod language;
pub mod limits;
pub mod lint;
pub mod mapping;
pub mod replay;
pub mod rules;
pub mod settings;
pub mod tenant_file;
pub mod time_zones;
pub mod toml_input;

//! Tenant configuration: queues, agents, rules and calendars. Parses, validates, lints and compares it.

pub mod articles;
pub mod calendars;
pub mod diff;
pub mod language;
pub mod limits;
pub mod lint;
pub mod mapping;
pub mod renames;
pub mod resources;
pub mod rules;
pub mod schema_reader;
pub mod settings;
pub mod tenant_file;
pub mod time_zones;
pub mod toml_input;
